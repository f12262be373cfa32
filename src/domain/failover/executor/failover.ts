/**
 * The failover loop: read, plan, record and act until every workload has settled (docs/protocol/execution.md). Two agents may
 * run it at once, because every step is idempotent and has a uid or version precondition.
 */
import type { ClusterCache } from '../../../lib/kubernetes/cache.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { isKubeError, isTransient, KubeError } from '../../../lib/kubernetes/errors.ts'
import { EventRecorder } from '../../../lib/kubernetes/events.ts'
import type { Clock } from '../../../lib/time/clock.ts'
import { worstFlapping } from '../../unfence/flapping.ts'
import { ensureFence, readFence, readPastFences, writeFenceStatus } from '../fence/fence-object.ts'
import { mergeStatus } from '../fence/merge-records.ts'
import { type CommittedFence, emptyFenceStatus, type Fence, type FenceStatus, pastFence, type VmRecord } from '../fence/fence.ts'
import { failedWebhook, failureNeed, storedNeed } from '../plan/operator-need.ts'
import type { Failure, PlanInput } from '../plan/plan-input.ts'
import { type Plan, planFailover } from '../plan/plan.ts'
import type { Snapshot } from '../plan/snapshot.ts'
import type { Step } from '../plan/steps.ts'
import { type CallLimits, releasedBy, type StepOutcome, SupersededError } from './execute-step.ts'
import { Executor, isWebhookFailure, type Round } from './execute.ts'
import { Observation } from './observation.ts'
import { refusalReason } from './rbac.ts'
import { type FailoverEvent, StepEvents } from './step-events.ts'
import {
  type FailoverResult,
  isChanged,
  isOlder,
  isUrgent,
  resultOf,
  staleReason,
  startedElsewhere,
  type Observed,
  withObserved,
  withStartsRequested,
} from './stored-fence.ts'

export interface FailoverInput
  extends Pick<PlanInput, 'committed' | 'isUnfenced' | 'proofs' | 'dataGate' | 'frozenVolumes' | 'attachObstacle' | 'config'> {
  readonly client: KubeClient
  readonly cluster: ClusterCache
  readonly clock: Clock
  readonly onProgress: (event: FailoverEvent) => void
  /** The status with which this agent finished it earlier. */
  readonly finished?: FenceStatus | undefined
  /** Called with the status of each plan, whether it is written now or in a moment. */
  readonly onStatus?: (status: FenceStatus) => void
}

const RETRY_AFTER_MS = 1_000
const LEASES_EVERY_MS = 5_000
export const FIRST_BACKOFF_MS = 250
const MAX_BACKOFF_MS = 10_000

/** Starts when it is constructed. */
export class Failover {
  readonly done: Promise<FailoverResult>
  /** It is stored with the next status. */
  observed: Observed | undefined
  readonly #input: FailoverInput
  readonly #stopping = new AbortController()
  readonly #call: CallLimits
  readonly #pace: Pace
  readonly #observation: Observation
  readonly #events: EventRecorder
  readonly #stepEvents: StepEvents
  readonly #executor: Executor

  // Results of steps that the watches may not show yet.
  /** The uids of the workloads whose start was requested. */
  readonly #startAsked = new Set<string>()
  readonly #released = new Set<string>()
  readonly #refused = new Map<string, string>()
  /** Steps whose last attempt failed, for any reason. */
  readonly #failing = new Map<string, Failure>()

  /** The last known object, with the last planned status. Undefined if it must be read again. */
  #fence: Fence | undefined
  #known: FenceStatus | undefined
  #written = emptyFenceStatus
  #writtenAtMs = -Infinity
  /** Set while the API server answers, and refuses to create or update the Fence. */
  #recordFailure: Failure | undefined
  #flapping: FenceStatus['flapping']
  #leasesAtMs = -Infinity
  /** Workloads that had restarted before an API server rollback. */
  #rolledBack: readonly VmRecord[] = []
  /** Since when each subject of the plans waits. */
  #sinceMs: ReadonlyMap<string, number> = new Map()
  #backoffMs = FIRST_BACKOFF_MS
  #backoff: AbortController | undefined

