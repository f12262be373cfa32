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
  isIncompletePeer,
  isKnownBehind,
  isWriterWithoutDisk,
  markedKib,
} from '../model.ts'
import { type AccusationReading, unlessEmpty } from './accusations.ts'
import { isFreezing } from './freeze-mode.ts'

export interface UnsavedMarks {
  /** The absent replicas for which DRBD may have unsaved marks. */
  readonly unsavedMarks?: ReadonlySet<string> | undefined
  /** They are fenced, and no other replica can resync them. So the state file opens with them accused after a reboot. */
  readonly isOnlySource?: true | undefined
  /** The replicas whose unsaved marks a reboot has erased, if this was not their only source. See `nextLostMarks`. */
  readonly lostMarks?: ReadonlySet<string> | undefined
}

const NONE = { unsavedMarks: undefined, isOnlySource: undefined } as const

export function nextUnsavedMarks(
  before: UnsavedMarks,
  { resource, previous, isTakenOver, wasWriter }: AccusationReading,
  shown: ShownResource | undefined,
): Omit<UnsavedMarks, 'lostMarks'> {
  const isAway = (peer: string): boolean => !isConnectedTo(resource, peer)
  if (resource.role === 'Primary' || resource.connections.some(({ peerRole }) => peerRole === 'Primary')) return NONE
  const record = (peers: Iterable<string>, isOnlySource: boolean): Omit<UnsavedMarks, 'lostMarks'> => {
    const unsavedMarks = unlessEmpty(new Set([...peers].filter(isAway)))
    return { unsavedMarks, isOnlySource: unsavedMarks && isOnlySource ? true : undefined }
  }
  if (before.unsavedMarks) return record(before.unsavedMarks, before.isOnlySource === true)
  const hadWriter = (one: Connection): boolean => (previous ? isWriterWithoutDisk(one) : wasWriter(one.peer))
  const { connections } = previous ?? resource
  if (!connections.some((one) => hadWriter(one) && isAway(one.peer))) return NONE
  const replicas = connections.filter((one) => !isDisklessPeer(one) && !hasDisk(one, 'Diskless'))
  const others = replicas.filter((one) => !isIncompletePeer(one))
  const isTargetLost = replicas.some((one) => isIncompletePeer(one) && isAway(one.peer))
  const isFenced = ({ peer, connectionState }: Connection): boolean => connectionState !== 'Connected' && isTakenOver(peer)
  if (others.length > 0 && others.every(isFenced) && !isTargetLost)
    return record(
      others.map(({ peer }) => peer),
      true,
    )
  // If the writer froze for that replica, it had none of those writes acknowledged.
  const wasWrittenWithout = (one: Connection | undefined): boolean =>
    one !== undefined && markedKib(one) > 0 && (isKnownBehind(one) || !isFreezing(shown, one))
  const peers = replicas.map(({ peer }) => peer).filter((peer) => isTakenOver(peer) || wasWrittenWithout(connectionTo(resource, peer)))
  return record(peers, false)
}

/**
 * While this node was off, the peer may have got the writes from a third replica, or may have become the newest. So it needs a full copy
 * only once DRBD resyncs it from here.
 * @returns also the peers that need one.
 */
export function nextLostMarks(
  before: UnsavedMarks['lostMarks'],
  { resource, isRemembered }: AccusationReading,
): Pick<UnsavedMarks, 'lostMarks'> & { readonly lacking: readonly string[] } {
  const { connections } = resource
  if (!before || hasDisk(resource, 'Inconsistent') || connections.some(({ signals }) => signals?.resyncedFrom !== undefined))
    return { lostMarks: undefined, lacking: [] }
  const isTarget = (one: Connection): boolean => isIn(one, 'SyncSource', 'PausedSyncS') || one.signals?.resyncedTo !== undefined
  const lacking = connections.filter((one) => before.has(one.peer) && isTarget(one)).map(({ peer }) => peer)
  const isOpen = (peer: string): boolean => {
    const connection = connectionTo(resource, peer)
    if (connection === undefined) return isRemembered(peer)
    // A short resync would look like none.
    return !isTarget(connection) && (!isConnectedUpToDate(connection) || resource.isAheadOfEvents === true)
  }
  return { lostMarks: unlessEmpty(new Set([...before].filter(isOpen))), lacking }
}
