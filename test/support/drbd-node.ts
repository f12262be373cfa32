/** One node's storage decisions on given DRBD readings, without any I/O. */
import { NO_REPORTS } from '../../src/consensus/wire/storage-report.ts'
import type { Membership } from '../../src/consensus/protocol/membership.ts'
import { commandLine } from '../../src/domain/drbd/commands.ts'
import type { KnownDrbd } from '../../src/domain/drbd/adapter/drbdsetup.ts'
import { remember, type ReplicaMemory } from '../../src/domain/drbd/volume/memory.ts'
import type { Resource } from '../../src/domain/drbd/model.ts'
import { NEW_VOLUME, type SavedVolume } from '../../src/domain/drbd/volume/saved-volume.ts'
import { Volumes } from '../../src/domain/drbd/runtime/volumes.ts'
import type { Log } from '../../src/lib/observe/log.ts'
import { NO_REPLICAS, parseKeptReplicas, replicasAsJson } from '../../src/domain/drbd/volume/state-file.ts'
import { nextStep } from '../../src/domain/drbd/plan/next-step.ts'
import type { PlanFacts } from '../../src/domain/drbd/plan/views.ts'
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
  const shown = [{ name: resource.name, onSuspendedPrimaryOutdated: 'disconnect', quorum: 'off', connections }]
  return { kind: 'known', readAtMs: 0, shownAtMs: 0, resources: [resource], shown, usermodeHelper: 'disabled', problems: [] }
}

/** What an agent remembers after these readings, one per second. */
export const keptAfter = (...readings: readonly Resource[]): SavedVolume => ({
  ...NEW_VOLUME,
  memory: readings.reduce<ReplicaMemory>((known, one, i) => remember(known, readingOf(one, 1_000 * i)), new Map()),
})

/** The facts of a1, just after it learned `membership`. @param leaving nodes that are shutting down and have killed their workloads for epoch 1. */
export function planFactsOf(membership: Membership, saved: SavedVolume, ...leaving: readonly string[]): PlanFacts {
  const nowMs = 60_000
  const made = agent('a1', { durable: { membership }, nowMs })
  Object.assign(made.state.process, { startedAtMs: 0 })
  for (const node of leaving) made.hear(node, heartbeat(membership, 1, { isLeaving: true, killedEpoch: 1 }), nowMs)
  const nobody = (): ReadonlySet<string> => new Set()
  const none = {
    dueBitmapUuid: () => undefined,
    currentReplicas: nobody,
    goodReplicas: nobody,
    tried: nobody(),
    ordered: nobody(),
    acked: new Map(),
    unready: nobody(),
    stalls: new Map(),
    copies: undefined,
    isKilled: false,
    hasFirewall: false,
    failed: undefined,
    isProvedByStorage: () => false,
    isInUse: () => false,
  }
  return { ...none, state: made.state, saved, reports: NO_REPORTS, learnedAtMs: nowMs, firstReadAtMs: 0, staleReads: 'allow', nowMs }
}

/** The next command line, or else the kind of the step. */
export function planned(facts: PlanFacts, resource: Resource, ...unlocked: readonly string[]): string {
  const step = nextStep(facts, { ...snapshotOf(resource, ...unlocked), readAtMs: facts.nowMs }, resource)
  return step.kind === 'run' ? commandLine(step.command).join(' ') : step.kind
}

export const fileOf = (saved: SavedVolume, zeroMs = 0): unknown =>
  JSON.parse(JSON.stringify(replicasAsJson({ ...NO_REPLICAS, volumes: new Map([['pvc-1', saved]]) }, { id: bootId('1'), zeroMs })))

export const savedIn = (file: unknown, boot = '1', zeroMs = 0): SavedVolume =>
  parseKeptReplicas(file, { id: bootId(boot), zeroMs }).volumes.get('pvc-1') ?? NEW_VOLUME

export const restarted = (saved: SavedVolume): SavedVolume => savedIn(fileOf(saved))
export const rebooted = (saved: SavedVolume): SavedVolume => savedIn(fileOf(saved), '2')

/** Volumes whose saves succeed unless `save` rejects. */
export function volumesOf(kept = NO_REPLICAS, save = async (): Promise<void> => undefined, onError = (): unknown => undefined): Volumes {
  return new Volumes(kept, { loaded: { kind: 'empty' }, save, close: save }, { error: onError } as unknown as Log)
}
