/** Notices that the host was suspended: the boot time counts the sleep, and the monotonic clock does not. Adapter. */
import { uptime } from 'node:os'

/** Well above the 10 ms resolution of /proc/uptime. */
const TOLERANCE_MS = 250

/** @returns a function that gives the time slept since its last call, or 0. Only growth counts: an earlier sleep leaves a gap for good. */
export function watchSleep(nowMs: () => number, bootTimeMs: () => number = () => uptime() * 1000): () => number {
  // The process may be preempted between two readings, so the gap is known only within bounds.
  const readGap = () => {
    const beforeMs = nowMs()
    const bootMs = bootTimeMs()
    return { leastMs: bootMs - nowMs(), mostMs: bootMs - beforeMs }
  }
  let gapMs = readGap().mostMs
  return () => {
    const { leastMs, mostMs } = readGap()
    const sleptMs = leastMs - gapMs
    gapMs = sleptMs > TOLERANCE_MS ? mostMs : Math.min(gapMs, mostMs)
    return sleptMs > TOLERANCE_MS ? sleptMs : 0
  }
}
