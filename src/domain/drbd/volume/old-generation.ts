/**
 * Follows which replicas a diskless writer writes to. Pure.
 *
 * A writer that continues without a replica starts a new data generation, so DRBD resyncs that replica later. But one that has regained
 * any replica since, or could read none meanwhile, resumes in the old generation (seen on DRBD 9.3.3). A replica that is absent then looks
 * complete at its return, and is not.
 */
import { isCurrentReplica, type StorageEntry } from '../../../consensus/wire/storage-report.ts'
import type { ShownResource } from '../adapter/show.ts'
import {
  type Connection,
  connectionTo,
  hasDisk,
  isConnectedTo,
  isConnectedUpToDate,
  isDetachedPeer,
  isDiskless,
  isDisklessPeer,
  type Resource,
  resyncTargets,
} from '../model.ts'
import { CUT_SPREAD_MS, REPORT_AGE_MS, SUSPICION_SETTLE_MS } from '../times.ts'
import { lostAtMsOf, type ReplicaMemory } from './memory.ts'
import { endTo, type PeerReport, type RepairReading } from './suspicion.ts'

export interface Mirrors {
  /** The replicas that were connected and UpToDate when the writer was last seen writing. */
  readonly peers: readonly string[]
  /** Those of three replicas that were Outdated then. DRBD sends them no write. */
  readonly skipped?: readonly string[] | undefined
  /** It has lost each of them since. */
  readonly hasLostAll: boolean
  /** It could read none of them at some time since. */
  readonly hadNoData?: true
  /** When it last resumed after losing all of them, or gained a replica. Not saved. */
  readonly changedAtMs?: number | undefined
  readonly late?: LateReplica | undefined
  /** The replicas that may never get its pending writes. See `overwrittenTargets` and `caughtUpReplicas`. */
  readonly overwritten?: readonly string[] | undefined
}

/** One of two replicas that caught up during the freeze. It has missed the writes that hung, and only the other one marks those. */
interface LateReplica {
  readonly peer: string
  readonly markedOn: string
  /** Not saved. A new process counts from its first reading. */
  readonly resumedAtMs?: number
}

export const isSuspended = ({ suspended, mayBeFrozen }: Resource): boolean =>
  mayBeFrozen === true || suspended.fencing || suspended.noData || suspended.quorum || suspended.user

export const isWriting = (resource: Resource): boolean => !isSuspended(resource) && resource.connections.some(isConnectedUpToDate)

/** @param lastWriting the last reading of this process in which the writer was writing */
function wasLost(peer: string, resource: Resource, lastWriting: Resource | undefined): boolean {
  const connection = connectionTo(resource, peer)
  return (
    connection?.connectionState !== 'Connected' ||
    (lastWriting !== undefined && connection.losses !== connectionTo(lastWriting, peer)?.losses)
  )
}

interface NextMirrors {
  readonly mirrors: Mirrors | undefined
  /** The replicas without which the writer has written in their own generation. */
  readonly leftOut: readonly string[]
}

/** @param memory as it is after this reading */
export function nextMirrors(
  before: Mirrors | undefined,
  reading: RepairReading,
  lastWriting: Resource | undefined,
  memory?: ReplicaMemory,
): NextMirrors {
  const { resource, reportOf, nowMs } = reading
  const isWriter = resource.role === 'Primary' && isDiskless(resource)
  const next = isWriter ? afterReading(before, reading, lastWriting, memory) : { mirrors: undefined, leftOut: [] }
  if (before?.late === undefined) return next
  const { peer, markedOn, resumedAtMs = nowMs } = before.late
  const report = reportOf(markedOn)
  const settledAtMs = resumedAtMs + SUSPICION_SETTLE_MS
  const isAccountedFor = endTo(report, peer)?.repair?.hasMarks !== true || reportOf(peer)?.ends[0]?.repair?.suspicion !== undefined
  const isSettled = report !== undefined && report.receivedAtMs >= settledAtMs && isAccountedFor
  const isUnwatched = !isSettled && (!isWriter || wasLost(markedOn, resource, lastWriting) || nowMs > settledAtMs + REPORT_AGE_MS)
  const late = isSettled || isUnwatched ? undefined : { peer, markedOn, resumedAtMs }
  return { mirrors: next.mirrors && { ...next.mirrors, late }, leftOut: isUnwatched ? [...next.leftOut, peer] : next.leftOut }
}

