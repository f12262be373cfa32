/**
 * What this agent holds against the replicas of its peers, until their own agents have saved it as a suspicion (suspicion.ts). Pure.
 *
 *   this node   saw                                                                                  the peer needs
 *   a replica   the peer's disk rose to UpToDate without a resync, beside a diskless Primary         marks
 *   a replica   DRBD marked a write for the peer, although both were connected and UpToDate          marks
 *   a replica   DRBD sends no writes to the peer, which is connected and Outdated or Consistent      marks
 *   a replica   the peer missed writes while away or Outdated, and is UpToDate without a resync      a full copy
 *   a replica   the fenced peer missed writes of its own generation (kept-generation.ts)             a full copy
 *   a replica   a reboot erased its marks of a lost writer's last writes (unsaved-marks.ts)          a full copy
 *   a replica   a diskless node accuses the peer; that node may give up the volume at any time       a full copy
 *   a replica   DRBD resynced the peer from this replica, which is suspect                           a full copy
 *   a replica   an operator chose this replica although it was suspect, or differed                  a full copy
 *   a replica   the peer's agent kept a suspicion, and has lost its state directory since            a full copy
 *   a writer    it wrote without the peer in that peer's data generation (old-generation.ts)         a full copy
 *
 * A disturbance turns `marks` into a full copy, as it does for a suspicion.
 */
import type { Need } from '../../../consensus/wire/storage-report.ts'
import {
  type Connection,
  connectionTo,
  hasDisk,
  isComplete,
  isConnectedTo,
  isConnectedUpToDate,
  isDiskless,
  isDisklessPeer,
  isIn,
  isIncompletePeer,
  isSkippedPeer,
  isUndecidedPeer,
  isVerifying,
  isWriterWithoutDisk,
  markedKib,
  type Resource,
} from '../model.ts'
import { REPORT_EVERY_MS } from '../times.ts'
import {
  accusationIn,
  endTo,
  isDisturbedAfter,
  isNew,
  lastSignal,
  mayHaveServed,
  type PeerReport,
  type RepairReading,
} from './suspicion.ts'

export interface Accusation {
  readonly need: Need
  /** Only a later report of the peer can show that it has taken the accusation over. */
  readonly atMs: number
  /** A later disturbance counts. */
  readonly signal: number
  /** It follows from `use-replica` on this node. */
  readonly isChosen?: true
  /** On a diskless node: a replica's agent has taken it over. */
  readonly isRelayed?: true
}

export interface Accusations {
  /** By peer. */
  readonly accused?: ReadonlyMap<string, Accusation> | undefined
  /** Peers that have missed writes while they were away or Outdated, so that a resync must follow their return. */
  readonly awaitingResync?: ReadonlySet<string> | undefined
  /** The same for writes that hung at a demotion, which only make the replicas differ. Not saved. */
  readonly lackingUnshared?: ReadonlySet<string> | undefined
  /** Another replica has returned without those writes, so the last one of that set is not the only one. Not saved. */
  readonly hasUnrepairedPeer?: true | undefined
}

type MissedWrites = 'acknowledged' | 'unshared' | undefined

export interface AccusationReading extends RepairReading {
  /** This node's own replica is suspect. */
  readonly isSuspect: boolean
  /** This node or a peer gave up the Primary role a moment ago, so DRBD may still mark the writes that hung. */
  readonly isJustDemoted: boolean
  /** The peer was away at the previous reading, which may be that of an earlier process. */
  readonly wasLost: (peer: string) => boolean
  /** The peer was a connected diskless Primary at that reading, in the same boot. */
  readonly wasWriter: (peer: string) => boolean
  /** The peer has, or may still have, a replica of the volume. */
  readonly isRemembered: (peer: string) => boolean
  /** See kept-marks.ts. As they are after this reading. */
  readonly keptMarks?: ReadonlySet<string> | undefined
  /** The cluster's format cannot carry an accusation. */
  readonly hasOldFormat?: boolean
  /** Identifies the state directory of a member. */
  readonly incarnationOf: (peer: string) => string | undefined
}

