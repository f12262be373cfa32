/** The clock of the failover. */

export interface FailoverClock {
  /** Monotonic. */
  nowMs(): number
  /** Wall-clock time for operators and for the Fence object only: RFC 3339. */
  isoTime(): string
  /** Resolves early when the signal aborts. */
  sleep(ms: number, signal: AbortSignal): Promise<void>
}
