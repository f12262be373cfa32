/**
 * A volume as DRBD keeps it on several nodes, protocol C: one to three replicas, a tie-breaker, and users without a disk. Each end of a connection has a
 * view of its own. What a kernel does there was seen on DRBD 9.2.18 (docs/protocol/freeze-mode.md).
 */
import type { PeerSignals, Signals } from '../../../domain/drbd/model.ts'
import { contains, keepAloneWrite, type Write, type WriteHistory } from './writes.ts'

export type MeshDisk = 'UpToDate' | 'Consistent' | 'Outdated' | 'Inconsistent' | 'Diskless'

/** One side's end of a connection. */
export interface MeshEnd {
  readonly peer: number
  connection: 'Connected' | 'Connecting' | 'StandAlone'
  /** Freeze mode in force on this end. */
  isLocked: boolean
  /** The agent's firewall drops new connections. */
  isBlocked: boolean
  /** The agent has saved that rule, and restores it when it starts. */
  isBlockSaved: boolean
  /** The peer's role when it was last heard. */
  isPeerPrimary: boolean
  /** The peer left in order, or as a resync target, and this end knows that it has fallen behind. */
  isPeerOutdated: boolean
  /** The peer's disk was Inconsistent when it was last heard. */
  isPeerIncomplete: boolean
  /** `allow-remote-read=no`. */
  isUnread: boolean
  /** `pause-sync`. */
  isPaused?: boolean
  /** The peer's resync to this replica was paused or aborted while it ran. No other source gets the turn until it resumes or reconnects. */
  keepsTurn?: boolean
  /**
   * No resync to this replica makes progress until it reconnects to the peer. Either DRBD 9.3.5 defers every request there, or that resync
   * holds empty blocks through its pause. Only scenarios set it.
   */
  stallsResync?: boolean
  /** This replica resyncs from the peer for as long as that one is Outdated. */
  isOldSource?: boolean
  /** The writes that this replica has marked for the peer. */
  marks: number
  /** Those of them that a resync from a third replica has left. */
  staleMarks?: number
  /** Some of them were set at the loss of the writer, and are only in memory until a connection closes or opens. */
  hasUnsavedMarks?: boolean
  /** The writer has not told this replica which others have its last write. It does so 100 ms after each replica has confirmed the barrier. */
  awaitsPeerAck?: boolean
  /** A Consistent source was promoted during its resync to the peer. DRBD closes the connection when the peer's role changes. */
  isFragile?: boolean
  /** This replica lost a Primary while it was a resync source of the peer, or the peer did not have that Primary. See `staysConsistent`. */
  owesReconciliation?: 'as a source' | 'alone' | undefined
  /** This replica lost a Primary that the peer still had. */
  hasLostWriterFirst?: boolean
  /** A write was acknowledged here since the peer was last connected and UpToDate. */
  isPassedOver: boolean
  signals: PeerSignals
  /** DRBD takes the peer for Outdated although it is connected: it is sent none of the writes. */
  isSkipped: boolean
  skippedAtMs: number
  /** DRBD has prepared a resync and never begun it, so it shows the peer as Consistent until they reconnect. */
  isStranded?: boolean
  /** Only the peer has completed the handshake. This end stays Connecting until one of them disconnects. */
  isHalfOpen?: boolean
  /** A snapshot's `resume-io` has begun a data generation without the peer. See `refuses` in mesh-handshakes.ts. */
  hasMissedGeneration?: boolean
  /** Seen on DRBD 9.3.3: the writer declines each handshake with that peer, and never closes the connection. Only scenarios set it. */
  declinesIfBehind?: boolean
  /** After a resync to the peer, it has kept its bitmap UUID. Their next resync copies every block, unless they reconnect as equals first. */
  hasStaleUuid?: boolean
  /** Since when a split brain keeps the two apart; otherwise Infinity. */
  splitAtMs: number
  /** Who ordered it to discard its data at the next connection. */
  isGivenUpBy: 'its agent' | 'an administrator' | undefined
  /** Since when the peer has been silent; otherwise Infinity. */
  silentSinceMs: number
  /** As events2 counts them. */
  losses: number
  peerResyncs: number
}

