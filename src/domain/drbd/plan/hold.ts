/**
 * After a short cut, the writer and a complete replica meet first (docs/protocol/suspect-replicas.md, "The hold"). Pure.
 *
 *   this node is            it keeps out          because otherwise
 *   a complete replica      the other replicas    DRBD outdates it, and raises it as the writer connects, whose first write can then miss it
 *   one beside another      a diskless writer     the same, for the one that the writer reaches second; they disconnect when it is back
 *   one beside another      that replica          the writer has reached only that one, and DRBD outdates this one if it is lost again
 *   one beside the writer   one without an agent  as in the first row, which that replica's agent would enforce
 *   a suspect with marks    a diskless writer     newer DRBD copies those blocks to the other replica, unless only that one has the writer
 *   a resync source         a diskless writer     it is Consistent, so the writer can start a generation that no replica has
 *   one with unsaved marks  a diskless writer     a power loss erases the marks of its last writes; one disconnect saves them
 *   an incomplete replica   a diskless writer     the writer starts a data generation that no complete replica has, and refuses all of them
 *   one without a source    a running writer      DRBD calls its half-finished copy UpToDate
 *   an Outdated replica     a diskless writer     as for an incomplete one, if another replica is complete
 *   any of these three      a diskless writer     DRBD outdates a complete replica that is connected to this one, and not to the writer
 *   a diskless writer       a rebooted replica    the same; that replica's agent may start after DRBD has connected
 */
import type { StorageEntry } from '../../../consensus/wire/storage-report.ts'
import type { ShownResource } from '../adapter/show.ts'
import { hasNewHandshake } from '../adapter/version.ts'
import type { NextStep } from '../commands.ts'
import {
  type Connection,
  connectionTo,
  hasDisk,
  hasThirdReplica,
  isComplete,
  isConnectedUpToDate,
  isConsistent,
  isDiskless,
  isDisklessPeer,
  isKnownBehind,
  isResyncSource,
  isWriterWithoutDisk,
  markedKib,
  type Resource,
} from '../model.ts'
import {
  CUT_SPREAD_MS,
  HOLD_SETTLE_MS,
  MAX_HOLD_MS,
  MAX_WRITER_WAIT_MS,
  REFUSED_AFTER_MS,
  REPORT_AGE_MS,
  SILENT_BEFORE_LOSS_MS,
  STALLED_AFTER_MS,
} from '../times.ts'
import { isFreezing } from '../volume/freeze-mode.ts'
import { isConfirmed, lostAtMsOf, type ReplicaMemory } from '../volume/memory.ts'
import { isWriting } from '../volume/old-generation.ts'
import type { Refusals } from '../volume/refusals.ts'
import type { SavedVolume } from '../volume/saved-volume.ts'
import type { StaleMarks } from '../volume/stale-marks.ts'
import type { PeerReport } from '../volume/suspicion.ts'

export interface HoldFacts {
  readonly self: string
  readonly resource: Resource
  readonly shown: ShownResource | undefined
  /** It is saved, so a restarted agent continues the hold, and ends it. */
  readonly memory: ReplicaMemory | undefined
  /** Whether a node is a member that is not fenced, with or without a vote. After a fence or a reboot, the replicas must meet first. */
  readonly isUnfenced: (node: string) => boolean
  /** The epoch of the latest fence of this node or a peer. */
  readonly lastFence: number
  readonly reportOf: (peer: string) => PeerReport | undefined
  /** The firewall is known to keep DRBD's connections out. */
  readonly hasFirewall: boolean
  /** Of this node's DRBD module. The writer's is assumed to be the same. */
  readonly version?: string | undefined
  /** See `nextUnsavedMarks`. */
  readonly hasUnsavedMarks?: boolean
  readonly isSuspect?: boolean
  /** The resource does not show them. */
  readonly staleMarks?: StaleMarks | undefined
  readonly refusals?: Refusals
  /** When this process first read DRBD. */
  readonly firstReadAtMs: number
  readonly nowMs: number
}

type HoldTimes = Pick<HoldFacts, 'memory' | 'firstReadAtMs' | 'nowMs'>

/** A loss that no agent saw counts from the first reading. */
function heldSinceMs({ memory, firstReadAtMs, nowMs }: HoldTimes, peer: string): number {
  const lostAtMs = lostAtMsOf(memory, peer, nowMs)
  return lostAtMs === -Infinity ? firstReadAtMs : lostAtMs
}

