/**
 * Follows which replicas a diskless writer writes to. Pure.
 *
 * A writer that continues without a replica starts a new data generation, so DRBD resyncs that replica later. But one that has regained
 * any replica since resumes in the old generation (seen on DRBD 9.3.3). A replica that is absent then looks complete at its return, and is not.
 */
import type { StorageEntry } from '../../../consensus/wire/storage-report.ts'
import {
  type Connection,
  connectionTo,
  hasDisk,
  isConnectedTo,
  isConnectedUpToDate,
  isDiskless,
  isDisklessPeer,
  type Resource,
  resyncTargets,
} from '../model.ts'
import { SUSPICION_SETTLE_MS } from '../times.ts'
import { endTo, type PeerReport, type RepairReading } from './suspicion.ts'

export interface Mirrors {
  /** The replicas that were connected and UpToDate when the writer was last seen writing. */
  readonly peers: readonly string[]
  /** It has lost each of them since. */
  readonly hasLostAll: boolean
  /** When it last resumed after that. Not saved. */
  readonly resumedAtMs?: number | undefined
}

const isSuspended = ({ suspended, mayBeFrozen }: Resource): boolean =>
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

/** @returns also the replicas without which the writer has resumed in the old generation. */
export function nextMirrors(
  before: Mirrors | undefined,
  { resource, reportOf, isFenced, nowMs }: RepairReading,
  lastWriting: Resource | undefined,
): { readonly mirrors: Mirrors | undefined; readonly leftOut: readonly string[] } {
  if (resource.role !== 'Primary' || !isDiskless(resource)) return { mirrors: undefined, leftOut: [] }
  const hasLostAll = before !== undefined && (before.hasLostAll || before.peers.every((peer) => wasLost(peer, resource, lastWriting)))
  if (!isWriting(resource)) return { mirrors: before && { ...before, hasLostAll }, leftOut: [] }
  // A connected replica stays in the writer's generation, whatever DRBD calls its disk, until a resync begins.
  const isStill = (one: Connection): boolean =>
    before?.peers.includes(one.peer) === true &&
    one.connectionState === 'Connected' &&
    (hasDisk(one, 'Consistent') || hasDisk(one, 'Outdated'))
  const peers = resource.connections.filter((one) => isConnectedUpToDate(one) || isStill(one)).map(({ peer }) => peer)
  const resumedAtMs = hasLostAll ? nowMs : before?.resumedAtMs
  const wasMirror = (peer: string): boolean => before?.peers.includes(peer) === true
  const hasRegainedOne = before?.peers.some((peer) => isConnectedTo(resource, peer) && wasLost(peer, resource, lastWriting)) === true
  // During the freeze, another replica can have resynced one that the writer had left behind.
  // A fenced one calls itself UpToDate until it has met another.
  const hasCaughtUp = (peer: string): boolean =>
    reportOf(peer)?.ends.some((end) => end.isOwnUpToDate && (!isFenced(peer) || (wasMirror(end.peer) && end.isPeerUpToDate))) === true
  const names = new Set([...(before?.peers ?? []), ...resource.connections.map(({ peer }) => peer)])
  const absent = [...names].filter((peer) => !isConnectedTo(resource, peer) && (wasMirror(peer) || hasCaughtUp(peer)))
  // The writes that hung go only to the former replicas. Their marks for a late one count only if no handshake with it follows.
  const isApart = (peer: string): boolean => reportOf(peer)?.ends.every((end) => !wasMirror(end.peer) || !end.isConnected) === true
  // The hold always separates three replicas, and a report may be older than that. Two are separated only if the writer reaches just one.
  const mayHaveParted = resource.connections.filter((one) => !isDisklessPeer(one)).length > 2
  const hasStayedAway = (peer: string): boolean =>
    lastWriting !== undefined && connectionTo(resource, peer)?.lossesAtConnect === connectionTo(lastWriting, peer)?.lossesAtConnect
  // Then no other replica can have acknowledged those writes.
  const isOnlyOne = peers.length === 1 && before?.peers.every(hasStayedAway) === true
  const late = isOnlyOne ? [] : peers.filter((peer) => !wasMirror(peer) && (mayHaveParted || isApart(peer)))
  // A resync target can have such a replica as its source.
  const targets = late.length === 0 ? [] : resyncTargets(resource).filter((peer) => !wasMirror(peer))
  const leftOut = hasLostAll || hasRegainedOne ? [...absent, ...late, ...targets] : []
  return { mirrors: { peers, hasLostAll: false, resumedAtMs }, leftOut }
}

/** A report has no flag for this state. An UpToDate replica that is suspect looks the same, and must not be read either. */
const isOutdated = (end: StorageEntry | undefined): boolean =>
  end?.repair !== undefined && !end.isOwnUpToDate && !end.isClient && end.repair.isUnready !== true

/**
 * The writes that hung at the last loss go only to the replicas that the writer had then. Another one that has caught up since is UpToDate
 * without them. So it is not read until the others have had the time to mark them, and show no mark. Writes also miss a replica that
 * DRBD has outdated because it does not reach the writer, and makes UpToDate as the writer connects.
 */
export function lateReplicas(
  { mirrors, unread = new Set() }: { readonly mirrors?: Mirrors | undefined; readonly unread?: ReadonlySet<string> | undefined },
  { connections, suspended }: Resource,
  reportOf: RepairReading['reportOf'],
): ReadonlySet<string> {
  if (mirrors === undefined) return new Set()
  const mayRise = ({ peer, connectionState }: Connection): boolean => {
    const ends = reportOf(peer)?.ends ?? []
    // One that has left in order has no connection, and DRBD resyncs it.
    const isNear = (suspended.fencing && mirrors.peers.includes(peer)) || ends.some(({ isConnected }) => isConnected)
    return connectionState !== 'Connected' && isNear && isOutdated(ends[0])
  }
  const isGood = (one: Connection): boolean =>
    isConnectedUpToDate(one) && !unread.has(one.peer) && reportOf(one.peer)?.ends[0]?.isOwnUpToDate === true
  const rising = connections.some(isGood) ? connections.filter(mayRise).map(({ peer }) => peer) : []
  if (mirrors.hasLostAll) {
    const hasDiskNow = (peer: string): boolean => reportOf(peer) !== undefined && reportOf(peer)?.ends[0]?.isDetached !== true
    const replicas = connections.filter((one) => !isDisklessPeer(one)).map(({ peer }) => peer)
    return new Set([...replicas.filter((peer) => !mirrors.peers.includes(peer) && hasDiskNow(peer)), ...rising])
  }
  const settledAtMs = (mirrors.resumedAtMs ?? -Infinity) + SUSPICION_SETTLE_MS
  const mayHaveMarks = (report: PeerReport | undefined, peer: string): boolean =>
    report === undefined || report.receivedAtMs < settledAtMs || endTo(report, peer)?.repair?.hasMarks === true
  const unsettled = [...unread].filter((peer) => mirrors.peers.some((other) => other !== peer && mayHaveMarks(reportOf(other), peer)))
  return new Set([...unsettled, ...rising])
}