/**
 * The resync targets that the writer lost with its last replicas, and whose resync has gone on. One may have acknowledged a write that its
 * source never got. The resync overwrites it, and at the thaw DRBD sends it only to the source, and marks nothing.
 */
function overwrittenTargets(
  { peers }: Mirrors,
  { resource, reportOf, nowMs }: RepairReading,
  memory: ReplicaMemory | undefined,
): readonly string[] {
  const firstLossAtMs = Math.min(...peers.map((peer) => lostAtMsOf(memory, peer, nowMs)))
  const isOverwritten = (one: Connection): boolean => {
    const [lostAtMs, report] = [lostAtMsOf(memory, one.peer, nowMs), reportOf(one.peer)]
    const wasTarget = one.connectionState !== 'Connected' && hasDisk(one, 'Inconsistent') && lostAtMs >= firstLossAtMs - CUT_SPREAD_MS
    if (!wasTarget || report === undefined || report.receivedAtMs <= lostAtMs) return false
    // The same cut may have separated the replicas, which they notice by their own timers.
    const hasSource = report.receivedAtMs > lostAtMs + CUT_SPREAD_MS && peers.some((peer) => endTo(report, peer)?.isConnected)
    return hasSource || report.ends[0]?.isOwnUpToDate === true
  }
  return resource.connections.filter(isOverwritten).map(({ peer }) => peer)
}

/** The hold always separates three replicas, and a report may be older than that. Two are separated only if the writer reaches just one. */
const mayHaveParted = ({ connections }: Resource): boolean => connections.filter((one) => !isDisklessPeer(one)).length > 2

/**
 * The replicas that have joined the frozen writer's generation. Its pending writes do not go to them. Even if such a replica falls behind
 * again before the thaw, DRBD can replace the marks for it with those for a third one.
 */
const caughtUpReplicas = ({ peers }: Mirrors, { resource }: RepairReading): readonly string[] =>
  resource.connections
    .filter((one) => mayHaveParted(resource) && isConnectedUpToDate(one) && !peers.includes(one.peer))
    .map(({ peer }) => peer)

function whileSuspended(before: Mirrors, hasLostAll: boolean, reading: RepairReading, memory: ReplicaMemory | undefined): Mirrors {
  const { hasFrozenRequests, suspended } = reading.resource
  const found = hasFrozenRequests
    ? [...(hasLostAll ? overwrittenTargets(before, reading, memory) : []), ...caughtUpReplicas(before, reading)]
    : []
  const overwritten = found.length > 0 ? [...new Set([...(before.overwritten ?? []), ...found])] : before.overwritten
  return { ...before, hasLostAll, overwritten, ...(suspended.noData && { hadNoData: true }) }
}