const NOBODY: ReadonlySet<string> = new Set()

const mayHold = ({ shown, isUnfenced }: HoldFacts, one: Connection): boolean => isUnfenced(one.peer) && isFreezing(shown, one)

function lostWriters(facts: HoldFacts): readonly Connection[] {
  const { resource, memory, lastFence, nowMs } = facts
  if (resource.role !== 'Secondary' || isDiskless(resource)) return []
  return resource.connections.filter((one) => {
    const { primaryInEpoch = -1 } = memory?.get(one.peer) ?? {}
    const isLost = primaryInEpoch >= lastFence && nowMs - heldSinceMs(facts, one.peer) < MAX_HOLD_MS && one.connectionState !== 'Connected'
    return isLost && mayHold(facts, one) && endsSince(facts, one.peer, one.peer)?.some(({ isPrimary }) => isPrimary) !== false
  })
}

/**
 * The resource as it will be once DRBD has noticed a cut on all its connections, or undefined if the reading shows that already. A cut ends
 * all connections to a node, each on its own timer. With 200 volumes, DRBD can reconnect before a reading has shown that, and events2 drops
 * events. So the firewall acts on the first loss. That does no harm to a connection that stays up.
 * @param cutAtMs see `KnownDrbd`
 */
export function afterCut(
  resource: Resource,
  memory: ReplicaMemory | undefined,
  cutAtMs: ReadonlyMap<string, number>,
  readAtMs: number,
): Resource | undefined {
  const isDoomed = ({ peer, connectionState }: Connection): boolean => {
    const atMs = cutAtMs.get(peer) ?? -Infinity
    return connectionState === 'Connected' && readAtMs < atMs + CUT_SPREAD_MS && (memory?.get(peer)?.connectedAtMs ?? -Infinity) < atMs
  }
  const lost = (one: Connection): Connection => ({
    ...one,
    connectionState: 'Connecting',
    peerRole: 'Unknown',
    volumes: one.volumes.map((volume) => ({ ...volume, replicationState: 'Off', peerDiskState: 'DUnknown', outOfSyncKib: undefined })),
  })
  const { connections } = resource
  return connections.some(isDoomed) ? { ...resource, connections: connections.map((one) => (isDoomed(one) ? lost(one) : one)) } : undefined
}

/** What a node has reported since that writer was lost. */
function endsSince(facts: HoldFacts, writer: string, node: string): readonly StorageEntry[] | undefined {
  const report = facts.reportOf(node)
  return report && report.receivedAtMs > heldSinceMs(facts, writer) ? report.ends : undefined
}

const reportsConnection = (facts: HoldFacts, writer: string, node: string, other: string): boolean =>
  endsSince(facts, writer, node)?.some((end) => end.peer === other && end.isConnected) === true

/** Whether this replica may disconnect from the other complete ones. */
function mayPart(facts: HoldFacts): boolean {
  const { resource, hasFirewall } = facts
  const connected = resource.connections.filter(({ connectionState }) => connectionState === 'Connected')
  // Through any other peer, DRBD would still find the writer out of reach. A failover from a lost resync target needs steady connections.
  return (
    hasFirewall &&
    connected.length > 0 &&
    [resource, ...connected].every(isComplete) &&
    connected.every((one) => one.peerRole === 'Secondary' && mayHold(facts, one)) &&
    !resource.connections.some((one) => hasDisk(one, 'Inconsistent'))
  )
}

/**
 * The diskless writers that the firewall keeps out while this replica is connected to another complete one. Those two stay connected
 * until the writer's agent is heard again, because a failover needs their connection. On older DRBD it takes a third replica, because
 * that outdates nothing for a writer without data.
 */
export function waitingWriters(facts: HoldFacts): ReadonlySet<string> {
  const { resource, version, nowMs } = facts
  const isWaiting = (one: Connection): boolean => isDisklessPeer(one) && nowMs - heldSinceMs(facts, one.peer) < MAX_WRITER_WAIT_MS
  const mayBeOutdated = hasThirdReplica(resource) || hasNewHandshake(version)
  return mayBeOutdated && mayPart(facts) ? namesOf(lostWriters(facts).filter(isWaiting)) : NOBODY
}

