/** The clock of this process, for all parts of the agent that are given the time. Adapter. */

export const nowMs = (): number => performance.now()

/** Used only to detect clock steps, and to compare with recorded times. */
export const wallMs = (): number => Date.now()

/** Wall-clock time, for records only. */
export const isoTime = (): string => new Date().toISOString()

export const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

/** The host's monotonic time at which `nowMs` was 0. Times that outlive the process use the host's clock. */
export const PROCESS_ZERO_MS = Number(process.hrtime.bigint() / 1000n) / 1000 - performance.now()

// The clock of the failover.

export interface FailoverClock {
  /** Monotonic. */
  nowMs(): number
  /** Wall-clock time for operators and for the Fence object only: RFC 3339. */
  isoTime(): string
  /** Resolves early when the signal aborts. */
  sleep(ms: number, signal: AbortSignal): Promise<void>
}

export const realClock: FailoverClock = { nowMs, isoTime, sleep }
