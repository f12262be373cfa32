/**
 * The failover loop: read, plan, record and act until every workload has settled (docs/protocol/execution.md). Two agents may
 * run it at once, because every step is idempotent and has a uid or version precondition.
 */
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { isKubeError, isTransient, KubeError } from '../../../lib/kubernetes/errors.ts'
import { sleepUnless } from '../../../lib/kubernetes/watch.ts'
import type { FailoverClock } from '../../../lib/time/clock.ts'
import { worstFlapping } from '../../unfence/flapping.ts'
import { ensureFence, readFence, readPastFences, writeFenceStatus } from '../fence/fence-object.ts'
import {
  type CommittedFence,
  emptyFenceStatus,
  type Fence,
  type FenceStatus,
  pastFence,
  type RecordedFlapping,
  type RecordedWorkload,
} from '../fence/fence.ts'
import { mergeStatus } from '../fence/merge.ts'
import type { DataGate, FrozenVolumes, Proofs } from '../fence/proofs.ts'
import type { FailoverConfig } from '../plan/config.ts'
import { type Plan, planFailover } from '../plan/plan.ts'
import type { Snapshot } from '../plan/snapshot.ts'
import { createDeadWebhooks, type DeadWebhooks } from './dead-webhooks.ts'
import { type EventWriter, startEventWriter } from './events.ts'
import { releasedBy, SupersededError } from './execute-step.ts'
import { createExecutor, type Executor, isWebhookFailure, type Round } from './execute.ts'
import { type Observation, startObservation } from './observation.ts'
import type { FailoverProgress, FailoverResult } from './progress.ts'
import { refusalReason } from './rbac.ts'
import {
  failedAgain,
  failedWebhook,
  type Failure,
  isLasting,
  needingOperator,
  needOf,
  withFailingSteps,
  withRefusedDeletes,
  withRefusedTaints,
} from './refusals.ts'
import { createStepEvents, type StepEvents } from './step-events.ts'
import { emptyResult, isChanged, isOlder, isUrgent, resultOf, staleReason, startedElsewhere, withStartsRequested } from './stored-fence.ts'

export interface Failover {
  readonly done: Promise<FailoverResult>
  /** Reports that proofs or replicas have changed. */
  poke(): void
  stop(): void
}

const RETRY_AFTER_MS = 1_000
const LEASES_EVERY_MS = 5_000

export function startFailover(input: FailoverInput): Failover {
  const { clock, committed, config } = input
  const stopping = new AbortController()
  const { rest, poke, onWatchEvent } = createPace(clock, stopping.signal)
  const observation = startObservation({
    client: input.client,
    nodes: committed.nodes,
    onChange: onWatchEvent,
    onNotSeen: (path, reason) => {
      input.onProgress({ kind: 'not-seen', path, reason, atMs: clock.nowMs() })
    },
  })
  const events = startEventWriter({
    client: input.client,
    reporter: committed.carriedOutBy,
    isoTime: () => clock.isoTime(),
    signal: stopping.signal,
    isEnabled: config.events && !committed.isDryRun,
    onDropped: (reason) => {
      input.onProgress({ kind: 'event-dropped', reason, atMs: clock.nowMs() })
    },
  })
  const done = execute(input, { observation, events, rest, poke, signal: stopping.signal })
    .catch((error: unknown): FailoverResult => {
      if (error instanceof SupersededError) return { ...emptyResult, outcome: 'superseded', reason: error.message }
      throw error
    })
    .then(
      async (result) => {
        observation.stop()
        if (!stopping.signal.aborted) await events.settled()
        stopping.abort()
        return result
      },
      (error: unknown) => {
        observation.stop()
        stopping.abort()
        throw error
      },
    )
  return {
    done,
    poke,
    stop: () => {
      stopping.abort()
    },
  }
}

