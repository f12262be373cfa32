/** Starts and tracks the failovers of this agent. Adapter shell. */
import { hasPermit } from '../../../consensus/protocol/running.ts'
import type { State } from '../../../consensus/protocol/state.ts'
import type { Configuration } from '../../../domain/config/schema.ts'
import { frozenVolumes, type StorageFacts } from '../../../domain/drbd/replicas/storage-proof.ts'
import { type Failover, type FailoverInput, startFailover } from '../../../domain/failover/executor/failover.ts'
import type { FailoverEvent } from '../../../domain/failover/executor/progress.ts'
import type { CommittedFence, FenceStatus, OperatorNeed } from '../../../domain/failover/fence/fence.ts'
import { fenceId } from '../../../domain/failover/fence/names.ts'
import type { StorageAnswers, StorageSystem } from '../../../domain/plugin.ts'
import { gateOf } from '../../../domain/proofs/data-gate.ts'
import { createProofs, type ProofSources } from '../../../domain/proofs/proofs.ts'
import { createDataGate } from '../../../domain/storage/data-gate.ts'
import { type UnfenceBackoff, waitsForMs } from '../../../domain/unfence/flapping.ts'
import { guardedWrites, type KubeClient } from '../../../lib/kubernetes/client.ts'
import type { Log } from '../../../lib/observe/log.ts'
import type { Metrics } from '../../../lib/observe/metrics.ts'
import type { FailoverClock } from '../../../lib/time/clock.ts'
import { plugins } from '../plugins.ts'

export interface ExecutingOptions {
  readonly configuration: Configuration
  readonly client: KubeClient
  readonly clock: FailoverClock
  readonly state: () => State
  readonly storageFacts: () => StorageFacts | undefined
  /** Undefined if the fence was learned before this agent started. */
  readonly learnedAtMs: (epoch: number) => number | undefined
  readonly signal: AbortSignal
  readonly log: Log
  readonly metrics: Metrics
}

export interface Executing {
  readonly start: (committed: CommittedFence) => void
  /** Whether the fence is being executed, or has finished. */
  readonly isTaken: (epoch: number) => boolean
  /** Whether this agent completed the fence, and need not execute it again. */
  readonly isExecuted: (epoch: number) => boolean
  /** Allows a finished fence to be executed again. */
  readonly again: (epoch: number) => void
  /** Allows all completed fences to be executed again. */
  readonly allAgain: () => void
  /** Also forgets the status of the other fences. */
  readonly stopExcept: (epochs: ReadonlySet<number>) => void
  readonly poke: () => void
  readonly underWay: () => readonly number[]
  /** By epoch. */
  readonly statuses: () => ReadonlyMap<number, FenceStatus>
  readonly operatorNeeds: () => readonly OperatorNeed[]
  readonly storages: readonly StorageSystem[]
}

export function createExecuting(options: ExecutingOptions): Executing {
  const running = new Map<number, Failover>()
  const finished = new Set<number>()
  /** The finished fences that ran to completion. */
  const completed = new Set<number>()
  const statuses = new Map<number, FenceStatus>()
  const storages = plugins.flatMap(({ storage }) => storage?.(options) ?? [])

  const start = (committed: CommittedFence): void => {
    const { log } = options
    log.warn(
      { fence: committed.id, nodes: committed.nodes, rooms: committed.rooms },
      `executing the fence of ${committed.nodes.join(', ')}: ${committed.reason}`,
    )
    const before = statuses.get(committed.epoch)
    const about = { committed, finished: before?.phase === 'Finished' ? before : undefined }
    const failover = failoverOf(about, options, storages, (status) => statuses.set(committed.epoch, status))
    running.set(committed.epoch, failover)
    failover.done.then(
      (result) => {
        running.delete(committed.epoch)
        if (result.outcome !== 'stopped') finished.add(committed.epoch)
        if (result.outcome === 'finished' && !committed.isDryRun) {
          completed.add(committed.epoch)
          observeSince(options.metrics.fenceSeconds, committed.epoch, options)
        }
        log.info(
          { fence: committed.id, result },
          `fence ${committed.id}: ${result.outcome}${result.reason === '' ? '' : `: ${result.reason}`}`,
        )
      },
      (error: unknown) => {
        running.delete(committed.epoch)
        log.error({ error, fence: committed.id }, `fence ${committed.id} failed and is taken up again`)
      },
    )
  }

  return {
    start,
    isTaken: (epoch) => running.has(epoch) || finished.has(epoch),
    isExecuted: (epoch) => completed.has(epoch),
    again: (epoch) => {
      completed.delete(epoch)
      finished.delete(epoch)
    },
    allAgain: () => {
      for (const epoch of completed) finished.delete(epoch)
    },
    stopExcept: (epochs) => {
      for (const [epoch, failover] of running) if (!epochs.has(epoch)) failover.stop()
      for (const epoch of statuses.keys()) if (!epochs.has(epoch)) statuses.delete(epoch)
    },
    poke: () => {
      for (const failover of running.values()) failover.poke()
    },
    underWay: () => [...running.keys()],
    statuses: () => statuses,
    storages,
    operatorNeeds: () => [...statuses.values()].flatMap(({ operator }) => (operator.next === '' ? [] : [operator])),
  }
}

