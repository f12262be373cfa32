/** Notices that the host was suspended: the boot time counts the sleep, and the monotonic clock does not. */
import { uptime } from 'node:os'

/** Well above the 10 ms resolution of /proc/uptime. */
const TOLERANCE_MS = 250

export class SleepDetector {
  readonly #nowMs: () => number
  readonly #bootTimeMs: () => number
  #gapMs: number

  constructor(nowMs: () => number, bootTimeMs: () => number = () => uptime() * 1000) {
    this.#nowMs = nowMs
    this.#bootTimeMs = bootTimeMs
    this.#gapMs = this.#readGap().maxMs
  }

  /** The time slept since the last call, or 0. Only growth counts: an earlier sleep leaves a gap for good. */
  sleptMs(): number {
    const { minMs, maxMs } = this.#readGap()
    const sleptMs = minMs - this.#gapMs
    this.#gapMs = sleptMs > TOLERANCE_MS ? maxMs : Math.min(this.#gapMs, maxMs)
    return sleptMs > TOLERANCE_MS ? sleptMs : 0
  }

  // The process may be preempted between two readings, so the gap is known only within bounds.
  #readGap() {
    const beforeMs = this.#nowMs()
    const bootMs = this.#bootTimeMs()
    return { minMs: bootMs - this.#nowMs(), maxMs: bootMs - beforeMs }
  }
}
