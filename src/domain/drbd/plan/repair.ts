/** The commands that protect and repair a suspect replica, and that end a stalled resync or a refusal (docs/protocol/suspect-replicas.md). Pure. */
import type { Need, StorageEntry } from '../../../consensus/wire/storage-report.ts'
import type { ShownResource } from '../adapter/show.ts'
import type { NextStep } from '../commands.ts'
import {
  type Connection,
  connectionTo,
  hasDisk,
  isAllConnected,
  isComplete,
  isConnectedUpToDate,
  isDiskless,
  isDisklessPeer,
  isIn,
  isIncompletePeer,
  isSkippedPeer,
  isUndecidedPeer,
  isWriterWithoutDisk,
  markedKib,
  type Resource,
} from '../model.ts'
import type { BitmapUuid } from '../volume/bitmap-uuids.ts'
import { isFreezing, mayMigrate, optionsOf } from '../volume/freeze-mode.ts'
import { isRetryDue, type Refusals } from '../volume/refusals.ts'
import { accusationIn } from '../volume/suspicion.ts'
import { STALL_CAUSES } from '../volume/stall-causes.ts'
import { needsReconnect, type Stalls } from '../volume/stalls.ts'

type Run = Extract<NextStep, { kind: 'run' }>

export interface RepairView {
  readonly resource: Resource
  readonly shown: ShownResource | undefined
  readonly self: string
  /** The peers that any agent suspects. */
  readonly suspects: ReadonlyMap<string, Need | 'copying'>
  readonly reportOf: (peer: string) => readonly StorageEntry[] | undefined
  /** The nodes whose replica is current, which excludes suspect ones. This node may be among them. */
  readonly currentReplicas: () => ReadonlySet<string>
  /** Whether it is this volume's turn for a full copy, here and on that peer. */
  readonly mayCopyInFull: (peer: string) => boolean
  /** The same for a copy of kept marks. */
  readonly mayCopyKeptMarks?: ((peer: string) => boolean) | undefined
  /** See ../volume/kept-marks.ts. */
  readonly keptMarks?: ReadonlySet<string> | undefined
  /** The copy that this agent ordered a moment ago. The report of its target does not show it yet. */
  readonly lastCopy: { readonly kind: 'copy-marked' | 'copy-all'; readonly peer: string } | undefined
  /** The suspicion of this replica ended a moment ago. */
  readonly wasJustSuspect?: boolean | undefined
  /** This node has lost a Primary that is not fenced. */
  readonly awaitsWriter: boolean
  /** The peer connected a moment ago, so its other connections may follow. */
  readonly isJustBack: (peer: string) => boolean
  /** A peer was lost a moment ago. If the writer had just resumed, DRBD may thaw it again. */
  readonly mayThawAgain: boolean
  /** Peers from which this agent has turned reads off. */
  readonly unread: ReadonlySet<string>
  /** Peers with which this agent has paused resyncs. */
  readonly paused: ReadonlySet<string>
  /** On a diskless writer: the replicas that it last wrote to. */
  readonly mirrors?: readonly string[] | undefined
  /** See `lateReplicas`. */
  readonly late: ReadonlySet<string>
}

/**
 * DRBD does not check the direction of a copy. So only the agent of a current replica orders one, and only to a peer whose own agent asks
 * for it, or for which it has kept marks. If each replica is suspect, none is current, and nothing is overwritten.
 */
