/** Executes the steps of a plan in rounds, with a concurrency that adapts to the API server. */
import { isKubeError, isTransient, KubeError } from '../../../lib/kubernetes/errors.ts'
import type { Stage, Step } from '../plan/steps.ts'
import { executeStep, type StepCalls, type StepOutcome } from './execute-step.ts'

export interface ExecutorOptions extends StepCalls {
  readonly isDryRun: boolean
  /** Called before each step; what it throws ends the round at once. */
  readonly beforeStep?: (step: Step) => void
  readonly onDone: (step: Step, outcome: StepOutcome) => void
  readonly onFailed: (step: Step, error: KubeError) => void
}

export interface Round {
  readonly failed: readonly { readonly step: Step; readonly error: KubeError }[]
  /** Clearing took so long that pods were left for the next plan. */
  readonly isCut: boolean
  /** The API server does not answer: what was left of the plan was not tried. */
  readonly isApiAway: boolean
  readonly retryAfterMs: number | undefined
}

export interface Executor {
  run(stages: readonly Stage[]): Promise<Round>
  /** Resolves when no call is running. Otherwise deletes continue briefly after a round was cut short. */
  end(): Promise<void>
}

const FAILURES_UNTIL_AWAY = 3
/**
 * Deleting hundreds of pods can take minutes. It is split into turns, so that recording and VM steps keep up. Turns grow if the work
 * between them is slow.
 */
const SHORTEST_TURN_MS = 2_000
const MAX_TURN_MS = 15_000
const TURNS_PER_BREAK = 3
/** Until the watch shows a step's result, the next plan still contains the step. */
const SETTLE_MS = 2_000

/** What is remembered from round to round. */
interface Memory {
  /** Continues the remaining deletes until the next round starts. */
  goingOn: { readonly end: () => Promise<OpenRound> } | undefined
  /** When the last unfinished turn ended. */
  cutAtMs: number | undefined
  readonly doneAtMs: Map<string, number>
  /** When a step failed last. */
  readonly failedAtMs: Map<string, number>
}

interface OpenRound {
  readonly failed: { readonly step: Step; readonly error: KubeError }[]
  /** Failed steps, and the steps that depend on them. */
  readonly failedKeys: Set<string>
  transientInARow: number
  kubevirtInARow: number
  isCut: boolean
  isApiAway: boolean
  retryAfterMs: number | undefined
}

interface ExecutionRound {
  readonly options: ExecutorOptions
  readonly concurrency: Concurrency
  readonly memory: Memory
}

export function createExecutor(
  options: ExecutorOptions,
  concurrency: Concurrency = createConcurrency(options.config.maxConcurrency),
): Executor {
  const memory: Memory = { goingOn: undefined, cutAtMs: undefined, doneAtMs: new Map(), failedAtMs: new Map() }
  const execution: ExecutionRound = { options, concurrency, memory }
  const ended = async (): Promise<OpenRound | undefined> => {
    const { goingOn } = memory
    memory.goingOn = undefined
    return goingOn?.end()
  }
  return {
    run: async (stages) => {
      const late = await ended()
      // Failed steps are retried last.
      for (const key of late?.failedKeys ?? []) memory.failedAtMs.set(key, options.clock.nowMs())
      const round: OpenRound = { ...openRound(), ...late, failedKeys: new Set() }
      const left = await runStages(stages, round, execution)
      remember(memory, stages, round, options.clock.nowMs())
      if (left.length > 0) memory.goingOn = goOn(left, round.failedKeys, execution)
      return round
    },
    end: async () => void (await ended()),
  }
}

const openRound = (): OpenRound => ({
  failed: [],
  failedKeys: new Set(),
  transientInARow: 0,
  kubevirtInARow: 0,
  isCut: false,
  isApiAway: false,
  retryAfterMs: undefined,
})

/** Keeps deleting while the next plan is made, and stops by itself if none comes. Steps that depend on `failedKeys` stay blocked. */
function goOn(left: readonly Stage[], failedKeys: ReadonlySet<string>, execution: ExecutionRound): NonNullable<Memory['goingOn']> {
  const { clock } = execution.options
  const round: OpenRound = { ...openRound(), failedKeys: new Set(failedKeys) }
  const untilMs = clock.nowMs() + SHORTEST_TURN_MS
  let isEnded = false
  const clearing = (async () => {
    for (const stage of left) await runStage(stage, round, execution, () => isEnded || clock.nowMs() > untilMs)
  })()
  // The next round receives the error.
  clearing.catch(() => {})
  return {
    end: async () => {
      isEnded = true
      await clearing
      return round
    },
  }
}