/** What one node has of the volume. */
export interface MeshSide {
  readonly node: number
  part: 'replica' | 'tie-breaker' | 'user'
  disk: MeshDisk
  head: Write | undefined
  /** The write up to which DRBD takes this side for complete. It is `head`, unless DRBD is wrong. */
  claim: Write | undefined
  /** It lacks writes and has reconnected since, so the gap is invisible. */
  isGapHidden: boolean
  /** DRBD has erased the marks of its gap, so only a full copy closes it. */
  isGapUnmarked?: boolean | undefined
  /** The replicas that have lost those marks, although another may keep them. */
  unmarkedAt?: readonly number[] | undefined
  /** It has a write that was never acknowledged, and that another replica lacks. Once `unmarked`, only a full copy undoes that. */
  unsharedWrite?: 'marked' | 'unmarked' | undefined
  /** When it first missed a write of its own generation. A resync ends that. */
  missedAtMs?: number | undefined
  /** On a diskless writer that resumed after it had lost all replicas: those of its generation that it does not write to yet. */
  leftOut?: readonly number[] | undefined
  /** On a diskless writer: until its first write, it begins no further generation, unless `failsWithoutQuorum`. */
  isGenerationOpen?: boolean
  /** Its connections that `linstor node lost` has deleted. */
  lostEnds?: readonly MeshEnd[]
  /** The replicas that its last write went to. A write that hangs is sent again only to these. */
  mirrors?: readonly number[] | undefined
  isPrimary: boolean
  isFrozen: boolean
  /** LINSTOR has suspended it for a snapshot. */
  isSuspended: boolean
  /** Its own disk was worse than that of a peer when it froze: DRBD thaws it by itself. */
  isFrozenInVain: boolean
  /** `allow-remote-read=no` has taken its last readable replica. Unlike a change of state, that does not suspend it. */
  hasNoReads?: boolean
  /** Reads were turned on while it was suspended for lack of data: its `stateOf` at that time. */
  suspendedIn?: string | undefined
  /** DRBD thawed it although a peer is away: freeze mode does not hold for what it writes then. */
  isThawedAlone: boolean
  /** A write waits for a peer that does not answer. */
  isHanging: boolean
  /** Seen on DRBD 9.3.3: a `resume-io` without any disk has acknowledged that write. The VM learns of it when it runs again. */
  hasDroppedWrite?: boolean
  /** That write is on its own Inconsistent disk. */
  isHangingOnTarget?: boolean
  /** The peers that were connected when that write began. DRBD sends it to no other. */
  hangsAt?: readonly number[]
  /** It lost a Primary, and shows its disk as Consistent until every connected peer answers or times out. */
  isAsking: boolean
  /** A peer has given up the Primary role since the kernel's last turn. */
  hasSeenDemotion?: boolean
  /** It has made no connection since it lost a Primary. */
  hasJustLostWriter?: boolean
  /**
   * Seen on DRBD 9.3.3: if a writer that reads no other replica notices the loss first, only that writer takes this one for Outdated. It
   * stays Consistent until it loses the other replica too, so no agent sees it rise. Only scenarios set it.
   */
  missesOutdating?: boolean
  /** Its satellite pod, and with it the network namespace of its connections, is gone until then. */
  withoutNetworkUntilMs: number | undefined
  /** Completed resyncs to this side. */
  resyncs: number
  syncedAtMs: number
  signals: Signals
  /** An agent has ordered a copy to it, and its suspicion has not ended since. */
  isRepaired?: boolean
  /** Since when its agent has called it current although it lacks a write. */
  staleVerdictSinceMs?: number | undefined
  /** A write that hung had reached its disk before that failed. It waits for the acknowledgement until the writer writes or is lost. */
  hasPendingWrite?: boolean
  /** Since its promotion. By DRBD's source, the first write reaches no disk until every connected peer has answered a ping. */
  hasWritten?: boolean
  /** The write that hangs has reached it. */
  hasHangingWrite?: boolean
  /** A resync has overwritten that write since. The writer has its acknowledgement, so it neither sends nor marks it again. */
  hasUndoneWrite?: boolean
  /** Its resync will end without some blocks, which nothing marks. */
  isCutShort?: boolean
  /** Its resync has ended before it reached the writer, so it still shows this data generation. */
  formerClaim?: Write | undefined
  /** Its next resync copies every block. */
  isCopyDue?: boolean
  /** That is because it got a new disk while a peer was Primary. */
  replacedInUse?: 'diskReplaced' | 'diskReplacedAlone' | undefined
  /** Its resync has begun, from this peer. */
  resyncsFrom?: number | undefined
  /** The data generation of its last source. The target of a full copy shares it. */
  sourceClaim?: Write | undefined
  /** On a new disk, until a resync ends: no write came between the two disks, so all replicas were in the old one's data generation. */
  oldGeneration?: 'offered' | 'taken' | undefined
  /** Since when its source has resynced another target too, beside a writer on another node. */
  overlapsSinceMs?: number | undefined
  /** When its resync was last found paused. */
  pausedAtMs?: number | undefined
  /** It has become UpToDate before the writer knew, so the next write misses it. */
  missesNextWrite?: boolean
  /** The other Primary has lost a replica, and so begins a generation. The model's other writes begin none on real DRBD. */
  mayMissGeneration?: boolean
  /** It has the generation of a stale Primary, so DRBD resyncs the other replicas from it after that write. */
  isTakenForNewest?: boolean
  /** That write then hangs, because this replica never confirms the writer's new generation. */
  holdsNextWrite?: boolean
  /** Seen on DRBD 9.3.3: its resync has ended as Outdated, and it gets no writes until a copy or a reconnect. */
  isLeftOutdated?: boolean
  /** The source of a full copy. If the resync is interrupted, it continues from any other. */
  syncSource?: number | undefined
  /**
   * On a diskless writer. `due`: it lost a replica while it had another. `lost`: it has begun one that no complete replica has.
   * `cancelled`: a replica has returned since, so it keeps its generation even for one that is still away.
   */
  newGeneration?: 'due' | 'lost' | 'cancelled' | undefined
  /** On a diskless node: `none` from its boot until it meets an UpToDate replica, and then that one's generation if it is outdated. */
  exposed?: 'none' | Pick<MeshSide, 'claim'> | undefined
  /** `allow-two-primaries`, while its satellite is offline and has missed a change. */
  staleTwoPrimaries?: boolean | undefined
  /** `read-balancing=prefer-remote`. */
  prefersRemote?: boolean
  /** `auto-promote=no`. */
  isPromoteOff?: boolean
  hasQuorumOption: boolean
  /** Its agent has set `on-no-quorum=io-error`. */
  failsWithoutQuorum?: boolean
  /** When DRBD comes up; Infinity while the node boots. */
  upAtMs: number
  isUp: boolean
  ends: MeshEnd[]
}