export function planCopy(view: RepairView): Run | undefined {
  const { resource, self, reportOf } = view
  if ((view.suspects.size === 0 && view.keptMarks === undefined) || !hasDisk(resource, 'UpToDate')) return undefined
  // The frozen writer may need the target at its return.
  if (view.awaitsWriter) return undefined
  // The target may not know yet, and would need a full copy after one from a suspect.
  if (view.wasJustSuspect === true) return undefined
  // A report can be newer than this replica's verdict. An accusation from before an operator's choice ends within one report.
  const accusesThis = ({ peer }: Connection): boolean => accusationIn(reportOf(peer)?.find((end) => end.peer === self)) !== undefined
  if (resource.connections.some(accusesThis)) return undefined
  const targets = resource.connections.filter((one) => isReadyForCopy(view, one))
  const inFull = targets.find((one) => mayCopyAll(view, one))
  // Marks cannot wait for the turn. If the writer is lost or stops, DRBD may copy those blocks from the suspect, and so erase their writes.
  const marked = targets.find((one) => one !== inFull && mayCopyMarks(view, one))
  const kept = targets.find((one) => mayCopyKeptMarks(view, one))
  const target = marked ?? inFull ?? kept
  if (target === undefined) return undefined
  const { peer, peerNodeId } = target
  const volumes = resource.volumes.map(({ volume }) => volume)
  const why =
    target === kept
      ? `DRBD has kept its marks for ${peer}, as it does after a blackout`
      : `the replica on ${peer} is suspect, and ${marked ? 'DRBD has marked' : 'no marks show'} what it lacks`
  return {
    kind: 'run',
    command: { kind: target === inFull ? 'copy-all' : 'copy-marked', resource: resource.name, peer, peerNodeId, volumes },
    why,
  }
}

/** What the peer's own agent says of its replica. */
const repairOf = ({ self, reportOf }: RepairView, peer: string): NonNullable<StorageEntry['repair']> =>
  reportOf(peer)?.find((end) => end.peer === self)?.repair ?? {}

function isReadyForCopy(view: RepairView, connection: Connection): boolean {
  const { resource, self, reportOf, lastCopy } = view
  const { peer, peerRole, volumes } = connection
  const { suspicion } = repairOf(view, peer)
  const isOrdered = lastCopy?.kind === 'copy-all' && suspicion === 'full'
  const targets = resource.connections.filter((one) => isIncompletePeer(one) || isIn(one, 'StartingSyncS', 'WFBitMapS'))
  // After its resync, a target stays Inconsistent until it reaches the writer, which may be waiting for this copy.
  const isIdleTarget =
    suspicion === 'full' && isIncompletePeer(connection) && volumes.every(({ replicationState }) => replicationState === 'Established')
  const isAtRest =
    [isConnectedUpToDate, isSkippedPeer, isUndecidedPeer].some((is) => is(connection)) && reportOf(peer)?.[0]?.repair?.isIncomplete !== true
  // DRBD refuses a full copy to a Primary, and does not keep one frozen during any other. Two targets at once would pause each other.
  const isReady = peerRole === 'Secondary' && (isAtRest || isIdleTarget) && targets.every((one) => one === connection)
  if (!isReady || isOrdered || !view.currentReplicas().has(self)) return false
  // With two Primaries, the target closes the connection and stays Inconsistent. But a migration waits for a hanging write.
  const isMigrating = [resource.role, ...resource.connections.map((one) => one.peerRole)].filter((role) => role === 'Primary').length > 1
  return !isMigrating || (suspicion === 'marks' && hasHangingWrite(view, peer))
}

function mayCopyMarks(view: RepairView, connection: Connection): boolean {
  const { peer } = connection
  const { suspicion, hasMarks = false } = repairOf(view, peer)
  const isOrdered = view.lastCopy?.kind === 'copy-marked' && view.lastCopy.peer === peer
  const ends = view.reportOf(peer) ?? []
  const isMarked = markedKib(connection) > 0 || (hasMarks && isUndisputed(view, ends))
  // An Outdated replica that needs a full copy gets no writes, and would become readable.
  const isDue =
    suspicion === 'marks'
      ? hasMarks || isMarked || hasHangingWrite(view, peer)
      : suspicion === 'full' && isMarked && isConnectedUpToDate(connection) && isFirstSource(view, ends)
  return isDue && !isOrdered && reachesWriters(view, ends)
}

/** A suspect's own marks can be writes that this replica has missed. Its agent or the writer's then accuses this one. */
const isUndisputed = ({ resource, self, reportOf }: RepairView, ends: readonly StorageEntry[]): boolean =>
  ends.some((end) => end.peer === self && end.isPeerUpToDate) &&
  resource.connections.every(({ peer, peerRole }) => peerRole !== 'Primary' || reportOf(peer) !== undefined)