async function execute(input: FailoverInput, context: ExecutorContext): Promise<FailoverResult> {
  const { committed, clock, onProgress } = input
  const { signal } = context
  const refusal = refusalOf(committed)
  if (refusal !== undefined) {
    onProgress({ kind: 'refused', reason: refusal, atMs: clock.nowMs() })
    return { ...emptyResult, outcome: 'refused', reason: refusal }
  }
  const on: Execution = {
    ...context,
    input,
    stepEvents: createStepEvents({ committed, clock, onProgress, events: context.events }),
    call: { signal, timeoutMs: input.config.apiCallMs },
    done: { startAsked: new Set(), released: new Set(), refused: new Map(), failing: new Map() },
    deadWebhooks: createDeadWebhooks(input.client, { signal }, () => clock.nowMs()),
    fence: undefined,
    known: undefined,
    written: emptyFenceStatus,
    writtenAtMs: -Infinity,
    flapping: undefined,
    leasesAtMs: -Infinity,
    setBack: [],
    sinceMs: new Map(),
    backoffMs: FIRST_BACKOFF_MS,
  }
  const executor = executorOf(on)
  try {
    return await executeToTheEnd(on, executor)
  } finally {
    await executor.end()
  }
}

async function executeToTheEnd(on: Execution, executor: Executor): Promise<FailoverResult> {
  const { signal } = on
  while (!signal.aborted) {
    try {
      const result = await lookPlanAndAct(on, executor)
      if (result !== undefined) return result
    } catch (error) {
      if (signal.aborted) break
      if (!(error instanceof KubeError)) throw error
      noteRecordFailure(on, error)
      const result = await recover(on, error)
      if (result !== undefined) return result
    }
  }
  return resultOf('stopped', on.known)
}

/** Nothing is done unrecorded, and the Fence cannot say why it is not written. The agent's own conditions can. */
function noteRecordFailure(on: Execution, error: KubeError): void {
  const isRefused = isWebhookFailure(error) || error.code === 'forbidden'
  // While the API server is away, a step's failure says nothing about that step.
  if (!isRefused && isTransient(error)) on.done.failing.clear()
  on.recordFailure = isRefused ? failedAgain(on.recordFailure, refusalReason(error), on.input.clock.nowMs()) : undefined
  if (on.recordFailure && isLasting(on.recordFailure))
    on.input.onStatus?.(needingOperator(on.known ?? emptyFenceStatus, needOf('recording the fence', on.recordFailure)))
}

function executorOf({ input, stepEvents, done, deadWebhooks, signal }: Execution): Executor {
  const { client, config, clock, committed } = input
  return createExecutor({
    client,
    config,
    clock,
    fence: committed,
    isDryRun: committed.isDryRun,
    signal,
    beforeStep: (step) => input.beforeWrite?.(step.key),
    onDone: (step, outcome) => {
      if (step.kind === 'vm' && step.action.kind === 'start') done.startAsked.add(step.workload.uid)
      for (const key of releasedBy(step, outcome)) done.released.add(key)
      done.refused.delete(step.key)
      done.failing.delete(step.key)
      stepEvents.stepDone(step, outcome)
    },
    onFailed: (step, error) => {
      if (!isTransient(error)) done.refused.set(step.key, refusalReason(error))
      done.failing.set(step.key, failedAgain(done.failing.get(step.key), refusalReason(error), clock.nowMs()))
      const webhook = failedWebhook(error.message)
      if (webhook !== undefined && step.kind === 'taint') deadWebhooks.noteFailure(webhook)
      stepEvents.stepFailed(step, error, refusalReason(error))
    },
  })
}