export interface Mesh extends WriteHistory {
  readonly vm: number
  /** Its DRBD resource. */
  readonly name: string
  readonly minor: number
  /** Where its VM is started first. */
  readonly home: number
  /** All nodes of the cluster: each may use the volume. */
  readonly nodes: readonly number[]
  /** As configured. Every adjustment restores it. */
  readonly isFreezeMode: boolean
  /** Whether the connection between two nodes is configured with freeze mode. */
  readonly hasFencing: (a: number, b: number) => boolean
  readonly hasQuorum: boolean
  /** DRBD has the faults that the order of reconnects can cause. */
  readonly hasReconnectRaces?: boolean | undefined
  /**
   * Seen on DRBD 9.3.5: a diskless writer that regains one replica outdates those that are connected to it, and stays frozen for them.
   * Two Consistent replicas keep their marks when they meet, and others copy them (mesh-reconciliation.ts).
   */
  readonly hasNewHandshake?: boolean | undefined
  sides: MeshSide[]
  isMigrating: boolean
  /** What LINSTOR last applied. */
  adjusted: Pick<Mesh, 'sides' | 'isMigrating'>
  /** Counts DRBD events, on which agents read again. */
  changes: number
  /** Numbers the signals of all its sides. */
  lastSignal: number
  /** The marked blocks that agents have had copied. */
  copiedBlocks: number
  /** The resyncs that a stale bitmap UUID has turned into full copies. */
  needlessCopies?: number
  /** DRBD let a writer continue alone or start from old data, so the replicas may have diverged. */
  hasWrittenAlone: boolean
  /** The next Outdated replica that meets a frozen Primary is skipped by it. */
  isRaceDue: boolean
  /** The newest write, if it was acknowledged after DRBD had thawed a Primary whose own disk is not current. */
  thawedWrite?: Write | undefined
  /** Since when a suspect replica has waited for its repair. */
  suspectSinceMs?: number | undefined
  /** Since when its replicas have differed without an alarm. Infinity once the observer has judged that. */
  unreportedSinceMs?: number | undefined
  /** The newest write that existed only on a replica which LINSTOR evicted and replaced. */
  evictedHead?: Write | undefined
  /** Nodes that `linstor node lost` has removed from it. That is no proof that they have stopped. */
  lostNodes?: readonly number[]
}

export interface MeshLayout {
  readonly home: number
  readonly replicas: readonly number[]
  readonly tieBreaker: number | undefined
}

export const newEnd = (
  { hasFencing }: Pick<Mesh, 'hasFencing'>,
  node: number,
  peer: number,
  connection: MeshEnd['connection'],
): MeshEnd => ({
  peer,
  connection,
  isLocked: hasFencing(node, peer),
  isBlocked: false,
  isBlockSaved: false,
  isPeerPrimary: false,
  isPeerOutdated: false,
  isPeerIncomplete: false,
  isUnread: false,
  marks: 0,
  isPassedOver: false,
  signals: {},
  isSkipped: false,
  skippedAtMs: 0,
  splitAtMs: Infinity,
  isGivenUpBy: undefined,
  silentSinceMs: Infinity,
  losses: 0,
  peerResyncs: 0,
})