/** Both replicas are current, so they differ only in writes that were never acknowledged. This waits until a suspicion would have shown. */
function mayCopyKeptMarks(view: RepairView, connection: Connection): boolean {
  const { resource, self, reportOf, currentReplicas } = view
  const { peer } = connection
  if (view.keptMarks?.has(peer) !== true || view.suspects.size > 0 || view.lastCopy !== undefined) return false
  const ends = reportOf(peer) ?? []
  const isConfirmed = ends.some((end) => end.peer === self && end.isPeerUpToDate) && currentReplicas().has(peer)
  // An absent node may be a frozen writer, whose pending write the copy could overwrite. A silent one may have an accusation.
  const isSteady = isAllConnected(resource) && resource.connections.every((one) => reportOf(one.peer) && !view.isJustBack(one.peer))
  const isCalm = isSteady && reachesWriters(view, ends) && !mayMigrate(view.shown)
  return isConfirmed && isCalm && !resource.connections.some((one) => copiesFirst(view, one)) && view.mayCopyKeptMarks?.(peer) === true
}

/** One replica at a time is a source. A Primary goes first because it is never a target, and the others follow by name. */
function copiesFirst({ resource, self, reportOf }: RepairView, { peer, peerRole }: Connection): boolean {
  const isSecondary = (node: string): boolean => (node === self ? resource.role : connectionTo(resource, node)?.peerRole) === 'Secondary'
  const hasMarks = reportOf(peer)?.some((end) => end.repair?.hasMarks === true && isSecondary(end.peer)) === true
  return hasMarks && resource.role !== 'Primary' && (peerRole === 'Primary' || peer < self)
}

function mayCopyAll(view: RepairView, connection: Connection): boolean {
  const { peer } = connection
  const ends = view.reportOf(peer) ?? []
  // Where reads cannot be turned off, the writer admits the peer only once the copy runs.
  const mayBegin = repairOf(view, peer).suspicion === 'full' && (reachesWriters(view, ends) || !canStopReads(view.shown, connection))
  const hasTurn = mayBegin && !hasUnprovenSource(view, ends) && isFirstSource(view, ends) && view.mayCopyInFull(peer)
  return hasTurn && !(view.isJustBack(peer) && lacksReplica(view, ends))
}

/** A diskless writer has no marks of its own, so this is all that its flag can mean. */
const hasHangingWrite = ({ resource, reportOf }: RepairView, target: string): boolean =>
  resource.connections.some(
    (one) => isWriterWithoutDisk(one) && reportOf(one.peer)?.some((end) => end.peer === target && end.repair?.hasMarks),
  )

/** A third replica that connects to the target is a disturbance, after which the whole copy would be repeated. */
const lacksReplica = ({ reportOf }: RepairView, ends: readonly StorageEntry[]): boolean =>
  ends.some(({ peer, isConnected }) => !isConnected && reportOf(peer)?.[0]?.isClient === false)

/** Whichever replica orders a full copy, its target chooses the source, among all peers with which it has not paused resyncs. */
const hasUnprovenSource = (view: RepairView, ends: readonly StorageEntry[]): boolean =>
  view.resource.connections.some(
    (one) => isUnproven(view, one) && ends.some((end) => end.peer === one.peer && end.isConnected && end.repair?.isPaused !== true),
  )

export const isUnproven = ({ currentReplicas }: RepairView, one: Connection): boolean =>
  !isDisklessPeer(one) && !currentReplicas().has(one.peer)

/** A target that the writer does not reach would become UpToDate without the writes since the copy. */
const reachesWriters = ({ resource }: RepairView, ends: readonly StorageEntry[]): boolean =>
  resource.connections.every(({ peer, peerRole }) => peerRole !== 'Primary' || ends.some((end) => end.peer === peer && end.isConnected))

const isFirstSource = ({ self, currentReplicas }: RepairView, ends: readonly StorageEntry[]): boolean =>
  !ends.some(({ peer, isConnected }) => isConnected && peer < self && currentReplicas().has(peer))

/** With quorum on, DRBD would not count the vote of a peer that is not read. Without freeze mode, reads would fail with the other replica. */
export const canStopReads = (shown: ShownResource | undefined, connection: Connection): boolean =>
  shown?.quorum === 'off' && isFreezing(shown, connection) && optionsOf(shown, connection)?.allowRemoteRead !== undefined

