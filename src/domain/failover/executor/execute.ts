/** Executes the steps of a plan in rounds, with a concurrency that adapts to the API server. */
import { isKubeError, isTransient, KubeError } from '../../../lib/kubernetes/errors.ts'
import type { PlanInput } from '../plan/plan-input.ts'
import { isDelete, type Stage, type Step } from '../plan/steps.ts'
import { executeStep, type StepCalls, type StepOutcome } from './execute-step.ts'

export interface ExecutorOptions extends StepCalls, Pick<PlanInput, 'isUnfenced'> {
  readonly isDryRun: boolean
  readonly onDone: (step: Step, outcome: StepOutcome) => void
  readonly onFailed: (step: Step, error: KubeError) => void
}

export class Round {
  readonly failed: { readonly step: Step; readonly error: KubeError }[] = []
  /** Failed steps, and the steps that depend on them. */
  failedKeys = new Set<string>()
  /** Deleting took so long that pods were left for the next plan. */
  isCut = false
  /** The API server does not answer, so the rest of the plan was not tried. */
  isApiAway = false
  retryAfterMs: number | undefined = undefined
  transientInARow = 0
  kubevirtInARow = 0
}

const FAILURES_UNTIL_AWAY = 3
/**
 * Deleting hundreds of pods can take minutes. It is split into turns, so that recording and VM steps keep up. Turns grow if the work
 * between them is slow.
 */
const MIN_TURN_MS = 2_000
const MAX_TURN_MS = 15_000
const TURNS_PER_BREAK = 3
/** Until the watch shows a step's result, the next plan still contains the step. */
const SETTLE_MS = 2_000

export class Executor {
  readonly concurrency: Concurrency
  readonly #options: ExecutorOptions
  readonly #doneAtMs = new Map<string, number>()
  /** When each step failed last. */
  readonly #failedAtMs = new Map<string, number>()
  /** When the last unfinished turn ended. */
  #cutAtMs: number | undefined
  /** The deletes that continue until the next round starts. */
  #background: Promise<Round> | undefined

  constructor(options: ExecutorOptions) {
    this.#options = options
    this.concurrency = new Concurrency(options.config.maxConcurrency)
  }

  async run(stages: readonly Stage[]): Promise<Round> {
    const { clock } = this.#options
    const round = (await this.end()) ?? new Round()
    // Failed steps are retried last.
    for (const key of round.failedKeys) this.#failedAtMs.set(key, clock.nowMs())
    round.failedKeys.clear()
    const left = await this.#runStages(stages, round)
    this.#remember(stages, round, clock.nowMs())
    if (left.length > 0) this.#deleteInBackground(left, round.failedKeys)
    return round
  }

  /** Ends the background deletes, and resolves when no call is running. */
  async end(): Promise<Round | undefined> {
    const background = this.#background
    this.#background = undefined
    return background
  }

