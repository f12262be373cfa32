/**
 * Whether this node's replica is *suspect*: DRBD calls it UpToDate, but it may lack writes (docs/protocol/suspect-replicas.md). Pure.
 *
 * A replica's own agent keeps its suspicion, and only that agent ends it. Other agents *accuse* the replica until that agent has saved the
 * suspicion (accusations.ts). The agent of a current replica orders the copy (../plan/repair.ts).
 *
 * Invariant: in the state `marks`, every write that this replica lacks is marked in the bitmap of another replica, or is about to be. DRBD
 * clears those marks when two replicas of one generation connect, and when both lose their Primary. Either is a *disturbance*. After
 * one, only a full copy shows that the replica is complete.
 *
 *   state          event                                                                 next state
 *   none           its disk rose to UpToDate as a diskless Primary connected,            marks
 *                  and another replica could serve that Primary
 *   none           DRBD outdated its disk beside a diskless Primary, and raised it       marks
 *   none           it is Outdated and reaches the writer, and no resync begins          marks
 *   none           it returns from a fence with unshared writes (accusations.ts)         full
 *   any            DRBD erased the marks of its unfinished resync (erased-marks.ts)      full
 *   none           a peer accuses it, and marks cover the fault                          marks
 *   none, marks    a peer accuses it, and marks do not cover the fault                   full
 *   any            DRBD resyncs it from a suspect replica                                full
 *   any            its source is Outdated, and it reaches a diskless Primary             full
 *   any            its disk is replaced while the writer is frozen                       full
 *   marks          a disturbance                                                         full
 *   marks          the writer was frozen for as long as it did not reach this replica    none
 *   marks          no end has shown a mark for `SUSPICION_SETTLE_MS`                     none
 *   marks, full    a full copy begins, for an agent, an operator or a new disk           copying
 *   copying        a disturbance                                                         full
 *   copying        the copy has ended, even if DRBD calls the disk Outdated              marks
 *   any            `use-replica`, or the node gives up its disk                          none
 *
 * A copy ends in `marks`, because a writer that joined late has left marks. A new process has not seen what happened, so it starts in
 * `full`, unless it finds the copy still running.
 */
import { isCurrentReplica, type Need, type StorageEntry } from '../../../consensus/wire/storage-report.ts'
import {
  type Connection,
  connectionTo,
  hasDisk,
  hasThirdReplica,
  isConnectedUpToDate,
  isDiskless,
  isDisklessPeer,
  isIn,
  isKnownBehind,
  isPausedHere,
  isWriterWithoutDisk,
  markedKib,
  type Resource,
} from '../model.ts'
import { MAX_REPORTED_READING_AGE_MS, SUSPICION_SETTLE_MS } from '../times.ts'

export type Suspicion =
  /** `signal`: a later disturbance counts. `sinceMs`: since when nothing has spoken against its end. */
  | { readonly kind: 'marks'; readonly signal: number; readonly sinceMs: number }
  | { readonly kind: 'full' }
  | { readonly kind: 'copying'; readonly signal: number; readonly sinceMs: number }

export const FULL: Suspicion = { kind: 'full' }

/** A peer's report on one volume. It is undefined if the peer is silent, and empty if it does not have the volume. */
export interface PeerReport {
  readonly ends: readonly StorageEntry[]
  readonly receivedAtMs: number
}

export interface RepairReading {
  readonly resource: Resource
  /** The reading of the previous review. Undefined in the first review of a process, and after the volume has vanished. */
  readonly previous: Resource | undefined
  /** The last reading of this process in which the local disk was UpToDate. */
  readonly lastUpToDate?: Resource | undefined
  readonly self: string
  readonly reportOf: (peer: string) => PeerReport | undefined
  readonly isFenced: (peer: string) => boolean
  /** The takeover from the fenced peer is complete, so a writer may continue without it. */
  readonly isTakenOver: (peer: string) => boolean
  /** An operator has chosen this replica over that peer, whose accusation is older than that. */
  readonly isChosenOver: (peer: string) => boolean
  readonly nowMs: number
}

/** Whether this signal came after the previous review. */
export const isNew = (signal: number | undefined, { previous }: Pick<RepairReading, 'previous'>): signal is number =>
  signal !== undefined && signal > (previous?.signals?.last ?? 0)

export const isDisturbedAfter = (signal: number, { resource }: RepairReading): boolean => (resource.signals?.disturbed ?? 0) > signal

