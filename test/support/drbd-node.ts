/** One node's storage decisions on given DRBD readings, without any I/O. */
import { NO_REPORTS } from '../../src/consensus/wire/storage-report.ts'
import type { Membership } from '../../src/consensus/protocol/membership.ts'
import { commandLine } from '../../src/domain/drbd/commands.ts'
import type { KnownDrbd } from '../../src/domain/drbd/drbdsetup.ts'
import { remember, type ReplicaMemory } from '../../src/domain/drbd/memory.ts'
import type { Resource } from '../../src/domain/drbd/model.ts'
import { type KeptReplicas, NO_REPLICAS, parseKeptReplicas, replicasAsJson } from '../../src/domain/drbd/replicas/stored-replicas.ts'
import { nextStep } from '../../src/domain/drbd/replicas/next-step.ts'
import type { PlanFacts } from '../../src/domain/drbd/replicas/views.ts'
import { agent, heartbeat } from './protocol-states.ts'
import { readingOf } from './survivor-views.ts'
import { bootId } from '../../src/consensus/protocol/ids.ts'

/** @param unlocked peers towards which freeze mode is off. */
export function snapshotOf(resource: Resource, ...unlocked: readonly string[]): KnownDrbd {
  const options = { protocol: 'C', pingIntMs: 1_000, pingTimeoutMs: 500, allowTwoPrimaries: false, rrConflict: 'retry-connect' }
  const connections = resource.connections.map(({ peer, peerNodeId }) => ({
    ...options,
    peer,
    peerNodeId,
    fencing: unlocked.includes(peer) ? 'dont-care' : 'resource-and-stonith',
    paths: [{ local: { address: '192.0.2.10', port: 7000 }, remote: { address: `192.0.2.${peerNodeId}`, port: 7000 } }],
  }))
  const shown = [{ name: resource.name, onSuspendedPrimaryOutdated: 'force-secondary', quorum: 'off', connections }]
  return { kind: 'known', readAtMs: 0, shownAtMs: 0, resources: [resource], shown, usermodeHelper: 'disabled', problems: [] }
}

/** What an agent remembers after these readings, one per second. */
export const keptAfter = (...readings: readonly Resource[]): KeptReplicas => ({
  ...NO_REPLICAS,
  memory: new Map([
    [readings[0]?.name ?? '', readings.reduce<ReplicaMemory>((known, one, i) => remember(known, readingOf(one, 1_000 * i)), new Map())],
  ]),
})

/** The facts of a1, just after it learned `membership`. @param leaving nodes that are shutting down and have killed their workloads for epoch 1. */
export function planFactsOf(membership: Membership, kept: KeptReplicas, ...leaving: readonly string[]): PlanFacts {
  const nowMs = 60_000
  const made = agent('a1', { durable: { membership }, nowMs })
  Object.assign(made.state.process, { startedAtMs: 0 })
  for (const node of leaving) made.hear(node, heartbeat(membership, 1, { isLeaving: true, killedEpoch: 1 }), nowMs)
  const nobody = (): ReadonlySet<string> => new Set()
  const none = {
    currentReplicas: nobody,
    goodReplicas: nobody,
    tried: nobody,
    ordered: nobody,
    isProvedByStorage: () => false,
    isInUse: () => false,
  }
  return { ...none, state: made.state, kept, reports: NO_REPORTS, learnedAtMs: nowMs, firstReadAtMs: 0, staleReads: 'allow', nowMs }
}

/** The next command line, or else the kind of the step. */
export function planned(facts: PlanFacts, resource: Resource, ...unlocked: readonly string[]): string {
  const step = nextStep(facts, { ...snapshotOf(resource, ...unlocked), readAtMs: facts.nowMs }, resource)
  return step.kind === 'run' ? commandLine(step.command).join(' ') : step.kind
}

export const rebooted = (kept: KeptReplicas): KeptReplicas =>
  parseKeptReplicas(JSON.parse(JSON.stringify(replicasAsJson(kept, { id: bootId('1'), zeroMs: 0 }))), { id: bootId('2'), zeroMs: 0 })
