/**
 * Follows the marks that DRBD 9.3.3 has only in memory. Pure.
 *
 * When it loses a diskless writer, it saves the bitmap first, and marks the last writes for the absent replicas afterwards. Any disconnect
 * saves those marks (../plan/hold.ts), and the activity log covers them once there is a writer again. A power loss before that erases
 * them, and a resync from this replica then leaves those writes out.
 */
import type { ShownResource } from '../adapter/show.ts'
import {
  type Connection,
  connectionTo,
  hasDisk,
  isConnectedTo,
  isConnectedUpToDate,
  isDisklessPeer,
  isIn,
  isKnownBehind,
  isWriterWithoutDisk,
  markedKib,
} from '../model.ts'
import { type AccusationReading, unlessEmpty } from './accusations.ts'
import { isFreezing } from './freeze-mode.ts'

export interface UnsavedMarks {
  /** The absent replicas for which DRBD may have unsaved marks. */
  readonly unsavedMarks?: ReadonlySet<string> | undefined
  /** The same replicas after a reboot, until it is known whether they depend on this one. */
  readonly lostMarks?: ReadonlySet<string> | undefined
}

const hasReplica = (one: Connection): boolean => !isDisklessPeer(one) && !hasDisk(one, 'Diskless')

export function nextUnsavedMarks(
  before: UnsavedMarks['unsavedMarks'],
  { resource, previous, isTakenOver }: AccusationReading,
  shown: ShownResource | undefined,
): UnsavedMarks['unsavedMarks'] {
  const isAway = (peer: string): boolean => !isConnectedTo(resource, peer)
  const hasLostWriter = previous?.connections.some((one) => isWriterWithoutDisk(one) && isAway(one.peer)) === true
  if (!before && !hasLostWriter) return undefined
  if (resource.role === 'Primary' || resource.connections.some(({ peerRole }) => peerRole === 'Primary')) return undefined
  // Otherwise the writer was frozen, and none of those writes was acknowledged.
  const isLeftBehind = (one: Connection): boolean =>
    isTakenOver(one.peer) || (markedKib(one) > 0 && (isKnownBehind(one) || !isFreezing(shown, one)))
  const peers = before ?? resource.connections.filter((one) => hasReplica(one) && isLeftBehind(one)).map(({ peer }) => peer)
  return unlessEmpty(new Set([...peers].filter(isAway)))
}

/**
 * While this node was off, the peer may have got the writes from a third replica, or may have become the newest. So it needs a full copy
 * only once DRBD resyncs it from here, or if it is fenced and has no other source.
 * @returns also the peers that need one.
 */
export function nextLostMarks(
  before: UnsavedMarks['lostMarks'],
  { resource, isTakenOver, isRemembered }: AccusationReading,
): Pick<UnsavedMarks, 'lostMarks'> & { readonly lacking: readonly string[] } {
  const { connections } = resource
  if (!before || hasDisk(resource, 'Inconsistent') || connections.some(({ signals }) => signals?.resyncedFrom !== undefined))
    return { lostMarks: undefined, lacking: [] }
  const isTarget = (one: Connection): boolean => isIn(one, 'SyncSource', 'PausedSyncS') || one.signals?.resyncedTo !== undefined
  const isOnlySource = connections.filter(hasReplica).every((one) => isTakenOver(one.peer) || isTarget(one))
  const lacking = connections.filter((one) => before.has(one.peer) && (isOnlySource || isTarget(one))).map(({ peer }) => peer)
  const isOpen = (peer: string): boolean => {
    const connection = connectionTo(resource, peer)
    if (connection === undefined) return isRemembered(peer)
    // A short resync would look like none.
    return !lacking.includes(peer) && (!isConnectedUpToDate(connection) || resource.isAheadOfEvents === true)
  }
  return { lostMarks: unlessEmpty(new Set([...before].filter(isOpen))), lacking }
}