export const lastSignal = ({ resource }: RepairReading): number => resource.signals?.last ?? 0

export const endTo = (report: PeerReport | undefined, peer: string): StorageEntry | undefined =>
  report?.ends.find((end) => end.peer === peer)

/** What a report holds against the replica at the other end. Agents of 0.3.0 know only of faults that need a full copy. */
export const accusationIn = (end: StorageEntry | undefined): Need | undefined =>
  end?.repair ? end.repair.accusation : end?.isPeerSkipped === true ? 'full' : undefined

/** @param isSuspect whether any agent suspects the replica of that peer */
export function nextSuspicion(
  before: Suspicion | undefined,
  reading: RepairReading,
  isSuspect: (peer: string) => boolean,
): Suspicion | undefined {
  const { resource, previous, nowMs } = reading
  if (isDiskless(resource)) return undefined
  const isCopiedFrom = (one: Connection): boolean =>
    isNew(one.signals?.resyncedFrom, reading) || (before?.kind === 'copying' && isSourceOfCopy(one, before))
  if (resource.connections.some((one) => isCopiedFrom(one) && isSuspect(one.peer)) || mayLosePendingWrites(reading)) return FULL
  const copied = resource.signals?.fullCopyBegan
  if ((cutShort(reading) ?? 0) > (copied ?? 0)) return FULL
  const known = before ?? arising(reading)
  const state = known && isNew(copied, reading) ? ({ kind: 'copying', signal: copied, sinceMs: nowMs } as const) : known
  if (state === undefined) return undefined
  switch (state.kind) {
    case 'full':
      return state
    case 'copying':
      if (previous === undefined && state === before)
        return hasDisk(resource, 'Inconsistent') ? { ...state, signal: lastSignal(reading) } : FULL
      if (isDisturbedAfter(state.signal, reading)) return FULL
      // The reading in which the signal first shows may be older than the signal. Or it is the last one, because the copy was short.
      return !isBeingCopied(resource) && state === before && (resource !== previous || nowMs - state.sinceMs >= MAX_REPORTED_READING_AGE_MS)
        ? { kind: 'marks', signal: state.signal, sinceMs: nowMs }
        : state
    case 'marks':
    default:
      if (isDisturbedAfter(state.signal, reading) || accusedOf(reading) === 'full') return FULL
      if (hasWriterWaited(state.sinceMs, reading)) return undefined
      if (!isWithoutMarks(reading, -Infinity, isSuspect)) return { ...state, sinceMs: nowMs }
      return isWithoutMarks(reading, state.sinceMs + SUSPICION_SETTLE_MS, isSuspect) ? undefined : state
  }
}

/** A source that becomes suspect pauses the copy, and DRBD may continue it from another. A new process cannot tell which ones took part. */
function isSourceOfCopy(one: Connection, { signal, sinceMs }: Extract<Suspicion, { kind: 'copying' }>): boolean {
  const mayHaveBegun = sinceMs === -Infinity && isIn(one, 'PausedSyncT') && !isPausedHere(one)
  return (one.signals?.resyncedFrom ?? 0) > signal || ((isIn(one, 'SyncTarget') || mayHaveBegun) && markedKib(one) > 0)
}

/** Without a third replica, DRBD replaces the marks only by those of every block that was ever written. */
function cutShort(reading: RepairReading): number | undefined {
  const { signals } = reading.resource
  return hasThirdReplica(reading.resource) && isNew(signals?.resyncCutShort, reading) ? signals.resyncCutShort : undefined
}

/** Whether the resync to this replica may leave out the writes that a frozen writer has not completed. */
function mayLosePendingWrites(reading: RepairReading): boolean {
  const { connections, signals } = reading.resource
  const mayBeFrozen = ({ peer, peerRole }: Connection): boolean =>
    peerRole === 'Primary' && reading.reportOf(peer)?.ends[0]?.isFrozen !== false
  // At the thaw, DRBD clears the marks of those that had reached the old disk.
  if (isNew(signals?.diskReplaced, reading) && connections.some(mayBeFrozen)) return true
  // The return of the source both begins the resync and thaws the writer, so its report can come too late.
  if (isNew(signals?.diskReplacedAlone, reading)) return true
  // DRBD outdates a source that does not reach the writer, and continues the resync. Those writes later reach only the source.
  return connections.some(isWriterWithoutDisk) && connections.some((one) => isIn(one, 'SyncTarget') && hasDisk(one, 'Outdated'))
}