function afterReading(
  before: Mirrors | undefined,
  reading: RepairReading,
  lastWriting: Resource | undefined,
  memory: ReplicaMemory | undefined,
): NextMirrors {
  const { resource, reportOf, isFenced, nowMs } = reading
  const hasLostAll = before !== undefined && (before.hasLostAll || before.peers.every((peer) => wasLost(peer, resource, lastWriting)))
  if (!isWriting(resource)) return { mirrors: before && whileSuspended(before, hasLostAll, reading, memory), leftOut: [] }
  // A connected replica stays in the writer's generation, whatever DRBD calls its disk, until a resync begins.
  const isStill = (one: Connection): boolean =>
    before?.peers.includes(one.peer) === true &&
    one.connectionState === 'Connected' &&
    (hasDisk(one, 'Consistent') || hasDisk(one, 'Outdated'))
  const peers = resource.connections.filter((one) => isConnectedUpToDate(one) || isStill(one)).map(({ peer }) => peer)
  const wasMirror = (peer: string): boolean => before?.peers.includes(peer) === true
  const changedAtMs = before && (hasLostAll || !peers.every(wasMirror) ? nowMs : before.changedAtMs)
  const hasRegainedOne = before?.peers.some((peer) => isConnectedTo(resource, peer) && wasLost(peer, resource, lastWriting)) === true
  // During the freeze, another replica can have resynced one that the writer had left behind.
  // A fenced one calls itself UpToDate until it has met another.
  const hasCaughtUp = (peer: string): boolean =>
    reportOf(peer)?.ends.some((end) => end.isOwnUpToDate && (!isFenced(peer) || (wasMirror(end.peer) && end.isPeerUpToDate))) === true
  const names = new Set([...(before?.peers ?? []), ...resource.connections.map(({ peer }) => peer)])
  const absent = [...names].filter((peer) => !isConnectedTo(resource, peer) && (wasMirror(peer) || hasCaughtUp(peer)))
  // The writes that hung go only to the former replicas. Their marks for a late one count only if no handshake with it follows.
  const isApart = (peer: string): boolean => reportOf(peer)?.ends.every((end) => !wasMirror(end.peer) || !end.isConnected) === true
  const hasStayedAway = (peer: string): boolean =>
    lastWriting !== undefined && connectionTo(resource, peer)?.lossesAtConnect === connectionTo(lastWriting, peer)?.lossesAtConnect
  const outdated = resource.connections.filter((one) => mayHaveParted(resource) && isStill(one) && hasDisk(one, 'Outdated'))
  const mirrors = { peers, skipped: outdated.length > 0 ? outdated.map(({ peer }) => peer) : undefined, hasLostAll: false, changedAtMs }
  if (before === undefined || (!hasLostAll && !hasRegainedOne)) {
    // A failed disk can be attached again.
    const missing = [...absent, ...resource.connections.filter(isDetachedPeer).map(({ peer }) => peer)]
    return { mirrors, leftOut: before?.hadNoData ? missing.filter(wasMirror) : [] }
  }
  const writtenTo = before.peers.filter((peer) => !before.skipped?.includes(peer))
  // Then no other replica can have acknowledged those writes.
  const isOnlyOne = peers.length === 1 && writtenTo.every(hasStayedAway)
  const joined = isOnlyOne ? [] : peers.filter((peer) => !writtenTo.includes(peer))
  const unmarked = joined.filter((peer) => mayHaveParted(resource) || isApart(peer))
  // A resync target can have such a replica as its source.
  const targets = unmarked.length === 0 ? [] : resyncTargets(resource).filter((peer) => !writtenTo.includes(peer))
  const [peer, markedOn] = [joined.find((one) => !unmarked.includes(one)), before.peers[0]]
  const late = peer !== undefined && markedOn !== undefined ? { peer, markedOn, resumedAtMs: nowMs } : undefined
  // Without its source, no replica has those writes, and no copy could bring them back.
  const overwritten = peers.some(wasMirror) ? (before.overwritten ?? []) : []
  return { mirrors: { ...mirrors, late }, leftOut: [...absent, ...unmarked, ...targets, ...overwritten] }
}

/**
 * DRBD starts no generation for the loss of a resync target. So one whose resync had ended unseen returns as UpToDate without a resync.
 * @param memory as it is after this reading
 */
export function unseenCompletions(
  { resource, reportOf, isFenced, nowMs }: RepairReading,
  memory: ReplicaMemory | undefined,
): readonly string[] {
  if (resource.role !== 'Primary' || !isDiskless(resource)) return []
  // Its agent is about to resume it, and the target can return before the next reading.
  const lacksFenced = resource.connections.some((one) => one.connectionState !== 'Connected' && !isDisklessPeer(one) && isFenced(one.peer))
  const read = resource.connections.filter((one) => isConnectedUpToDate(one) && !isFenced(one.peer))
  const mayResume = lacksFenced && read.length > 0 && read.every(({ peer }) => reportOf(peer)?.ends.some(isCurrentReplica))
  if (!isWriting(resource) && !mayResume) return []
  const isComplete = (peer: string, report = reportOf(peer)): boolean =>
    report?.ends[0]?.isOwnUpToDate === true && report.receivedAtMs > lostAtMsOf(memory, peer, nowMs)
  const lost = resource.connections.filter((one) => one.connectionState !== 'Connected' && hasDisk(one, 'Inconsistent'))
  return lost.map(({ peer }) => peer).filter((peer) => !isFenced(peer) && isComplete(peer))
}

/** The part of a volume's saved state that decides which replicas a writer reads. */
interface WriterRecord {
  readonly mirrors?: Mirrors | undefined
  readonly memory?: ReplicaMemory | undefined
  readonly unread?: ReadonlySet<string> | undefined
}

/** A report has no flag for this state. An UpToDate replica that is suspect looks the same, and must not be read either. */
const isOutdated = (end: StorageEntry | undefined): boolean =>
  end?.repair !== undefined && !end.isOwnUpToDate && !end.isClient && end.repair.isUnready !== true

