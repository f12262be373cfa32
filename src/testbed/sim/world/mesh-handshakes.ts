/** How two simulated DRBD kernels connect, and choose the direction of a resync. */
import {
  allowsTwoPrimaries,
  awaitsOutdatedReplica,
  endTo,
  feedOf,
  hasGap,
  isReadByWriter,
  hasDoomedWrite,
  linkedPeer,
  linkedPeers,
  looksUpToDate,
  type Mesh,
  type MeshEnd,
  type MeshSide,
  meshSideOn,
  mistrusts,
  signal,
  signalOn,
} from './mesh.ts'
import { announceRise, isDetached, resyncSources } from './mesh-disks.ts'
import type { MeshEvents } from './mesh-events.ts'
import { clearMarks, saveMarks } from './mesh-losses.ts'
import { beginReconciliation } from './mesh-reconciliation.ts'
import { contains, startGeneration } from './writes.ts'

export function meet(mesh: Mesh, a: MeshSide, b: MeshSide, events: MeshEvents): void {
  const atA = endTo(a, b.node)
  const atB = endTo(b, a.node)
  if (atA?.connection !== 'Connecting' || atB?.connection !== 'Connecting' || !events.passes(a.node, b.node)) return
  if (atA.isBlocked || atB.isBlocked || !events.isConnectDue() || isDeclined(mesh, a, b) || isDeclined(mesh, b, a)) return
  for (const side of [a, b]) if (isConsistentSource(side === a ? b : a)) beginGeneration(mesh, side)
  if (allowsTwoPrimaries(mesh, a) !== allowsTwoPrimaries(mesh, b) || refuses(mesh, a, b) || refuses(mesh, b, a)) {
    if (atA.declinesIfBehind === true || atB.declinesIfBehind === true) return
    for (const end of [atA, atB]) end.connection = 'StandAlone'
    mesh.changes += 1
    return
  }
  atA.isHalfOpen = failsToCommit(mesh, a, b)
  atB.isHalfOpen = failsToCommit(mesh, b, a)
  if (atA.isHalfOpen || atB.isHalfOpen) {
    Object.assign(atA.isHalfOpen ? atB : atA, { connection: 'Connected', silentSinceMs: Infinity })
    mesh.changes += 1
    return
  }
  if (passesOnOldGeneration(mesh, a, b) || passesOnOldGeneration(mesh, b, a)) return
  for (const side of [a, b]) undoResync(mesh, side, side === a ? b : a, events)
  const isOfDisks = a.disk !== 'Diskless' && b.disk !== 'Diskless'
  if (isOfDisks ? !joinDisks(mesh, a, b, events) : !fits(mesh, a, b) || !fits(mesh, b, a)) return
  mesh.changes += 1
  const suspended = [a, b].filter((side) => side.isFrozen || awaitsOutdatedReplica(mesh, side))
  for (const side of [a, b]) resendToTarget(mesh, side, side === a ? b : a, events)
  for (const side of [a, b]) raiseTarget(mesh, side, side === a ? b : a, events)
  for (const side of [a, b]) mistakeNewDisk(mesh, side, side === a ? b : a, events)
  if (!atA.isPeerOutdated) meetAsWriter(mesh, a, b)
  if (!atB.isPeerOutdated) meetAsWriter(mesh, b, a)
  for (const side of [a, b]) side.isLeftOutdated = side.hasJustLostWriter = false
  for (const side of [a, b]) saveMarks(side)
  for (const end of [...a.ends, ...b.ends]) end.hasLostWriterFirst = false
  if (isOfDisks) for (const side of [a, b]) reconcile(mesh, side, side === a ? b : a, events)
  for (const side of [a, b]) takeOldSource(mesh, side, side === a ? b : a, events)
  for (const side of [a, b]) keepGeneration(mesh, side)
  for (const end of [atA, atB]) {
    end.connection = 'Connected'
    end.silentSinceMs = Infinity
    end.isPeerOutdated = false
    end.isPeerPrimary = meshSideOn(mesh, end.peer)?.isPrimary === true
    end.isPeerIncomplete = meshSideOn(mesh, end.peer)?.disk === 'Inconsistent'
    end.isSkipped = false
    end.isStranded = false
    end.isFragile = false
    end.hasMissedGeneration = false
    end.keepsTurn = end.stallsResync = false
    end.owesReconciliation = undefined
    end.splitAtMs = Infinity
    end.isGivenUpBy = undefined
  }
  for (const [side, other, end] of [
    [a, b, atA],
    [b, a, atB],
  ] as const) {
    if (isOfDisks && ![side.disk, other.disk].includes('Inconsistent')) signalOn(mesh, side, end, 'metWithoutResync')
    if (other.part === 'replica') signal(mesh, side, 'disturbed')
    if (mistrusts(side, other)) side.exposed = undefined
    const isRaised = other.disk === 'Outdated' && side.isPrimary && side.disk === 'Diskless'
    if (isRaised) raise(mesh, side, other, events)
    const isRacing = side.isPrimary && side.isFrozen && other.disk === 'Outdated' && other.claim === side.claim
    if (isOfDisks && isRacing) {
      end.isSkipped = mesh.isRaceDue || events.isRaceLost()
      end.skippedAtMs = events.nowMs
      mesh.isRaceDue = false
    }
    const isCompared = other.disk === 'Consistent' && side.part === 'replica' && !waitsForReplica(mesh, other)
    if (end.isSkipped || isCompared) other.disk = isCompared && hasNewerPeer(mesh, other) ? 'Outdated' : 'UpToDate'
    // A diskless writer accepts only a replica of its own generation, which is therefore the newest. A resync target accepts any.
    if ((other.disk === 'Outdated' || other.disk === 'Consistent') && side.isPrimary && side.disk !== 'Inconsistent')
      other.disk = 'UpToDate'
    const isInTime = side.isPrimary && suspended.includes(side) && other.disk === 'UpToDate' && !end.isSkipped && !end.isPassedOver
    if (isInTime && other.missesNextWrite !== true) signalOn(mesh, side, end, 'returnedInTime')
  }
}