/** The disk is Outdated for a moment before it becomes Inconsistent, and drbdsetup reads it before the connections. */
const isBeingCopied = (resource: Resource): boolean =>
  hasDisk(resource, 'Inconsistent') ||
  (hasDisk(resource, 'Outdated') && resource.connections.some((one) => isIn(one, 'StartingSyncT', 'SyncTarget', 'PausedSyncT')))

function arising(reading: RepairReading): Suspicion | undefined {
  const { resource, nowMs } = reading
  const rises = resource.connections.map((one) => (isWriterCandidate(one) ? one.signals?.raisedOwnDisk : undefined))
  const rise = rises.find((signal) => isNew(signal, reading) && !isOnlyReplica(reading, signal))
  if (cutShort(reading) !== undefined) return FULL
  // A handshake that raises the disk also erases the marks, so it counts as a disturbance.
  if (hasRisenBesideWriter(reading)) return { kind: 'marks', signal: reading.previous?.signals?.last ?? 0, sinceMs: nowMs }
  const isSuspect = rise !== undefined || accusedOf(reading) !== undefined || isSkipped(reading)
  return isSuspect ? { kind: 'marks', signal: rise ?? lastSignal(reading), sinceMs: nowMs } : undefined
}

/** DRBD can outdate both replicas. The writer then resumes on the one that reconnects to it, and the other rises later without a resync. */
function hasRisenBesideWriter(reading: RepairReading): boolean {
  const { resource, previous, lastUpToDate } = reading
  if (!previous || !lastUpToDate || !hasDisk(previous, 'Outdated') || !hasDisk(resource, 'UpToDate')) return false
  // A flap may have ended the connection since. If it is back, that has raised the disk.
  const hadStayed = ({ peer, losses }: Connection): boolean => {
    const before = connectionTo(previous, peer)
    const isBack = isNew(connectionTo(resource, peer)?.signals?.raisedOwnDisk, reading)
    return before !== undefined && isWriterWithoutDisk(before) && before.losses === losses && !isBack
  }
  const isResynced =
    resource.resyncs !== lastUpToDate.resyncs || resource.connections.some((one) => isNew(one.signals?.resyncedFrom, reading))
  return !isResynced && lastUpToDate.connections.filter(isWriterWithoutDisk).some(hadStayed)
}

/** A writer needs one UpToDate replica for each write. If no other can have been that one, this replica has missed nothing. */
function isOnlyReplica(reading: RepairReading, rise: number): boolean {
  const { resource, previous, reportOf } = reading
  if (previous === undefined || hasDisk(previous, 'Inconsistent') || previous.resyncs !== resource.resyncs) return false
  // DRBD keeps showing a lost resync target as Inconsistent. Only its own agent knows whether the resync had ended.
  const isStillIncomplete = (now: Connection): boolean =>
    [now, connectionTo(previous, now.peer)].every(isIncomplete) &&
    !isNew(now.signals?.peerDiskRose, reading) &&
    reportOf(now.peer)?.ends[0]?.repair?.isIncomplete === true
  return resource.connections.every((one) => !mayHaveServed(one, rise, reading) || isStillIncomplete(one))
}

/** Whether this peer's replica may have received a write before another one's disk rose. */
export function mayHaveServed(now: Connection, rise: number, reading: RepairReading): boolean {
  if (isDisklessPeer(now)) return false
  const before = reading.previous && connectionTo(reading.previous, now.peer)
  if (before === undefined || before.losses !== now.losses) return true
  const connected = [before, now].filter(({ connectionState }) => connectionState === 'Connected').length
  if (connected < 2) return connected > 0 || !reading.isTakenOver(now.peer)
  const rose = now.signals?.peerDiskRose
  if (isNew(rose, reading) && rose <= rise) return true
  if ([before, now].every(isIncomplete)) return false
  // DRBD can outdate both replicas. The other one then rises later, or not at all. Only its agent knows of earlier writes there.
  const wasOutdated = isKnownBehind(before) && hasDisk(before, 'Outdated') && markedKib(before) === 0
  return !(wasOutdated && reading.reportOf(now.peer)?.ends[0] !== undefined && (isNew(rose, reading) || isKnownBehind(now)))
}

const isIncomplete = (one: Connection | undefined): boolean =>
  one !== undefined &&
  one.volumes.length > 0 &&
  one.volumes.every(({ peerDiskState }) => peerDiskState === 'Inconsistent' || peerDiskState === 'Diskless')