  /** Keeps deleting while the next plan is made, and stops by itself if none comes. Steps that depend on `failedKeys` stay blocked. */
  #deleteInBackground(left: readonly Stage[], failedKeys: ReadonlySet<string>): void {
    const { clock } = this.#options
    const round = new Round()
    round.failedKeys = new Set(failedKeys)
    const untilMs = clock.nowMs() + MIN_TURN_MS
    const { promise, resolve, reject } = Promise.withResolvers<Round>()
    this.#background = promise
    const deleteAll = async (): Promise<Round> => {
      for (const stage of left) await this.#runStage(stage, round, () => this.#background !== promise || clock.nowMs() > untilMs)
      return round
    }
    deleteAll().then(resolve, reject)
    // The next round receives the error.
    promise.catch(() => {})
  }

  #isStopped(round: Round): boolean {
    return this.#options.signal.aborted || round.isApiAway || round.retryAfterMs !== undefined
  }

  /** @returns the deletes for which no time was left */
  async #runStages(stages: readonly Stage[], round: Round): Promise<readonly Stage[]> {
    const { clock } = this.#options
    const turnMs = turnMsAfter(this.#cutAtMs === undefined ? 0 : clock.nowMs() - this.#cutAtMs)
    const left: Stage[] = []
    let clearingSinceMs = Infinity
    for (const stage of failedLast(stages, this.#failedAtMs)) {
      const isClearing = stage.steps.some(({ kind }) => kind === 'delete-pod')
      if (isClearing) clearingSinceMs = Math.min(clearingSinceMs, clock.nowMs())
      const steps = await this.#runStage(stage, round, () => isClearing && clock.nowMs() - clearingSinceMs > turnMs)
      if (this.#isStopped(round)) return []
      if (steps.length > 0) left.push({ ...stage, steps })
      if (stage.isBarrier && stage.steps.some((step) => round.failedKeys.has(step.key))) return []
    }
    round.isCut = left.length > 0
    return left
  }

  /** Runs the steps within the current concurrency limit. @returns those that are left */
  async #runStage(stage: Stage, round: Round, isLate: () => boolean): Promise<readonly Step[]> {
    const queue = [...stage.steps]
    const isSequential = isChained(stage)
    const running = new Set<Promise<void>>()
    try {
      for (;;) {
        while (!this.#isStopped(round) && !isLate() && running.size < (isSequential ? 1 : this.concurrency.now())) {
          const step = queue.shift()
          if (step === undefined) break
          const call = this.#tryStep(step, round).finally(() => running.delete(call))
          running.add(call)
        }
        if (running.size === 0) return queue
        await Promise.race(running)
      }
    } finally {
      await Promise.allSettled(running)
    }
  }

  async #tryStep(step: Step, round: Round): Promise<void> {
    const options = this.#options
    const { clock } = options
    if (step.needs !== undefined && round.failedKeys.has(step.needs)) return void round.failedKeys.add(step.key)
    // A slow round can outlast the node's quarantine.
    if (isDelete(step) && options.isUnfenced?.(step.pod.nodeName) === true) return
    // KubeVirt does not answer. The next round asks again, and the rest of this one is not kept waiting.
    if (step.kind === 'vm' && round.kubevirtInARow >= FAILURES_UNTIL_AWAY) return
    const startedMs = clock.nowMs()
    if (startedMs - (this.#doneAtMs.get(step.key) ?? -Infinity) < SETTLE_MS) return
    try {
      const outcome = options.isDryRun ? 'dry-run' : await executeStep(step, options)
      this.concurrency.adapt(undefined, clock.nowMs() - startedMs)
      if (step.kind === 'vm') round.kubevirtInARow = 0
      else round.transientInARow = 0
      this.#failedAtMs.delete(step.key)
      if (outcome === 'replaced' && isConditionOfOthers(step)) round.failedKeys.add(step.key)
      else this.#doneAtMs.set(step.key, clock.nowMs())
      options.onDone(step, outcome)
    } catch (error) {
      if (!(error instanceof KubeError)) throw error
      if (error.code === 'aborted') return
      const isOfKubeVirt = isFailureOfKubeVirt(step, error)
      if (!isOfKubeVirt) this.concurrency.adapt(error, clock.nowMs() - startedMs)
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

  /** Forgets steps that are no longer planned, to bound the memory. */
  #remember(stages: readonly Stage[], round: Round, nowMs: number): void {
    const planned = new Set(stages.flatMap(({ steps }) => steps.map(({ key }) => key)))
    for (const key of this.#failedAtMs.keys()) if (!planned.has(key)) this.#failedAtMs.delete(key)
    for (const key of round.failedKeys) this.#failedAtMs.set(key, nowMs)
    for (const [key, atMs] of this.#doneAtMs) if (nowMs - atMs > SETTLE_MS) this.#doneAtMs.delete(key)
    this.#cutAtMs = round.isCut ? nowMs : undefined
  }
}

const turnMsAfter = (cutForMs: number): number => Math.min(MAX_TURN_MS, Math.max(MIN_TURN_MS, TURNS_PER_BREAK * cutForMs))

/** A stage with dependencies between its steps runs sequentially. */
const isChained = ({ steps }: Stage): boolean => {
  const keys = new Set(steps.map(({ key }) => key))
  return steps.some(({ needs }) => needs !== undefined && keys.has(needs))
}

/** An unavailable virt-api or webhook does not mean that the API server is down. */
const isFailureOfKubeVirt = (step: Step, error: KubeError): boolean =>
  step.kind === 'vm' && isTransient(error) && error.code !== 'too-many-requests'

/** Later steps depend on this one, so `replaced` counts as a failure: the node has no taint, or the pod is not immune. */
const isConditionOfOthers = ({ kind }: Step): boolean => ['taint', 'same-boot', 'back-in-service', 'tolerate'].includes(kind)

/** Moves failed pod steps to the end, oldest failure first, so that refused deletes cannot starve the others. Taints keep their place. */
function failedLast(stages: readonly Stage[], failedAtMs: ReadonlyMap<string, number>): readonly Stage[] {
  const isDeferred = (step: Step): boolean => isDelete(step) && failedAtMs.has(step.key)
  const retries = stages
    .flatMap((stage) => stage.steps.filter(isDeferred))
    .sort((a, b) => (failedAtMs.get(a.key) ?? 0) - (failedAtMs.get(b.key) ?? 0))
  if (retries.length === 0) return stages
  return [
    ...stages.map((stage) => ({ ...stage, steps: stage.steps.filter((step) => !isDeferred(step)) })),
    { name: 'what failed before', isBarrier: false, steps: retries },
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

const SLOW_MS = 1_000
/** Deletes cost little compared with the controllers' reaction, so slowness alone never lowers the limit below this. */
const MIN_WHEN_SLOW = 8
/** The fastest concurrency of a bare client (`npm run bench -- stuck-pods`). */
const INITIAL_LIMIT = 16

/** The number of concurrent calls: fewer when the API server throttles, fails or is slow, and gradually more otherwise. */
class Concurrency {
  readonly #max: number
  #limit: number

  constructor(max: number) {
    this.#max = max
    this.#limit = Math.min(INITIAL_LIMIT, max)
  }

  now(): number {
    return Math.max(1, Math.floor(this.#limit))
  }

  /** Called after each call. */
  adapt(error: unknown, durationMs: number): void {
    const limit = this.#limit
    if (isKubeError(error, 'too-many-requests')) this.#limit = Math.max(1, Math.floor(limit / 2))
    // An unavailable webhook says nothing about the API server's load.
    else if (isWebhookFailure(error)) return
    else if (error !== undefined) this.#limit = Math.max(1, limit - 1)
    else if (durationMs > SLOW_MS) this.#limit = Math.max(Math.min(MIN_WHEN_SLOW, limit), limit - 1)
    else this.#limit = Math.min(this.#max, limit + 0.25)
  }
}

/** k8s.io/apiserver answers 500 with this text when a webhook with failurePolicy Fail gives no answer. */
export const isWebhookFailure = (error: unknown): boolean =>
  isKubeError(error, 'server-error', 'timeout') && /failed calling webhook/.test(error.message)