/** Reports can be missing, as after each new epoch. So a peer that is not read stays suspect until its own agent says otherwise. */
function isSuspectPeer({ suspects, unread, late, reportOf }: RepairView, peer: string): boolean {
  const [end] = reportOf(peer) ?? []
  return suspects.has(peer) || late.has(peer) || (unread.has(peer) && end?.isOwnUpToDate !== true && end?.isClient !== true)
}

/**
 * A node that reads from its peers must not read a suspect replica, unless that is its last one. A pod can open the volume at any time.
 * A Primary with an incomplete disk must: if it lost its source, DRBD would start no data generation, and no agent would notice.
 */
export function mayStopReading(view: RepairView): boolean {
  const { resource, shown, unread } = view
  // Options that could not be read do not turn reads on.
  const isReadable = (one: Connection): boolean =>
    !isSuspectPeer(view, one.peer) && !unread.has(one.peer) && isConnectedUpToDate(one) && (!shown || canStopReads(shown, one))
  const avoidsOwnDisk = hasDisk(resource, 'UpToDate') && (shown ? shown.prefersRemote === true : unread.size > 0)
  return (isDiskless(resource) || avoidsOwnDisk) && resource.connections.some(isReadable)
}

/**
 * If every replica is suspect, one that was given up earlier is worse than the one that is still read, unless that has marks. An operator's
 * choice ends this at once, because DRBD drops the last replica that is read when a copy to it begins.
 */
function readsBetterSuspect({ resource, suspects, unread, reportOf }: RepairView, than: string): boolean {
  const { connections } = resource
  if (!unread.has(than) || suspects.get(than) !== 'full' || reportOf(than)?.some(({ repair }) => repair?.isChosen)) return false
  const isMarked = (peer: string): boolean =>
    connections.some((one) => reportOf(one.peer)?.some((end) => end.peer === peer && end.repair?.hasMarks === true))
  return connections.some((one) => isConnectedUpToDate(one) && !unread.has(one.peer) && suspects.has(one.peer) && !isMarked(one.peer))
}

/**
 * Whether a frozen writer will have a replica to read when DRBD thaws it. DRBD also thaws it for one that returns incomplete or Outdated, and
 * then fails each read. Only a writer that is suspended for lack of data waits until an Outdated one is UpToDate.
 */
function expectsReadable(view: RepairView): boolean {
  const { connections, suspended } = view.resource
  const isUsable = ({ peer }: Connection): boolean => {
    // The writer has continued without it. DRBD may not wait for it, and its report may be older than the failure of its disk.
    if (view.mirrors?.includes(peer) === false) return false
    const [end] = view.reportOf(peer) ?? []
    if (end === undefined || end.isOwnUpToDate) return true
    return end.repair?.isIncomplete !== true && end.isDetached !== true && (end.repair?.isUnready === true || suspended.noData)
  }
  return connections.some((one) => !isDisklessPeer(one) && !isSuspectPeer(view, one.peer) && isUsable(one))
}

/** Freeze mode keeps a Secondary closed until that replica connects. A pod can then open the volume before the agent has acted. */
function awaitsSoundReplica(view: RepairView): boolean {
  const { resource, shown, reportOf } = view
  const isAwaited = (one: Connection): boolean => one.connectionState !== 'Connected' && !hasDisk(one, 'Outdated') && isFreezing(shown, one)
  const isSound = ({ peer }: Connection): boolean => !isSuspectPeer(view, peer) && reportOf(peer)?.[0]?.isOwnUpToDate === true
  return resource.role !== 'Primary' && resource.connections.some((one) => isAwaited(one) && isSound(one))
}

/**
 * It precedes every other step, so the writer can read its last replica before it is thawed.
 * @param mayHaveLost an event shows the loss of a replica that the reading still has, so any other may be the last one
 */