/** The connection may be down again, so the peer's role is not checked. */
const isWriterCandidate = (connection: Connection): boolean => isDisklessPeer(connection) || isWriterWithoutDisk(connection)

function accusedOf({ resource, self, reportOf, isChosenOver }: RepairReading): Need | undefined {
  const ends = resource.connections.map(({ peer }) => (isChosenOver(peer) ? undefined : endTo(reportOf(peer), self)))
  // An agent of 0.3.0 may have missed a repair. That must not block a running workload.
  const needs = ends.map((end) => (end?.repair || resource.role !== 'Primary' ? accusationIn(end) : undefined))
  return needs.includes('full') ? 'full' : needs.find((need) => need !== undefined)
}

/**
 * A race leaves this replica Outdated beside an UpToDate one, and no resync begins. One that cannot reach the Primary is Outdated too, but
 * is resynced. The writes of a Primary are marked only on the other replica.
 */
function isSkipped({ resource, isFenced }: RepairReading): boolean {
  if (!hasDisk(resource, 'Outdated')) return false
  const { connections } = resource
  const sources = connections.filter(isConnectedUpToDate)
  const hasMarks = sources.some((one) => markedKib(one) > 0)
  if (!connections.some(({ peerRole }) => peerRole === 'Primary'))
    return hasMarks && connections.every(({ peerRole }) => peerRole === 'Secondary')
  // During a migration, a peer that is away may be the second Primary.
  const isAtRest = ({ peer, connectionState, volumes }: Connection): boolean =>
    connectionState === 'Connected' ? volumes.every(({ replicationState }) => replicationState === 'Established') : isFenced(peer)
  return hasMarks || (sources.length > 0 && connections.every(isAtRest))
}

/** Each writer was frozen for as long as it did not reach this replica. A mark that shows late opens the suspicion again. */
function hasWriterWaited(sinceMs: number, { resource, self, reportOf }: RepairReading): boolean {
  const hasNoMarks = ({ peer, connectionState }: Connection): boolean => {
    const repair = endTo(reportOf(peer), self)?.repair
    return connectionState !== 'Connected' || (repair !== undefined && repair.hasMarks !== true)
  }
  const writers = resource.connections.filter(({ peerRole }) => peerRole === 'Primary').map(({ peer }) => reportOf(peer))
  return (
    writers.length > 0 &&
    writers.every((report) => report && report.receivedAtMs >= sinceMs && endTo(report, self)?.repair?.hasMissedNothing === true) &&
    resource.connections.every(hasNoMarks)
  )
}

/**
 * Whether every peer that could know of a missing write denies it, in a report from after `sinceMs`: each replica that may have been
 * written, and the writer.
 */
function isWithoutMarks(
  { resource, self, reportOf, isFenced }: RepairReading,
  sinceMs: number,
  isSuspect: (peer: string) => boolean,
): boolean {
  const denies = ({ peer }: Connection): boolean => {
    const report = reportOf(peer)
    const end = endTo(report, self)
    const isClean = end?.isPeerUpToDate === true && end.repair?.hasMarks !== true
    return isClean && report !== undefined && report.receivedAtMs >= sinceMs
  }
  const replicas = resource.connections.filter((one) => !isDisklessPeer(one) && !hasDisk(one, 'Diskless'))
  const sources = replicas.filter((one) => !isKnownBehind(one) && (one.connectionState === 'Connected' || !isFenced(one.peer)))
  // Only a copy between two suspects clears their marks for each other. So the first relies on a current replica, and then repairs the second.
  const hasCurrent = sources.some(({ peer }) => !isSuspect(peer) && reportOf(peer)?.ends.some(isCurrentReplica))
  const isRepairedLater = ({ peer }: Connection): boolean => hasCurrent && peer > self && isSuspect(peer)
  return (
    hasDisk(resource, 'UpToDate') &&
    sources.length > 0 &&
    sources.every((one) => isConnectedUpToDate(one) && (isRepairedLater(one) || (markedKib(one) === 0 && denies(one)))) &&
    resource.connections.filter(isWriterWithoutDisk).every(denies)
  )
}

export const repairAdvice = (node: string): string =>
  `keep the replicas connected and the volume unused on ${node} until it is repaired (docs/runbook.md#roomfencereplicaskipped)`
