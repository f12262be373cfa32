/**
 * Follows the marks that have outlasted a handshake (docs/protocol/suspect-replicas.md, "Kept marks"). Pure.
 *
 * After a blackout, each replica has marked every recently written block for the others. Older DRBD erases those marks when the replicas
 * meet, and newer DRBD keeps them. They show no fault, so they raise no alarm, and are copied (../plan/repair.ts).
 */
import { type Connection, connectionTo, hasDisk, isConnectedUpToDate, isIn, isVerifying, markedKib } from '../model.ts'
import { type AccusationReading, unlessEmpty } from './accusations.ts'
import { isNew } from './suspicion.ts'

export interface KeptMarks {
  /** The peers for which this replica has had marks ever since they connected, without a resync between the two. */
  readonly keptMarks?: ReadonlySet<string> | undefined
  /** A verify may have set some of the present marks. Those outlast a handshake too, and nothing shows which replica is right. */
  readonly hasVerifyMarks?: true | undefined
}

const awaitsResync = (one: Connection): boolean => isIn(one, 'WFBitMapS', 'WFBitMapT', 'PausedSyncS', 'PausedSyncT')

export function nextKeptMarks(
  before: KeptMarks & { readonly differing?: ReadonlySet<string> | undefined },
  reading: Pick<AccusationReading, 'resource' | 'previous' | 'reportOf' | 'wasLost'>,
): KeptMarks {
  const { resource, previous, reportOf, wasLost } = reading
  const marked = resource.connections.filter((one) => markedKib(one) > 0)
  const isVerified = (one: Connection): boolean =>
    isNew(one.signals?.verified, reading) || [one, previous && connectionTo(previous, one.peer)].some((end) => end && isVerifying(end))
  // A disk that is not attached yet shows no marks.
  const mayHaveMarks = marked.length > 0 || !hasDisk(resource, 'UpToDate')
  if (marked.some(isVerified) || (before.hasVerifyMarks && mayHaveMarks)) return { keptMarks: undefined, hasVerifyMarks: true }
  const knowsDifference = ({ peer }: Connection): boolean => reportOf(peer)?.ends.some(({ repair }) => repair?.isDiffering) === true
  const isDisputed = before.differing !== undefined || resource.connections.some(knowsDifference)
  const hasJustMet = ({ peer, losses }: Connection): boolean =>
    wasLost(peer) || (previous !== undefined && connectionTo(previous, peer)?.losses !== losses)
  // A mark that a resync leaves is a missed write. But a signal can be newer than its reading, which then shows most of the old marks.
  const isResynced = (one: Connection): boolean => {
    const was = previous && connectionTo(previous, one.peer)
    const isUnchanged = was !== undefined && isConnectedUpToDate(was) && markedKib(one) > markedKib(was) / 2
    const hasBegun = isNew(one.signals?.resyncedTo, reading) || isNew(one.signals?.resyncedFrom, reading)
    return isIn(one, 'SyncSource', 'SyncTarget') || (hasBegun && !isUnchanged)
  }
  const isKept = (one: Connection): boolean =>
    one.connectionState === 'Connected' &&
    !isResynced(one) &&
    (before.keptMarks?.has(one.peer) === true || (hasJustMet(one) && !awaitsResync(one)))
  const kept = isDisputed ? [] : marked.filter(isKept)
  return { keptMarks: unlessEmpty(new Set(kept.map(({ peer }) => peer))), hasVerifyMarks: undefined }
}