/**
 * Seen on DRBD 9.3.3: a replica that has lost the diskless writer has marked its recent writes. The other one outdates itself for a resync
 * of those, which never begins.
 */
function reconcile(mesh: Mesh, side: MeshSide, other: MeshSide, events: MeshEvents): void {
  if (side.disk !== 'UpToDate' || other.disk !== 'UpToDate' || side.claim !== other.claim) return
  const writer = linkedPeers(mesh, side).find(({ isPrimary, part }) => isPrimary && part !== 'replica')
  // A writer that has resumed without it has begun a new generation, although the model shows that only with the next write.
  const isWaiting = writer !== undefined && (writer.isFrozen || endTo(writer, other.node)?.connection === 'Connected')
  const lost = isWaiting ? endTo(other, writer.node) : undefined
  if (lost?.isPeerPrimary !== true || lost.connection === 'Connected' || !events.isReconciled()) return
  side.disk = 'Outdated'
  side.isLeftOutdated = true
}

/**
 * Seen on DRBD 9.3.3: a paused target shows its old data generation, so it resyncs from an older replica that connects. That overwrites
 * the writes that it gets meanwhile. If the writer connects later, it aborts that resync, which can then keep its turn.
 */
function takeOldSource(mesh: Mesh, target: MeshSide, peer: MeshSide, { nowMs }: MeshEvents): void {
  const end = endTo(target, peer.node)
  if (mesh.hasReconnectRaces !== true || target.disk !== 'Inconsistent' || !end) return
  for (const one of peer.isPrimary ? oldSources(mesh, target) : []) Object.assign(one, { isOldSource: false, keepsTurn: true })
  const isPaused = hasNewerPeer(mesh, target) && resyncSources(mesh, target).length === 0
  end.isOldSource = isPaused && isStale(peer) && peer.claim === target.claim
  if (!end.isOldSource) return
  peer.disk = 'Outdated'
  if (linkedPeers(mesh, target).some(({ isPrimary }) => isPrimary)) Object.assign(target, { isCutShort: true, missedAtMs: nowMs })
}

/**
 * Seen on DRBD 9.3.5: a replica that is newer than the target's former generation overwrites what that has just received. The writer's
 * handshake aborts that, and can erase the marks of those blocks.
 */
function undoResync(mesh: Mesh, target: MeshSide, peer: MeshSide, { nowMs }: MeshEvents): void {
  const { formerClaim } = target
  if (mesh.hasReconnectRaces !== true || !formerClaim || target.disk !== 'Outdated' || !isStale(peer)) return
  const source = resyncSources(mesh, target)[0]
  if (!source || contains(formerClaim, peer.claim) || contains(peer.claim, target.claim)) return
  Object.assign(target, { disk: 'Inconsistent', head: peer.head, missedAtMs: nowMs })
  eraseMarks(mesh, target, source, nowMs)
}