const isStopped = (round: OpenRound, { options }: ExecutionRound): boolean =>
  options.signal.aborted || round.isApiAway || round.retryAfterMs !== undefined

/** @returns what is left of the stage */
async function runStage(stage: Stage, round: OpenRound, execution: ExecutionRound, isLate: () => boolean): Promise<readonly Step[]> {
  const queue = [...stage.steps]
  const isOneByOne = isChained(stage)
  await drain(
    queue,
    () => isStopped(round, execution) || isLate(),
    () => (isOneByOne ? 1 : execution.concurrency.now()),
    async (step) => tryStep(step, round, execution),
  )
  return queue
}

/** @returns the deletes for which no time was left. */
async function runStages(stages: readonly Stage[], round: OpenRound, execution: ExecutionRound): Promise<readonly Stage[]> {
  const { options, memory } = execution
  const { clock } = options
  const turnMs = turnMsAfter(memory.cutAtMs === undefined ? 0 : clock.nowMs() - memory.cutAtMs)
  const left: Stage[] = []
  let clearingSinceMs = Infinity
  for (const stage of failedLast(stages, memory.failedAtMs)) {
    const isClearing = stage.steps.some(({ kind }) => kind === 'delete-pod')
    if (isClearing) clearingSinceMs = Math.min(clearingSinceMs, clock.nowMs())
    const steps = await runStage(stage, round, execution, () => isClearing && clock.nowMs() - clearingSinceMs > turnMs)
    if (isStopped(round, execution)) return []
    if (steps.length > 0) left.push({ ...stage, steps })
    if (stage.isBarrier && stage.steps.some((step) => round.failedKeys.has(step.key))) return []
  }
  round.isCut = left.length > 0
  return left
}

const turnMsAfter = (cutForMs: number): number => Math.min(MAX_TURN_MS, Math.max(SHORTEST_TURN_MS, TURNS_PER_BREAK * cutForMs))

/** A stage with dependencies between its steps runs sequentially. */
const isChained = ({ steps }: Stage): boolean => {
  const keys = new Set(steps.map(({ key }) => key))
  return steps.some(({ needs }) => needs !== undefined && keys.has(needs))
}

async function tryStep(step: Step, round: OpenRound, { options, concurrency, memory }: ExecutionRound): Promise<void> {
  const { clock } = options
  if (step.needs !== undefined && round.failedKeys.has(step.needs)) {
    round.failedKeys.add(step.key)
    return
  }
  // KubeVirt does not answer: the next round asks again, and the rest of this one is not kept waiting.
  if (step.kind === 'vm' && round.kubevirtInARow >= FAILURES_UNTIL_AWAY) return
  const startedMs = clock.nowMs()
  if (startedMs - (memory.doneAtMs.get(step.key) ?? -Infinity) < SETTLE_MS) return
  options.beforeStep?.(step)
  try {
    const outcome = options.isDryRun ? 'dry-run' : await executeStep(step, options)
    concurrency.adapt(undefined, clock.nowMs() - startedMs)
    if (step.kind === 'vm') round.kubevirtInARow = 0
    else round.transientInARow = 0
    memory.failedAtMs.delete(step.key)
    if (outcome === 'replaced' && isConditionOfOthers(step)) round.failedKeys.add(step.key)
    else memory.doneAtMs.set(step.key, clock.nowMs())
    options.onDone(step, outcome)
  } catch (error) {
    if (!(error instanceof KubeError)) throw error
    if (error.code === 'aborted') return
    const isOfKubeVirt = isFailureOfKubeVirt(step, error)
    if (!isOfKubeVirt) concurrency.adapt(error, clock.nowMs() - startedMs)
    round.failedKeys.add(step.key)
    round.failed.push({ step, error })
    options.onFailed(step, error)
    if (error.retryAfterMs !== undefined && !isOfKubeVirt) round.retryAfterMs = Math.max(round.retryAfterMs ?? 0, error.retryAfterMs)
    if (isOfKubeVirt) round.kubevirtInARow += 1
    if (step.kind === 'vm' || !isTransient(error) || isWebhookFailure(error) || ++round.transientInARow < FAILURES_UNTIL_AWAY) return
    round.transientInARow = 0
    round.isApiAway ||= !(await answers(options))
  }
}

