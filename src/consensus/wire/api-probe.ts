/** Tracks whether the API server is reachable. This is evidence, and never a reason to fence by itself. */
import { messageOf } from '../../lib/problem.ts'

export interface ApiReachability {
  /** Undefined before the first probe ended. */
  readonly isReachable: boolean | undefined
  /** The last failure in words; empty while reachable. */
  readonly failure: string
}

export interface ApiProbeOptions {
  /** One cheap call (`/readyz`); rejects when the API server did not answer or said that it is not ready. */
  readonly probe: (signal: AbortSignal) => Promise<void>
  readonly everyMs: number
  readonly timeoutMs: number
  readonly onChange?: (now: ApiReachability) => void
}

/** One probe at a time, the next `everyMs` after the one before ended. */
export class ApiProbe {
  readonly #options: ApiProbeOptions
  readonly #stopping = new AbortController()
  #reachability: ApiReachability = { isReachable: undefined, failure: '' }
  #timer: NodeJS.Timeout | undefined

  constructor(options: ApiProbeOptions) {
    this.#options = options
    void this.#loop()
  }

  current(): ApiReachability {
    return this.#reachability
  }

  stop(): void {
    this.#stopping.abort()
    clearTimeout(this.#timer)
  }

  async #failureOfOneProbe(): Promise<string | undefined> {
    const { timeoutMs, probe } = this.#options
    const signal = AbortSignal.any([this.#stopping.signal, AbortSignal.timeout(timeoutMs)])
    const aborted = new Promise<never>((_, reject) => {
      signal.addEventListener('abort', () => reject(new Error(`no answer within ${timeoutMs} ms`)), { once: true })
    })
    try {
      // A probe that ignores its signal must not hold up the next one for ever.
      await Promise.race([probe(signal), aborted])
      return undefined
    } catch (error) {
      return messageOf(error)
    }
  }

  async #loop(): Promise<void> {
    const failure = await this.#failureOfOneProbe()
    if (this.#stopping.signal.aborted) return
    const before = this.#reachability
    this.#reachability = { isReachable: failure === undefined, failure: failure ?? '' }
    if (before.isReachable !== this.#reachability.isReachable) this.#options.onChange?.(this.#reachability)
    this.#timer = setTimeout(() => void this.#loop(), this.#options.everyMs)
    this.#timer.unref()
  }
}