export const oldSources = (mesh: Mesh, target: MeshSide): readonly MeshEnd[] =>
  target.ends.filter(
    (end) => end.isOldSource === true && target.disk === 'Inconsistent' && linkedPeer(mesh, target, end)?.disk === 'Outdated',
  )

/**
 * Seen on DRBD 9.3.3: a diskless Primary that has missed a generation of the other Primary overlooks that when it reconnects. The replica
 * takes the older generation for a new one, and is Consistent for a moment. The Primary then closes the connection.
 */
function passesOnOldGeneration(mesh: Mesh, stale: MeshSide, replica: MeshSide): boolean {
  const end = endTo(stale, replica.node)
  if (mesh.hasReconnectRaces !== true || stale.mayMissGeneration !== true || stale.disk !== 'Diskless' || !end?.losses) return false
  const isBehind = replica.disk === 'UpToDate' && replica.claim !== stale.claim && contains(replica.claim, stale.claim)
  if (!isBehind || !linkedPeers(mesh, replica).some(({ isPrimary, part }) => isPrimary && part !== 'replica')) return false
  replica.missesNextWrite = replica.isTakenForNewest = true
  end.connection = 'StandAlone'
  signalOn(mesh, stale, end, 'closedWhileUp')
  return true
}

/** Seen on DRBD 9.3.3: the handshake shows a second Primary that this one does not reach, so it should outdate its disk, and cannot. */
const failsToCommit = (mesh: Mesh, side: MeshSide, replica: MeshSide): boolean =>
  mesh.hasReconnectRaces === true &&
  side.isPrimary &&
  side.disk === 'UpToDate' &&
  !replica.isPrimary &&
  linkedPeers(mesh, replica).some((other) => other.isPrimary && !linkedPeers(mesh, side).includes(other))

/** Seen on DRBD 9.3.3: the lower node ID begins a handshake. If that node is Primary, a second Primary with a disk declines it. */
const isDeclined = (mesh: Mesh, side: MeshSide, peer: MeshSide): boolean =>
  mesh.hasReconnectRaces === true &&
  side.isPrimary &&
  side.node < peer.node &&
  linkedPeers(mesh, side).some(({ isPrimary, disk }) => isPrimary && disk !== 'Diskless')

const isStale = ({ disk }: MeshSide): boolean => disk === 'Consistent' || disk === 'Outdated'

const isIncomplete = ({ disk }: MeshSide): boolean => disk === 'Inconsistent' || disk === 'Diskless'

/** Seen on DRBD 9.3.3: `Aborting Connect, can not thaw IO with an only Consistent peer`. */
const isConsistentSource = ({ ends }: MeshSide): boolean => ends.some(({ owesReconciliation }) => owesReconciliation === 'as a source')

/** Seen on DRBD 9.3.3: `Current UUID of peer does not match my exposed UUID`. */
function refuses(mesh: Mesh, writer: MeshSide, replica: MeshSide): boolean {
  if (writer.newGeneration === 'lost') return !isIncomplete(replica)
  const isBehind = writer.isPrimary && endTo(writer, replica.node)?.hasMissedGeneration === true && replica.disk === 'UpToDate'
  return isBehind && !linkedPeers(mesh, replica).some(({ disk }) => disk === 'UpToDate')
}

/** The return of an UpToDate replica cancels the new generation. So does that of an Outdated one, if the writer still has data. */
function meetAsWriter(mesh: Mesh, writer: MeshSide, peer: MeshSide): void {
  if (writer.newGeneration !== 'due' || peer.part !== 'replica') return
  if (isIncomplete(peer) || peer.disk === 'Consistent' || peer.isLeftOutdated === true) beginGeneration(mesh, writer)
  else if (peer.disk === 'Outdated' && peer.claim === writer.claim && feedOf(mesh, writer) === undefined) {
    // Seen on DRBD 9.3.3: that replica rises and takes the generation, so the complete ones are resynced from it.
    startGeneration([peer], peer)
    Object.assign(writer, { claim: peer.claim, newGeneration: undefined })
  } else writer.newGeneration = 'cancelled'
}

/** Seen on DRBD 9.3.3: a diskless writer begins a generation that is due, even if no complete replica is there to learn of it. */
export function beginGeneration(mesh: Mesh, writer: MeshSide): void {
  if (writer.newGeneration === 'due') writer.newGeneration = writer.isPrimary && feedOf(mesh, writer) === undefined ? 'lost' : undefined
}

