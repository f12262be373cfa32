/**
 * The failover loop: read, plan, record and act until every workload has settled (docs/protocol/execution.md). Two agents may
 * run it at once, because every step is idempotent and has a uid or version precondition.
 */
import { isTransient, KubeError } from '../../kubernetes/errors.ts'
import { worstFlapping } from '../brakes/flapping.ts'
import { ensureFence, readPastFences, writeFenceStatus } from '../fence/fence-object.ts'
import { emptyFenceStatus, type Fence, pastFence } from '../fence/fence.ts'
import { mergeStatus } from '../fence/merge.ts'
import type { CommittedFence } from '../fence/committed-fence.ts'
import { type Plan, planFailover } from '../plan/plan.ts'
import type { Snapshot } from '../plan/snapshot.ts'
import { type Executor, createExecutor, type Round } from './execute.ts'
import type { Execution, FailoverInput, ExecutorContext } from './executing.ts'
import { isWebhookFailure } from './concurrency.ts'
import { createDeadWebhooks } from './dead-webhooks.ts'
import { failedAgain, failedWebhook, isLasting, needingOperator, needOf, withFailingSteps } from './failing-steps.ts'
import { startEventWriter } from './events.ts'
import { SupersededError } from './taint-node.ts'
import { startObservation } from './observation.ts'
import { releasedBy } from './outcome.ts'
import { createPace, recordEveryMs } from './pace.ts'
import type { FailoverResult } from './progress.ts'
import { refusalReason } from './rbac.ts'
import { withRefusedDeletes } from './refused-deletes.ts'
import { withRefusedTaints } from './refused-taints.ts'
import { createStepEvents } from './step-events.ts'
import { backOff, FIRST_BACKOFF_MS, recover } from './troubles.ts'
import { emptyResult, isChanged, isUrgent, resultOf, staleReason, startedElsewhere, withStartsRequested } from './written-fence.ts'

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
