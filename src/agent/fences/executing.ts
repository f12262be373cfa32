/** Starts and tracks the failovers of this agent. Adapter shell. */
import type { Configuration } from '../../config/schema.ts'
import { type Failover, startFailover } from '../../failover/run/failover.ts'
import type { FenceStatus, OperatorNeed } from '../../failover/fence/fence.ts'
import type { FailoverInput } from '../../failover/run/executing.ts'
import type { FailoverClock } from '../../failover/run/clock.ts'
import type { FailoverEvent } from '../../failover/run/progress.ts'
import { fenceId } from '../../failover/fence/names.ts'
import type { CommittedFence } from '../../failover/fence/committed-fence.ts'
import type { KubeClient } from '../../kubernetes/client.ts'
import { guardedWrites } from '../../kubernetes/guarded.ts'
import type { Log } from '../../observe/log.ts'
import type { Metrics } from '../../observe/metrics.ts'
import { plugins } from '../plugins.ts'
import type { StorageAnswers, StorageSystem } from '../../plugins/plugin.ts'
import { createDataGate } from '../../storage/data-gate.ts'
import { hasPermit } from '../../protocol/running.ts'
import type { State } from '../../protocol/state.ts'
import type { StorageFacts } from '../../storage/drbd/replicas/storage-proof.ts'
import { frozenVolumes } from '../../storage/drbd/replicas/storage-proof.ts'
import { gateOf } from '../../proofs/data-gate.ts'
import { createProofs, type ProofSources } from '../../proofs/proofs.ts'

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