export const newMeshSide = (node: number, part: MeshSide['part'], disk: MeshDisk, hasQuorumOption: boolean): MeshSide => ({
  node,
  part,
  disk,
  head: undefined,
  claim: undefined,
  isGapHidden: false,
  isPrimary: false,
  isFrozen: false,
  isSuspended: false,
  isFrozenInVain: false,
  isThawedAlone: false,
  isHanging: false,
  isAsking: false,
  withoutNetworkUntilMs: undefined,
  resyncs: 0,
  signals: {},
  syncedAtMs: 0,
  hasQuorumOption,
  upAtMs: 0,
  isUp: true,
  ends: [],
})

/** LINSTOR configures no connection between two diskless nodes. */
export const arePeers = (a: MeshSide, b: MeshSide): boolean => a !== b && (a.part === 'replica' || b.part === 'replica')

export function createMesh(
  identity: Pick<Mesh, 'vm' | 'name' | 'minor'>,
  { home, replicas, tieBreaker }: MeshLayout,
  nodes: readonly number[],
  options: Pick<Mesh, 'isFreezeMode' | 'hasFencing' | 'hasQuorum' | 'hasReconnectRaces' | 'hasNewHandshake'>,
): Mesh {
  const users = [home].filter((node) => !replicas.includes(node) && node !== tieBreaker)
  const sides = [
    ...replicas.map((node) => newMeshSide(node, 'replica', 'UpToDate', options.hasQuorum)),
    ...(tieBreaker === undefined ? [] : [newMeshSide(tieBreaker, 'tie-breaker', 'Diskless', options.hasQuorum)]),
    ...users.map((node) => newMeshSide(node, 'user', 'Diskless', options.hasQuorum)),
  ]
  for (const side of sides)
    side.ends = sides.filter((one) => arePeers(one, side)).map(({ node }) => newEnd(options, side.node, node, 'Connected'))
  const history = { acknowledged: undefined, binding: undefined, shared: undefined, aloneWrites: [] }
  return {
    ...identity,
    home,
    nodes,
    ...options,
    sides,
    isMigrating: false,
    adjusted: { sides, isMigrating: false },
    changes: 0,
    lastSignal: 0,
    copiedBlocks: 0,
    hasWrittenAlone: false,
    isRaceDue: false,
    ...history,
  }
}

export const meshSideOn = ({ sides }: Mesh, node: number): MeshSide | undefined => sides.find((side) => side.node === node)

export const endTo = ({ ends }: MeshSide, peer: number): MeshEnd | undefined => ends.find((end) => end.peer === peer)

/** The peer at the other end, while both ends are connected. */
export function linkedPeer(mesh: Mesh, side: MeshSide, end: MeshEnd): MeshSide | undefined {
  if (end.connection !== 'Connected') return undefined
  const peer = meshSideOn(mesh, end.peer)
  return peer && endTo(peer, side.node)?.connection === 'Connected' ? peer : undefined
}

export const linkedPeers = (mesh: Mesh, side: MeshSide): readonly MeshSide[] =>
  side.ends.flatMap((end) => linkedPeer(mesh, side, end) ?? [])

export const absentReplicas = (mesh: Mesh, side: MeshSide): readonly MeshEnd[] =>
  side.ends.filter(({ peer, connection }) => connection !== 'Connected' && meshSideOn(mesh, peer)?.part === 'replica')

/** A peer that has lost power shows its last state until its connection times out. */
export const looksUpToDate = (peer: MeshSide | undefined): boolean =>
  peer?.disk === 'UpToDate' || (peer?.disk === 'Consistent' && !peer.isUp)

export const allowsTwoPrimaries = (mesh: Mesh, side: MeshSide): boolean => side.staleTwoPrimaries ?? mesh.isMigrating

/** What the agent of this side would recognize in `drbdsetup events2`. */
export function signal(mesh: Mesh, side: MeshSide, kind: keyof Signals): void {
  mesh.changes += 1
  mesh.lastSignal += 1
  side.signals = { ...side.signals, [kind]: mesh.lastSignal, last: mesh.lastSignal }
}

export function signalOn(mesh: Mesh, side: MeshSide, end: MeshEnd, kind: keyof PeerSignals): void {
  signal(mesh, side, 'last')
  end.signals = { ...end.signals, [kind]: mesh.lastSignal }
}

/** The replica lacks a write of the generation that DRBD says it has. */
export const hasGap = ({ head, claim }: MeshSide): boolean => !contains(head, claim)

export const isStalled = ({ ends }: MeshSide): boolean => ends.some((end) => end.stallsResync === true && end.connection === 'Connected')

