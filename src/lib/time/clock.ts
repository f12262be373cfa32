/** The clock of this process. Adapter. */

export interface Clock {
  /** Monotonic. */
  readonly nowMs: () => number
  /** Wall-clock time in RFC 3339, for records only. */
  readonly isoTime: () => string
  /** Resolves early when the signal aborts. */
  readonly sleep: (ms: number, signal?: AbortSignal) => Promise<void>
}

export const nowMs = (): number => performance.now()

/** Used only to detect clock steps, and to compare with recorded times. */
export const wallMs = (): number => Date.now()

export const isoTime = (): string => new Date().toISOString()

export function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  if (signal && (signal.aborted || ms <= 0)) return Promise.resolve()
  return new Promise((resolve) => {
    const done = (): void => {
      clearTimeout(timer)
      signal?.removeEventListener('abort', done)
      resolve()
    }
    const timer = setTimeout(done, ms)
    signal?.addEventListener('abort', done)
  })
}

export const realClock: Clock = { nowMs, isoTime, sleep }

/** The host's monotonic time at which `nowMs` was 0. Times that outlive the process use the host's clock. */
export const PROCESS_ZERO_MS = Number(process.hrtime.bigint() / 1000n) / 1000 - performance.now()
