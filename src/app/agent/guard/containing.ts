/** Applies the protocol's containment level and reports the result. Adapter shell. */
import type { ContainmentLevel } from '../../../consensus/protocol/process.ts'
import { hasPermit, mayKeepHeldMounts } from '../../../consensus/protocol/running.ts'
import type { Input, State } from '../../../consensus/protocol/state.ts'
import type { Configuration } from '../../../domain/config/schema.ts'
import { type Containment, type ContainmentOptions, createContainment } from '../../../domain/containment/containment.ts'
import { createVolumeMemory, type KernelFiles } from '../../../domain/containment/open-volumes.ts'
import { type ContainmentResult, isUnmounting } from '../../../domain/containment/verification.ts'
import type { Drbd } from '../../../domain/drbd/drbdsetup.ts'
import type { Log } from '../../../lib/observe/log.ts'
import type { Metrics } from '../../../lib/observe/metrics.ts'
import { endHold, heldBootFile, isOfThisBoot } from '../../boot-guard/host-facts.ts'
import type { ServingPods } from './serving-pods.ts'

export interface ContainingOptions {
  readonly configuration: Configuration
  readonly drbd: Drbd
  readonly nowMs: () => number
  readonly state: () => State
  readonly feed: (input: Input) => void
  /** Saves that this node's replicas may be stale. It must finish before the kill is stated. */
  readonly distrustReplicas: () => Promise<void>
  readonly log: Log
  readonly metrics: Metrics
  readonly kernelFiles?: KernelFiles
  readonly pausedVolumes?: ContainmentOptions['pausedVolumes']
}

type WithServing = ContainingOptions & Pick<ServingPods, 'isServing'>

export interface Containing {
  readonly contain: (level: ContainmentLevel) => void
  /** Call at every tick. Resumes what an earlier agent paused, and retries failed resumes. */
  readonly review: () => void
  /** Call when `pausedVolumes` changes. */
  readonly pauseVolumeUsers: () => void
  readonly pauseAll: Containment['pause']
  readonly alive: Containment['alive']
  readonly openVolumes: Containment['openVolumes']
  readonly areVmsOnDrbd: Containment['areVmsOnDrbd']
  readonly isEmpty: Containment['isEmpty']
  /** When a look last found nothing but open volumes in the way, monotonic ms. */
  readonly verifiedAtMs: () => number
  readonly stop: () => void
}

const LOOK_EVERY_MS = 500
const RELEASE_RETRY_MS = 100
/** The boot guard may freeze one more pod while it exits, so the agent resumes a second time. */
const GUARD_GONE_MS = 5_000

type Contained = Extract<Input, { kind: 'contained' }>

const settingsOf = ({ configuration, nowMs, state, kernelFiles, isServing, drbd, pausedVolumes }: WithServing) => ({
  pausedVolumes: () => pausedVolumes?.() ?? [],
  killWithinMs: configuration.timings.killMs,
  lookEveryMs: LOOK_EVERY_MS,
  nowMs,
  isHeldSinceBoot: state().process.isFreshBoot && isOfThisBoot(heldBootFile(configuration.stateDirectory)),
  mayKeepHeldMounts: () => mayKeepHeldMounts(state(), nowMs()),
  volumeMemory: createVolumeMemory(configuration.stateDirectory, state().self.bootId),
  kernelFiles,
  isServing,
  drbd,
})

export function createContaining(options: WithServing): Containing {
  const { configuration, nowMs, state, feed, log, metrics } = options
  const feedContained = (level: Contained['level'], isVerified: boolean): void => feed({ kind: 'contained', level, isVerified })
  let verifiedAtMs = -Infinity
  const report = (level: ContainmentLevel, { isVerified, unverified }: ContainmentResult): void => {
    if (isUnmounting(unverified) && !state().process.containment.isUnmounting) void endHold(configuration.stateDirectory)
    if (isVerified || isUnmounting(unverified)) verifiedAtMs = nowMs()
    feed({ kind: 'contained', level, isVerified, ...(isUnmounting(unverified) && { isUnmounting: true }) })
  }

  const containment: Containment = createContainment(configuration.containment, {
    ...settingsOf(options),
    onBreach: (result) => {
      const { target, isUnmounting: isKnown } = state().process.containment
      if (!isKnown || !isUnmounting(result.unverified)) log.error({ unverified: result.unverified }, 'a workload escaped its containment')
      if (target !== 'none') report(target, result)
    },
    onPausedForKill: () => {
      verifiedAtMs = nowMs()
      if (state().process.containment.target === 'kill') feedContained('pause', true)
    },
    onVerified: (wanted) => {
      verifiedAtMs = nowMs()
      void reportLateVerification(wanted === 'killed' ? 'kill' : 'pause')
    },
  })
  const reportLateVerification = createLateVerification({
    ...options,
    isVerified: (level) => containment.state() === (level === 'kill' ? 'killed' : 'paused'),
    feedContained,
  })

  const releasing = createReleasing(containment, options)

  const contain = (level: ContainmentLevel): void => {
    if (configuration.isDryRun) return
    metrics.containment.reset()
    metrics.containment.set({ level }, 1)
    if (level === 'none') return void releasing.release()
    const done =
      level === 'kill' ? Promise.all([containment.kill(), options.distrustReplicas()]).then(([killed]) => killed) : containment.pause()
    void done.then(
      (result) => {
        if (result.isSuperseded) return
        logResult(level, result, log)
        report(level, result)
      },
      (error: unknown) => {
        log.error({ error }, unwritten(level))
        feedContained(level, false)
      },
    )
  }

  const volumePause = new VolumePause(containment, options)

  return {
    contain,
    pauseVolumeUsers: () => volumePause.apply(),
    review: () => {
      if (releasing.isDue()) contain('none')
      volumePause.review()
    },
    pauseAll: containment.pause,
    alive: containment.alive,
    openVolumes: containment.openVolumes,
    areVmsOnDrbd: containment.areVmsOnDrbd,
    isEmpty: containment.isEmpty,
    verifiedAtMs: () => verifiedAtMs,
    stop: containment.stop,
  }
}