export const hasBlockedTurn = ({ ends }: MeshSide): boolean => ends.some((end) => end.keepsTurn === true && end.connection === 'Connected')

/** A diskless writer reads from it, so its data cannot be replaced. */
export const isReadByWriter = (mesh: Mesh, side: MeshSide): boolean =>
  side.disk === 'UpToDate' &&
  !side.isPrimary &&
  linkedPeers(mesh, side).some((peer) => peer.isPrimary && peer.disk === 'Diskless' && endTo(peer, side.node)?.isUnread !== true)

/** Seen on DRBD 9.3.3: a diskless node calls a replica of another generation Consistent, until a handshake finds that one UpToDate. */
export const mistrusts = ({ exposed }: MeshSide, peer: MeshSide | undefined): boolean =>
  typeof exposed === 'object' && peer?.disk === 'UpToDate' && peer.claim !== exposed.claim

/** From which disk this side reads: its own, or that of a peer. */
export function feedOf(mesh: Mesh, side: MeshSide): MeshSide | undefined {
  if (side.disk === 'UpToDate') return side
  for (const end of side.ends) {
    const peer = end.isSkipped || end.isUnread ? undefined : linkedPeer(mesh, side, end)
    if (peer?.disk === 'UpToDate' && !mistrusts(side, peer)) return peer
  }
  return undefined
}

/** Whether DRBD believes that this side can read. It may not have noticed a loss yet. */
export const hasDataAccess = (mesh: Mesh, side: MeshSide): boolean =>
  side.disk === 'UpToDate' ||
  side.ends.some(
    (end) => end.connection === 'Connected' && !end.isUnread && (linkedPeer(mesh, side, end)?.disk ?? 'UpToDate') === 'UpToDate',
  )

/** A source that is gone counts until DRBD has noticed that. */
const hasLostLastSource = (mesh: Mesh, side: MeshSide): boolean =>
  feedOf(mesh, side) === undefined &&
  !side.ends.some((end) => end.connection === 'Connected' && !end.isUnread && !linkedPeer(mesh, side, end))

export const stateOf = (mesh: Mesh, side: MeshSide): string =>
  side.ends.map((end) => `${end.connection} ${end.losses} ${linkedPeer(mesh, side, end)?.disk}`).join()

/**
 * Freeze mode does not wait for an Outdated replica, but the writer is suspended if it reads no other. Seen on DRBD 9.3.3: that ends only at
 * a change of state.
 */
export const awaitsOutdatedReplica = (mesh: Mesh, side: MeshSide): boolean =>
  mesh.hasReconnectRaces === true &&
  side.isPrimary &&
  side.hasNoReads !== true &&
  // `resume-io` has ended the suspension, and only another loss of data would begin one.
  side.hasDroppedWrite !== true &&
  side.ends.some(({ isPeerOutdated, isLocked }) => isPeerOutdated && isLocked) &&
  (hasLostLastSource(mesh, side) || (side.suspendedIn !== undefined && side.suspendedIn === stateOf(mesh, side)))

/** A writer without a complete disk has noticed the loss of its last source, and a write hangs. */
export const hasStrandedWrite = (mesh: Mesh, side: MeshSide): boolean =>
  side.isHanging &&
  (side.part !== 'replica' || (side.isHangingOnTarget === true && side.disk === 'Inconsistent')) &&
  side.ends.some((end) => end.isLocked && end.connection !== 'Connected') &&
  !side.ends.some((end) => end.connection === 'Connected' && meshSideOn(mesh, end.peer)?.disk === 'UpToDate')

/** Seen on DRBD 9.3.3: a write that can reach only resync targets is acknowledged at the reconnect, and the resync overwrites it. */
export function hasDoomedWrite(mesh: Mesh, side: MeshSide): boolean {
  if (side.hasDroppedWrite === true) return true
  if (side.part === 'replica') return hasStrandedWrite(mesh, side)
  const isLostTarget = (peer: number): boolean =>
    endTo(side, peer)?.connection !== 'Connected' && meshSideOn(mesh, peer)?.disk === 'Inconsistent'
  return side.isHanging && side.isFrozen && side.hangsAt?.every(isLostTarget) === true
}

/** Seen on DRBD 9.3.3: the write hangs until a replica is lost or stops being UpToDate, and no mark shows it. */
export function awaitsConfirmation(mesh: Mesh, side: MeshSide): boolean {
  if (!side.isPrimary || side.disk !== 'Diskless' || side.isFrozen) return false
  const replicas = linkedPeers(mesh, side).filter(({ disk }) => disk === 'UpToDate')
  return replicas.length > 1 && replicas.some((one) => one.missesNextWrite === true && one.holdsNextWrite === true)
}

