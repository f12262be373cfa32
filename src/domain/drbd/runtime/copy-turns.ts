/** Gives out the turns for copies that can wait, and for planned reconnects. Each leaves a volume unprotected, so a node does one at a time. */
import type { StorageEntry } from '../../../consensus/wire/storage-report.ts'
import { type BitmapUuid, isDue } from '../volume/bitmap-uuids.ts'
import type { UpVolume } from './volume.ts'
import { COPY_TURN_MS } from '../times.ts'

/**
 * The volumes of VMs with a higher priority go first, and unused ones last.
 * @param ofTarget the whole report of the target's node
 */
export function takeTurnToCopy(volume: UpVolume, all: readonly UpVolume[], ofTarget: readonly StorageEntry[], nowMs: number): boolean {
  const isWaiting = ({ askedToCopy }: UpVolume): boolean => nowMs - (askedToCopy?.atMs ?? -Infinity) < COPY_TURN_MS
  const sinceMs = isWaiting(volume) ? (volume.askedToCopy?.sinceMs ?? nowMs) : nowMs
  volume.askedToCopy = { sinceMs, atMs: nowMs }
  const isAboutToAsk = ({ suspects }: UpVolume): boolean => nowMs - sinceMs < COPY_TURN_MS && [...suspects.values()].includes('full')
  const goesFirst = (other: UpVolume): boolean =>
    (other.priority ?? -Infinity) > (volume.priority ?? -Infinity) &&
    other.failure === undefined &&
    (isWaiting(other) || isAboutToAsk(other))
  return (
    ofTarget.every(({ repair, resync }) => repair?.suspicion !== 'copying' || resync === undefined) &&
    all.every((other) => other === volume || !(other.isCopying(nowMs) || goesFirst(other)))
  )
}

/** Any other copy or resync of either node goes first. */
export const hasTurnForKeptMarks = (
  volume: UpVolume,
  all: readonly UpVolume[],
  ofTarget: readonly StorageEntry[],
  nowMs: number,
): boolean =>
  ofTarget.every(({ repair }) => repair?.isIncomplete !== true) && all.every((other) => other === volume || !other.isResyncing(nowMs))

/** @returns the connection of this volume whose bitmap UUID may be checked or cleared now */
export function takeTurnToReconnect(volume: UpVolume, all: readonly UpVolume[], nowMs: number): readonly [string, BitmapUuid] | undefined {
  const dueOf = ({ bitmapUuids }: UpVolume) => [...bitmapUuids].find(([, known]) => isDue(known, nowMs))
  const due = dueOf(volume)
  const isReconnecting = ({ bitmapUuids }: UpVolume): boolean => [...bitmapUuids.values()].some(({ kind }) => kind === 'reconnecting')
  return due && all.find(dueOf) === volume && !all.some(isReconnecting) ? due : undefined
}