/** For peers whose fault no mark covers. */
export function accusedInFull(
  accused: Accusations['accused'],
  peers: Iterable<string>,
  atMs: number,
  isChosen = false,
): Accusations['accused'] {
  const added = [...peers].map((peer) => [peer, { need: 'full', atMs, signal: 0, ...(isChosen && { isChosen }) }] as const)
  return added.length === 0 ? accused : new Map<string, Accusation>([...(accused ?? []), ...added])
}

/**
 * The targets of resyncs that began after this replica became suspect. A short one has ended before any reading shows it, and the
 * target's agent may hear of the suspicion too late. Only the order of DRBD's events counts, because an earlier target has the write.
 * Without a third replica as the source of the repair, an accusation would leave every replica suspect.
 * @param reading of a replica that is suspect now. Its `isSuspect` tells whether it was so at the previous review
 */
export function unseenTargets(reading: AccusationReading, isSuspectPeer: (peer: string) => boolean): readonly string[] {
  const { connections } = reading.resource
  const rises = connections.map(({ signals }) => signals?.raisedOwnDisk).filter((signal) => isNew(signal, reading))
  const since = reading.isSuspect ? 0 : Math.min(...rises)
  const others = connections.filter(({ peer }) => !isSuspectPeer(peer))
  const targets = others.filter(({ signals }) => isNew(signals?.resyncedTo, reading) && signals.resyncedTo > since)
  return others.some((one) => isConnectedUpToDate(one) && !targets.includes(one)) ? targets.map(({ peer }) => peer) : []
}

/** @returns also the survivors that this fenced replica has met without a resync, although they lack its unshared writes. */
export function nextAccusations(
  before: Accusations,
  reading: AccusationReading,
): Accusations & { readonly givesWayTo?: ReadonlySet<string> | undefined } {
  const { resource, self, nowMs, isFenced, isRemembered } = reading
  const accused = new Map([...(before.accused ?? [])].filter(([peer]) => !connectionTo(resource, peer) && isRemembered(peer)))
  const awaitingResync = new Set([...(before.awaitingResync ?? [])].filter((peer) => !connectionTo(resource, peer) && isRemembered(peer)))
  const [lackingUnshared, givesWayTo] = [new Set<string>(), new Set<string>()]
  // A resync or a repair of this replica undoes such writes.
  const keepsUnshared = !reading.isSuspect && !hasDisk(resource, 'Inconsistent') && resource.resyncs === reading.previous?.resyncs
  let hasUnrepairedPeer = before.hasUnrepairedPeer === true
  for (const connection of resource.connections) {
    if (isDisklessPeer(connection)) continue
    const { peer } = connection
    const hasResynced = isResynced(connection, reading) || isSource(connection, reading) || isNew(connection.signals?.resyncedTo, reading)
    const wasAwaited = !hasResynced && before.awaitingResync?.has(peer) === true
    const wasLacking = !hasResynced && keepsUnshared && before.lackingUnshared?.has(peer) === true
    // A short resync would look like none.
    const isUndecided = resource.isAheadOfEvents === true
    const mayFollow = isUndecided || !isConnectedUpToDate(connection)
    const missed = missedWrites(connection, reading)
    if (wasAwaited ? mayFollow : missed === 'acknowledged') awaitingResync.add(peer)
    const hasHung = missed === 'unshared' || (missed !== undefined && !wasAwaited && isMarkedAtDemotion(connection, reading))
    if (wasLacking ? mayFollow : hasHung) lackingUnshared.add(peer)
    // A failover depends on the survivor, so the fenced replica is repaired instead.
    const givesWay = isFenced(self) && !isFenced(peer)
    if (wasLacking && givesWay && !mayFollow) givesWayTo.add(peer)
    // Without a later write, no third replica has resynced the peer. If several lack the writes, only one replica would be left for a failover.
    const differs = wasLacking && !givesWay && !wasAwaited && !mayFollow
    const isLeftDiffering = differs && before.lackingUnshared?.size === 1 && !hasUnrepairedPeer
    hasUnrepairedPeer ||= differs && !isLeftDiffering
    const lacks = wasAwaited ? 'acknowledged' : wasLacking && !givesWay ? 'unshared' : undefined
    // That erased a writer's marks, even if no reading shows the connection. A resync that follows copies too little.
    const isErased =
      resource.role === 'Primary' && before.awaitingResync?.has(peer) === true && isNew(connection.signals?.metWithoutResync, reading)
    const known = before.accused?.get(peer)
    const seen = isDiskless(resource)
      ? undefined
      : sighting(connection, isUndecided ? undefined : lacks, isErased || isLeftDiffering, reading)
    const found = seen && known?.need !== 'full' ? { ...seen, signal: known?.signal ?? seen.signal, atMs: nowMs } : known
    if (found === undefined) continue
    const accusation = found.need === 'marks' && isDisturbedAfter(found.signal, reading) ? { ...found, need: 'full' as const } : found
    if (!isHandedOver(accusation, connection, reading))
      accused.set(peer, isRelayed(peer, reading) ? { ...accusation, isRelayed: true } : accusation)
  }
  return {
    accused: unlessEmpty(accused),
    awaitingResync: unlessEmpty(awaitingResync),
    lackingUnshared: unlessEmpty(lackingUnshared),
    hasUnrepairedPeer: (hasUnrepairedPeer && lackingUnshared.size > 0) || undefined,
    givesWayTo: unlessEmpty(givesWayTo),
  }
}

