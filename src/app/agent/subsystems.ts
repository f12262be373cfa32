/** Connects the protocol's loop, the storage, the guard, the fences and the capacity check. Adapter shell. */
import { randomInt } from 'node:crypto'
import { isCopied } from '../../consensus/protocol/contact.ts'
import { start, type State } from '../../consensus/protocol/state.ts'
import { createDatastore, type Datastore, type DatastoreOptions } from '../../domain/datastore/runtime/datastore.ts'
import { instanceNodesOf, mayVote } from '../../domain/datastore/runtime/voting.ts'
import { createDrbd } from '../../domain/drbd/drbdsetup.ts'
import { stalledBy } from '../../domain/drbd/replicas/brake.ts'
import { createHost } from '../../domain/drbd/runtime/host.ts'
import { createPodVolumes } from '../../domain/drbd/runtime/pod-volumes.ts'
import { createStorage, type Storage, type StorageOptions } from '../../domain/drbd/runtime/storage.ts'
import { type CapacityCount, createCapacityCount } from '../../domain/failover/capacity/capacity.ts'
import { type PowerSwitches, createPowerSwitches } from '../../domain/power/switches.ts'
import { resourceOfHandle } from '../../lib/kubernetes/volumes.ts'
import { isoTime, nowMs, PROCESS_ZERO_MS, sleep } from '../../lib/time/clock.ts'
import type { AgentContext } from './context.ts'
import { createFences, type Fences } from './fences/fences.ts'
import { createGuard, type Guard, guardOnHost, type GuardOptions } from './guard/guard.ts'
import { createVerdicts, type Verdicts } from './journal/explain.ts'
import { loopAdapters } from './loop-adapters.ts'
import { createLoop, type Loop } from './loop.ts'
import { createAlarmEvents, createPowerEvents } from './node-events.ts'
import { plugins } from './plugins.ts'
import { mayReleaseVolumes } from './queries/own-rights.ts'

export interface Subsystems {
  readonly loop: Loop
  readonly storage: Storage
  readonly guard: Guard
  readonly fences: Fences
  readonly capacity: CapacityCount
  readonly verdicts: Verdicts
  /** Undefined where this node has no instance of it. */
  readonly datastore: Datastore | undefined
  readonly bmcs: PowerSwitches
}

function guardOf(
  { configuration, client, isOnHost, stopping, log, metrics }: AgentContext,
  { state, feed }: Loop,
  storage: Pick<GuardOptions, 'drbd' | 'reports' | 'distrustReplicas' | 'pausedVolumes' | 'elseSecuredUntilMs'>,
): Guard {
  if (isOnHost) return guardOnHost(configuration.node, { state, feed })
  const mayRelease = async () => mayReleaseVolumes(client, stopping.signal)
  return createGuard({ ...storage, configuration, client, mayReleaseVolumes: mayRelease, nowMs, state, feed, log, metrics })
}