/** Seen on DRBD 9.3.3: an Outdated replica of the writer's generation becomes UpToDate as it connects, and the writer learns that late. */
function raise(mesh: Mesh, writer: MeshSide, replica: MeshSide, events: MeshEvents): void {
  const end = endTo(replica, writer.node)
  if (end) signalOn(mesh, replica, end, 'raisedOwnDisk')
  announceRise(mesh, replica, writer)
  // A writer that has lost its last readable replica stays suspended until it knows.
  const isRead = ({ node }: MeshSide): boolean => endTo(writer, node)?.isUnread !== true || writer.hasNoReads === true
  replica.missesNextWrite ||=
    writer.isFrozen && mesh.sides.some((one) => one !== replica && one.disk === 'UpToDate' && isRead(one)) && events.isWriteMissed()
}

function resendToTarget(mesh: Mesh, writer: MeshSide, target: MeshSide, events: MeshEvents): void {
  if (writer.part === 'replica' || writer.hangsAt?.includes(target.node) !== true || !hasDoomedWrite(mesh, writer)) return
  events.erased(mesh, writer)
  writer.isHanging = false
}

/** Seen on DRBD 9.3.3: the target of a full copy that has lost its source becomes UpToDate as a diskless writer of its generation connects. */
function raiseTarget(mesh: Mesh, writer: MeshSide, target: MeshSide, events: MeshEvents): void {
  if (mesh.hasReconnectRaces !== true || !writer.isPrimary || writer.disk !== 'Diskless' || target.disk !== 'Inconsistent') return
  // One that only catches up is still in an older generation.
  const isInGeneration = target.claim === undefined && writer.claim !== undefined && target.sourceClaim === writer.claim
  if (!isInGeneration || linkedPeers(mesh, target).some(looksUpToDate)) return
  Object.assign(target, { disk: 'UpToDate', claim: writer.claim, isGapUnmarked: true, sourceClaim: undefined, syncSource: undefined })
  if (hasGap(target)) target.missedAtMs ??= events.nowMs
  raise(mesh, writer, target, events)
  signal(mesh, target, 'disturbed')
}

/** Seen on DRBD 9.3.3: a diskless writer that regains its first replica resumes without a new data generation. */
function keepGeneration(mesh: Mesh, side: MeshSide): void {
  if (!mesh.isFreezeMode || !side.isPrimary || side.part === 'replica' || feedOf(mesh, side) !== undefined) return
  side.leftOut = mesh.sides.filter(({ part, claim }) => part === 'replica' && claim === side.claim).map(({ node }) => node)
}

/** A Consistent disk does not adopt the new generation of a diskless writer. */
const hasNewerPeer = (mesh: Mesh, side: MeshSide): boolean =>
  linkedPeers(mesh, side).some(({ disk, claim }) => disk === 'UpToDate' && claim !== side.claim && contains(claim, side.claim))

/** In freeze mode, a disk stays Consistent while another replica is away or has lost its disk. Seen on DRBD 9.3.3. */
const waitsForReplica = (mesh: Mesh, side: MeshSide): boolean =>
  side.ends.some((end) => {
    const peer = meshSideOn(mesh, end.peer)
    return peer?.part === 'replica' && end.isLocked && !end.isPeerOutdated && (end.connection !== 'Connected' || isDetached(peer))
  })

/** A diskless writer refuses a replica that is older than its last write. */
function fits(mesh: Mesh, user: MeshSide, replica: MeshSide): boolean {
  if (user.disk !== 'Diskless' || !user.isPrimary || replica.disk === 'Diskless' || replica.disk === 'Inconsistent') return true
  if (replica.claim === user.claim) return true
  if (!mesh.isFreezeMode && contains(replica.claim, user.claim) && feedOf(mesh, user) === undefined) {
    // Its guest has had I/O errors meanwhile, and restarts.
    user.claim = replica.claim
    return true
  }
  const isBehind = contains(user.claim, replica.claim) && feedOf(mesh, user) !== undefined
  if (isBehind) replica.disk = 'Inconsistent'
  return isBehind
}

