/** Applies the protocol's containment level and reports the result. Adapter shell. */
import type { ContainmentLevel } from '../../../consensus/protocol/process.ts'
import { hasPermit, isKilling } from '../../../consensus/protocol/running.ts'
import { isInQuarantine } from '../../../consensus/protocol/state.ts'
import type { Containment, ContainmentOptions } from '../../../domain/containment/containment.ts'
import { type ContainmentResult, isUnmounting } from '../../../domain/containment/verification.ts'
import type { Env } from '../../../domain/env.ts'
import type { Log } from '../../../lib/observe/log.ts'

type ContainmentEvents = Required<Pick<ContainmentOptions, 'onBreach' | 'onPausedForKill' | 'onVerified'>>

interface ContainingPorts {
  readonly openPods: (events: ContainmentEvents) => Containment
  /** Saves that this node's replicas may be stale. It must finish before the kill is stated. */
  readonly distrustReplicas: () => Promise<void>
  /** Only open volumes now keep the containment from being verified. */
  readonly onUnmounting: () => void
}

export const CHECK_INTERVAL_MS = 500
const RESUME_RETRY_MS = 100
/** The boot guard may freeze one more pod while it exits, so the agent resumes a second time. */
const SECOND_RESUME_MS = 5_000

export class Containing {
  readonly containment: Containment
  /** When a check last found nothing but open volumes in the way. */
  verifiedAtMs = -Infinity
  readonly #env: Env
  readonly #ports: ContainingPorts
  #resumeAtMs = -Infinity
  #isFirstResume = true
  #isReportingLate = false
  #pendingVolumePauses = 0
  #volumePauseAtMs = -Infinity
  #loggedVolumeFailures = ''

  constructor(env: Env, ports: ContainingPorts) {
    this.#env = env
    this.#ports = ports
    this.containment = ports.openPods({
      onBreach: (result) => {
        const { target, isUnmounting: isKnown } = env.state().process.containment
        if (!isKnown || !isUnmounting(result.unverified))
          env.log.error({ unverified: result.unverified }, 'a workload escaped its containment')
        if (target !== 'none') this.#report(target, result)
      },
      onPausedForKill: () => {
        this.verifiedAtMs = env.nowMs()
        if (env.state().process.containment.target === 'kill') env.feed({ kind: 'contained', level: 'pause', isVerified: true })
      },
      onVerified: (wanted) => {
        this.verifiedAtMs = env.nowMs()
        void this.#reportLate(wanted === 'killed' ? 'kill' : 'pause')
      },
    })
    // The previous agent ended the kill.
    if (isInQuarantine(env.state())) this.containment.pods.endKill()
  }

  contain(level: ContainmentLevel): void {
    const { configuration, metrics, log, feed, state } = this.#env
    if (configuration.isDryRun) return
    metrics.containment.reset()
    metrics.containment.set({ level }, 1)
    if (level === 'none') return void this.#resume()
    const done =
      level === 'kill'
        ? Promise.all([this.containment.kill(), this.#ports.distrustReplicas()]).then(([killed]) => killed)
        : this.containment.pause(!isKilling(state()))
    void done.then(
      (result) => {
        if (result.isSuperseded) return
        logResult(level, result, log)
        this.#report(level, result)
      },
      (error: unknown) => {
        log.error({ error }, unwritten(level))
        feed({ kind: 'contained', level, isVerified: false })
      },
    )
  }

  /** Call it at every tick. It resumes what an earlier agent paused, and retries what has failed. */
  review(): void {
    const { state, nowMs } = this.#env
    if (nowMs() >= this.#resumeAtMs && state().durable.membership !== undefined && this.#mayRun()) this.contain('none')
    if (this.#pendingVolumePauses === 0 && nowMs() >= this.#volumePauseAtMs) this.pauseVolumeUsers()
  }

  /** Pauses the pods of single volumes while the node itself runs. Call it when those volumes change. */
  pauseVolumeUsers(): void {
    const { configuration, nowMs, log } = this.#env
    // One pass that has not begun yet serves all later changes.
    if (configuration.isDryRun || this.#pendingVolumePauses > 1 || !this.containment.hasPausedVolumes()) return
    this.#pendingVolumePauses += 1
    void this.containment.pauseVolumeUsers(this.#mayRun).then((failures) => {
      this.#pendingVolumePauses -= 1
      this.#volumePauseAtMs = nowMs() + CHECK_INTERVAL_MS
      const text = JSON.stringify(failures)
      if (text !== this.#loggedVolumeFailures)
        for (const { podUid, reason } of failures)
          log.error({ podUid }, `cannot pause, kill or resume the pod of a thawed volume: ${reason}`)
      this.#loggedVolumeFailures = text
    })
  }

  readonly #mayRun = (): boolean => {
    const { state, nowMs } = this.#env
    return state().process.containment.target === 'none' && hasPermit(state(), nowMs())
  }

  async #resume(): Promise<void> {
    const { nowMs, log } = this.#env
    this.#resumeAtMs = Infinity
    const { isResumed, failed } = await this.containment.resume(this.#mayRun)
    for (const { podUid, reason } of failed) log.error({ podUid }, `cannot resume a workload, retrying: ${reason}`)
    // The protocol asks only once. Without a retry, a permit gap between two ticks would leave the node paused.
    if (!isResumed || failed.length > 0) this.#resumeAtMs = nowMs() + RESUME_RETRY_MS
    else if (this.#isFirstResume) {
      this.#isFirstResume = false
      this.#resumeAtMs = nowMs() + SECOND_RESUME_MS
    }
  }

  #report(level: ContainmentLevel, { isVerified, unverified }: ContainmentResult): void {
    const { state, feed, nowMs } = this.#env
    if (isUnmounting(unverified) && !state().process.containment.isUnmounting) this.#ports.onUnmounting()
    if (isVerified || isUnmounting(unverified)) this.verifiedAtMs = nowMs()
    feed({ kind: 'contained', level, isVerified, ...(isUnmounting(unverified) && { isUnmounting: true }) })
  }

  /** Reports a pause or kill that was verified late, as after an unmount. Otherwise the node would wait for ever or reset itself needlessly. */
  async #reportLate(level: 'pause' | 'kill'): Promise<void> {
    const { state, feed, log } = this.#env
    const isNews = (): boolean => {
      const { containment } = state().process
      return containment.target === level && !(containment.level === level && containment.isVerified)
    }
    if (!isNews() || this.#isReportingLate) return
    this.#isReportingLate = true
    try {
      if (level === 'kill') await this.#ports.distrustReplicas()
      if (!isNews() || this.containment.state() !== (level === 'kill' ? 'killed' : 'paused')) return
      log.warn({ containment: level, isVerified: true }, `${level}: verified at last`)
      feed({ kind: 'contained', level, isVerified: true })
    } catch (error) {
      log.error({ error }, unwritten(level))
    } finally {
      this.#isReportingLate = false
    }
  }
}

function logResult(level: ContainmentLevel, { unverified, isVerified }: ContainmentResult, log: Log): void {
  const severity = isUnmounting(unverified) ? 'warn' : 'error'
  for (const { podUid, reason } of unverified) log[severity]({ podUid }, `${level} of a workload is not verified: ${reason}`)
  log.warn({ containment: level, isVerified }, `${level}: ${isVerified ? 'verified' : 'not verified'}`)
}

const unwritten = (level: ContainmentLevel): string =>
  `${level}: the distrust of this node's replicas was not written, so no kill is reported`
