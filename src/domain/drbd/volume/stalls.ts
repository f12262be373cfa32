/** Notices two connected replicas that are neither in sync nor making progress (docs/protocol/suspect-replicas.md, "Stalled resyncs"). Pure. */
import type { KnownDrbd } from '../adapter/drbdsetup.ts'
import {
  type Connection,
  connectionTo,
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
import { STALLED_AFTER_MS } from '../times.ts'
import { makesNoProgress, type ResyncProgress } from './resync-progress.ts'
import { endTo, isNew, type RepairReading } from './suspicion.ts'

/** One connection that is not in sync. None of this is saved. */
export interface Stall {
  /**
   * - `stuck`: a new handshake ends it.
   * - `half-open`: only the peer is connected. A new handshake ends that too.
   * - `marked`: both are UpToDate, but blocks are marked. A handshake would erase the marks, and leave the difference.
   * - `retrying`: it was stuck, and has made no progress since.
   */
  readonly kind: 'stuck' | 'half-open' | 'marked' | 'retrying'
  readonly sinceMs: number
  /** How long it was stuck before the last reconnect. */
  readonly waitedMs: number
  /** A reconnect can fit between two reviews. */
  readonly losses: number | undefined
}

export type Stalls = ReadonlyMap<string, Stall>

/** The peer's agent may have noticed the stall first. An even earlier loss is the network's, and does not count as an attempt. */
const EARLIEST_RECONNECT_MS = STALLED_AFTER_MS / 2

type StallReading = Pick<RepairReading, 'resource' | 'previous' | 'self' | 'reportOf' | 'isFenced' | 'nowMs'> &
  Pick<KnownDrbd, 'hasResyncLimit'>

/** With two Primaries, the reconnect of a replica can be committed at that end only. The other end then waits for ever. */
const isHalfOpen = ({ peer, connectionState }: Connection, { self, reportOf }: StallReading): boolean =>
  connectionState === 'Connecting' && endTo(reportOf(peer), self)?.isConnected === true

/** Each reconnect of such a peer begins a short resync, which leaves it incomplete. */
const lacksWriter = ({ peer }: Connection, { resource, reportOf }: StallReading): boolean =>
  resource.connections.some((one) => one.peerRole === 'Primary' && endTo(reportOf(peer), one.peer)?.isConnected === false)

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

function isStuck(reading: StallReading, connection: Connection, resync: ResyncProgress | undefined): boolean {
  const { resource, isFenced, reportOf } = reading
  if (connection.connectionState !== 'Connected' || isDisklessPeer(connection)) return false
  if (isDiskless(resource)) return isMistrusted(connection, reading)
  if (isIn(connection, 'WFBitMapT', 'WFBitMapS') || blocksOtherSource(connection, reading) || isOutdatedSource(connection, resource))
    return true
  if (holdsEmptyBlocks(connection, reading, resync)) return true
  // One reading can show that of a busy Primary too, so it excuses no other source.
  const isCause = (one: Connection): boolean => one.peerRole !== 'Primary' && holdsEmptyBlocks(one, reading, resync)
  if (resync?.source === connection.peer) return reachesWriter(resource) && makesNoProgress(resync) && !resource.connections.some(isCause)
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
export function nextStalls(before: Stalls, reading: StallReading, resync?: ResyncProgress): Stalls {
  const { resource, nowMs } = reading
  const stalls = new Map<string, Stall>()
  for (const connection of resource.connections) {
    const known = before.get(connection.peer)
    const isInSync = hasDisk(resource, 'UpToDate') && isConnectedUpToDate(connection)
    const isMarked = isInSync && isIn(connection, 'Established') && markedKib(connection) > 0
    const isResyncing = isIn(connection, 'SyncSource', 'SyncTarget', 'PausedSyncS', 'PausedSyncT')
    const hasProgress = isInSync || (isResyncing && !lacksWriter(connection, reading))
    const wasStuck = known?.kind === 'half-open' ? known.waitedMs > 0 : known !== undefined && known.kind !== 'marked'
    const hasBothDisks = ![resource, connection].some((end) => hasDisk(end, 'Diskless'))
    const isCopying = resync?.kibPerSecond !== undefined && resync.moved.atMs === resync.atMs
    const isUnsettled = isDiskless(resource)
      ? connection.connectionState !== 'Connected'
      : hasBothDisks && !(hasProgress && (!hasDisk(resource, 'Inconsistent') || isCopying))
    const isRetrying = wasStuck && isUnsettled
    const otherwise = isHalfOpen(connection, reading) ? 'half-open' : isMarked ? 'marked' : isRetrying ? 'retrying' : undefined
    const kind = isStuck(reading, connection, resync) ? 'stuck' : otherwise
    if (kind === undefined) continue
    const { peer, losses, connectionState } = connection
    const isLost = connectionState !== 'Connected' || losses !== known?.losses
    const stuckMs = known?.kind === 'stuck' && isLost ? nowMs - known.sinceMs : 0
    const waitedMs = stuckMs >= EARLIEST_RECONNECT_MS ? stuckMs : (known?.waitedMs ?? 0)
    stalls.set(peer, kind === known?.kind && losses === known.losses ? known : { kind, sinceMs: nowMs, waitedMs, losses })
  }
  return stalls.size === 0 && before.size === 0 ? before : stalls
}

/** Each further attempt gets twice the time, so the exchange of a very large bitmap still ends. */
export function needsReconnect(stall: Stall | undefined, nowMs: number): boolean {
  if (stall?.kind === 'half-open') return nowMs - stall.sinceMs >= STALLED_AFTER_MS
  return stall?.kind === 'stuck' && nowMs - stall.sinceMs >= Math.max(STALLED_AFTER_MS, 2 * stall.waitedMs)
}

/** It is stuck again after a reconnect, or no reconnect was possible. Further reconnects do not end that. */
export function isStuckForGood(stall: Stall | undefined, nowMs: number): boolean {
  if (stall?.kind !== 'stuck' && stall?.kind !== 'retrying') return false
  const stuckMs = stall.kind === 'stuck' ? nowMs - stall.sinceMs : 0
  return stall.waitedMs >= 2 * STALLED_AFTER_MS || stuckMs >= (stall.waitedMs >= STALLED_AFTER_MS ? 1 : 3) * STALLED_AFTER_MS
}

const hasLastingMarks = (stall: Stall | undefined, nowMs: number): boolean =>
  stall?.kind === 'marked' && nowMs - stall.sinceMs >= STALLED_AFTER_MS

/**
 * The peers whose replica has differed from this one without a suspicion, as after an online verify. This is saved, because a reconnect
 * erases the marks and not the difference. It ends when those marks are copied, or with the next verify.
 * @param isRepaired whether a copy will cover the marks for that peer
 */
export function nextDiffering(
  before: ReadonlySet<string> | undefined,
  stalls: Stalls,
  reading: RepairReading,
  isRepaired: (peer: string) => boolean,
): ReadonlySet<string> | undefined {
  const { resource, previous, nowMs } = reading
  const differs = (connection: Connection): boolean => {
    const was = previous && connectionTo(previous, connection.peer)
    const isResynced =
      resource.resyncs !== previous?.resyncs || connection.resyncs !== was?.resyncs || isIn(connection, 'SyncSource', 'SyncTarget')
    const isCopied = isResynced && was !== undefined && isConnectedUpToDate(was) && was.losses === connection.losses
    const isKept = before?.has(connection.peer) === true && !isCopied && !isNew(connection.signals?.verified, reading)
    return !isDisklessPeer(connection) && (isKept || (!isRepaired(connection.peer) && hasLastingMarks(stalls.get(connection.peer), nowMs)))
  }
  const peers = resource.connections.filter(differs).map(({ peer }) => peer)
  return peers.length > 0 ? new Set(peers) : undefined
}