/** @returns the result if the failover has ended. */
async function lookPlanAndAct(on: Execution, executor: Executor): Promise<FailoverResult | undefined> {
  const { input, observation } = on
  const { committed, config, clock } = input
  const fence = on.fence ?? (await takeUp(on))
  if ('outcome' in fence) return fence
  if (clock.nowMs() - on.leasesAtMs > LEASES_EVERY_MS) {
    await observation.refreshLeases(on.signal)
    on.leasesAtMs = clock.nowMs()
  }
  if (!observation.isFresh()) {
    await on.rest(config.lookEveryMs, 0)
    return undefined
  }
  const { flapping, done } = on
  const recorded = withStartsRequested(
    flapping === undefined ? fence.status : { ...fence.status, flapping },
    done.startAsked,
    done.released,
  )
  const snapshot = observation.snapshot(recorded, fence.createdAt)
  on.stepEvents.setBack(on.setBack, snapshot)
  const plan = planNow(on, snapshot)
  const isLeftForLater = await record(on, fence, plan)
  on.recordFailure = undefined
  on.stepEvents.planned(plan, fence, snapshot.vms)
  if (on.known !== undefined) input.onStatus?.(on.known)
  const round = await executor.run(on.deadWebhooks.withPodsFirst(plan).stages)
  if (round.isApiAway) done.failing.clear()
  if (plan.status.phase === 'Finished' || committed.isDryRun) {
    input.onProgress({ kind: 'finished', atMs: clock.nowMs() })
    return resultOf('finished', on.known)
  }
  await restAfter(on, plan, round, isLeftForLater)
  return undefined
}

/** Reads or creates the Fence. @returns a result instead if this agent must not execute it. */
async function takeUp(on: Execution): Promise<Fence | FailoverResult> {
  const { input, observation, known } = on
  const { committed, clock } = input
  input.beforeWrite?.('fence')
  const { fence, isResumed } = await ensureFence(input.client, committed, on.call)
  const stale = staleReason(committed, fence)
  if (stale !== undefined) return { ...emptyResult, ...stale }
  const merged = known === undefined ? fence : { ...fence, status: mergeStatus(fence.status, known) }
  on.fence = merged
  on.written = fence.status
  if (input.finished && fence.status.phase !== 'Finished') on.setBack = startedElsewhere(input.finished)
  lookForFlapping(on, fence)
  // The API server is back, so failed lists can retry at once.
  if (on.backoffMs > FIRST_BACKOFF_MS && !observation.isFresh()) observation.relist()
  input.onProgress({ kind: 'fence-recorded', fence: committed.id, atMs: clock.nowMs(), isResumed })
  return merged
}

/** Runs in the background. The un-fence checks for flapping independently. */
function lookForFlapping(on: Execution, present: Fence): void {
  const { client, committed, config } = on.input
  readPastFences(client, on.signal).then(
    (fences) => {
      on.flapping = worstFlapping(committed.nodes, pastFence(present), fences, config)
      if (on.flapping !== undefined) on.poke()
    },
    () => {},
  )
}

function planNow(on: Execution, snapshot: Snapshot): Plan {
  const { committed, proofs, dataGate, frozenVolumes, config, clock } = on.input
  const plan = planFailover({
    committed,
    snapshot,
    proofs,
    dataGate,
    frozenVolumes,
    config,
    nowMs: clock.nowMs(),
    sinceMs: on.sinceMs,
    isoTime: clock.isoTime(),
    refused: on.done.refused,
    released: on.done.released,
  })
  on.sinceMs = new Map([...plan.subjects].map((subject) => [subject, on.sinceMs.get(subject) ?? clock.nowMs()]))
  const { refused, failing } = on.done
  return committed.isDryRun ? plan : withFailingSteps(withRefusedDeletes(withRefusedTaints(plan, refused), refused), failing)
}

/**
 * Actions are recorded before the next action. Mere observations are batched, or 200 VMs would cause 200 writes. Returns whether a write is
 * pending.
 */
async function record(on: Execution, fence: Fence, plan: Plan): Promise<boolean> {
  const { client, clock, beforeWrite } = on.input
  const isDue = clock.nowMs() - on.writtenAtMs > recordEveryMs(plan.status.workloads.length)
  const isPressing = plan.stages.length > 0 || isDue || isUrgent(on.written, plan.status)
  const isBehind = isChanged(on.written, plan.status)
  if (isBehind && isPressing) {
    beforeWrite?.('fence status')
    const written = await writeFenceStatus(client, fence, { ...plan.status, updatedAt: clock.isoTime() }, on.call)
    on.fence = written
    on.written = written.status
    on.writtenAtMs = clock.nowMs()
    on.known = written.status
  } else {
    on.fence = { ...fence, status: plan.status }
    on.known = plan.status
  }
  return isBehind && !isPressing
}