/** An unavailable virt-api or webhook does not mean that the API server is down. */
const isFailureOfKubeVirt = (step: Step, error: KubeError): boolean =>
  step.kind === 'vm' && isTransient(error) && error.code !== 'too-many-requests'

/** Forgets steps that are no longer planned, to bound the memory. */
function remember(memory: Memory, stages: readonly Stage[], round: OpenRound, nowMs: number): void {
  const planned = new Set(stages.flatMap(({ steps }) => steps.map(({ key }) => key)))
  for (const key of memory.failedAtMs.keys()) if (!planned.has(key)) memory.failedAtMs.delete(key)
  for (const key of round.failedKeys) memory.failedAtMs.set(key, nowMs)
  for (const [key, atMs] of memory.doneAtMs) if (nowMs - atMs > SETTLE_MS) memory.doneAtMs.delete(key)
  memory.cutAtMs = round.isCut ? nowMs : undefined
}

/** Later steps depend on this one, so `replaced` counts as a failure: the node has no taint, or the pod is not immune. */
const isConditionOfOthers = ({ kind }: Step): boolean => ['taint', 'same-boot', 'back-in-service', 'tolerate'].includes(kind)

/** Moves failed pod steps to the end, oldest failure first, so that refused deletes cannot starve the others. Taints keep their place. */
function failedLast(stages: readonly Stage[], failedAtMs: ReadonlyMap<string, number>): readonly Stage[] {
  const isDeferred = (step: Step): boolean => (step.kind === 'delete-pod' || step.kind === 'fail-pod') && failedAtMs.has(step.key)
  const again = stages
    .flatMap((stage) => stage.steps.filter(isDeferred))
    .sort((a, b) => (failedAtMs.get(a.key) ?? 0) - (failedAtMs.get(b.key) ?? 0))
  if (again.length === 0) return stages
  return [
    ...stages.map((stage) => ({ ...stage, steps: stage.steps.filter((step) => !isDeferred(step)) })),
    { name: 'what failed before', isBarrier: false, steps: again },
  ]
}

/** Probes the API server, because several timeouts in a row may have another common cause. */
async function answers({ client, signal }: StepCalls): Promise<boolean> {
  try {
    await client.probe({ signal })
    return true
  } catch (error) {
    return isKubeError(error, 'forbidden', 'unauthorized')
  }
}

/** Runs the queue within the current concurrency limit. */
async function drain(queue: Step[], isOver: () => boolean, room: () => number, one: (step: Step) => Promise<void>): Promise<void> {
  const running = new Set<Promise<void>>()
  try {
    for (;;) {
      while (!isOver() && running.size < room()) {
        const step = queue.shift()
        if (step === undefined) break
        const call = one(step).finally(() => running.delete(call))
        running.add(call)
      }
      if (running.size === 0) return
      await Promise.race(running)
    }
  } finally {
    await Promise.allSettled(running)
  }
}

// Adapts the number of concurrent calls: fewer when the API server throttles, fails or is slow, and gradually more otherwise.

export interface Concurrency {
  /** At least 1. */
  now(): number
  /** Called after each call. */
  adapt(error: unknown, durationMs: number): void
}

const SLOW_MS = 1_000
/** Deletes cost little compared with the controllers' reaction, so slowness alone never lowers the limit below this. */
const LEAST_WHEN_SLOW = 8
/** The fastest concurrency of a bare client (`npm run bench -- stuck-pods`). */
const AT_FIRST = 16

export function createConcurrency(most: number): Concurrency {
  const least = Math.min(LEAST_WHEN_SLOW, most)
  let limit = Math.min(AT_FIRST, most)
  return {
    now: () => Math.max(1, Math.floor(limit)),
    adapt: (error, durationMs) => {
      if (isKubeError(error, 'too-many-requests')) limit = Math.max(1, Math.floor(limit / 2))
      // An unavailable webhook says nothing about the API server's load.
      else if (isWebhookFailure(error)) return
      else if (error !== undefined) limit = Math.max(1, limit - 1)
      else if (durationMs > SLOW_MS) limit = Math.max(Math.min(least, limit), limit - 1)
      else limit = Math.min(most, limit + 0.25)
    },
  }
}

/** k8s.io/apiserver answers 500 with this text when a webhook with failurePolicy Fail gives no answer. */
export const isWebhookFailure = (error: unknown): boolean =>
  isKubeError(error, 'server-error', 'timeout') && /failed calling webhook/.test(error.message)