/** @returns whether they connect. */
function joinDisks(mesh: Mesh, a: MeshSide, b: MeshSide, events: MeshEvents): boolean {
  const target = targetOf(mesh, a, b, events)
  if (target === 'neither') return false
  for (const end of [endTo(a, b.node), endTo(b, a.node)]) {
    if (end?.hasStaleUuid === true && end.peer === target?.node) mesh.needlessCopies = (mesh.needlessCopies ?? 0) + 1
    if (end) end.hasStaleUuid = false
  }
  // Two resync targets keep their marks for the source.
  if (target === undefined && a.disk === 'Inconsistent') return true
  if (target === undefined) {
    if (beginReconciliation(mesh, a, b, events.nowMs)) return true
    for (const side of [a, b]) if (hasGap(side)) side.isGapHidden = true
    if (mesh.hasNewHandshake !== true || [a.disk, b.disk].some((disk) => disk !== 'Consistent')) clearMarks(mesh, a, b)
    return true
  }
  if (target.isPrimary && target.isHanging && (target.disk !== 'Inconsistent' || hasDoomedWrite(mesh, target))) {
    // Seen: the frozen Primary is thawed, its write acknowledged, and then erased. DRBD sends no write again if a resync begins.
    events.erased(mesh, target)
    target.isHanging = false
  }
  target.disk = 'Inconsistent'
  target.syncedAtMs = Math.max(target.syncedAtMs, events.nowMs + events.resyncMs())
  if (mesh.hasReconnectRaces === true) cutResyncShort(mesh, target, target === a ? b : a, events)
  return true
}

/** Seen on DRBD 9.3.3: a newer replica takes a resync target for a copy of its source, and sends only what that source lacks. */
function cutResyncShort(mesh: Mesh, target: MeshSide, newer: MeshSide, { nowMs }: MeshEvents): void {
  const source = resyncSources(mesh, target).find(({ node }) => node === target.resyncsFrom)
  // A Primary outdates the source first, which ends that resync.
  if (!source || newer.isPrimary || newer.claim === source.claim || !contains(newer.claim, source.claim)) return
  eraseMarks(mesh, target, newer, nowMs)
}

/**
 * Seen on DRBD 9.3.3: a new disk takes the data generation of the old one when its resync resumes. If a diskless writer then leaves a third
 * replica behind in that generation, the next handshake with the source or the writer takes the disk for a copy of that replica.
 */
function mistakeNewDisk(mesh: Mesh, target: MeshSide, peer: MeshSide, { nowMs }: MeshEvents): void {
  const source = peer.isPrimary ? resyncSources(mesh, target)[0] : peer
  if (target.oldGeneration === undefined || target.sourceClaim === undefined || source?.disk !== 'UpToDate') return
  const isBehind = (one: MeshSide): boolean => one.part === 'replica' && one !== target && !contains(one.claim, source.claim)
  const hasDisklessWriter = linkedPeers(mesh, source).some(({ isPrimary, part }) => isPrimary && part !== 'replica')
  if (target.oldGeneration === 'taken' && hasDisklessWriter && mesh.sides.some(isBehind)) eraseMarks(mesh, target, source, nowMs)
  if (source === peer) target.oldGeneration = 'taken'
}

function eraseMarks(mesh: Mesh, target: MeshSide, source: MeshSide, nowMs: number): void {
  Object.assign(target, { isCutShort: true, syncSource: source.node, syncedAtMs: nowMs })
  signal(mesh, target, 'resyncCutShort')
}

function targetOf(mesh: Mesh, a: MeshSide, b: MeshSide, events: MeshEvents): MeshSide | 'neither' | undefined {
  // An interrupted resync continues in the same direction.
  if (a.disk === 'Inconsistent' || b.disk === 'Inconsistent') return a.disk === b.disk ? undefined : a.disk === 'Inconsistent' ? a : b
  if (a.claim === b.claim) return undefined
  const [atA, atB] = [endTo(a, b.node), endTo(b, a.node)]
  // Discarding applies regardless of which side is newer.
  if ((atA?.isGivenUpBy === undefined) !== (atB?.isGivenUpBy === undefined)) {
    const [loser, kept] = atA?.isGivenUpBy ? [a, b] : [b, a]
    if ((atA?.isGivenUpBy ?? atB?.isGivenUpBy) === 'its agent') events.givenUp(mesh, loser, kept)
    return loser
  }
  const older = contains(a.claim, b.claim) ? b : contains(b.claim, a.claim) ? a : undefined
  const isRead = older !== undefined && !mesh.isFreezeMode && isReadByWriter(mesh, older)
  if (older !== undefined && !isRead) return older
  for (const end of [atA, atB])
    if (end) {
      end.connection = 'StandAlone'
      end.splitAtMs = Math.min(end.splitAtMs, events.nowMs)
    }
  mesh.changes += 1
  events.split(mesh)
  return 'neither'
}