async function restAfter(on: Execution, plan: Plan, round: Round, isLeftForLater: boolean): Promise<void> {
  const { config } = on.input
  // An unavailable KubeVirt is no reason to back off from the API server.
  const first = round.failed.find(({ step }) => step.kind !== 'vm')
  const isFailing = first !== undefined && isTransient(first.error) && !isWebhookFailure(first.error)
  if (round.isApiAway || round.retryAfterMs !== undefined || isFailing) {
    await backOff(on, first?.error.message ?? 'the API server asks to wait', round.retryAfterMs)
    return
  }
  on.backoffMs = FIRST_BACKOFF_MS
  const longestMs = round.failed.length > 0 || isLeftForLater ? RETRY_AFTER_MS : config.lookEveryMs
  await on.rest(round.isCut ? 0 : Math.min(longestMs, plan.lookAgainInMs ?? Infinity), plan.status.workloads.length)
}

function refusalOf(committed: CommittedFence): string | undefined {
  if (committed.nodes.length === 0) return 'the fence names no node'
  if (committed.nodes.includes(committed.carriedOutBy))
    return `${committed.carriedOutBy} is fenced itself, and a fenced node must not execute a fence`
  return undefined
}

// The input of a failover, and the state that it keeps between rounds.

export interface FailoverInput {
  readonly committed: CommittedFence
  readonly client: KubeClient
  readonly proofs: Proofs
  readonly dataGate: DataGate
  readonly frozenVolumes: FrozenVolumes
  readonly config: FailoverConfig
  readonly clock: FailoverClock
  readonly onProgress: FailoverProgress
  /** The status with which this agent finished it earlier. */
  readonly finished?: FenceStatus | undefined
  /** Called with the status of each plan, whether it is written now or in a moment. */
  readonly onStatus?: (status: FenceStatus) => void
  /** For tests of an executor that dies: called before each write to the cluster; it may throw, and then nothing more is written. */
  readonly beforeWrite?: (subject: string) => void
}

export interface ExecutorContext extends Pick<Pace, 'rest' | 'poke'> {
  readonly observation: Observation
  readonly events: EventWriter
  readonly signal: AbortSignal
}

export interface Execution extends ExecutorContext {
  readonly input: FailoverInput
  readonly stepEvents: StepEvents
  readonly call: { readonly signal: AbortSignal; readonly timeoutMs: number }
  readonly done: DoneSteps
  readonly deadWebhooks: DeadWebhooks
  /** Set while the API server answers, and refuses to create or update the Fence. */
  recordFailure?: Failure | undefined
  /** The last known object, with the last planned status. Undefined if it must be read again. */
  fence: Fence | undefined
  known: FenceStatus | undefined
  written: FenceStatus
  writtenAtMs: number
  flapping: RecordedFlapping | undefined
  leasesAtMs: number
  /** Workloads that had restarted before an API server rollback. */
  setBack: readonly RecordedWorkload[]
  /** Since when each subject of the plans waits. */
  sinceMs: ReadonlyMap<string, number>
  backoffMs: number
}

/** Results that the watches may not show yet. */
export interface DoneSteps {
  /** Uids of the workloads whose start was asked for. */
  readonly startAsked: Set<string>
  readonly released: Set<string>
  readonly refused: Map<string, string>
  /** Steps whose last attempt failed, for any reason. */
  readonly failing: Map<string, Failure>
}

// Recovers from API errors, by waiting or by reading the Fence again.

const FIRST_BACKOFF_MS = 250
const MAX_BACKOFF_MS = 10_000

