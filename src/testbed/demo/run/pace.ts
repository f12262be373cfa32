/** Measures timer delays, to distinguish a slow machine from a product failure. */
import { setTimeout as sleep } from 'node:timers/promises'

const PLANNED_MS = 100
/** With the demo's timings, a longer delay postpones detection and can end a permit. */
const TOO_LATE_MS = 800
const LATE_MS = 100
const MAX_LATE_SHARE = 0.2

export interface Pace {
  readonly add: (lateMs: number) => void
  /** Why this machine is too slow, or undefined. */
  readonly problem: () => string | undefined
}

export function createPace(timeFactor = 1): Pace {
  let [count, late, worstMs] = [0, 0, 0]
  return {
    add: (lateMs) => {
      count++
      if (lateMs > LATE_MS * timeFactor) late++
      worstMs = Math.max(worstMs, lateMs)
    },
    problem: () => {
      if (worstMs <= TOO_LATE_MS * timeFactor && late <= count * MAX_LATE_SHARE) return undefined
      const percent = Math.round((100 * late) / count)
      return `of timers that were set to ${PLANNED_MS} ms, ${percent} % came more than ${LATE_MS * timeFactor} ms too late, the worst after ${((PLANNED_MS + worstMs) / 1000).toFixed(1)} s`
    },
  }
}

/** Sets one timer after the other, until it is stopped. */
export async function measure(pace: Pace, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    const sinceMs = performance.now()
    await sleep(PLANNED_MS, undefined, { ref: false })
    pace.add(performance.now() - sinceMs - PLANNED_MS)
  }
}