/**
 * The lost replicas that the firewall keeps out until the diskless writer has them again, because they have no agent to do that.
 * The writer may keep out a silent replica too (`unreadyReplicas`), so this hold is short.
 */
export function unattendedReplicas(facts: HoldFacts): ReadonlySet<string> {
  const { resource, reportOf, nowMs } = facts
  const writers = resource.connections.filter(isWriterWithoutDisk)
  if (writers.length === 0 || resource.role !== 'Secondary' || !hasDisk(resource, 'UpToDate')) return NOBODY
  const isAwaited = (peer: string): boolean =>
    writers.some((writer) => {
      const end = endsSince(facts, peer, writer.peer)?.find((one) => one.peer === peer)
      return end === undefined || (end.isFrozen && !end.isConnected)
    })
  const isUnattended = (one: Connection): boolean =>
    one.connectionState !== 'Connected' &&
    !isDisklessPeer(one) &&
    !isKnownBehind(one) &&
    mayHold(facts, one) &&
    (reportOf(one.peer)?.receivedAtMs ?? -Infinity) < heldSinceMs(facts, one.peer) - SILENT_BEFORE_LOSS_MS &&
    nowMs - heldSinceMs(facts, one.peer) < MAX_WRITER_WAIT_MS
  return namesOf(resource.connections.filter((one) => isUnattended(one) && isAwaited(one.peer)))
}

/** The writer has reached only that replica. If it is lost again, DRBD keeps that one Consistent, and can outdate this one. */
function hasWriterAlone(facts: HoldFacts, { peer }: Connection, writers: readonly Connection[]): boolean {
  const hasWriter = writers.some(({ peer: writer }) => reportsConnection(facts, writer, peer, writer))
  return hasDisk(facts.resource, 'UpToDate') && hasWriter && mayPart(facts)
}

/**
 * A snapshot thaws a frozen diskless writer, which then begins a data generation with the replicas that it still has. DRBD can refuse this
 * one until it has resynced from those. After a refusal for another reason the hold continues, because DRBD would outdate this replica.
 */
function needsResyncFirst(facts: HoldFacts, { peer: writer }: Connection): boolean {
  const ends = endsSince(facts, writer, writer) ?? []
  const isThawed = ends.some((end) => end.peer === facts.self && end.isClient && !end.isConnected && !end.hasFreezeMode)
  // An agent that cannot read its options reports no freeze mode at any end.
  const knowsOptions = ends.some((end) => end.hasFreezeMode)
  // DRBD can also decline each attempt, and never close the connection.
  const mayBeDeclined = knowsOptions && facts.nowMs - heldSinceMs(facts, writer) >= REFUSED_AFTER_MS
  return (facts.refusals?.has(writer) === true || mayBeDeclined) && isThawed && ends.some((end) => end.isPeerUpToDate)
}

/**
 * Newer DRBD resyncs the blocks that either replica has marked when the two meet. Unless only one has the writer, a suspect one can be the
 * source. Marks that are stale or not read yet count.
 */
function mayOverwrite({ isSuspect, staleMarks, version, reportOf }: HoldFacts, replicas: readonly Connection[]): boolean {
  const isSound = (one: Connection): boolean => {
    const [end] = reportOf(one.peer)?.ends ?? []
    // The writer keeps out a rebooted replica until that has met this one.
    return !isKnownBehind(one) && (end === undefined || (end.isOwnUpToDate && end.repair?.isUnready !== true))
  }
  const hasMarks = ({ peer, volumes }: Connection): boolean =>
    staleMarks?.has(peer) === true || volumes.some(({ outOfSyncKib }) => outOfSyncKib !== 0)
  const sound = isSuspect === true && hasNewHandshake(version) ? replicas.filter(isSound) : []
  return sound.every(({ connectionState }) => connectionState !== 'Connected') && sound.some(hasMarks)
}

/**
 * A source can stay Consistent until a moment after its agent has disconnected the target (consistent-source.ts). Nothing shows that before
 * a reading has the loss.
 */
function isUndecidedSource(facts: HoldFacts, { peer: writer }: Connection): boolean {
  const { resource, memory, nowMs } = facts
  const mayBeConsistent = isConsistent(resource) || memory?.get(writer)?.lostAtMs === undefined
  // The longest wait for that disconnect, and its command.
  const isInTime = nowMs - heldSinceMs(facts, writer) < STALLED_AFTER_MS + HOLD_SETTLE_MS
  return resource.connections.some((one) => hasDisk(one, 'Inconsistent')) && mayBeConsistent && isInTime
}

