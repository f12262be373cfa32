/** Tracks whether the API server is reachable. This is evidence, and never a reason to fence by itself. */
import { messageOf } from '../../lib/problem.ts'

export interface ApiReachability {
  /** Undefined before the first probe ended. */
  readonly isReachable: boolean | undefined
  /** The last failure in words; empty while reachable. */
  readonly failure: string
}

export interface ApiProbe {
  current(): ApiReachability
  stop(): void
}

export interface ApiProbeOptions {
  /** One cheap call (`/readyz`); rejects when the API server did not answer or said that it is not ready. */
  readonly probe: (signal: AbortSignal) => Promise<void>
  readonly everyMs: number
  readonly timeoutMs: number
  readonly onChange?: (now: ApiReachability) => void
}

/** One probe at a time, the next `everyMs` after the one before ended. */
export function startApiProbe({ probe, everyMs, timeoutMs, onChange }: ApiProbeOptions): ApiProbe {
  let reachability: ApiReachability = { isReachable: undefined, failure: '' }
  let timer: NodeJS.Timeout | undefined
  const stopping = new AbortController()

  async function failureOfOneProbe(): Promise<string | undefined> {
    const signal = AbortSignal.any([stopping.signal, AbortSignal.timeout(timeoutMs)])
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

  async function loop(): Promise<void> {
    const failure = await failureOfOneProbe()
    if (stopping.signal.aborted) return
    const before = reachability
    reachability = { isReachable: failure === undefined, failure: failure ?? '' }
    if (before.isReachable !== reachability.isReachable) onChange?.(reachability)
    timer = setTimeout(() => void loop(), everyMs)
    timer.unref()
  }
  void loop()

  return {
    current: () => reachability,
    stop() {
      stopping.abort()
      clearTimeout(timer)
    },
  }
}