  constructor(input: FailoverInput) {
    const { client, clock, committed, config, onProgress } = input
    const { signal } = this.#stopping
    this.#input = input
    this.#call = { signal, timeoutMs: config.apiCallMs }
    this.#pace = new Pace(clock, signal)
    this.#observation = new Observation({
      ...input,
      nodes: committed.nodes,
      onChange: () => this.#pace.onWatchEvent(),
      onNotSeen: (path, reason) => onProgress({ kind: 'not-seen', path, reason }),
    })
    const { carriedOutBy: reporter, isDryRun } = committed
    this.#events = new EventRecorder({ client, reporter, isoTime: clock.isoTime, signal, isEnabled: config.events && !isDryRun })
    const onDropped = (reason: string): void => onProgress({ kind: 'event-dropped', reason })
    this.#stepEvents = new StepEvents(committed, onProgress, (note) => this.#events.write(note, onDropped))
    this.#executor = new Executor({
      ...input,
      fence: committed,
      isDryRun,
      signal,
      onDone: (step, outcome) => this.#onStepDone(step, outcome),
      onFailed: (step, error) => this.#onStepFailed(step, error),
    })
    this.done = this.#run()
  }

  /** Reports that proofs or replicas have changed. */
  poke(): void {
    this.#pace.poke()
  }

  /** Retries at once, unless the API server has asked for the wait. */
  endBackoff(): void {
    this.#backoff?.abort('the API server is back')
  }

  stop(): void {
    this.endBackoff()
    this.#stopping.abort('stopped')
  }

  async #run(): Promise<FailoverResult> {
    try {
      return await this.#loop()
    } catch (error) {
      if (error instanceof SupersededError) return resultOf('superseded', error.message)
      this.stop()
      throw error
    } finally {
      await this.#executor.end().finally(() => this.#observation.stop())
      if (!this.#stopping.signal.aborted) await this.#events.settled()
      this.stop()
    }
  }

  async #loop(): Promise<FailoverResult> {
    const { committed, onProgress } = this.#input
    const { signal } = this.#stopping
    const refusal = refusalOf(committed)
    if (refusal !== undefined) {
      onProgress({ kind: 'refused', reason: refusal })
      return resultOf('refused', refusal)
    }
    while (!signal.aborted) {
      try {
        const result = await this.#round()
        if (result !== undefined) return result
      } catch (error) {
        if (signal.aborted) break
        if (!(error instanceof KubeError)) throw error
        this.#noteRecordFailure(error)
        const result = await this.#recover(error)
        if (result !== undefined) return result
      }
    }
    return resultOf('stopped', this.#known?.message, this.#known)
  }

  /** Reads, plans, records and acts once. @returns the result if the failover has ended */
  async #round(): Promise<FailoverResult | undefined> {
    const { committed, config, clock, onStatus, onProgress } = this.#input
    const fence = this.#fence ?? (await this.#takeUp())
    if ('outcome' in fence) return fence
    if (clock.nowMs() - this.#leasesAtMs > LEASES_EVERY_MS) {
      await this.#observation.refreshLeases(this.#stopping.signal)
      this.#leasesAtMs = clock.nowMs()
    }
    if (!this.#observation.isFresh()) {
      await this.#pace.rest(config.lookEveryMs, 0)
      return undefined
    }
    const flapping = this.#flapping
    const status = flapping === undefined ? fence.status : { ...fence.status, flapping }
    const snapshot = this.#observation.snapshot(withStartsRequested(status, this.#startAsked, this.#released), fence.createdAt)
    this.#stepEvents.onRolledBack(this.#rolledBack, snapshot)
    const plan = this.#plan(snapshot)
    const isWritePending = await this.#record(fence, plan)
    this.#recordFailure = undefined
    this.#stepEvents.onPlanned(plan, fence, snapshot.vms, clock.nowMs())
    if (this.#known !== undefined) onStatus?.(this.#known)
    const round = await this.#executor.run(plan.stages)
    if (round.isApiAway) this.#failing.clear()
    if (plan.status.phase === 'Finished' || committed.isDryRun) {
      onProgress({ kind: 'finished' })
      return resultOf('finished', '', plan.status)
    }
    await this.#restAfter(plan, round, isWritePending)
    return undefined
  }

  /** Reads or creates the Fence. @returns a result instead if this agent must not execute it */
  async #takeUp(): Promise<Fence | FailoverResult> {
    const { client, committed, finished, onProgress } = this.#input
    const known = this.#known
    const { fence, isResumed } = await ensureFence(client, committed, this.#call)
    const stale = staleReason(committed, fence)
    if (stale !== undefined) return stale
    const merged = known === undefined ? fence : { ...fence, status: mergeStatus(fence.status, known) }
    this.#fence = merged
    this.#written = fence.status
    if (finished && fence.status.phase !== 'Finished') this.#rolledBack = startedElsewhere(finished)
    // In the background, and failures do not matter: the un-fence checks for flapping independently.
    this.#readFlapping(fence).catch(() => {})
    // The API server is back, so failed lists can retry at once.
    if (this.#backoffMs > FIRST_BACKOFF_MS && !this.#observation.isFresh()) this.#observation.relist()
    onProgress({ kind: 'fence-recorded', fence: committed.id, isResumed })
    return merged
  }

  async #readFlapping(present: Fence): Promise<void> {
    const { client, committed, config } = this.#input
    this.#flapping = worstFlapping(committed.nodes, pastFence(present), await readPastFences(client, this.#stopping.signal), config)
    if (this.#flapping !== undefined) this.poke()
  }

  #plan(snapshot: Snapshot): Plan {
    const { clock } = this.#input
    const plan = planFailover({
      ...this.#input,
      snapshot,
      nowMs: clock.nowMs(),
      sinceMs: this.#sinceMs,
      isoTime: clock.isoTime(),
      refused: this.#refused,
      failing: this.#failing,
      released: this.#released,
      deadWebhookOwners: this.#observation.deadWebhookOwners(snapshot),
    })
    this.#sinceMs = new Map([...plan.subjects].map((subject) => [subject, this.#sinceMs.get(subject) ?? clock.nowMs()]))
    return plan
  }

  /**
   * Actions are recorded before the next action. Mere observations are batched, or 200 VMs would cause 200 writes.
   *
   * @returns whether a write is pending
   */
  async #record(fence: Fence, plan: Plan): Promise<boolean> {
    const { client, clock } = this.#input
    const status = this.observed ? withObserved(plan.status, this.observed) : plan.status
    const isDue = clock.nowMs() - this.#writtenAtMs > recordEveryMs(status.workloads.length)
    const isPressing = plan.stages.length > 0 || isDue || isUrgent(this.#written, status)
    const isBehind = isChanged(this.#written, status)
    if (isBehind && isPressing) {
      this.#fence = await writeFenceStatus(client, fence, { ...status, updatedAt: clock.isoTime() }, this.#call)
      this.#written = this.#fence.status
      this.#writtenAtMs = clock.nowMs()
    } else this.#fence = { ...fence, status }
    this.#known = this.#fence.status
    return isBehind && !isPressing
  }

  #onStepDone(step: Step, outcome: StepOutcome): void {
    if (step.kind === 'vm' && step.action.kind === 'start') this.#startAsked.add(step.workload.uid)
    for (const key of releasedBy(step, outcome)) this.#released.add(key)
    this.#backoffMs = FIRST_BACKOFF_MS
    this.#refused.delete(step.key)
    this.#failing.delete(step.key)
    this.#stepEvents.onStepDone(step, outcome)
  }

  #onStepFailed(step: Step, error: KubeError): void {
    const [reason, nowMs] = [refusalReason(error), this.#input.clock.nowMs()]
    if (!isTransient(error)) this.#refused.set(step.key, reason)
    this.#failing.set(step.key, nextFailure(this.#failing.get(step.key), reason, nowMs))
    const webhook = failedWebhook(error.message)
    if (webhook !== undefined && step.kind === 'taint') this.#observation.lookUpWebhook(webhook, nowMs, this.#stopping.signal)
    this.#stepEvents.onStepFailed(step, error, reason)
  }

  async #restAfter(plan: Plan, round: Round, isWritePending: boolean): Promise<void> {
    // An unavailable KubeVirt is no reason to back off from the API server.
    const first = round.failed.find(({ step }) => step.kind !== 'vm')
    const isFailing = first !== undefined && isTransient(first.error) && !isWebhookFailure(first.error)
    if (round.isApiAway || round.retryAfterMs !== undefined || isFailing)
      return this.#backOff(first?.error.message ?? 'the API server asks to wait', round.retryAfterMs)
    this.#backoffMs = FIRST_BACKOFF_MS
    const maxMs = round.failed.length > 0 || isWritePending ? RETRY_AFTER_MS : this.#input.config.lookEveryMs
    await this.#pace.rest(round.isCut ? 0 : Math.min(maxMs, plan.requeueAfterMs ?? Infinity), plan.status.workloads.length)
  }

  /** Nothing is done unrecorded, and the Fence cannot say why it is not written. The agent's own conditions can. */
  #noteRecordFailure(error: KubeError): void {
    const { clock, onStatus } = this.#input
    const isRefused = isWebhookFailure(error) || error.code === 'forbidden'
    // While the API server is away, a step's failure says nothing about that step.
    if (!isRefused && isTransient(error)) this.#failing.clear()
    this.#recordFailure = isRefused ? nextFailure(this.#recordFailure, refusalReason(error), clock.nowMs()) : undefined
    const need = failureNeed('recording the fence', this.#recordFailure)
    const known = this.#known ?? emptyFenceStatus
    if (need) onStatus?.({ ...known, phase: 'NeedsOperator', operator: storedNeed(need), stuck: [...known.stuck, need.reason] })
  }

  /** Waits, or reads the Fence again. @returns the result if there is nothing left to execute */
  async #recover(error: KubeError): Promise<FailoverResult | undefined> {
    const fence = this.#fence
    if (fence !== undefined && isKubeError(error, 'conflict', 'not-found') && error.path.startsWith('/apis/roomfence.io/'))
      return this.#reread(fence)
    const isCrdMissing = fence === undefined && isKubeError(error, 'not-found') && error.method === 'POST'
    await this.#backOff(isCrdMissing ? CRD_MISSING : refusalReason(error), error.retryAfterMs)
    return undefined
  }

  /** Another agent wrote the Fence, or a rollback lost it. Our record is written again. */
  async #reread(fence: Fence): Promise<FailoverResult | undefined> {
    const { client, committed } = this.#input
    const mine = this.#known ?? fence.status
    const theirs = await readFence(client, committed.id, this.#call).catch(() => undefined)
    if (theirs !== undefined && theirs.status.phase === 'Unfenced') return resultOf('stopped', theirs.status.message, theirs.status)
    if (theirs === undefined || isOlder(theirs, fence)) {
      this.#observation.relist()
      this.#rolledBack = startedElsewhere(mine)
      this.#startAsked.clear()
      this.#released.clear()
    }
    this.#written = theirs?.status ?? emptyFenceStatus
    this.#fence = theirs === undefined ? undefined : { ...theirs, status: mergeStatus(theirs.status, mine) }
    return undefined
  }

  /** A server that names a time is busy and not away, so the wait is just that long. */
  async #backOff(reason: string, askedMs: number | undefined): Promise<void> {
    const { clock, onProgress } = this.#input
    const retryInMs = askedMs || this.#backoffMs
    onProgress({ kind: 'api-unavailable', reason, retryInMs })
    if (askedMs || this.#stopping.signal.aborted) return clock.sleep(retryInMs, this.#stopping.signal)
    this.#backoffMs = Math.min(MAX_BACKOFF_MS, this.#backoffMs * 2)
    this.#backoff = new AbortController()
    await clock.sleep(retryInMs, this.#backoff.signal)
  }
}

