/** Queries on a reading of DRBD's state. Pure. */
import type { DrbdSnapshot, KnownDrbd } from './drbdsetup.ts'
import { maxReadingAgeMs } from '../times.ts'

export const knownOf = (snapshot: DrbdSnapshot): KnownDrbd | undefined => (snapshot.kind === 'known' ? snapshot : undefined)

/** When a resource was last read. A change is dated by this: the snapshot's own time may be earlier than the change. */
export const readAtMsOf = ({ readAtMs, rereadAtMs }: KnownDrbd, name: string): number =>
  Math.max(readAtMs, rereadAtMs?.get(name) ?? -Infinity)

/** An old reading counts as unknown. */
export function freshSnapshot(snapshot: DrbdSnapshot, readEveryMs: number, nowMs: number): DrbdSnapshot {
  if (snapshot.kind !== 'known' || nowMs - snapshot.readAtMs < maxReadingAgeMs(readEveryMs)) return snapshot
  return { kind: 'unknown', reason: `read ${nowMs - snapshot.readAtMs} ms ago` }
}
