/** This node's report on each of its volumes. Pure. */
import { formatOf } from '../../../consensus/protocol/formats.ts'
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { fencedNodes, type Membership, memberOf } from '../../../consensus/protocol/membership.ts'
import type { StorageEntry } from '../../../consensus/wire/storage-report.ts'
import type { KnownDrbd } from '../adapter/drbdsetup.ts'
import { isFreezing, staysFrozen } from './freeze-mode.ts'
import {
  type Connection,
  hasDisk,
  isComplete,
  isConnectedUpToDate,
  markedKib,
  isDetached,
  isDiskless,
  isDisklessPeer,
  isPausedHere,
  type Resource,
} from '../model.ts'
import type { ShownResource } from '../adapter/show.ts'
import { survivesLossOf } from './verdict.ts'
import { statedPeers } from './freeze-statements.ts'
import { FORMAT_WITH_VERDICTS, isSettled } from './saved-verdicts.ts'
import type { HeldWrite } from './hanging-writes.ts'
import type { SavedVolume } from './saved-volume.ts'

export interface OwnReplica {
  readonly resource: Resource
  readonly shown: ShownResource | undefined
  readonly saved: SavedVolume
  /** Its plan is complete, so it may be written. */
  readonly isDone: boolean
  /** Its suspicion is on the disk, so its peers may drop their accusations. */
  readonly isSuspicionSaved?: boolean
  readonly overruled?: readonly string[]
  readonly heldWrite?: HeldWrite | undefined
  readonly priority?: number | undefined
  readonly resync?: (NonNullable<StorageEntry['resync']> & { readonly source: string }) | undefined
}

/** Whether a peer's report on one resource shows that LINSTOR has taken the replica from this node, so that it will not come up. */
export const isRemovedFrom = (self: NodeId, ends: readonly StorageEntry[]): boolean =>
  ends.some(({ peer, verdict }) => peer === self && verdict?.isPeerRemoved === true) ||
  (ends[0]?.verdict?.isCurrent === true && ends.every(({ peer }) => peer !== self))

/** For a volume that LINSTOR has not brought up yet. */
export function awaitedEntries(resource: string, { memory }: SavedVolume, membership: Membership | undefined): readonly StorageEntry[] {
  const hasDiskFlags = membership !== undefined && formatOf(membership) >= FORMAT_WITH_DISK_FLAGS
  return [...(memory?.keys() ?? [])].map((peer) => ({ ...NOT_UP, resource, peer, ...(hasDiskFlags && { repair: { isUnready: true } }) }))
}

const NOT_UP = {
  isOwnUpToDate: false,
  isClient: false,
  isPrimary: false,
  isFrozen: false,
  isConnected: false,
  isPeerUpToDate: false,
  hasFreezeMode: false,
  isUnlocked: false,
  isCutByForce: false,
} satisfies Partial<StorageEntry>

/** Older agents may reject a report with flags that they do not know. */
export const FORMAT_WITH_DISK_FLAGS = 3
const FORMAT_WITH_LOSSES = 4

export function ownEntries(replica: OwnReplica, isCurrent: boolean, snapshot: KnownDrbd, membership: Membership): readonly StorageEntry[] {
  const { resource, shown, saved, isDone: isFree } = replica
  const fenced = new Set<string>(fencedNodes(membership))
  const isLost = (peer: string): boolean => peer !== '' && (fenced.has(peer) || memberOf(membership, peer as NodeId) === undefined)
  const hasDiskFlags = formatOf(membership) >= FORMAT_WITH_DISK_FLAGS
  const hasLosses = formatOf(membership) >= FORMAT_WITH_LOSSES
  const hasVerdicts = formatOf(membership) >= FORMAT_WITH_VERDICTS
  const { name, connections, role, suspended } = resource
  const { memory } = saved
  const mayFreeze = staysFrozen(resource, snapshot.usermodeHelper)
  const isClient = isDiskless(resource)
  const isOwnUpToDate = isUpToDate(resource, isFree) && !saved.suspicion
  // A diskless node may have attached after the fence. It needs no statement, because a frozen writer waits for every replica.
  // A statement towards a resync target may be from before the resync, or from 0.3.0.
  const isKnownFrozen = (peer: string): boolean =>
    isClient || (!hasDisk(resource, 'Inconsistent') && statedPeers(saved, membership).has(peer))
  // A complete takeover, here or on the source of this replica, has shown that the peer is frozen or has stopped.
  const isTakenOver = (peer: string): boolean => isSettled(saved.verdict, membership, peer)
  // A Primary that was thawed keeps writing without the peers that it had lost.
  const isWriting = role === 'Primary' && !suspended.fencing
  // DRBD freezes nothing for the loss of a resync target. The loss of its room still freezes a writer that has a complete replica there.
  const roomOf = ({ peer }: Connection) => memberOf(membership, peer as NodeId)?.room
  const isMissed = (lost: Connection): boolean =>
    !hasDisk(lost, 'Inconsistent') ||
    connections.some((one) => roomOf(one) === roomOf(lost) && isConnectedUpToDate(one) && isFreezing(shown, one))
  // A peer stays lost when LINSTOR deletes its connection.
  const removed = [...(memory?.keys() ?? [])].filter(
    (peer) => !connections.some((one) => one.peer === peer) && (isLost(peer) || (!isCurrent && isAwaitedInVain(replica, membership, peer))),
  )
  // After a boot, LINSTOR attaches the disk only just before it connects.
  const isComingUp = (memory?.size ?? 0) > removed.length && connections.every(({ isBeingSetUp }) => isBeingSetUp)
  const fencedPeers = connections.filter(({ peer }) => fenced.has(peer))
  const namesWriter = hasDisk(resource, 'UpToDate') && fencedPeers.length > 0 && fencedPeers.every((one) => markedKib(one) === 0)
  const peers = [...connections.map(({ peer }) => peer), ...removed]
  return (peers.length === 0 ? [''] : peers).map((peer, index) => {
    const connection = connections[index]
    const isConnected = connection?.connectionState === 'Connected'
    const isClosed = connection === undefined || connection.connectionState === 'StandAlone'
    // A diskless node that attached after `linstor node lost` knows the peer only from reports, and has nothing to cut.
    const isCut = saved.touched.has(peer) || (isClient && connection === undefined)
    const isKeptOut = isClosed && fenced.has(peer)
    return {
      resource: name,
      peer,
      isOwnUpToDate,
      isClient,
      isPrimary: role === 'Primary',
      isFrozen: suspended.fencing || saved.frozen !== undefined,
      isConnected,
      isPeerUpToDate: isConnected && isConnectedUpToDate(connection) && !saved.accused?.has(peer) && !saved.awaitingResync?.has(peer),
      hasFreezeMode:
        mayFreeze && connection !== undefined && isFreezing(shown, connection) && (isConnected || !isWriting) && isMissed(connection),
      isUnlocked: isFree && isLost(peer),
      isCutByForce: isKeptOut && ((isCut && isKnownFrozen(peer)) || isTakenOver(peer)),
      ...(hasDiskFlags && hasSkipped(replica, peer, connection) && { isPeerSkipped: true }),
      ...(hasDiskFlags && isDetached(resource) && !isComingUp && { isDetached: true }),
      ...(hasLosses && isConnected && { losses: connection.losses ?? 0 }),
      ...(hasDiskFlags && repairFields(replica, peer, connection, isKeptOut && isCut, namesWriter)),
      ...(hasVerdicts && {
        verdict: {
          isCurrent,
          survivesLoss: survivesLossOf(resource, memory, peer),
          isPeerClient: memory?.get(peer)?.isClient !== false && (connection === undefined || isDisklessPeer(connection)),
          ...(connection === undefined && peer !== '' && { isPeerRemoved: true }),
        },
      }),
    }
  })
}

