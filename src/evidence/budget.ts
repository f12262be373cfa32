/** Limits the rate at which packets from outside a known session are verified. */

export interface Budget {
  /** False when the budget is used up. */
  readonly take: (nowMs: number) => boolean
}

/** A token bucket that holds one second's worth of packets. */
export function createBudget(aSecond: number): Budget {
  let left = aSecond
  let atMs = -Infinity
  return {
    take: (nowMs) => {
      left = Math.min(aSecond, left + (Math.max(0, nowMs - atMs) / 1_000) * aSecond)
      atMs = nowMs
      if (left < 1) return false
      left -= 1
      return true
    },
  }
}