const nextFailure = (last: Failure | undefined, reason: string, nowMs: number): Failure => ({
  reason,
  sinceMs: last?.sinceMs ?? nowMs,
  lastMs: nowMs,
})

const CRD_MISSING = 'the Fence CRD is not installed, and the failover cannot start without it: kubectl apply -f deploy/crds'

function refusalOf({ nodes, carriedOutBy }: CommittedFence): string | undefined {
  if (nodes.length === 0) return 'the fence names no node'
  return nodes.includes(carriedOutBy) ? `${carriedOutBy} is fenced itself, and a fenced node must not execute a fence` : undefined
}

const MIN_REST_MS = 20

const clamp = (ms: number, minMs: number, maxMs: number): number => Math.min(maxMs, Math.max(minMs, ms))

/** Watch events within this time share one plan. */
const mergeMs = (workloads: number): number => clamp(2.5 * workloads, MIN_REST_MS, 500)

/** The shortest time between two writes of the Fence that precede no action. */
export const recordEveryMs = (workloads: number): number => clamp(25 * workloads, 1_000, 5_000)

/** How often a failover plans. That costs CPU per workload, which the restarting VMs need. */
export class Pace {
  readonly #clock: Clock
  readonly #stopping: AbortSignal
  #isPoked = false
  #hasWatchEvent = false
  #isWokenByWatch = false
  #wake: AbortController | undefined