/** Undefined if no plug-in has read its storage yet. */
export function storageProblems(storages: readonly StorageSystem[]): readonly string[] | undefined {
  const lists = storages.map(({ problems }) => problems?.()).filter((list) => list !== undefined)
  return lists.length === 0 ? undefined : lists.flat()
}

function failoverOf(
  { committed, finished }: Pick<FailoverInput, 'committed' | 'finished'>,
  options: ExecutingOptions,
  storages: readonly StorageSystem[],
  onStatus: (status: FenceStatus) => void,
): Failover {
  const { configuration, client, clock, state, storageFacts } = options
  // Only the permit is checked. A second coordinator does no harm, and a pending save must not delay a call.
  const guarded = guardedWrites(client, () => hasPermit(state(), clock.nowMs()))
  const answers = storages.map(({ drivers, forFence }) => ({ drivers, ...forFence(committed, guarded, () => failover.poke()) }))
  const ask = <Question extends keyof StorageAnswers>(question: Question, driver: string): StorageAnswers[Question] | undefined =>
    answers.find((one) => one.drivers.includes(driver) && one[question] !== undefined)?.[question]
  const isBlocked: ProofSources['isBlocked'] = (node, driver) => ask('isBlocked', driver)?.(node, driver)
  const { drbdDrivers } = configuration.failover
  const failover: Failover = startFailover({
    committed,
    finished,
    client: guarded,
    proofs: createProofs({ state, nowMs: () => clock.nowMs(), storageFacts, isBlocked }),
    dataGate: createDataGate((volumes) => gateOf(storageFacts(), volumes, drbdDrivers), {
      drbdDrivers,
      judgeOf: (driver) => ask('isDataCurrent', driver),
      nowMs: () => clock.nowMs(),
      onAnswer: () => failover.poke(),
    }),
    frozenVolumes: (lost) => {
      const facts = storageFacts()
      return facts ? frozenVolumes(facts, lost) : []
    },
    config: {
      ...configuration.failover,
      apiCallMs: configuration.timings.apiCallMs,
      localDrivers: configuration.containment.localDrivers,
      closedDrivers: answers.flatMap((one) => (one.isBlocked ? one.drivers : [])),
    },
    clock,
    onProgress: (event) => {
      if (event.kind === 'fence-recorded') for (const { onRecorded } of answers) onRecorded?.()
      logProgress(committed.epoch, event, options)
    },
    onStatus,
  })
  return failover
}

/** Ignores fences that were learned before this agent started. */
function observeSince(histogram: Metrics['fenceSeconds'], epoch: number, { learnedAtMs, clock }: ExecutingOptions): void {
  const sinceMs = learnedAtMs(epoch)
  if (sinceMs !== undefined) histogram.observe((clock.nowMs() - sinceMs) / 1000)
}

function logProgress(epoch: number, event: FailoverEvent, options: ExecutingOptions): void {
  const { metrics, log } = options
  metrics.failoverEvents.inc({ kind: event.kind })
  const { atMs: _, kind, ...rest } = event
  if (kind === 'vm-running') observeSince(metrics.recoverySeconds, epoch, options)
  // A room has thousands of steps, and their results are logged separately.
  const level = kind === 'step-done' ? 'debug' : 'info'
  log[level]({ fence: fenceId(epoch), event: kind, ...rest }, `fence ${epoch}: ${kind}`)
}

// Gauges of what the active fences wait for, taken from their status.

/** Only the coordinator has statuses, so all other agents report zero. */
export function showFences(metrics: Metrics, statuses: ReadonlyMap<number, FenceStatus>, backoff: UnfenceBackoff, isoTime: string): void {
  let blocked = 0
  let unplaced = 0
  const late = { true: 0, false: 0 }
  metrics.unfenceBackoff.reset()
  metrics.fencePhase.reset()
  for (const [epoch, { phase, counts, volumeAttachments, flapping, nodes, unfenced }] of statuses) {
    metrics.fencePhase.set({ fence: fenceId(epoch), phase }, 1)
    blocked += counts.held
    unplaced += counts.unplaced
    if (flapping !== undefined)
      for (const { name } of nodes)
        if (!unfenced.some(({ node }) => node === name))
          metrics.unfenceBackoff.set({ node: name }, waitsForMs(flapping, isoTime, backoff) / 1_000)
    for (const { isLate, blocks } of volumeAttachments) if (isLate) late[blocks ? 'true' : 'false'] += 1
  }
  metrics.blockedWorkloads.set(blocked)
  metrics.unplaced.set(unplaced)
  for (const blocks of ['true', 'false'] as const) metrics.attachmentsLate.set({ blocks }, late[blocks])
}