export const unlessEmpty = <T extends { readonly size: number }>(items: T): T | undefined => (items.size > 0 ? items : undefined)

/**
 * An accusation ends once the peer's agent has saved the suspicion, which would then be lost with that state directory. So the other
 * replicas remember the incarnation that keeps it. One that has missed the repair causes a needless copy.
 * @returns also the peers that have a new incarnation.
 */
export function nextKeepers(
  before: ReadonlyMap<string, string> | undefined,
  { resource, reportOf, isRemembered, incarnationOf }: AccusationReading,
): { readonly keepers: ReadonlyMap<string, string> | undefined; readonly forgotten: readonly string[] } {
  // A diskless node may give up the volume at any time, and would not see the repair.
  if (isDiskless(resource)) return { keepers: undefined, forgotten: [] }
  const keepers = new Map([...(before ?? [])].filter(([peer]) => connectionTo(resource, peer) ?? isRemembered(peer)))
  const forgotten: string[] = []
  for (const { peer } of resource.connections) {
    const [end, known] = [reportOf(peer)?.ends[0], keepers.get(peer)]
    const isSuspect = end?.repair?.suspicion !== undefined
    const incarnation = isSuspect || known !== undefined ? incarnationOf(peer) : undefined
    if (incarnation === undefined) continue
    if (known !== undefined && known !== incarnation) forgotten.push(peer)
    if (isSuspect) keepers.set(peer, incarnation)
    // A volume that is not up yet reports no suspicion.
    else if (known !== incarnation || end?.isOwnUpToDate === true || end?.isClient === true) keepers.delete(peer)
  }
  return { keepers: unlessEmpty(keepers), forgotten }
}

const isRelayed = (peer: string, { resource, reportOf }: RepairReading): boolean =>
  isDiskless(resource) &&
  resource.connections.some((one) => !isDisklessPeer(one) && endTo(reportOf(one.peer), peer)?.repair?.accusation === 'full')

/**
 * The accusations that outlive the volume. A diskless node that has given up the volume does not see the repair, and would
 * repeat its accusation at the next attach, which may be a failover to that replica.
 */
export function lastingAccusations(accused: Accusations['accused']): Accusations['accused'] {
  return unlessEmpty(new Map([...(accused ?? [])].filter(([, one]) => one.isRelayed !== true)))
}