  constructor(clock: Clock, stopping: AbortSignal) {
    this.#clock = clock
    this.#stopping = stopping
    stopping.addEventListener('abort', () => this.poke())
  }

  /** Sleeps for `ms`, or until there is a reason to plan again. */
  async rest(ms: number, workloads: number): Promise<void> {
    const mergedMs = clamp(ms, MIN_REST_MS, mergeMs(workloads))
    await this.#clock.sleep(MIN_REST_MS, this.#stopping)
    if (!this.#isPoked) await this.#sleep(mergedMs - MIN_REST_MS, false)
    if (!this.#isPoked && !this.#hasWatchEvent) await this.#sleep(ms - mergedMs, true)
    this.#isPoked = false
    this.#hasWatchEvent = false
  }

  /** Ends the rest at once. */
  poke(): void {
    this.#isPoked = true
    // Without a reason, each call would build an exception with a stack trace.
    this.#wake?.abort('poked')
  }

  /** Ends the rest after `mergeMs`. */
  onWatchEvent(): void {
    this.#hasWatchEvent = true
    if (this.#isWokenByWatch) this.#wake?.abort('watched')
  }

  async #sleep(ms: number, isWokenByWatch: boolean): Promise<void> {
    if (ms <= 0 || this.#stopping.aborted) return
    this.#wake = new AbortController()
    this.#isWokenByWatch = isWokenByWatch
    await this.#clock.sleep(ms, this.#wake.signal)
  }
}