export function createSubsystems(context: AgentContext): Subsystems {
  const { configuration, client, network, opened, log, metrics } = context
  const { transport } = network
  const loop: Loop = createLoop(
    firstState(context),
    loopAdapters(context, () => ({ state, guard, storage, fences, verdicts, datastore, bmcs })),
  )
  const { state, feed } = loop
  const bmcs = createPowerSwitches({
    plugins,
    configuration,
    client,
    nowMs,
    sleep,
    state,
    feed,
    log,
    onOrder: createPowerEvents(context),
  })
  const paths = configuration.paths.map(({ name }) => name)
  const verdicts = createVerdicts({ state, heardOnMs: network.heardOnMs, paths, nowMs, isoTime, log })
  const datastore = datastoreOf(context, state)
  const storage: Storage = createStorage({
    ...storageAdapters(configuration),
    nowMs,
    state,
    store: opened.replicaStore,
    kept: opened.kept,
    send: (to, message) => transport.send(to, message),
    onEvidence: evidenceOf(configuration, loop, datastore, () => storage.facts()),
    onChange: () => fences.poke(),
    onPausedVolumes: () => guard.pauseVolumeUsers(),
    onAlarm: createAlarmEvents(context),
    onFailure: (command) => metrics.drbdFailures.inc({ command }),
    isDryRun: configuration.isDryRun,
    sleep,
    log,
  })
  const { distrustReplicas, pausedVolumes, drbd } = storage
  const elseSecuredUntilMs = (): number => datastore?.securedUntilMs() ?? Infinity
  const guard: Guard = guardOf(context, loop, {
    drbd,
    reports: () => storage.facts()?.reports,
    distrustReplicas,
    pausedVolumes,
    elseSecuredUntilMs,
  })
  const fences = createFences({
    configuration,
    client,
    nowMs,
    state,
    storageFacts: storage.facts,
    reported: storage.reported,
    requestUnfence: (nodes, by) => feed({ kind: 'unfence', nodes, by }),
    powerOn: bmcs.powerOn,
    feed,
    send: (to, message) => transport.send(to, message),
    log,
    metrics,
  })
  const capacity = createCapacityCount({
    client,
    nowMs,
    everyMs: configuration.failover.capacityEveryMs,
    roomLabel: configuration.cluster.roomLabel,
    membership: () => state().durable.membership,
    isMine: () => fences.isCoordinator() && state().process.isApiReachable && fences.underWay().length === 0,
    log,
    metrics,
  })
  const subsystems = { loop, storage, guard, fences, capacity, verdicts, datastore, bmcs }
  listen(context, subsystems)
  return subsystems
}

const storageAdapters = (
  configuration: AgentContext['configuration'],
): Pick<StorageOptions, 'configuration' | 'drbd' | 'host' | 'hasPod'> => ({
  configuration: configuration.drbd,
  drbd: createDrbd(configuration.drbd, { nowMs }),
  host: createHost({ ...configuration, nowMs }),
  hasPod: createPodVolumes(configuration.containment.kubeletDirectory, resourceOfHandle),
})

/** Dispatches each received message. */
function listen({ network }: AgentContext, { loop: { state, feed }, storage, fences, verdicts, datastore }: Subsystems): void {
  network.transport.onMessage((received) => {
    const { from, incarnation, message, path, atMs } = received
    if (isCopied(state(), from, incarnation)) return
    network.heardOnMs.set(`${from} ${path}`, atMs)
    if (message.kind === 'storage-report' || message.kind === 'storage-notes') storage.onReport(received, message)
    else if (message.kind === 'confirmations') fences.confirmations.onMessage(from, message)
    else if (message.kind === 'datastore') datastore?.onStatement(received, message)
    else {
      verdicts.onMessage(from, message)
      feed({ kind: 'message', from, incarnation, message })
    }
  })
  network.onCopied((node, incarnation) => feed({ kind: 'copied', node, incarnation }))
  network.setMembers(state().durable.membership)
}

/** This node is in sync only if both its volumes and its datastore instance are. */
function evidenceOf(
  configuration: AgentContext['configuration'],
  { state, feed }: Loop,
  datastore: Datastore | undefined,
  facts: Storage['facts'],
): StorageOptions['onEvidence'] {
  const instanceNodes = instanceNodesOf(configuration)
  return (connected, isCaughtUp, mayDiverge) => {
    const isInSync = isCaughtUp && mayVote(datastore?.voting, instanceNodes, state(), nowMs())
    feed({ kind: 'storage', connected, isInSync, mayDiverge, stalledBy: stalledBy(state(), facts, nowMs()) })
  }
}

function datastoreOf({ configuration, network: { transport }, log, metrics }: AgentContext, state: () => State): Datastore | undefined {
  const send: DatastoreOptions['send'] = (to, message) => transport.send(to, message)
  return createDatastore({ configuration, nowMs, state, send, firstSequence: randomInt(2 ** 40), log, metrics })
}

function firstState({ configuration, self, opened }: AgentContext): State {
  const { isDryRun, failover, timings } = configuration
  const { maxFencedShareOfRoom } = failover
  return start({
    self,
    timings,
    brakes: { isDryRun, maxFencedShareOfRoom },
    durable: opened.durable,
    nowMs: nowMs(),
    bootedAtMs: -PROCESS_ZERO_MS,
    hasWitness: configuration.witness.kind === 'http',
    seed: randomInt(1, 2 ** 31),
  })
}