/** @param lacks the writes for which the peer needed a resync at the previous reading */
function sighting(
  connection: Connection,
  lacks: MissedWrites,
  isUnmarked: boolean,
  reading: AccusationReading,
): Omit<Accusation, 'atMs'> | undefined {
  const { resource, previous, reportOf } = reading
  const { peer, signals } = connection
  const [signal, wasAwaited] = [lastSignal(reading), lacks !== undefined]
  // A resync target or a failed disk cannot have served the writer in place of the peer.
  const isIncomplete = [resource, previous].every((one) => one !== undefined && (hasDisk(one, 'Inconsistent') || hasDisk(one, 'Diskless')))
  const rise = isNew(signals?.peerDiskRose, reading) && hasWriterWithoutDisk(reading) && !isIncomplete ? signals.peerDiskRose : undefined
  // An incomplete replica is no source, and a resync from a suspect proves nothing.
  // Only a sound replica says so, to leave a source: its own resync may have just made it suspect.
  const isSound = !reading.isSuspect && resource.resyncs === previous?.resyncs && hasDisk(resource, 'UpToDate')
  const isRuledOut = (one: Connection): boolean =>
    isSound && ((lacks === 'acknowledged' && isIncompletePeer(one)) || reportOf(one.peer)?.ends[0]?.repair?.suspicion !== undefined)
  // A third replica may have resynced the peer unseen, and so may this one before the agent started. But no resync ends without the writer.
  const isOnlySource =
    resource.role === 'Primary' || resource.connections.every((one) => one === connection || isDisklessPeer(one) || isRuledOut(one))
  // After a boot, the two can connect before the first reading. If this agent was already running, the events show the handshake.
  const hasSeenReturn = previous !== undefined || signals?.metWithoutResync !== undefined
  const isLeftAlone =
    rise !== undefined || (isOnlySource && hasSeenReturn && (isConnectedUpToDate(connection) || hasLostMarks(connection, previous)))
  const isAccusedByClient = resource.connections.some((one) => isDisklessPeer(one) && accusationIn(endTo(reportOf(one.peer), peer)))
  const adopted = reportOf(peer)?.ends[0]?.repair?.suspicion
  const isAdopted = adopted !== undefined
  if (isUnmarked || (wasAwaited && isLeftAlone) || (isAccusedByClient && !isAdopted)) return { need: 'full', signal }
  const isCopiedTo = isResynced(connection, reading) && isSyncedFromHere(connection) && markedKib(connection) > 0
  if (reading.isSuspect && isCopiedTo && adopted !== 'full') return { need: 'full', signal }
  if (rise !== undefined && (wasAwaited || !isPeerOnlyReplica(connection, rise, reading))) return { need: 'marks', signal: rise }
  const isMissed =
    !isAdopted && (hasGainedMarks(connection, reading) || isSkipped(resource, connection) || isPassedOver(connection, reading))
  return isMissed ? { need: wasAwaited ? 'full' : 'marks', signal } : undefined
}

/** As `isOnlyReplica`, seen from another replica. An Outdated one gets no writes, and its marks would show earlier ones. */
function isPeerOnlyReplica(connection: Connection, rise: number, reading: RepairReading): boolean {
  const { resource, previous } = reading
  const before = previous && connectionTo(previous, connection.peer)
  if (!previous || before?.connectionState !== 'Connected' || before.losses !== connection.losses) return false
  return (
    [previous, resource].every(({ volumes }) => volumes.every(({ diskState }) => diskState === 'Outdated')) &&
    markedKib(before) + markedKib(connection) === 0 &&
    !resource.connections.some(
      (one) => isNew(one.signals?.raisedOwnDisk, reading) || (one !== connection && mayHaveServed(one, rise, reading)),
    )
  )
}