/** Either agent may be down. */
const hasRegained = (facts: HoldFacts, replica: string, writer: string): boolean =>
  reportsConnection(facts, writer, replica, writer) || reportsConnection(facts, writer, writer, replica)

/** The peers that are disconnected, and stay so. */
export function heldPeers(facts: HoldFacts): ReadonlySet<string> {
  const { resource, memory, reportOf } = facts
  const { connections } = resource
  const writers = lostWriters(facts)
  if (writers.length === 0) return NOBODY
  const diskless = writers.filter((one) => isDisklessPeer(one) || reportOf(one.peer)?.ends[0]?.isDetached === true)
  // In a migration, the diskless one of two writers is first.
  const first = diskless.length > 0 ? diskless : writers
  const replicas = connections.filter((one) => !isDisklessPeer(one) && mayHold(facts, one) && !first.includes(one))
  if (isComplete(resource)) {
    if (first.every((one) => needsResyncFirst(facts, one))) return NOBODY
    // A disconnect lets the writer's connection begin anew afterwards. DRBD itself would pause for up to 13 s between two attempts.
    const back = [...waitingWriters(facts)].filter((writer) => endsSince(facts, writer, writer) !== undefined)
    const lacksWriter = (one: Connection): boolean =>
      one.connectionState !== 'Connected' && !diskless.some(({ peer }) => hasRegained(facts, one.peer, peer))
    if (diskless.length > 0 && mayOverwrite(facts, replicas)) return namesOf([...diskless, ...replicas.filter(lacksWriter)])
    const mayLeave = (one: Connection): boolean =>
      (back.length > 0 || hasWriterAlone(facts, one, diskless)) && isConnectedUpToDate(one) && isConfirmed(memory?.get(one.peer))
    const unsaved = facts.hasUnsavedMarks === true ? diskless.filter(({ connectionState }) => connectionState !== 'StandAlone') : []
    return new Set([
      ...back,
      ...namesOf([...unsaved, ...diskless.filter((one) => isUndecidedSource(facts, one))]),
      ...namesOf(replicas.filter((one) => one.connectionState !== 'Connected' || mayLeave(one))),
    ])
  }
  // The writer's connection would make it UpToDate.
  if (hasDisk(resource, 'Outdated') && mayOverwrite(facts, replicas)) return namesOf(diskless)
  const isServed = ({ peer: writer }: Connection): boolean => {
    const endsOf = (node: string): readonly StorageEntry[] => endsSince(facts, writer, node) ?? []
    const isLeftOut = (one: Connection): boolean =>
      one.connectionState === 'Connected' && isComplete(one) && !hasRegained(facts, one.peer, writer)
    if (connections.some((one) => mayHold(facts, one) && isLeftOut(one))) return false
    // DRBD may have outdated every replica, and only the writer's connection then ends that.
    if (hasDisk(resource, 'Outdated')) {
      const complete = connections
        .filter((one) => mayHold(facts, one))
        .flatMap(({ peer }) => endsOf(peer).filter((end) => end.peer === writer && isOfCompleteDisk(end)))
      return complete.length === 0 || complete.some(({ isConnected }) => isConnected)
    }
    const isCopied = (one: Connection): boolean => one.connectionState === 'Connected' && isComplete(one) && markedKib(one) === 0
    const hasSource = connections.some((one) => isResyncSource(one) || isCopied(one))
    // A writer that is frozen beside a complete replica, and lacks no other, waits for this one.
    const lacked = endsOf(writer).filter((end) => !end.isConnected && facts.isUnfenced(end.peer))
    const lacksOnlyThis = lacked.every(({ peer }) => connectionTo(resource, peer) === undefined)
    if (hasDisk(resource, 'Inconsistent') && !hasSource)
      return lacksOnlyThis && endsOf(writer).some((end) => end.isFrozen && end.isPeerUpToDate)
    const servesIt = (one: Connection): boolean =>
      endsOf(one.peer).some((end) => end.peer === writer && end.isConnected && (end.isOwnUpToDate || hasDisk(one, 'UpToDate')))
    // Either agent may be down.
    return endsOf(writer).some((end) => end.isPeerUpToDate) || connections.some(servesIt)
  }
  return namesOf(diskless.filter((one) => !isServed(one)))
}