/**
 * A replica that catches up can be UpToDate without some writes: those that hung at the writer's last loss, and those of the moment in
 * which its resync ends. So it is not read until the others have had the time to mark them, and show no mark. Writes also miss a replica
 * that DRBD has outdated because it does not reach the writer, and makes UpToDate as the writer connects.
 *
 * A writer that loses its source meanwhile starts no generation. It waits for that source, which would otherwise miss its writes.
 * @param isAwaited whether that replica is neither fenced nor suspect
 */
export function lateReplicas(
  { mirrors, memory, unread = new Set() }: WriterRecord,
  { connections, suspended }: Resource,
  reportOf: RepairReading['reportOf'],
  shown?: ShownResource,
  isAwaited: (peer: string) => boolean = () => true,
): ReadonlySet<string> {
  if (mirrors === undefined) return new Set()
  const isGood = (one: Connection): boolean =>
    isConnectedUpToDate(one) && !unread.has(one.peer) && reportOf(one.peer)?.ends[0]?.isOwnUpToDate === true
  const regained = mirrors.hasLostAll ? connections.filter(isGood).map(({ peer }) => reportOf(peer)) : []
  // DRBD outdates it as soon as the writer has regained a replica that it reaches. Its own report of that can come after the thaw.
  const isSecond = (peer: string): boolean => {
    const afterCutMs = (memory?.get(peer)?.lostAtMs ?? Infinity) + CUT_SPREAD_MS
    return regained.some((report) => report !== undefined && report.receivedAtMs > afterCutMs && endTo(report, peer)?.isConnected)
  }
  const mayRise = ({ peer, connectionState }: Connection): boolean => {
    const ends = reportOf(peer)?.ends ?? []
    // One that has left in order has no connection, and DRBD resyncs it.
    const isNear = (suspended.fencing && mirrors.peers.includes(peer)) || ends.some(({ isConnected }) => isConnected)
    return connectionState !== 'Connected' && isNear && (isOutdated(ends[0]) || (mirrors.peers.includes(peer) && isSecond(peer)))
  }
  const rising = connections.some(isGood) ? connections.filter(mayRise).map(({ peer }) => peer) : []
  const hasDiskNow = (peer: string): boolean => reportOf(peer) !== undefined && reportOf(peer)?.ends[0]?.isDetached !== true
  // Without a replica to read, the loss of the source starts no generation. Older formats cannot repair that.
  // Nor does it wait if no other disk is left, or if the loss of the last one would fail the writer's requests.
  const hasFailed = (peer: string): boolean => connections.some((one) => one.peer === peer && isDetachedPeer(one))
  const canWait = mirrors.peers.filter((peer) => !hasFailed(peer)).length > (shown?.onNoDataAccessible === 'io-error' ? 1 : 0)
  const mayWait = (peer: string): boolean => mirrors.hasLostAll || (canWait && reportOf(peer)?.ends[0]?.repair !== undefined)
  const replicas = connections.filter((one) => !isDisklessPeer(one) && mayWait(one.peer)).map(({ peer }) => peer)
  const behind = replicas.filter((peer) => !mirrors.peers.includes(peer) && hasDiskNow(peer))
  const settledAtMs = (mirrors.changedAtMs ?? -Infinity) + SUSPICION_SETTLE_MS
  const mayHaveMarks = (report: PeerReport | undefined, peer: string): boolean =>
    report === undefined || report.receivedAtMs < settledAtMs || endTo(report, peer)?.repair?.hasMarks === true
  // A suspended writer does not wait for the report of a replica that is fenced or suspect.
  const isGone = (peer: string): boolean => suspended.noData && !isAwaited(peer) && reportOf(peer) === undefined
  const writtenTo = mirrors.hasLostAll ? [] : mirrors.peers.filter((peer) => !isGone(peer))
  const unsettled = [...unread].filter((peer) => writtenTo.some((other) => other !== peer && mayHaveMarks(reportOf(other), peer)))
  const isLostSource = ({ peer, connectionState }: Connection): boolean => {
    const [end] = reportOf(peer)?.ends ?? []
    const isWhole = end?.isDetached !== true && end?.repair?.isIncomplete !== true
    return connectionState !== 'Connected' && mirrors.peers.includes(peer) && !unread.has(peer) && isWhole && isAwaited(peer)
  }
  // The time for the marks begins with the thaw, which can follow the last reconnect.
  const waiting = regained.length > 0 || (suspended.noData && connections.some(isLostSource)) ? unread : []
  return new Set([...behind, ...unsettled, ...waiting, ...rising, ...(mirrors.late ? [mirrors.late.peer] : [])])
}
