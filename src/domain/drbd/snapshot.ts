/** Queries on a reading of DRBD's state. Pure. */
import type { DrbdSnapshot, KnownDrbd } from './drbdsetup.ts'
import { named } from './model.ts'

export const knownOf = (snapshot: DrbdSnapshot): KnownDrbd | undefined => (snapshot.kind === 'known' ? snapshot : undefined)

/** When a resource was last read. A change is dated by this: the snapshot's own time may be earlier than the change. */
export const readAtMsOf = ({ readAtMs, rereadAtMs }: KnownDrbd, name: string): number =>
  Math.max(readAtMs, rereadAtMs?.get(name) ?? -Infinity)

/** `isPart`: a resource that is not listed may still exist. */
export type SnapshotPart = KnownDrbd & { readonly isPart?: true }

/** The part of a snapshot that concerns these resources. */
export const partOf = (snapshot: KnownDrbd, names: readonly string[]): SnapshotPart => ({
  ...snapshot,
  isPart: true,
  resources: names.flatMap((name) => named(snapshot.resources, name) ?? []),
  shown: names.flatMap((name) => named(snapshot.shown, name) ?? []),
})
