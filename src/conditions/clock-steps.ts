/** Notices that the wall clock was set: it moved against the monotonic one, which slewing does not do. Pure. */
import type { AgentFacts } from './agent-facts.ts'

/** Two readings of two clocks are never taken in the same moment. */
const STEP_MS = 500

export interface ClockSteps {
  /** Both clocks, read together. */
  readonly review: (wallMs: number, monotonicMs: number) => void
  readonly last: () => AgentFacts['clockStep']
}

export function createClockSteps(): ClockSteps {
  let aheadMs: number | undefined
  let last: AgentFacts['clockStep']
  return {
    review: (wallMs, monotonicMs) => {
      const nowAheadMs = wallMs - monotonicMs
      const byMs = nowAheadMs - (aheadMs ?? nowAheadMs)
      if (Math.abs(byMs) >= STEP_MS) last = { atMs: monotonicMs, byMs }
      aheadMs = nowAheadMs
    },
    last: () => last,
  }
}