/**
 * For a peer without a connection. If it was removed during its fence and returned first, it waits for its replica to come up, and this
 * replica waits for that one. LINSTOR creates all connections before it attaches a disk.
 */
const isAwaitedInVain = ({ resource, saved }: OwnReplica, membership: Membership, peer: string): boolean =>
  isComplete(resource) && typeof saved.verdict?.bases.get(peer) === 'number' && memberOf(membership, peer as NodeId)?.standing === 'voting'

/**
 * Whether the peer lacks writes. An agent of 0.3.0 then overwrites its replica from this one, so a suspect never says so. DRBD resyncs only
 * from an UpToDate disk, so any other must not wait for that.
 */
function hasSkipped({ resource, saved }: OwnReplica, peer: string, connection: Connection | undefined): boolean {
  const need = saved.accused?.get(peer)?.need
  const isLacking = need === 'full' || (need === 'marks' && connection !== undefined && markedKib(connection) > 0)
  const isAwaited = saved.awaitingResync?.has(peer) === true && (hasDisk(resource, 'Consistent') || hasDisk(resource, 'Outdated'))
  return !saved.suspicion && (isLacking || isAwaited)
}

function repairFields(
  replica: OwnReplica,
  peer: string,
  connection: Connection | undefined,
  isCut: boolean,
  namesWriter: boolean,
): Pick<StorageEntry, 'repair' | 'resync'> {
  const { resource, saved, isSuspicionSaved = false, resync, heldWrite, overruled, priority = 0 } = replica
  // The requests of a frozen writer wait for no fault of the peer.
  const waiting = resource.suspended.fencing ? undefined : heldWrite
  const accusation = saved.accused?.get(peer)
  const isInSync = connection !== undefined && isConnectedUpToDate(connection)
  const repair: StorageEntry['repair'] = {
    ...(saved.suspicion && isSuspicionSaved && { suspicion: saved.suspicion.kind }),
    ...(hasDisk(resource, 'Inconsistent') && { isIncomplete: true, ...(isCut && { hasCut: true }) }),
    ...(!isDiskless(resource) && !hasDisk(resource, 'UpToDate') && !hasDisk(resource, 'Outdated') && { isUnready: true }),
    ...(accusation && { accusation: accusation.need }),
    ...((accusation?.isChosen ?? overruled?.includes(peer)) === true && { isChosen: true }),
    ...(isInSync && (markedKib(connection) > 0 || waiting?.isHanging === true) && { hasMarks: true }),
    ...((saved.differing?.has(peer) === true || (saved.hasVerifyMarks && isInSync && markedKib(connection) > 0)) && { isDiffering: true }),
    ...(isInSync &&
      resource.role === 'Primary' &&
      !waiting &&
      connection.signals?.returnedInTime !== undefined && { hasMissedNothing: true }),
    ...(connection !== undefined && isPausedHere(connection) && { isPaused: true }),
    ...(namesWriter && connection?.peerRole === 'Primary' && { isPeerPrimary: true }),
    ...(resource.hasFrozenRequests && { hasFrozenRequests: true }),
    ...(resource.role === 'Primary' && priority !== 0 && { priority }),
  }
  if (resync?.source !== peer) return { repair }
  const { leftKib, kibPerSecond } = resync
  return { repair, resync: { leftKib, ...(kibPerSecond !== undefined && { kibPerSecond }) } }
}

/** @param isFree the takeover is complete, so a disk that is Consistent after a restart is known to be the newest. */
const isUpToDate = ({ volumes }: Resource, isFree: boolean): boolean =>
  volumes.length > 0 && volumes.every(({ diskState }) => diskState === 'UpToDate' || (isFree && diskState === 'Consistent'))