async function backOff(on: Execution, reason: string, askedMs: number | undefined): Promise<void> {
  const { clock, onProgress } = on.input
  const retryInMs = Math.max(askedMs ?? 0, on.backoffMs)
  onProgress({ kind: 'api-unavailable', reason, retryInMs, atMs: clock.nowMs() })
  on.backoffMs = Math.min(MAX_BACKOFF_MS, on.backoffMs * 2)
  await clock.sleep(retryInMs, on.signal)
}

/** @returns the result when there is nothing left to execute */
async function recover(on: Execution, error: KubeError): Promise<FailoverResult | undefined> {
  const { fence } = on
  if (fence !== undefined && isKubeError(error, 'conflict', 'not-found') && error.path.startsWith('/apis/roomfence.io/'))
    return readAgain(on, fence)
  if (fence === undefined && isKubeError(error, 'not-found') && error.method === 'POST') {
    await backOff(
      on,
      'the Fence CRD is not installed, and the failover cannot start without it: kubectl apply -f deploy/crds',
      error.retryAfterMs,
    )
    return undefined
  }
  await backOff(on, refusalReason(error), error.retryAfterMs)
  return undefined
}

/** Another agent wrote the Fence, or a rollback lost it. Our record is written again. */
async function readAgain(on: Execution, fence: Fence): Promise<FailoverResult | undefined> {
  const { client, committed } = on.input
  const mine: FenceStatus = on.known ?? fence.status
  const theirs = await readFence(client, committed.id, on.call).catch(() => undefined)
  if (theirs !== undefined && theirs.status.phase === 'Unfenced') return resultOf('stopped', theirs.status)
  if (theirs === undefined || isOlder(theirs, fence)) {
    on.observation.relist()
    on.setBack = startedElsewhere(mine)
    on.done.startAsked.clear()
    on.done.released.clear()
  }
  on.written = theirs?.status ?? emptyFenceStatus
  on.fence = theirs === undefined ? undefined : { ...theirs, status: mergeStatus(theirs.status, mine) }
  return undefined
}

// How often a failover plans and records what it only observes. Both cost CPU per workload, which the restarting VMs need.

const SHORTEST_REST_MS = 20

const within = (ms: number, leastMs: number, mostMs: number): number => Math.min(mostMs, Math.max(leastMs, ms))

/** Watch events within this time share one plan. */
const mergeMs = (workloads: number): number => within(2.5 * workloads, SHORTEST_REST_MS, 500)

/** The shortest time between two writes of the Fence that precede no action. */
export const recordEveryMs = (workloads: number): number => within(25 * workloads, 1_000, 5_000)

export interface Pace {
  /** Sleeps for `ms`, or until there is a reason to plan again. */
  readonly rest: (ms: number, workloads: number) => Promise<void>
  /** Ends the rest at once. */
  readonly poke: () => void
  /** Ends the rest after `mergeMs`. */
  readonly onWatchEvent: () => void
}

export function createPace(clock: FailoverClock, stopping: AbortSignal): Pace {
  let poked = new AbortController()
  let watched = new AbortController()
  const sleep = async (ms: number, ...signals: readonly AbortSignal[]): Promise<void> => {
    const signal = AbortSignal.any([stopping, ...signals])
    if (ms > 0 && !signal.aborted) await clock.sleep(ms, signal)
  }
  return {
    rest: async (ms, workloads) => {
      const mergedMs = within(ms, SHORTEST_REST_MS, mergeMs(workloads))
      await sleepUnless(SHORTEST_REST_MS, stopping)
      await sleep(mergedMs - SHORTEST_REST_MS, poked.signal)
      await sleep(ms - mergedMs, poked.signal, watched.signal)
      poked = new AbortController()
      watched = new AbortController()
    },
    // Without a reason, each call would build an exception with a stack trace.
    poke: () => poked.abort('poked'),
    onWatchEvent: () => watched.abort('watched'),
  }
}