export function planReads(view: RepairView, isAboutToThaw: boolean, mayHaveLost = false): Run | undefined {
  const { resource, shown, suspects, unread, late } = view
  if (suspects.size + unread.size + late.size === 0) return undefined
  // A command that meets LINSTOR's removal of the resource can hang.
  if (resource.role !== 'Primary' && resource.connections.some(({ isBeingSetUp }) => isBeingSetUp)) return undefined
  const mayStop = mayStopReading(view)
  // DRBD ends the freeze for a replica that it has outdated. The writer then waits only as long as it reads no other.
  const isSuspended = resource.suspended.fencing || resource.suspended.noData || resource.mayBeFrozen === true
  const mayStayOff = isDiskless(resource) && (isSuspended || resource.role !== 'Primary') && !isAboutToThaw && expectsReadable(view)
  const isWaiting = view.mirrors !== undefined || awaitsSoundReplica(view)
  for (const connection of resource.connections) {
    const { peer, peerNodeId } = connection
    const target = { resource: resource.name, peer, peerNodeId }
    const isOffWhileFrozen = unread.has(peer) || (isWaiting && canStopReads(shown, connection))
    const isWorse = readsBetterSuspect(view, peer)
    const isUnwanted = isSuspectPeer(view, peer) && (mayStop || isWorse || (isOffWhileFrozen && mayStayOff))
    const mayThaw = (mayHaveLost && resource.role === 'Primary') || (view.mayThawAgain && !mayStop && !isWorse)
    const mayBeLast = mayThaw && isConnectedUpToDate(connection)
    // LINSTOR's adjust turns reads on again.
    if (isUnwanted && !mayBeLast && optionsOf(shown, connection)?.allowRemoteRead === true)
      return { kind: 'run', command: { kind: 'reads-off', ...target }, why: `the replica on ${peer} may lack writes` }
    // A reading from during a loss may not show yet that the writer waits for its source.
    if (!isUnwanted && unread.has(peer) && (isAboutToThaw || resource.mayBeFrozen !== true))
      return { kind: 'run', command: { kind: 'reads-on', ...target }, why: `the replica on ${peer} may be read again` }
  }
  return undefined
}

/**
 * DRBD ends a suspension for lack of data only at a change of state, and turning reads on is none. That keeps a writer off a suspect
 * replica. It resumes once that replica is repaired or chosen.
 */
export function planResume({ resource, shown, suspects, late, reportOf }: RepairView): Run | undefined {
  const { name, role, suspended, volumes, connections, mayBeFrozen } = resource
  const lacksOnlyData = suspended.noData && !suspended.fencing && !suspended.user && !suspended.quorum && mayBeFrozen !== true
  if (role !== 'Primary' || !isDiskless(resource) || !lacksOnlyData || volumes[0] === undefined) return undefined
  const read = connections.filter((one) => isConnectedUpToDate(one) && optionsOf(shown, one)?.allowRemoteRead === true)
  const isSound = ({ peer }: Connection): boolean => !suspects.has(peer) && !late.has(peer) && reportOf(peer)?.[0]?.isOwnUpToDate === true
  if (read.length === 0 || !read.every(isSound)) return undefined
  const command = { kind: 'resume-io', resource: name, minor: volumes[0].minor } as const
  return { kind: 'run', command, why: 'the writer was suspended for lack of data, and can read a replica again' }
}

/**
 * The scheduler can start a VM on the node of a suspect replica at any time, so that replica reads from the others. A suspicion that marks
 * cover usually ends within seconds, and needs this only for a Primary.
 * @param isSet this agent has set the option. LINSTOR's adjust resets it
 */
