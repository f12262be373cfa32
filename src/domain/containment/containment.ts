/** Pauses, resumes and kills workloads, and applies the same to pods that start later. */
import { Semaphore } from '../../lib/time/semaphore.ts'
import type { PodHost } from './pod-host.ts'
import { Pods, type PodsOptions } from './pods.ts'
import { type ContainmentResult, type Unverified, verified } from './verification.ts'

export interface ContainmentOptions extends PodsOptions {
  /** The deadline for verifying a pause or kill. */
  readonly killTimeoutMs: number
  /** How often a contained node is checked for pods that the kubelet has started. */
  readonly lookEveryMs: number
  readonly nowMs: () => number
  /** Called when a periodic check cannot verify the containment. */
  readonly onBreach: (result: ContainmentResult) => void
  /** Called when a periodic check verifies it. */
  readonly onVerified?: (wanted: 'paused' | 'killed') => void
}

export type ContainmentState = 'free' | 'paused' | 'killed'

export interface Resumed {
  /** False if the permit ended meanwhile. Everything is then contained again, with the result in `recontained`. */
  readonly isResumed: boolean
  readonly failed: readonly Unverified[]
  readonly recontained: ContainmentResult | undefined
}

/** Repeated calls share a result. A pause never weakens an unfinished kill, and a kill supersedes a pending pause. No call rejects. */
export class Containment {
  readonly pods: Pods
  readonly #options: ContainmentOptions
  /** One pass runs at a time. */
  readonly #semaphore = new Semaphore(1)
  readonly #running = new AbortController()
  readonly #watching = new AbortController()
  #pendingPasses = 0
  #state: ContainmentState = 'free'
  #endsKill = false
  /** Counts calls, so that superseded work can stop. */
  #latest = 0
  #underWay: { readonly wanted: ContainmentState; readonly result: Promise<ContainmentResult> } | undefined

  constructor(host: PodHost, options: ContainmentOptions) {
    this.pods = new Pods(host, options)
    this.#options = options
    void this.pods.notice()
    void this.#checkRegularly()
    // After a boot, the agent must freeze new pods as quickly as the boot guard did: one that starts on a mounted volume costs a reset.
    if (options.isHeldSinceBoot === true) void host.watchStarts(() => this.#check(), options.lookEveryMs, this.#watching.signal)
  }

  /** The last requested state, which may not have been reached. */
  state(): ContainmentState {
    return this.#state
  }

  /** @param endsKill once the kill is verified again, later pods are only paused, and their volumes are not demoted */
  pause(endsKill = false): Promise<ContainmentResult> {
    this.#endsKill ||= endsKill
    return this.#contain(this.#state === 'killed' ? 'killed' : 'paused')
  }

  kill(): Promise<ContainmentResult> {
    this.#endsKill = false
    return this.#contain('killed')
  }

  /** Also allows pods to start after a kill. Checks the permit before each pod and after the last. */
  resume(mayResume: () => boolean): Promise<Resumed> {
    const asked = this.#latest
    return this.#pass(async () => {
      // A later call supersedes this one.
      if (this.#latest !== asked || !mayResume()) return { isResumed: false, failed: [], recontained: undefined }
      const mine = ++this.#latest
      const before = this.#state
      this.#state = 'free'
      this.#watching.abort()
      const { isResumed, failed } = await this.pods.thaw(() => this.#latest === mine && mayResume())
      if (isResumed || this.#latest !== mine) return { isResumed, failed, recontained: undefined }
      this.#state = before === 'free' ? 'paused' : before
      return { isResumed, failed, recontained: await this.#verify(this.#state, mine) }
    })
  }

  hasPausedVolumes(): boolean {
    return this.pods.hasPausedVolumes()
  }

  /** Applies `pausedVolumes`. The protocol does not rely on this pause, so its failure never causes a reset. */
  pauseVolumeUsers(mayResume: () => boolean): Promise<readonly Unverified[]> {
    const isFree = (): boolean => this.#state === 'free'
    // It verifies nothing, so it must not count as a pass that replaces the periodic check.
    const pass = this.#semaphore.run(async () =>
      isFree() ? this.pods.pauseVolumeUsers(() => isFree() && mayResume()) : this.pods.killVolumeUsers(),
    )
    return pass.catch((error: unknown) => [{ podUid: 'node', reason: String(error) }])
  }

  stop(): void {
    this.#watching.abort()
    this.#running.abort()
  }

  #contain(wanted: 'paused' | 'killed'): Promise<ContainmentResult> {
    this.#state = wanted
    if (this.#underWay?.wanted === wanted) return this.#underWay.result
    const mine = ++this.#latest
    // The deadline includes the wait for earlier calls.
    const sinceMs = this.#options.nowMs()
    const result = this.#pass(() => this.#verify(wanted, mine, sinceMs)).finally(() => {
      if (this.#underWay?.result === result) this.#underWay = undefined
    })
    this.#underWay = { wanted, result }
    return result
  }

  async #verify(wanted: 'paused' | 'killed', mine: number, sinceMs = this.#options.nowMs()): Promise<ContainmentResult> {
    const { nowMs, sleep, killTimeoutMs } = this.#options
    const isCurrent = (): boolean => this.#latest === mine
    // A check that has timed out can continue after the kill has ended.
    const isWanted = (): boolean => isCurrent() && this.#state === wanted
    const result = await verified(() => this.pods.contain(wanted, isWanted), {
      nowMs,
      sleep,
      untilMs: sinceMs + killTimeoutMs,
      isSuperseded: () => !isCurrent(),
    })
    if (result.isVerified && wanted === 'killed' && this.#endsKill && isCurrent()) {
      this.#state = 'paused'
      this.pods.endKill()
    }
    return result
  }

  /** A pass starts only after the caller's turn of the event loop, so that a call right behind it can supersede it. */
  #pass<T>(work: () => Promise<T>): Promise<T> {
    this.#pendingPasses += 1
    return this.#semaphore.run(() => Promise.resolve().then(work)).finally(() => (this.#pendingPasses -= 1))
  }

  #check(): void {
    const [wanted, mine] = [this.#state, this.#latest]
    if (wanted === 'free') return void this.pods.notice()
    if (this.#pendingPasses > 0) return
    void this.#pass(async () => {
      if (this.#latest !== mine) return
      const result = await this.#verify(wanted, mine)
      if (result.isSuperseded) return
      if (result.isVerified) this.#options.onVerified?.(wanted)
      else this.#options.onBreach(result)
    })
  }

  async #checkRegularly(): Promise<void> {
    const { sleep, lookEveryMs } = this.#options
    const { signal } = this.#running
    for (;;) {
      await sleep(lookEveryMs, signal)
      if (signal.aborted) return
      this.#check()
    }
  }
}
