/** Gives out the turns for full copies. Each takes hours, and its target is of no use meanwhile, so a node takes part in one at a time. */
import type { StorageEntry } from '../../../consensus/wire/storage-report.ts'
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
    ofTarget.every(({ repair }) => repair?.suspicion !== 'copying') &&
    all.every((other) => other === volume || !(other.isCopying(nowMs) || goesFirst(other)))
  )
}