/** Counts replicas. Diskless nodes break an exact tie. */
export function hasQuorum(mesh: Mesh, side: MeshSide): boolean {
  if (!side.hasQuorumOption || side.ends.every(({ connection }) => connection === 'Connected')) return true
  const isHere = ({ node }: MeshSide): boolean => node === side.node || endTo(side, node)?.connection === 'Connected'
  const isMost = (sides: readonly MeshSide[], isHalfEnough: boolean): boolean => {
    const here = 2 * sides.filter(isHere).length
    return here > sides.length || (isHalfEnough && here === sides.length)
  }
  const known = mesh.sides.filter((one) => one === side || endTo(side, one.node))
  const replicas = known.filter(({ part }) => part === 'replica')
  // Replicas that are known to be Outdated do not vote.
  if (replicas.some(isHere) && replicas.every((one) => isHere(one) || endTo(side, one.node)?.isPeerOutdated === true)) return true
  return (
    isMost(replicas, false) ||
    (isMost(replicas, true) &&
      isMost(
        known.filter(({ part }) => part !== 'replica'),
        false,
      ))
  )
}

function isPrimaryInReach(mesh: Mesh, side: MeshSide): boolean {
  const near = linkedPeers(mesh, side)
  return near.some((peer) => peer.isPrimary || linkedPeers(mesh, peer).some((far) => far !== side && far.isPrimary))
}

/** Seen on DRBD 9.3.3: such a replica shows its disk as Consistent until that resync or connection ends, or a Primary connects. */
export const staysConsistent = (side: MeshSide | undefined): boolean =>
  side?.disk === 'UpToDate' && side.ends.some(({ owesReconciliation }) => owesReconciliation !== undefined)

/** Whether DRBD allows opening the volume for writing. */
export function mayOpenMesh(mesh: Mesh, node: number): boolean {
  const side = meshSideOn(mesh, node)
  if (!side?.isUp || side.isAsking || side.isPromoteOff === true || !hasQuorum(mesh, side)) return false
  if (staysConsistent(side.disk === 'UpToDate' ? side : feedOf(mesh, side))) return false
  if (side.ends.some((end) => end.connection !== 'Connected' && end.isLocked && !end.isPeerOutdated)) return false
  // DRBD promotes a Consistent disk only by giving up a peer that is away.
  const isPromotable = side.disk === 'Consistent' && side.ends.some(({ connection }) => connection !== 'Connected')
  const isFed = side.disk === 'Diskless' || side.disk === 'Inconsistent'
  const hasData = side.disk === 'UpToDate' || isPromotable || (isFed && feedOf(mesh, side) !== undefined)
  return hasData && (mesh.isMigrating || !isPrimaryInReach(mesh, side))
}

/** Seen on DRBD 9.3.3: when a Consistent disk becomes UpToDate, its connected peers of that generation follow. */
export function raiseWithPeers(mesh: Mesh, side: MeshSide, passes = (_a: number, _b: number): boolean => true): void {
  side.disk = 'UpToDate'
  const peers = linkedPeers(mesh, side)
  // They follow only a stable node, and one beside a Primary is not.
  if (!side.isPrimary && peers.some(({ isPrimary }) => isPrimary)) return
  for (const peer of peers)
    if (peer.disk === 'Consistent' && peer.claim === side.claim && passes(side.node, peer.node)) raiseWithPeers(mesh, peer, passes)
}

export function openMesh(mesh: Mesh, node: number): void {
  const side = meshSideOn(mesh, node)
  if (!side) return
  mesh.changes += 1
  side.isPrimary = true
  side.hasWritten = false
  side.leftOut = undefined
  side.mirrors = undefined
  side.isGenerationOpen = mesh.hasReconnectRaces === true && side.part !== 'replica'
  if (side.disk === 'Consistent' && mesh.hasReconnectRaces === true) for (const end of side.ends) end.isFragile = end.isPeerIncomplete
  if (side.disk === 'Consistent') raiseWithPeers(mesh, side)
  if (side.disk === 'Diskless') side.claim = feedOf(mesh, side)?.claim
  side.exposed = undefined
  // By DRBD's source, a diskless node follows the new generations of a replica that it trusts.
  const feed = feedOf(mesh, side)
  if (feed)
    for (const peer of linkedPeers(mesh, feed)) if (typeof peer.exposed === 'object' && !mistrusts(peer, feed)) peer.exposed = undefined
}