/** A handshake that finds one generation erases the marks, and begins no resync. */
function hasLostMarks(connection: Connection, previous: Resource | undefined): boolean {
  const before = previous && connectionTo(previous, connection.peer)
  return isSkippedPeer(connection) && before !== undefined && markedKib(connection) < Math.max(markedKib(before), 1)
}

const hasWriterWithoutDisk = ({ resource, previous }: RepairReading): boolean =>
  [resource, previous].some((one) => one?.connections.some(isWriterWithoutDisk))

const isSyncedFromHere = ({ volumes }: Connection): boolean => volumes.some(({ replicationState }) => replicationState === 'SyncSource')

/** A short resync fits between two readings. */
const isResynced = (connection: Connection, { previous }: RepairReading): boolean =>
  isIncompletePeer(connection) ||
  (previous !== undefined && (connection.resyncs ?? 0) !== (connectionTo(previous, connection.peer)?.resyncs ?? 0))

/** The signal of a resync can come with a reading that still shows its source as away. The counter comes with the next one. */
function isSource({ peer, losses = 0, lossesAtConnect = 0, signals = {} }: Connection, reading: RepairReading): boolean {
  const { resource, previous } = reading
  if (isNew(signals.resyncedFrom, reading)) return true
  // Until the events show this connection, the signals are those of an earlier one.
  const hasJustMet = previous !== undefined && !isConnectedTo(previous, peer) && isConnectedTo(resource, peer) && losses === lossesAtConnect
  return hasJustMet && resource.resyncs !== previous.resyncs && (signals.resyncedFrom ?? 0) > (signals.metWithoutResync ?? 0)
}

/**
 * Whether DRBD has marked a write for the peer since the previous reading. A replica also marks its recent writes when it loses the writer,
 * what it receives in a resync, and what a verify finds. None of these is a write that the peer missed.
 */
function hasGainedMarks(connection: Connection, reading: AccusationReading, isAway = false): boolean {
  const { resource, previous } = reading
  const before = previous && connectionTo(previous, connection.peer)
  if (!before || !hasDisk(resource, 'UpToDate')) return false
  // A Consistent disk may just have lost the writer. Only a handshake erases the marks of that loss.
  const hasJustMet = !isAway && before.connectionState !== 'Connected'
  // The writer's return both raises this disk and sends it the pending writes. Its marks for a Primary show what it lacks itself.
  const lastResync = Math.max(0, ...resource.connections.map(({ signals }) => signals?.resyncedFrom ?? 0))
  const isRaised = ({ signals }: Connection): boolean =>
    isNew(signals?.raisedOwnDisk, { previous: reading.lastUpToDate ?? previous }) && signals.raisedOwnDisk > lastResync
  const mayBeNewer = connection.peerRole !== 'Primary' && !getsMarksFrom(connection, before, reading)
  const hasRisen = mayBeNewer && (hasDisk(previous, 'Outdated') || resource.connections.some(isRaised))
  if (!(hasJustMet ? isComplete(previous) : hasRisen || hasDisk(previous, 'UpToDate'))) return false
  // A complete resync leaves no mark. One from a third replica can, and only another copy clears those.
  const hasResyncEnded = !isAway && (hasDisk(before, 'Inconsistent') || isResynced(connection, reading))
  // After a blackout, this replica has kept marks for that third one too, and such a resync leaves them all.
  const isOlder = !hasResyncEnded || (reading.keptMarks?.has(connection.peer) === true && reading.keptMarks.size > 1)
  if (markedKib(connection) <= (isOlder ? markedKib(before) : 0)) return false
  const hasKeptWriter = (writer: Connection): boolean => {
    const was = connectionTo(previous, writer.peer)
    return was?.connectionState !== 'Connected' || (was.losses === writer.losses && writer.mayHaveFlapped !== true)
  }
  const wasWriter = ({ peer, connectionState }: Connection): boolean =>
    connectionState === 'Connected' && connectionTo(previous, peer)?.peerRole === 'Primary'
  // A peer does not miss its own writes.
  const hasWritten = (one: Connection): boolean =>
    one !== connection && (one.peerRole === 'Primary' || wasWriter(one)) && hasKeptWriter(one)
  const isWritten = resource.role === 'Primary' || resource.connections.some(hasWritten)
  if (!isWritten || resource.resyncs !== previous.resyncs) return false
  const isVerified = isNew(connection.signals?.verified, reading) || [before, connection].some(isVerifying)
  return isAway || (isConnectedUpToDate(connection) && !isVerified && !isSyncedFromHere(connection))
}

