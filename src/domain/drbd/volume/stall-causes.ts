/** Why a connection to another replica is stuck until its next handshake (docs/protocol/suspect-replicas.md, "Stalled resyncs"). Pure. */
import type { KnownDrbd } from '../adapter/drbdsetup.ts'
import {
  type Connection,
  hasDisk,
  isAllConnected,
  isConnectedUpToDate,
  isDiskless,
  isDisklessPeer,
  isIn,
  isWriterWithoutDisk,
  markedKib,
  type Resource,
} from '../model.ts'
import { makesNoProgress, type ResyncProgress } from './resync-progress.ts'
import type { RepairReading } from './suspicion.ts'

/** Each cause, as the log gives it. */
export const STALL_CAUSES = {
  'old-generation': (peer) => `this node has an older data generation than ${peer}`,
  bitmap: (peer) => `the exchange of bitmaps with ${peer} does not end`,
  'kept-turn': (peer) => `the stopped resync from ${peer} keeps another one waiting`,
  'outdated-source': (peer) => `the resync from ${peer} continues although that replica is Outdated`,
  'empty-blocks': (peer) => `the paused resync from ${peer} holds empty blocks that other writes wait for`,
  'no-progress': (peer) => `the resync from ${peer} makes no progress`,
  'no-resync': (peer) => `the replicas here and on ${peer} are not in sync, and no resync runs`,
} satisfies Readonly<Record<string, (peer: string) => string>>

export type StallCause = keyof typeof STALL_CAUSES

export type StallReading = Pick<RepairReading, 'resource' | 'previous' | 'self' | 'reportOf' | 'isFenced' | 'nowMs'> &
  Pick<KnownDrbd, 'hasResyncLimit'>

/**
 * A resync that is paused or aborted while it runs can keep its turn, so that the one from another source waits without a reason. Only a
 * reconnect of the first ends that. A resync that waits for `max_parallel_resyncs` shows no reason either.
 */
function blocksOtherSource(connection: Connection, { resource, hasResyncLimit }: StallReading): boolean {
  const waitsInVain = ({ volumes }: Connection): boolean =>
    volumes.some(({ replicationState, resyncSuspended }) => replicationState === 'PausedSyncT' && resyncSuspended === 'no')
  // A reconnect stalls a Primary's VM, so a guess is not enough.
  const mayBlock = connection.peerRole !== 'Primary' || isIn(connection, 'PausedSyncT')
  return hasResyncLimit !== true && mayBlock && resource.connections.some((one) => one !== connection && waitsInVain(one))
}

/**
 * In a thin pool, a target collects adjacent empty blocks before it writes them, and DRBD keeps them through a pause. A VM's write to
 * one of them then hangs, and so does the resync from another source. A reconnect of the paused source releases them.
 */
function holdsEmptyBlocks(connection: Connection, { resource, previous }: StallReading, resync: ResyncProgress | undefined): boolean {
  if (!isIn(connection, 'PausedSyncT') || isIn(connection, 'SyncTarget')) return false
  const { diskQueue } = resource
  const unacked = connection.transfer?.unacked ?? 0
  const hasHangingWrite = diskQueue !== undefined && diskQueue.writtenKib === previous?.diskQueue?.writtenKib
  // A Primary's own writes are unacknowledged too.
  if (connection.peerRole === 'Primary') return hasHangingWrite && unacked > diskQueue.requests
  return unacked > 0 && (hasHangingWrite || (resync !== undefined && makesNoProgress(resync)))
}

/** A replica that cannot reach the writer stays incomplete after any resync, and a disk stays Consistent while a peer is away. */
const reachesWriter = (resource: Resource): boolean =>
  isAllConnected(resource) || resource.connections.some(({ peerRole }) => peerRole === 'Primary')

/** A resync cannot end while its writer is suspended or out of reach. */
export function isResyncHeldUp({ resource, reportOf }: Pick<StallReading, 'resource' | 'reportOf'>): boolean {
  const mayBeFrozen = ({ peer, peerRole }: Connection): boolean => peerRole === 'Primary' && reportOf(peer)?.ends[0]?.isFrozen !== false
  return !reachesWriter(resource) || Object.values(resource.suspended).includes(true) || resource.connections.some(mayBeFrozen)
}

