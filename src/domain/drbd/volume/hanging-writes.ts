/**
 * On DRBD 9.3.3, the first write after a replica's return can hang. The writer sends it only to the other replicas, and then waits until
 * the returned one confirms the new data generation. DRBD marks nothing meanwhile, and acknowledges the write at the next cut. So the
 * suspicion must not end. A copy of the marked blocks releases the write, and includes it. Pure.
 */
import type { Resource } from '../model.ts'
import { HANGING_AFTER_MS } from '../times.ts'

/** Since when a writer has waited for answers without sending or receiving any data. */
export interface Unanswered {
  readonly trafficKib: number
  readonly sinceMs: number
  readonly isHanging: boolean
}

export function nextUnanswered(before: Unanswered | undefined, resource: Resource, nowMs: number): Unanswered | undefined {
  const trafficKib = resource.unansweredAtKib
  if (trafficKib === undefined) return undefined
  const sinceMs = before?.trafficKib === trafficKib ? before.sinceMs : nowMs
  return { trafficKib, sinceMs, isHanging: nowMs - sinceMs >= HANGING_AFTER_MS }
}