/**
 * An Outdated replica can be sent the marks of the writes that it misses itself. If it is suspect, an accusation for those would leave no
 * source. So it relies on the writer's agent, which accuses a peer that it has left out.
 * @param before the connection at the previous reading
 */
function getsMarksFrom(connection: Connection, before: Connection, { resource, isSuspect, reportOf, nowMs }: AccusationReading): boolean {
  const writesToPeer = (writer: Connection): boolean => {
    const report = reportOf(writer.peer)
    const end = report && nowMs - report.receivedAtMs < 2 * REPORT_EVERY_MS ? endTo(report, connection.peer) : undefined
    return end?.repair !== undefined && end.isPeerUpToDate && !end.isFrozen
  }
  const isSteady = [before, connection].every(isConnectedUpToDate) && before.losses === connection.losses
  const writers = resource.connections.filter(({ peerRole }) => peerRole === 'Primary')
  return isSuspect && isSteady && markedKib(before) > 0 && writers.length > 0 && writers.every(writesToPeer)
}

/** Which writes the peer has missed since the previous reading. */
function missedWrites(connection: Connection, reading: AccusationReading): MissedWrites {
  const { resource, previous, isTakenOver } = reading
  if (isWrittenAround(resource, connection)) return 'acknowledged'
  const isOutdated = isSkippedPeer(connection)
  if ((connection.connectionState === 'Connected' && !isOutdated) || hasDisk(connection, 'Inconsistent')) return undefined
  const isAtDemotion = isMarkedAtDemotion(connection, reading)
  // A new process has not seen the marks grow. They may be writes, unless its predecessor saw the loss of the writer.
  const hasSteadyWriter = resource.connections.some((one) => isWriterWithoutDisk(one) && !reading.wasLost(one.peer))
  const mayHaveMissed = isOutdated || (hasSteadyWriter && hasDisk(resource, 'UpToDate'))
  const hasMissed = previous ? isAtDemotion || hasGainedMarks(connection, reading, true) : mayHaveMissed && markedKib(connection) > 0
  if (!hasMissed) return undefined
  // A writer starts no second generation for a peer that it knows as Outdated, even if a third replica has resynced that one meanwhile.
  if (isTakenOver(connection.peer) || (resource.role === 'Primary' && !isOutdated && hasDisk(connection, 'Outdated'))) return 'acknowledged'
  // A frozen Primary with a disk sends its hanging writes again, unless it is demoted.
  if (!hasWriterWithoutDisk(reading)) return isAtDemotion && !isOutdated ? 'unshared' : undefined
  // In a migration, a demotion leaves a second Primary. A reading can also show the marks of a demotion beside the former role.
  return isOutdated || (resource.connections.some(isWriterWithoutDisk) && !reading.isJustDemoted) ? 'acknowledged' : 'unshared'
}

/** DRBD marks the writes that hung when it demotes their writer. The other replicas do so a moment later. */
function isMarkedAtDemotion(connection: Connection, { resource, previous, isJustDemoted }: AccusationReading): boolean {
  const before = previous && connectionTo(previous, connection.peer)
  if (!before || resource.resyncs !== previous.resyncs) return false
  // A reading during the demotion shows the marks beside the former role.
  if (markedKib(connection) <= (previous.role === 'Primary' && previous.suspended.fencing ? 0 : markedKib(before))) return false
  const hasWriter = resource.role === 'Primary' || resource.connections.some(({ peerRole }) => peerRole === 'Primary')
  return (isJustDemoted || previous.role === 'Primary') && !hasWriter && [resource, previous].every((one) => hasDisk(one, 'UpToDate'))
}

