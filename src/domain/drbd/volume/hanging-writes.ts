/**
 * On DRBD 9.3.3, the first write after a replica's return can hang. The writer sends it only to the other replicas, and then waits until
 * the returned one confirms the new data generation. DRBD marks nothing meanwhile, and acknowledges the write at the next cut. So the
 * suspicion must not end. A copy of the marked blocks releases the write, and includes it. Pure.
 */
import type { Resource } from '../model.ts'
import { HANGING_AFTER_MS } from '../times.ts'

/** Since when every reading has shown a request that waits for no peer, and no new write. Reads may continue meanwhile. */
export interface HeldWrite {
  readonly sentKib: number
  readonly sinceMs: number
  readonly isHanging: boolean
}

/** @param readAtMs one reading never shows a hang, however long it is kept */
export function nextHeldWrite(before: HeldWrite | undefined, { heldAtKib: sentKib }: Resource, readAtMs: number): HeldWrite | undefined {
  if (sentKib === undefined) return undefined
  const sinceMs = before?.sentKib === sentKib ? before.sinceMs : readAtMs
  return { sentKib, sinceMs, isHanging: readAtMs - sinceMs >= HANGING_AFTER_MS }
}
