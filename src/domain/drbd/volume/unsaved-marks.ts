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
  // The loss itself marks writes for every absent replica, even for a newer one. And a frozen writer had none acknowledged.
  const hadMarks = ({ peer }: Connection): boolean => previous?.connections.some((one) => one.peer === peer && markedKib(one) > 0) === true
  const isLeftBehind = (one: Connection): boolean =>
    isTakenOver(one.peer) || (hadMarks(one) && (isKnownBehind(one) || !isFreezing(shown, one)))
  const peers = before ?? resource.connections.filter((one) => hasReplica(one) && isLeftBehind(one)).map(({ peer }) => peer)
  return unlessEmpty(new Set([...peers].filter(isAway)))
}

/**
 * While this node was off, the peer may have got the writes from a third replica, or may have become the newest. So it needs a full copy
 * only once this replica turns out to be its source.
 * @returns also the peers that need one.
 */
export function nextLostMarks(
  before: UnsavedMarks['lostMarks'],
  { resource, isTakenOver, isRemembered }: AccusationReading,
): Pick<UnsavedMarks, 'lostMarks'> & { readonly lacking: readonly string[] } {
  const { connections } = resource
  if (!before || hasDisk(resource, 'Inconsistent') || connections.some(({ signals }) => signals?.resyncedFrom !== undefined))
    return { lostMarks: undefined, lacking: [] }
  // A resync can end before the agent has started.
  const isEqual = (one: Connection): boolean =>
    isConnectedUpToDate(one) && hasDisk(resource, 'UpToDate') && resource.isAheadOfEvents !== true
  const isFed = (one: Connection): boolean => isIn(one, 'SyncSource', 'PausedSyncS') || isEqual(one)
  const isOnlySource = connections.filter(hasReplica).every((one) => isTakenOver(one.peer) || isFed(one))
  const lacking = connections.filter((one) => before.has(one.peer) && (isOnlySource || isFed(one))).map(({ peer }) => peer)
  const isOpen = (peer: string): boolean => !lacking.includes(peer) && (connectionTo(resource, peer) !== undefined || isRemembered(peer))
  return { lostMarks: unlessEmpty(new Set([...before].filter(isOpen))), lacking }
}