/** A Primary that waits to send its bitmap only marks its writes. If that hangs, a reconnect can erase the marks. */
const isWrittenAround = ({ role }: Resource, connection: Connection): boolean =>
  role === 'Primary' && markedKib(connection) > 0 && connection.volumes.some(({ replicationState }) => replicationState === 'WFBitMapS')

/** A peer that cannot reach the Primary is Outdated too, but DRBD resyncs that one. */
const isSkipped = (resource: Resource, connection: Connection): boolean =>
  isSkippedPeer(connection) &&
  markedKib(connection) > 0 &&
  hasDisk(resource, 'UpToDate') &&
  (resource.role === 'Primary' || resource.connections.every(({ peerRole }) => peerRole === 'Secondary'))

/** The peer stays in this writer's generation, so a reconnect erases the marks. They can show after the volume is closed, or the peer is lost. */
function isPassedOver(connection: Connection, { resource, previous }: RepairReading): boolean {
  const skips = (one: Resource | undefined): boolean =>
    one !== undefined &&
    // A new process has not seen the writer.
    (one.role === 'Primary' || previous === undefined) &&
    hasDisk(one, 'UpToDate') &&
    one.connections.some((end) => end.peer === connection.peer && isUndecidedPeer(end))
  return markedKib(connection) > 0 && !isIncompletePeer(connection) && (skips(resource) || skips(previous))
}

function isHandedOver({ need, atMs, isChosen }: Accusation, connection: Connection, reading: AccusationReading): boolean {
  const report = reading.reportOf(connection.peer)
  const [end] = report?.ends ?? []
  if (report === undefined || end === undefined) return false
  if (endTo(report, reading.self)?.repair?.isChosen === true && !isChosen) return true
  if (end.repair)
    return report.receivedAtMs > atMs && end.repair.suspicion !== undefined && (need === 'marks' || end.repair.suspicion !== 'marks')
  // No agent has heard of it, so only an operator orders a copy. A diskless node cannot tell that from an ordinary resync.
  if (need === 'full' && reading.hasOldFormat === true && !isDiskless(reading.resource)) return isCopyOrdered(connection, reading)
  // An agent of 0.3.0 keeps no suspicion, but orders a full copy as long as it is accused.
  return (need === 'marks' && markedKib(connection) === 0) || (reading.nowMs > atMs && isResynced(connection, reading))
}

/** Most of DRBD's own resyncs begin at a handshake, or to an Outdated replica. The one after the loss of a writer looks like a copy. */
function isCopyOrdered(connection: Connection, reading: RepairReading): boolean {
  const before = reading.previous && connectionTo(reading.previous, connection.peer)
  const wasAtRest = before !== undefined && isConnectedUpToDate(before) && before.losses === connection.losses
  return isIn(connection, 'StartingSyncS') || (wasAtRest && isResynced(connection, reading))
}

/** The peers whose replica any agent suspects, and what it needs. */
export function suspectPeers(
  { connections }: Resource,
  accused: Accusations['accused'],
  reportOf: (peer: string) => PeerReport['ends'] | undefined,
): ReadonlyMap<string, Need | 'copying'> {
  const reports = connections.map(({ peer }) => reportOf(peer) ?? [])
  const suspects = new Map<string, Need | 'copying'>()
  for (const [index, { peer }] of connections.entries()) {
    const needs = [accused?.get(peer)?.need, ...reports.map((ends) => accusationIn(ends.find((end) => end.peer === peer)))]
    const state = reports[index]?.[0]?.repair?.suspicion ?? (needs.includes('full') ? 'full' : needs.find((need) => need !== undefined))
    if (state !== undefined) suspects.set(peer, state)
  }
  return suspects
}