function logResult(level: ContainmentLevel, { unverified, isVerified }: ContainmentResult, log: Log): void {
  const severity = isUnmounting(unverified) ? 'warn' : 'error'
  for (const { podUid, reason } of unverified) log[severity]({ podUid }, `${level} of a workload is not verified: ${reason}`)
  log.warn({ containment: level, isVerified }, `${level}: ${isVerified ? 'verified' : 'not verified'}`)
}

/** Pauses the pods of single volumes while the node itself runs. It repeats that, for new pods and after failures. */
class VolumePause {
  readonly #containment: Containment
  readonly #options: ContainingOptions
  #pending = 0
  #dueAtMs = -Infinity
  #loggedFailures = ''

  constructor(containment: Containment, options: ContainingOptions) {
    this.#containment = containment
    this.#options = options
  }

  review(): void {
    if (this.#pending === 0 && this.#options.nowMs() >= this.#dueAtMs) this.apply()
  }

  apply(): void {
    const { configuration, state, nowMs, log } = this.#options
    // One pass that has not begun yet serves all later changes.
    if (configuration.isDryRun || this.#pending > 1 || !this.#containment.hasPausedVolumes()) return
    this.#pending += 1
    void this.#containment
      .pauseVolumeUsers(() => state().process.containment.target === 'none' && hasPermit(state(), nowMs()))
      .then((failures) => {
        this.#pending -= 1
        this.#dueAtMs = nowMs() + LOOK_EVERY_MS
        const text = JSON.stringify(failures)
        if (text !== this.#loggedFailures)
          for (const { podUid, reason } of failures) log.error({ podUid }, `cannot pause or resume the pod of a thawed volume: ${reason}`)
        this.#loggedFailures = text
      })
  }
}

interface Releasing {
  readonly release: () => Promise<void>
  /** True after the agent's start, and after an incomplete resume. */
  readonly isDue: () => boolean
}

function createReleasing({ resume }: Containment, { state, nowMs, log }: ContainingOptions): Releasing {
  let atMs = -Infinity
  let isFirst = true
  const mayRun = (): boolean => state().process.containment.target === 'none' && hasPermit(state(), nowMs())
  return {
    isDue: () => nowMs() >= atMs && state().durable.membership !== undefined && mayRun(),
    release: async () => {
      atMs = Infinity
      const { isResumed, failed } = await resume(mayRun)
      for (const { podUid, reason } of failed) log.error({ podUid }, `cannot resume a workload, retrying: ${reason}`)
      // The protocol asks only once. Without a retry, a permit gap between two ticks would leave the node paused.
      if (!isResumed || failed.length > 0) atMs = nowMs() + RELEASE_RETRY_MS
      else if (isFirst) {
        isFirst = false
        atMs = nowMs() + GUARD_GONE_MS
      }
    },
  }
}

const unwritten = (level: ContainmentLevel): string =>
  `${level}: the distrust of this node's replicas was not written, so no kill is reported`

interface LateVerificationOptions extends Pick<ContainingOptions, 'state' | 'distrustReplicas' | 'log'> {
  readonly isVerified: (level: Contained['level']) => boolean
  readonly feedContained: (level: Contained['level'], isVerified: boolean) => void
}

/** Reports a pause or kill that was verified late, for example after an unmount. Otherwise the node would wait for ever or reset itself needlessly. */
function createLateVerification({
  state,
  distrustReplicas,
  log,
  isVerified,
  feedContained,
}: LateVerificationOptions): (level: Contained['level']) => Promise<void> {
  let isReporting = false
  return async (level) => {
    const isNews = (): boolean =>
      state().process.containment.target === level &&
      !(state().process.containment.level === level && state().process.containment.isVerified)
    if (!isNews() || isReporting) return
    isReporting = true
    try {
      if (level === 'kill') await distrustReplicas()
      if (!isNews() || !isVerified(level)) return
      log.warn({ containment: level, isVerified: true }, `${level}: verified at last`)
      feedContained(level, true)
    } catch (error) {
      log.error({ error }, unwritten(level))
    } finally {
      isReporting = false
    }
  }
}