/**
 * The replicas that a frozen diskless writer keeps out, because DRBD would start the writer's next data generation when they connect, and
 * finish that only after a timeout. If no complete replica is connected then, none has that generation. A rebooted disk is Consistent until
 * it has met another replica. Only the firewall holds these peers, so the hold ends without a command.
 * @param lastReportAtMs of that peer, however old. Infinity for a member that this process has never heard
 * @param firstReadAtMs when this process first read DRBD. An earlier loss counts from then
 */
export function unreadyReplicas(
  resource: Resource,
  { mirrors, memory }: Pick<SavedVolume, 'mirrors' | 'memory'>,
  reportOf: (peer: string) => PeerReport | undefined,
  lastReportAtMs: (peer: string) => number,
  firstReadAtMs: number,
  nowMs: number,
): ReadonlySet<string> {
  if (mirrors === undefined || isWriting(resource)) return NOBODY
  const hasData = resource.connections.some(isConnectedUpToDate)
  const isUnready = ({ peer }: Connection): boolean => {
    const report = reportOf(peer)
    // A generation is due only if the writer still had a replica when it lost one. But DRBD would call a resync target UpToDate.
    if (mirrors.peers.length < 2) return !hasData && !mirrors.peers.includes(peer) && mayBeIncomplete(report?.ends[0])
    const lostAtMs = Math.max(memory?.get(peer)?.lostAtMs ?? nowMs, firstReadAtMs)
    // An agent that was silent before the connection was lost says nothing about its node.
    if (report === undefined) return lastReportAtMs(peer) > lostAtMs - REPORT_AGE_MS && (!hasData || nowMs - lostAtMs < MAX_HOLD_MS)
    const [end] = report.ends
    // Such a replica becomes ready only after it has reached the writer.
    const isIncomplete = end?.repair?.isIncomplete === true || end?.isDetached === true
    return end === undefined || (end.repair?.isUnready === true && !(isIncomplete && hasData))
  }
  return namesOf(resource.connections.filter((one) => one.connectionState !== 'Connected' && !isDisklessPeer(one) && isUnready(one)))
}

/** UpToDate and not suspect, or Consistent. A volume that is not up yet has no verdict. */
const isOfCompleteDisk = ({ isOwnUpToDate, isDetached, repair, verdict }: StorageEntry): boolean =>
  isOwnUpToDate || (repair?.isUnready === true && repair.isIncomplete !== true && isDetached !== true && verdict !== undefined)

const mayBeIncomplete = (end: StorageEntry | undefined): boolean => end === undefined || end.repair?.isIncomplete === true

const namesOf = (connections: readonly Connection[]): ReadonlySet<string> => new Set(connections.map(({ peer }) => peer))

/**
 * The firewall holds all volumes at once (../runtime/host.ts). The disconnect holds where there is no firewall. Elsewhere it waits, because
 * it could end a handshake that has just completed. That erases the marks, and can leave both replicas suspect.
 */
export function planHold(
  { name, connections }: Resource,
  held: ReadonlySet<string>,
  facts: HoldTimes & Pick<HoldFacts, 'hasFirewall'>,
): Extract<NextStep, { kind: 'run' }> | undefined {
  const { memory, hasFirewall, nowMs } = facts
  const unclosed = connections.filter(
    ({ peer, connectionState }) => held.has(peer) && connectionState !== 'StandAlone' && connectionState !== 'Disconnecting',
  )
  // The writer waits for the first two.
  const open = unclosed.find(isDisklessPeer) ?? unclosed.find(({ connectionState }) => connectionState === 'Connected') ?? unclosed[0]
  const isJustLost = ({ peer, connectionState }: Connection): boolean => {
    const beganHold = memory?.get(peer)?.primaryInEpoch !== undefined || peer === open?.peer
    return beganHold && connectionState !== 'Connected' && nowMs - heldSinceMs(facts, peer) < HOLD_SETTLE_MS
  }
  if (open === undefined || (hasFirewall && connections.some(isJustLost))) return undefined
  const { peer, peerNodeId } = open
  return {
    kind: 'run',
    command: { kind: 'disconnect-force', resource: name, peer, peerNodeId },
    why: `the writer must reach a complete replica before ${peer} reconnects`,
  }
}