/** @param reaches the peers that learn of the demotion at once, even if this node is off before their next turn */
export function closeMesh(mesh: Mesh, node: number, reaches = (_peer: number): boolean => false): void {
  const side = meshSideOn(mesh, node)
  if (!side) return
  for (const peer of linkedPeers(mesh, side)) {
    const end = reaches(peer.node) ? endTo(peer, node) : undefined
    if (end) end.isPeerPrimary = false
  }
  if (side.isPrimary) for (const one of [side, ...linkedPeers(mesh, side)]) signal(mesh, one, 'demoted')
  for (const peer of linkedPeers(mesh, side)) peer.hasSeenDemotion ||= side.isPrimary && reaches(peer.node)
  mesh.changes += 1
  side.isPrimary = side.mayMissGeneration = false
  side.isFrozen = false
  side.isHanging = side.hasDroppedWrite = false
  side.suspendedIn = undefined
}

/** Whether a write would be acknowledged now. */
export function isMeshWritable(mesh: Mesh, node: number): boolean {
  const side = meshSideOn(mesh, node)
  if (!side?.isPrimary || side.isFrozen || side.isSuspended || !hasQuorum(mesh, side) || !feedOf(mesh, side)) return false
  return !side.ends.some((end) => end.isLocked && end.connection === 'Connected' && !linkedPeer(mesh, side, end))
}

interface Wire {
  readonly passes: (a: number, b: number) => boolean
  /** The peer's node is fenced now, in truth, and the writer's is not. */
  readonly isLostFor: (peer: number) => boolean
  readonly nowMs: number
}

/** A writer on this node writes once, if the kernels let it. @returns whether it was acknowledged. */
export function writeToMesh(mesh: Mesh, node: number, { passes, isLostFor, nowMs }: Wire): boolean {
  const side = meshSideOn(mesh, node)
  if (!side?.isPrimary || side.isFrozen || side.isSuspended || !hasQuorum(mesh, side) || awaitsConfirmation(mesh, side)) return false
  if (awaitsOutdatedReplica(mesh, side)) return false
  for (const one of mesh.sides) if (one.head === side.claim) one.isGapUnmarked = one.unmarkedAt = undefined
  let skipped: MeshSide[] = []
  let mirrors: MeshSide[] = []
  for (const end of side.ends) {
    if (end.connection !== 'Connected') continue
    const peer = passes(node, end.peer) ? linkedPeer(mesh, side, end) : undefined
    if (!peer?.isUp) {
      if (!side.isHanging) {
        side.hangsAt = side.ends.filter(({ connection }) => connection === 'Connected').map((one) => one.peer)
        const receivers = [side, ...linkedPeers(mesh, side).filter(({ disk }) => disk !== 'Diskless')]
        for (const one of mesh.sides) {
          one.hasHangingWrite = receivers.includes(one) && one.isUp && passes(node, one.node)
          one.hasUndoneWrite = false
        }
        if (side.disk !== 'UpToDate') side.mirrors = side.hangsAt.filter((one) => looksUpToDate(meshSideOn(mesh, one)))
      }
      side.isHanging = true
      side.isHangingOnTarget = side.disk === 'Inconsistent'
      return false
    }
    // Seen on DRBD 9.3.3: a writer with a disk sends nothing to a Consistent replica, and keeps it in its generation.
    const isUndecided =
      mesh.hasReconnectRaces === true && peer.disk === 'Consistent' && side.disk === 'UpToDate' && peer.claim === side.claim
    if (peer.isLeftOutdated === true || isUndecided) skipped.push(peer)
    else if (peer.disk === 'UpToDate') (end.isSkipped || peer.missesNextWrite === true ? skipped : mirrors).push(peer)
  }
  const forgotten = forgottenPeers(mesh, side)
  if (side.disk === 'Diskless') for (const one of forgotten) one.missedAtMs ??= nowMs
  skipped.push(...forgotten)
  // It is sent to some replica.
  if (mirrors.length === 0 && side.disk !== 'UpToDate') mirrors = skipped.filter((one) => one.missesNextWrite === true).slice(0, 1)
  skipped = skipped.filter((one) => !mirrors.includes(one))
  for (const one of skipped) if (one.missesNextWrite === true) one.missedAtMs ??= nowMs
  const undone = side.isHanging && mirrors.some((one) => one.hasUndoneWrite !== true) ? mirrors.filter((one) => one.hasUndoneWrite) : []
  for (const one of undone) Object.assign(one, { missedAtMs: one.missedAtMs ?? nowMs, isGapHidden: true, isGapUnmarked: true })
  mirrors = mirrors.filter((one) => !undone.includes(one))
  skipped.push(...undone)
  for (const one of mesh.sides) one.missesNextWrite = one.hasPendingWrite = one.hasHangingWrite = one.hasUndoneWrite = false
  const absent = side.ends.filter(({ connection, peer }) => connection !== 'Connected' && side.mirrors?.includes(peer))
  if (side.newGeneration === 'cancelled' && absent.length > 0) side.leftOut ??= absent.map(({ peer }) => peer)
  if (side.leftOut !== undefined && mirrors.length > 0) {
    const pendingAt = mirrors.filter(({ node: one }) => side.mirrors?.includes(one))
    const due = mesh.sides.filter((one) => side.leftOut?.includes(one.node) || mirrors.includes(one))
    if (side.isHanging && pendingAt.length > 0) mirrors = pendingAt
    const missed = due.filter((one) => !mirrors.includes(one) && one.claim === side.claim)
    for (const one of missed) one.missedAtMs ??= nowMs
    skipped.push(...missed)
    side.leftOut = side.leftOut.filter((one) => endTo(side, one)?.connection !== 'Connected')
  }
  // A write that continued the history of a replica with a gap would make the observer forget the missing writes.
  const base = side.disk === 'UpToDate' ? side : (mirrors.find(({ head }) => head === mesh.acknowledged) ?? mirrors[0])
  if (!base) return false
  const before = base.head
  // The new write is deeper than every replica's head.
  const depth = 1 + [base, ...mirrors].reduce((most, { head, claim }) => Math.max(most, head?.depth ?? 0, claim?.depth ?? 0), 0)
  const written: Write = { depth, before }
  // Generations advance even when a replica's content has a gap.
  const claim: Write = base.head === base.claim ? written : { depth: written.depth, before: base.claim, of: written }
  const targets = base === side ? [side, ...mirrors] : mirrors
  const isPassedOver = ({ peer }: MeshEnd): boolean => ![...targets, ...undone].some((one) => one.node === peer)
  for (const end of side.ends) if (isPassedOver(end)) passOver(mesh, side, end)
  for (const target of targets) {
    for (const end of target.ends) {
      if (end.peer === node) end.awaitsPeerAck = true
      else if (isPassedOver(end) && marksFor(mesh, end)) end.marks += 1
    }
    // An earlier gap remains.
    target.head = target.head === before ? written : { depth: written.depth, before: target.head, of: written }
    target.claim = claim
  }
  // Skipped replicas adopt the new generation without its data.
  for (const target of skipped) target.claim = claim
  side.claim = claim
  if (base !== side) side.mirrors = mirrors.map((one) => one.node)
  // The diskless target of a migration learns the generation from its replicas.
  if (mesh.isMigrating)
    for (const other of mesh.sides)
      if (other.isPrimary && other.disk === 'Diskless' && feedOf(mesh, other)?.claim === claim) other.claim = claim
  side.isHanging = false
  side.hasWritten = true
  side.isGenerationOpen = false
  side.newGeneration = undefined
  acknowledge(mesh, side, written, isLostFor, nowMs)
  return true
}

