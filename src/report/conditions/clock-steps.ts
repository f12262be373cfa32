/** Notices that the wall clock was set: it moved against the monotonic one, which slewing does not do. Pure. */
import type { AgentFacts } from './agent-facts.ts'

/** Two readings of two clocks are never taken in the same moment. */
const STEP_MS = 500

export class ClockSteps {
  last: AgentFacts['clockStep']
  #aheadMs: number | undefined

  /** Takes both clocks, read together. */
  review(wallMs: number, monotonicMs: number): void {
    const aheadMs = wallMs - monotonicMs
    const byMs = aheadMs - (this.#aheadMs ?? aheadMs)
    if (Math.abs(byMs) >= STEP_MS) this.last = { atMs: monotonicMs, byMs }
    this.#aheadMs = aheadMs
  }
}