/**
 * An Outdated source gets no writes, but DRBD 9.3.3 makes its reads wait for them. The target's writes to those blocks then hang too. After a
 * reconnect, the resync continues from the other source.
 */
function isOutdatedSource(connection: Connection, { connections }: Resource): boolean {
  const waitsForIt = (one: Connection): boolean =>
    isIn(one, 'PausedSyncT') && hasDisk(one, 'UpToDate') && one.volumes.every(({ resyncSuspended }) => resyncSuspended === 'dependency')
  return (
    isIn(connection, 'SyncTarget') &&
    hasDisk(connection, 'Outdated') &&
    connections.some(isWriterWithoutDisk) &&
    connections.some(waitsForIt)
  )
}

/**
 * A diskless node takes its data generation from the first UpToDate replica that it meets. If that one is behind, the node calls each newer
 * replica Consistent until a handshake finds one UpToDate. No VM can open the newer data there before that.
 */
function isMistrusted(connection: Connection, { resource, reportOf }: StallReading): boolean {
  if (!hasDisk(connection, 'Consistent') || resource.role === 'Primary') return false
  if (resource.connections.some(({ peerRole }) => peerRole === 'Primary')) return false
  const [end] = reportOf(connection.peer)?.ends ?? []
  return end?.isOwnUpToDate === true && end.repair !== undefined && end.repair.isUnready !== true
}

function lacksResync(connection: Connection, { resource, isFenced, reportOf }: StallReading): boolean {
  const connected = resource.connections.filter(({ connectionState }) => connectionState === 'Connected')
  // A resync with a third replica, or a paused one, is progress.
  if (!connected.every(({ volumes }) => volumes.every(({ replicationState }) => replicationState === 'Established'))) return false
  if (hasDisk(resource, 'Inconsistent')) return reachesWriter(resource) && isConnectedUpToDate(connection)
  // DRBD can miss the end of the peer's resync from a third replica.
  const repair = reportOf(connection.peer)?.ends[0]?.repair
  const hasEnded = repair !== undefined && repair.isIncomplete !== true
  const isLeftIncomplete =
    hasDisk(connection, 'Inconsistent') && (hasEnded || connection.volumes.every(({ resyncSuspended }) => resyncSuspended === 'no'))
  if (!hasDisk(resource, 'UpToDate')) return false
  if (isAllConnected(resource)) return hasDisk(connection, 'Consistent') || isLeftIncomplete
  // A fenced peer may stay away for days. Marks need a copy instead, because the handshake would erase them.
  const missesOnlyFenced = resource.connections.every((one) => connected.includes(one) || isFenced(one.peer))
  return hasDisk(connection, 'Consistent') && missesOnlyFenced && markedKib(connection) === 0
}

/** @param resync the one to this replica */
export function stallCause(connection: Connection, reading: StallReading, resync: ResyncProgress | undefined): StallCause | undefined {
  const { resource } = reading
  if (connection.connectionState !== 'Connected' || isDisklessPeer(connection)) return undefined
  if (isDiskless(resource)) return isMistrusted(connection, reading) ? 'old-generation' : undefined
  if (isIn(connection, 'WFBitMapT', 'WFBitMapS')) return 'bitmap'
  if (blocksOtherSource(connection, reading)) return 'kept-turn'
  if (isOutdatedSource(connection, resource)) return 'outdated-source'
  if (holdsEmptyBlocks(connection, reading, resync)) return 'empty-blocks'
  if (resync?.source !== connection.peer) return lacksResync(connection, reading) ? 'no-resync' : undefined
  // One reading can show that of a busy Primary too, so it excuses no other source.
  const isCause = (one: Connection): boolean => one.peerRole !== 'Primary' && holdsEmptyBlocks(one, reading, resync)
  return reachesWriter(resource) && makesNoProgress(resync) && !resource.connections.some(isCause) ? 'no-progress' : undefined
}