/**
 * Seen on DRBD 9.3.3: a writer begins no new generation for a peer whose resync from a third node has ended unseen. A writer with a disk
 * had lost that peer as Outdated, and a diskless one as Inconsistent.
 */
function forgottenPeers(mesh: Mesh, writer: MeshSide): readonly MeshSide[] {
  if (mesh.hasReconnectRaces !== true) return []
  const away = absentReplicas(mesh, writer).filter(
    (end) => end.isPeerOutdated && (writer.disk === 'UpToDate' ? end.isPassedOver : end.isPeerIncomplete),
  )
  return away.flatMap(({ peer }) => meshSideOn(mesh, peer) ?? []).filter(({ disk, claim }) => disk === 'UpToDate' && claim === writer.claim)
}

/** A connected resync target gets the write, although the model gives it its content only at the end. */
function marksFor(mesh: Mesh, { peer, connection }: MeshEnd): boolean {
  const other = meshSideOn(mesh, peer)
  return other?.part === 'replica' && (connection !== 'Connected' || (other.disk !== 'Inconsistent' && other.disk !== 'Diskless'))
}

function passOver(mesh: Mesh, writer: MeshSide, end: MeshEnd): void {
  end.isPassedOver = true
  if (end.signals.returnedInTime === undefined) return
  end.signals = { ...end.signals, returnedInTime: undefined }
  signal(mesh, writer, 'last')
}

function acknowledge(mesh: Mesh, side: MeshSide, written: Write, isLostFor: (node: number) => boolean, nowMs: number): void {
  const away = mesh.sides.filter((one) => one.part === 'replica' && (endTo(side, one.node)?.connection ?? 'Connected') !== 'Connected')
  if (side.isThawedAlone) mesh.hasWrittenAlone = true
  else mesh.acknowledged = written
  mesh.thawedWrite = side.isThawedAlone ? written : undefined
  if (away.length === 0) mesh.shared = written
  if (away.every(({ node }) => isLostFor(node))) {
    mesh.binding = written
    mesh.aloneWrites = []
    return
  }
  keepAloneWrite(mesh, written, nowMs)
}