export function planOwnReads(
  { resource, shown, suspects, reportOf }: RepairView,
  state: Need | 'copying' | undefined,
  isSet: boolean,
): Run | undefined {
  if (shown?.prefersRemote === undefined || (state === undefined && !isSet)) return undefined
  const replicas = resource.connections.filter((one) => !isDisklessPeer(one)).map(({ peer }) => peer)
  const needsFullCopy = (peer: string): boolean => suspects.get(peer) === 'full'
  // DRBD reads from all UpToDate peers in turn.
  const isWorse =
    state === 'marks'
      ? resource.connections.some((one) => isConnectedUpToDate(one) && needsFullCopy(one.peer))
      : replicas.every(needsFullCopy)
  const hasSoundPeer = replicas.some((peer) => !suspects.has(peer) && reportOf(peer)?.[0]?.isOwnUpToDate === true)
  const isWanted = state !== undefined && !isWorse && (isSet || (hasSoundPeer && (state === 'full' || resource.role === 'Primary')))
  if (isWanted ? shown.prefersRemote : !isSet) return undefined
  const target = { resource: resource.name, minors: resource.volumes.map(({ minor }) => minor) }
  return isWanted
    ? { kind: 'run', command: { kind: 'prefer-remote', ...target }, why: 'the replica here may lack writes' }
    : { kind: 'run', command: { kind: 'prefer-local', ...target }, why: 'the replica here may be read again' }
}

/** A new handshake makes both ends agree on the resync. The agent connects again what it has disconnected (connections.ts). */
export function planReconnect(
  { resource, reportOf }: Pick<RepairView, 'resource' | 'reportOf'>,
  stalls: Stalls,
  nowMs: number,
): Run | undefined {
  const isDue = ({ peer }: Connection): boolean => needsReconnect(stalls.get(peer), nowMs)
  const mayReconnect = (one: Connection): boolean => {
    const stall = stalls.get(one.peer)
    // The plan can continue before the review of its last reconnect.
    if (stall?.losses !== one.losses) return false
    if (stall?.kind === 'half-open') return one.connectionState === 'Connecting'
    // The first handshake lets a VM start, and it would send no write to a replica that it still calls Consistent.
    if (isDiskless(resource))
      return resource.role === 'Secondary' && resource.connections.every((other) => !hasDisk(other, 'Consistent') || isDue(other))
    // The writer's agent must know which writes the handshake may erase (../volume/accusations.ts).
    if (one.peerRole === 'Primary' && reportOf(one.peer)?.[0]?.repair === undefined) return false
    const writers = [...(resource.role === 'Primary' ? [resource] : []), ...(one.peerRole === 'Primary' ? [one] : [])]
    // A Primary is frozen until the connection is back, so it gets one attempt. One that depends on the other's disk gets none.
    return writers.length === 0 || (writers.length === 1 && writers.every(isComplete) && stall?.waitedMs === 0)
  }
  const stuck = resource.connections.find((one) => isDue(one) && mayReconnect(one))
  if (stuck === undefined) return undefined
  const { peer, peerNodeId } = stuck
  const cause = stalls.get(peer)?.cause
  return {
    kind: 'run',
    command: { kind: 'disconnect-force', resource: resource.name, peer, peerNodeId },
    why: cause === undefined ? `only ${peer} has completed the handshake` : STALL_CAUSES[cause](peer),
  }
}

/** @param due the peer whose turn it is, on all of this node's volumes */
export function planBitmapUuid({ name, connections, volumes }: Resource, due: readonly [string, BitmapUuid] | undefined): Run | undefined {
  const connection = connections.find(({ peer }) => peer === due?.[0])
  if (connection?.connectionState !== 'Connected') return undefined
  const { peer, peerNodeId } = connection
  const target = { resource: name, peer, peerNodeId }
  return due?.[1].kind === 'stale'
    ? {
        kind: 'run',
        command: { kind: 'disconnect-force', ...target },
        why: `a new handshake with ${peer} spares its next return a full copy`,
      }
    : { kind: 'run', command: { kind: 'get-gi', ...target, volume: volumes[0]?.volume ?? 0 }, why: `the resync to ${peer} has ended` }
}

export function planRetry(
  resource: Resource,
  refusals: Refusals,
  mayConnect: (one: Connection) => boolean,
  nowMs: number,
): Run | undefined {
  const isDue = (one: Connection): boolean =>
    one.connectionState === 'StandAlone' && isRetryDue(refusals.get(one.peer), nowMs) && mayConnect(one)
  const refused = resource.connections.find(isDue)
  if (refused === undefined) return undefined
  const { peer, peerNodeId } = refused
  return {
    kind: 'run',
    command: { kind: 'connect', resource: resource.name, peer, peerNodeId },
    why: `DRBD gave up the connection to ${peer} after a failed handshake`,
  }
}
