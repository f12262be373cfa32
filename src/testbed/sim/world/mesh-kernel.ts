/** Simulated DRBD kernels: lost and restored connections, resyncs and disk states. */
import {
  absentReplicas,
  allowsTwoPrimaries,
  awaitsOutdatedReplica,
  endTo,
  feedOf,
  hasBlockedTurn,
  hasDataAccess,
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
  raiseWithPeers,
  signal,
  signalOn,
} from './mesh.ts'
import { reconciliationSource } from './mesh-reconciliation.ts'
import { contains } from './writes.ts'

export interface MeshEvents {
  readonly nowMs: number
  readonly pingTimeoutMs: number
  readonly isAwake: (node: number) => boolean
  readonly passes: (a: number, b: number) => boolean
  readonly resyncMs: () => number
  /** DRBD loses a race of its own: an Outdated replica that meets a frozen Primary takes itself for UpToDate, and the Primary does not. */
  readonly isRaceLost: () => boolean
  /** Each connection has its own timer, so they return in any order. */
  readonly isConnectDue: () => boolean
  /** The writer resumes before it knows that a replica has become UpToDate. */
  readonly isWriteMissed: () => boolean
  /** Two replicas meet while only one has marks from the loss of the writer. */
  readonly isReconciled: () => boolean
  /** Both were written, so DRBD closes their connection. */
  readonly split: (mesh: Mesh) => void
  /** A replica discards its data on its agent's command. */
  readonly givenUp: (mesh: Mesh, loser: MeshSide, kept: MeshSide) => void
  readonly lost: (mesh: Mesh, side: MeshSide) => void
  /** A write that hung on this side was acknowledged there, and then overwritten. */
  readonly erased: (mesh: Mesh, side: MeshSide) => void
  /** A diskless writer reads from a replica that missed some of its writes. */
  readonly staleRead: (mesh: Mesh, replica: MeshSide) => void
  readonly frozen: (mesh: Mesh, side: MeshSide) => void
}

/** One round of the kernels' timers. */
export function turnMesh(mesh: Mesh, events: MeshEvents): void {
  const up = mesh.sides.filter((side) => side.isUp && events.isAwake(side.node))
  for (const side of up) for (const end of side.ends) if (end.connection === 'Connected') watch(mesh, side, end, events)
  const undecided = up.filter(({ disk }) => disk === 'Consistent')
  for (const [i, a] of up.entries()) for (const b of up.slice(i + 1)) meet(mesh, a, b, events)
  for (const side of up) if (side.disk !== 'Diskless') reviewDisk(mesh, side, events)
  for (const side of undecided) if (side.disk === 'UpToDate') raiseWithPeers(mesh, side, events.passes)
  for (const side of up) {
    if (side.exposed === 'none') adoptGeneration(mesh, side)
    if (side.missedAtMs !== undefined && isReadByWriter(mesh, side)) events.staleRead(mesh, side)
    if (side.isAsking && !side.ends.some(isSilent)) {
      side.isAsking = false
      mesh.changes += 1
    }
    for (const end of side.ends) if (end.owesReconciliation !== undefined) settleSource(mesh, side, end)
    if (side.hasNoReads === true && (!side.isPrimary || hasDataAccess(mesh, side))) side.hasNoReads = false
    const isWhole = side.ends.every((end) => end.connection === 'Connected' || !end.isLocked || end.isPeerOutdated)
    if (isWhole) side.isThawedAlone = false
    // As recorded, it continues alone on a peer's disk.
    const isThawed = isWhole || (side.isFrozenInVain && feedOf(mesh, side) !== undefined)
    if (!side.isFrozen || !isThawed) continue
    side.isFrozen = false
    side.isThawedAlone = !isWhole
    mesh.changes += 1
  }
}

function adoptGeneration(mesh: Mesh, side: MeshSide): void {
  const feed = feedOf(mesh, side)
  if (!feed) return
  const isNewer = ({ claim }: MeshSide): boolean => claim !== feed.claim && contains(claim, feed.claim)
  const hasMetNewer = linkedPeers(mesh, side).some((one) => one.disk === 'UpToDate' && isNewer(one))
  side.exposed = !hasMetNewer && mesh.sides.some((one) => one.part === 'replica' && isNewer(one)) ? { claim: feed.claim } : undefined
}

function settleSource(mesh: Mesh, side: MeshSide, end: MeshEnd): void {
  const isOwed = end.connection === 'Connected' && (end.isPeerIncomplete || end.owesReconciliation === 'alone')
  if (isOwed && !linkedPeers(mesh, side).some(({ isPrimary }) => isPrimary)) return
  end.owesReconciliation = undefined
  mesh.changes += 1
}

const isSilent = (end: MeshEnd): boolean => end.connection === 'Connected' && end.silentSinceMs !== Infinity

const isWriterEnd = (end: MeshEnd): boolean => end.connection === 'Connected' && end.isPeerPrimary

const hasSilentPeer = (mesh: Mesh, { node, ends }: MeshSide, { passes }: MeshEvents): boolean =>
  ends.some(({ connection, peer }) => connection === 'Connected' && !(passes(node, peer) && meshSideOn(mesh, peer)?.isUp === true))

function watch(mesh: Mesh, side: MeshSide, end: MeshEnd, events: MeshEvents): void {
  const isPassing = meshSideOn(mesh, end.peer)?.isUp === true && events.passes(side.node, end.peer)
  if (isPassing && linkedPeer(mesh, side, end)) {
    end.silentSinceMs = Infinity
    const peer = meshSideOn(mesh, end.peer)
    end.awaitsPeerAck &&= peer !== undefined && (peer.isHanging || hasSilentPeer(mesh, peer, events))
    end.isPeerPrimary = peer?.isPrimary === true
    end.isPeerIncomplete = peer?.disk === 'Inconsistent'
    end.isFragile &&= end.isPeerIncomplete
    if (end.isFragile === true && end.isPeerPrimary) closeWhileUp(mesh, side, end, events)
    return
  }
  if (isPassing && meshSideOn(mesh, end.peer)?.ends.some(({ peer, isHalfOpen }) => peer === side.node && isHalfOpen === true)) return
  if (end.silentSinceMs === Infinity) end.silentSinceMs = events.nowMs
  // By DRBD's source, the disk stays UpToDate while a second Primary is connected.
  const isLastWriter = end.isPeerPrimary && !side.isPrimary && !side.ends.some((one) => one !== end && isWriterEnd(one))
  // If the path works, the peer's kernel reports the disconnect.
  if (isPassing) {
    const isCutOff = ({ connection, peer }: MeshEnd): boolean => connection === 'Connected' && !events.passes(side.node, peer)
    side.isAsking ||= isLastWriter && side.ends.some(isCutOff)
    return loseEnd(mesh, side, end, events)
  }
  // Connections time out one by one. The worst order is simulated: the writer's first.
  const isFirst = end.isPeerPrimary && !side.isPrimary && side.ends.some((other) => other !== end && isSilent(other))
  if (events.nowMs - end.silentSinceMs < events.pingTimeoutMs / (isFirst ? 2 : 1)) return
  loseEnd(mesh, side, end, events)
  side.isAsking ||= isFirst && isLastWriter
}

function closeWhileUp(mesh: Mesh, side: MeshSide, end: MeshEnd, events: MeshEvents): void {
  loseEnd(mesh, side, end, events)
  end.connection = 'StandAlone'
  signalOn(mesh, side, end, 'closedWhileUp')
}

/** Seen on DRBD 9.3.3: `Refusing to resync due to multiple remote primaries`. */
const abortsResync = (mesh: Mesh, target: MeshSide): boolean =>
  mesh.hasReconnectRaces === true && !target.isPrimary && linkedPeers(mesh, target).filter(({ isPrimary }) => isPrimary).length > 1

/** A Primary is frozen in the same change of state, also for a peer without a disk. */
export function loseEnd(mesh: Mesh, side: MeshSide, end: MeshEnd, events: Pick<MeshEvents, 'frozen'>): void {
  end.connection = 'Connecting'
  end.losses += 1
  end.silentSinceMs = Infinity
  end.isPeerOutdated ||= end.isPeerIncomplete && end.isLocked
  end.isPassedOver = false
  end.keepsTurn = false
  end.signals = { ...end.signals, returnedInTime: undefined }
  signal(mesh, side, end.isPeerPrimary || meshSideOn(mesh, end.peer)?.part === 'replica' ? 'disturbed' : 'last')
  if (end.isPeerPrimary) loseWriter(mesh, side, meshSideOn(mesh, end.peer))
  side.hasJustLostWriter ||= end.isPeerPrimary
  const marksLate = mesh.hasReconnectRaces === true && end.awaitsPeerAck === true && meshSideOn(mesh, end.peer)?.part !== 'replica'
  end.awaitsPeerAck = false
  for (const one of side.ends) one.hasUnsavedMarks = marksLate && one.connection !== 'Connected' && one.marks > 0
  if (side.resyncsFrom === end.peer) side.resyncsFrom = undefined
  // Only a writer that still has data starts a new generation.
  if (side.leftOut !== undefined && feedOf(mesh, side) !== undefined) side.leftOut = undefined
  const isOfReplica = meshSideOn(mesh, end.peer)?.part === 'replica'
  // Seen on DRBD 9.3.3: the lost replica already has the generation that the next write confirms.
  const keepsGeneration = side.isGenerationOpen === true && side.failsWithoutQuorum !== true
  if (side.isPrimary && isOfReplica && keepsGeneration && feedOf(mesh, side) !== undefined) side.leftOut = [end.peer]
  if (side.isPrimary && isOfReplica) for (const other of mesh.sides) if (other !== side && other.isPrimary) other.mayMissGeneration = true
  if (!side.isPrimary || !end.isLocked || end.isPeerOutdated) return
  const hasOther = side.ends.some((one) => one.connection === 'Connected' && looksUpToDate(meshSideOn(mesh, one.peer)))
  if (mesh.hasReconnectRaces === true && side.part !== 'replica' && isOfReplica && hasOther && side.newGeneration !== 'lost')
    side.newGeneration = 'due'
  if (side.isFrozen) return
  side.isFrozen = true
  // DRBD checks its own disk only at this moment.
  side.isFrozenInVain = side.part === 'replica' && side.disk !== 'UpToDate'
  events.frozen(mesh, side)
}

/** Two replicas of one generation clear their marks when one of them loses the writer, or one overwrites the other. */
function loseWriter(mesh: Mesh, side: MeshSide, writer: MeshSide | undefined): void {
  side.hasPendingWrite = false
  // By DRBD's source, it marks a diskless writer's recent writes for every absent replica, even for one that has them.
  const wasBusy = mesh.hasReconnectRaces === true && side.part === 'replica' && writer?.part !== 'replica' && writer?.hasWritten !== false
  if (wasBusy || side.unsharedWrite === 'marked') for (const end of absentReplicas(mesh, side)) end.marks ||= 1
  // The same goes for one that it is about to lose. Only newer DRBD uses those marks.
  const silent = side.ends.filter((end) => mesh.hasNewHandshake === true && isSilent(end) && meshSideOn(mesh, end.peer)?.part === 'replica')
  if (wasBusy) for (const end of silent) end.marks ||= 1
  const isSource = side.disk === 'UpToDate' && !side.isPrimary
  for (const end of side.ends)
    end.owesReconciliation = isSource && end.connection === 'Connected' && end.isPeerIncomplete ? 'as a source' : undefined
  for (const peer of linkedPeers(mesh, side)) {
    if (peer.disk === 'Diskless' || side.disk === 'Diskless' || silent.some((end) => end.peer === peer.node)) continue
    signal(mesh, peer, 'disturbed')
    if (peer.claim !== side.claim || peer.isPrimary || [side.disk, peer.disk].includes('Inconsistent')) continue
    const isCrash = mesh.hasReconnectRaces === true && writer?.isUp === false && writer.part !== 'replica'
    const behind = [side, peer].find((one) => isCrash && isOverwritten(one, one === side ? peer : side))
    if (behind) Object.assign(behind, { disk: 'Inconsistent', syncSource: (behind === side ? peer : side).node, syncedAtMs: 0 })
    else clearMarks(mesh, side, peer)
    if (mesh.hasReconnectRaces === true && writer?.disk === 'Diskless') reconcileAlone(side, peer, writer)
  }
}

/**
 * Seen on DRBD 9.3.3: a replica that loses the writer waits until its peer has done so too, even if that happened before. If it has got
 * writes that hung, the peer outdates itself for a resync of those, which never begins.
 */
function reconcileAlone(side: MeshSide, peer: MeshSide, writer: MeshSide): void {
  const [own, back] = [endTo(side, peer.node), endTo(peer, side.node)]
  if (!own || !back) return
  own.hasLostWriterFirst = endTo(peer, writer.node)?.connection === 'Connected'
  const isAlone = !own.hasLostWriterFirst && back.hasLostWriterFirst !== true
  back.hasLostWriterFirst = false
  if (!isAlone || side.disk !== 'UpToDate' || peer.disk !== 'UpToDate') return
  own.owesReconciliation = 'alone'
  if (writer.isHanging) Object.assign(peer, { disk: 'Outdated', isLeftOutdated: true })
}

/** Seen on DRBD 9.3.3: it copies the marked blocks from the replica that got the crashed writer's last write, even if that lacks them. */
const isOverwritten = (side: MeshSide, ahead: MeshSide): boolean =>
  ahead.hasHangingWrite === true &&
  side.hasHangingWrite !== true &&
  ahead.disk === 'UpToDate' &&
  hasGap(ahead) &&
  (endTo(side, ahead.node)?.marks ?? 0) > 0

export function saveMarks({ ends }: MeshSide): void {
  for (const end of ends) end.hasUnsavedMarks = false
}

/** The model has one gap for each replica, so that stays marked as long as any other replica keeps marks for it. */
export function loseMarks(mesh: Mesh, side: MeshSide, peer: MeshSide): void {
  const keepsMarks = (one: MeshSide, end = endTo(one, peer.node)): boolean =>
    end !== undefined && end.marks > 0 && contains(one.head, peer.claim) && (one.isUp || end.hasUnsavedMarks !== true)
  peer.unmarkedAt = [...(peer.unmarkedAt ?? []), side.node]
  if (!mesh.sides.some((one) => !peer.unmarkedAt?.includes(one.node) && keepsMarks(one))) peer.isGapUnmarked = true
}

function clearMarks(mesh: Mesh, a: MeshSide, b: MeshSide): void {
  for (const side of [a, b]) if (hasGap(side)) loseMarks(mesh, side === a ? b : a, side)
  if (!a.unsharedWrite || !b.unsharedWrite) for (const side of [a, b]) side.unsharedWrite &&= 'unmarked'
  for (const end of [endTo(a, b.node), endTo(b, a.node)]) if (end) end.marks = end.staleMarks = 0
}

function meet(mesh: Mesh, a: MeshSide, b: MeshSide, events: MeshEvents): void {
  const atA = endTo(a, b.node)
  const atB = endTo(b, a.node)
  if (atA?.connection !== 'Connecting' || atB?.connection !== 'Connecting' || !events.passes(a.node, b.node)) return
  if (atA.isBlocked || atB.isBlocked || !events.isConnectDue() || isDeclined(mesh, a, b) || isDeclined(mesh, b, a)) return
  if (allowsTwoPrimaries(mesh, a) !== allowsTwoPrimaries(mesh, b) || refuses(mesh, a, b) || refuses(mesh, b, a)) {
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
    end.keepsTurn = false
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
  end.isOldSource = isPaused && (peer.disk === 'Consistent' || peer.disk === 'Outdated') && peer.claim === target.claim
  if (!end.isOldSource) return
  peer.disk = 'Outdated'
  if (linkedPeers(mesh, target).some(({ isPrimary }) => isPrimary)) Object.assign(target, { isCutShort: true, missedAtMs: nowMs })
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

function overwriteOthers(mesh: Mesh, source: MeshSide): void {
  source.isTakenForNewest = false
  for (const peer of linkedPeers(mesh, source))
    if (peer.disk === 'UpToDate') Object.assign(peer, { disk: 'Inconsistent', syncSource: source.node, syncedAtMs: 0 })
  mesh.changes += 1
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

const isIncomplete = ({ disk }: MeshSide): boolean => disk === 'Inconsistent' || disk === 'Diskless'

/** Seen on DRBD 9.3.3: `Current UUID of peer does not match my exposed UUID`. */
function refuses(mesh: Mesh, writer: MeshSide, replica: MeshSide): boolean {
  if (writer.newGeneration === 'lost') return !isIncomplete(replica)
  const isBehind = writer.isPrimary && endTo(writer, replica.node)?.hasMissedGeneration === true && replica.disk === 'UpToDate'
  return isBehind && !linkedPeers(mesh, replica).some(({ disk }) => disk === 'UpToDate')
}

/** The return of a complete replica cancels the new generation. That of one which the writer cannot make UpToDate begins it. */
function meetAsWriter(mesh: Mesh, writer: MeshSide, peer: MeshSide): void {
  if (writer.newGeneration !== 'due' || peer.part !== 'replica') return
  if (isIncomplete(peer) || peer.disk === 'Consistent' || peer.isLeftOutdated === true) beginGeneration(mesh, writer)
  else writer.newGeneration = 'cancelled'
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

/** Seen on DRBD 9.3.3: whatever makes a disk UpToDate without a resync, its connected peers get an event that names only the disk. */
function announceRise(mesh: Mesh, replica: MeshSide, connecting?: MeshSide): void {
  for (const peer of linkedPeers(mesh, replica)) {
    const back = peer === connecting ? undefined : endTo(peer, replica.node)
    if (back) signalOn(mesh, peer, back, 'peerDiskRose')
  }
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

const isDetached = ({ part, disk }: MeshSide): boolean => part === 'replica' && disk === 'Diskless'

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

/** On DRBD 9.3.5, a few blocks took about 200 ms. */
const RECONCILIATION_MS = 200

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
    const source = reconciliationSource(mesh, a, b)
    if (source) {
      Object.assign(source === a ? b : a, { disk: 'Inconsistent', syncSource: source.node, syncedAtMs: events.nowMs + RECONCILIATION_MS })
      return true
    }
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

/** A writer that is reached only through others: DRBD calls such a replica Outdated. */
function isOutOfReach(mesh: Mesh, side: MeshSide): boolean {
  if (side.isPrimary || side.isAsking) return false
  const near = linkedPeers(mesh, side)
  // DRBD 9.3.3 overlooks a replica that was connected to its peer before the writer returned.
  const isOverlooked = (far: MeshSide): boolean =>
    mesh.hasNewHandshake !== true && far.leftOut?.includes(side.node) === true && !side.isGapHidden
  const isMissed = (far: MeshSide): boolean => far !== side && far.isPrimary && !near.includes(far) && !isOverlooked(far)
  return near.some((peer) => linkedPeers(mesh, peer).some(isMissed))
}

/** All replicas are present and none is newer, so this one is used. A Consistent disk does not wait for diskless nodes. */
function isNewestOfAll(mesh: Mesh, side: MeshSide): boolean {
  const peers = linkedPeers(mesh, side)
  const isAwaited = ({ peer }: MeshEnd): boolean => side.disk !== 'Consistent' || meshSideOn(mesh, peer)?.part === 'replica'
  return (
    // By DRBD's source, an Outdated disk rises only beside a complete one, or as a diskless writer connects.
    peers.some(({ disk }) => side.disk !== 'Outdated' || disk === 'Consistent') &&
    !(side.disk === 'Consistent' && mesh.isFreezeMode && peers.some(isDetached)) &&
    side.ends.every((end) => linkedPeer(mesh, side, end) !== undefined || !isAwaited(end)) &&
    peers.every(({ disk, claim }) => disk === 'Inconsistent' || disk === 'Diskless' || (disk !== 'UpToDate' && contains(side.claim, claim)))
  )
}

/**
 * Seen on DRBD 9.3.3: a replica that loses only the writer tells it through another node that it is Outdated (`far-away`), which ends the
 * freeze. One that is outdated in a later handshake does not.
 */
function outdate(mesh: Mesh, side: MeshSide): void {
  side.disk = 'Outdated'
  if (mesh.hasReconnectRaces !== true || side.hasJustLostWriter !== true) return
  for (const writer of linkedPeers(mesh, side).flatMap((peer) => linkedPeers(mesh, peer))) {
    const end = writer.isPrimary && !linkedPeers(mesh, side).includes(writer) ? endTo(writer, side.node) : undefined
    if (!end || (mesh.hasNewHandshake === true && writer.leftOut?.includes(side.node) === true)) continue
    end.isPeerOutdated = true
    if (writer.newGeneration === 'due' && absentReplicas(mesh, writer).every(({ isPeerOutdated }) => isPeerOutdated))
      writer.newGeneration = undefined
  }
}

function reviewDisk(mesh: Mesh, side: MeshSide, events: MeshEvents): void {
  const before = side.disk
  if (side.isTakenForNewest === true && side.missesNextWrite !== true && before === 'UpToDate') overwriteOthers(mesh, side)
  changeDisk(mesh, side, events)
  if (side.disk !== before) mesh.changes += 1
  if (before === 'Outdated' && side.disk === 'UpToDate') announceRise(mesh, side)
}

/** A resync copies only what is marked, so an unmarked gap survives all but a full one. It also copies the source's gap. */
function copyMarked(side: MeshSide, source: MeshSide): void {
  const { head } = source
  const isUnmarked = side.isGapUnmarked === true || (hasGap(side) && side.unmarkedAt?.includes(source.node) === true)
  const hasOldGap = isUnmarked && side.head !== undefined && contains(source.claim, side.claim)
  const keepsGap = hasOldGap || side.isCutShort === true
  side.isCutShort = false
  if (!keepsGap) {
    side.head = head
    side.missedAtMs = source.missedAtMs
  } else if (head && head.depth > (side.head?.depth ?? 0)) side.head = { depth: head.depth, before: side.head, of: head.of ?? head }
  side.isGapHidden = keepsGap || source.isGapHidden || hasGap(source)
  side.isGapUnmarked = side.isGapHidden
  side.unmarkedAt = undefined
  if (side.unsharedWrite !== 'unmarked') side.unsharedWrite = undefined
  side.claim = source.claim
  side.resyncs += 1
  side.syncSource = undefined
  side.resyncsFrom = undefined
  side.overlapsSinceMs = undefined
}

/** `pause-sync` at either end stops resyncs in both directions. */
export const resyncSources = (mesh: Mesh, side: MeshSide): readonly MeshSide[] =>
  (hasBlockedTurn(side) ? [] : linkedPeers(mesh, side)).filter(
    (peer) => peer.disk === 'UpToDate' && endTo(side, peer.node)?.isPaused !== true && endTo(peer, side.node)?.isPaused !== true,
  )

/** Chosen, and not measured. On DRBD 9.3.3, 11 of 24 overlapping resyncs of 4 MiB lost a write. */
const HARMFUL_OVERLAP_MS = 5_000

/** Seen on DRBD 9.3.3: of two targets that read the block which a VM on another node is writing, one can get the old data after the write. */
function overlapResyncs(mesh: Mesh, target: MeshSide, source: MeshSide | undefined, { nowMs }: MeshEvents): void {
  const peers = source && mesh.hasReconnectRaces === true ? linkedPeers(mesh, source) : []
  const isSecond = peers.some(({ node, resyncsFrom }) => node < target.node && resyncsFrom === source?.node)
  target.overlapsSinceMs =
    isSecond && peers.some(({ isPrimary, isFrozen }) => isPrimary && !isFrozen) ? (target.overlapsSinceMs ?? nowMs) : undefined
  if (nowMs - (target.overlapsSinceMs ?? nowMs) >= HARMFUL_OVERLAP_MS) Object.assign(target, { isCutShort: true, missedAtMs: nowMs })
}

function changeDisk(mesh: Mesh, side: MeshSide, events: MeshEvents): void {
  if (side.disk === 'Inconsistent') {
    const sources = resyncSources(mesh, side)
    const source = sources.find(({ node }) => node === side.syncSource) ?? sources[0]
    if (source?.node !== side.syncSource) side.syncSource = undefined
    const end = source && endTo(side, source.node)
    const back = source && endTo(source, side.node)
    if (end && abortsResync(mesh, side)) return closeWhileUp(mesh, side, end, events)
    if (source && side.isCopyDue === true) signal(mesh, side, 'fullCopyBegan')
    if (source && side.replacedInUse !== undefined) signal(mesh, side, side.replacedInUse)
    if (end && back && side.resyncsFrom !== end.peer) {
      signalOn(mesh, side, end, 'resyncedFrom')
      signalOn(mesh, source, back, 'resyncedTo')
    }
    if (source) Object.assign(side, { isCopyDue: false, replacedInUse: undefined })
    if (side.resyncsFrom !== source?.node) mesh.changes += 1
    side.resyncsFrom = source?.node
    if (source) side.sourceClaim = source.claim
    overlapResyncs(mesh, side, source, events)
    // A paused resync makes no progress.
    side.syncedAtMs += events.nowMs - (side.pausedAtMs ?? events.nowMs)
    side.pausedAtMs = !source && linkedPeers(mesh, side).some(({ disk }) => disk === 'UpToDate') ? events.nowMs : undefined
    if (!source || events.nowMs < side.syncedAtMs || !events.passes(side.node, source.node)) return
    const hadNewest = contains(side.head, mesh.acknowledged)
    copyMarked(side, source)
    // Seen on DRBD 9.3.3: a target that has lost a diskless writer marks that writer's last blocks, and fetches them from its source.
    const hasLostWriter = mesh.sides.some((one) => one.isFrozen && one.part !== 'replica' && !linkedPeers(mesh, side).includes(one))
    if (mesh.hasReconnectRaces === true && hasLostWriter && side.hasHangingWrite === true && source.hasHangingWrite !== true)
      side.hasUndoneWrite = true
    for (const one of mesh.sides) one.oldGeneration = undefined
    side.disk = 'UpToDate'
    // LINSTOR gives a volume's first replica a bitmap UUID for itself, so DRBD takes that resync for unfinished.
    if (back && mesh.hasReconnectRaces === true) back.hasStaleUuid = side === mesh.sides[0]
    // Its history now differs from that of its other peers, so they must reconnect.
    for (const peer of linkedPeers(mesh, side)) {
      const ends = [endTo(side, peer.node), endTo(peer, side.node)]
      const isUnseen = mesh.hasReconnectRaces === true && !events.passes(side.node, peer.node)
      if (ends[1]) Object.assign(ends[1], { peerResyncs: ends[1].peerResyncs + 1, isPeerIncomplete: isUnseen })
      for (const one of ends) if (one) one.marks = one.staleMarks = 0
      // Seen on DRBD 9.3.3: marks stay between the target and a third replica. The model keeps the latter's only for a Primary.
      if (mesh.hasReconnectRaces === true && peer !== source && peer.part === 'replica')
        for (const one of side.isPrimary && peer.disk === 'UpToDate' ? ends : [ends[0]]) if (one) one.marks = one.staleMarks = 1
      if (peer.disk === 'UpToDate' && peer.claim !== side.claim) for (const one of ends) if (one) one.connection = 'Connecting'
    }
    if ((hadNewest || !side.isGapHidden) && !mesh.sides.some(({ head }) => contains(head, mesh.acknowledged))) events.lost(mesh, side)
  }
  if (side.isLeftOutdated === true) return
  const isWeak = isOutOfReach(mesh, side)
  if ((side.disk === 'Consistent' || side.disk === 'Outdated') && !isWeak && isNewestOfAll(mesh, side)) side.disk = 'UpToDate'
  if ((side.disk === 'UpToDate' || side.disk === 'Consistent') && isWeak) outdate(mesh, side)
  else if (side.disk === 'Outdated' && !isWeak) {
    const good = linkedPeers(mesh, side).find(({ disk }) => disk === 'UpToDate')
    if (!good) return
    const isNewer = contains(side.claim, good.claim) && (mesh.isFreezeMode || !isReadByWriter(mesh, good))
    const [target, source] = isNewer ? [good, side] : [side, good]
    source.disk = 'UpToDate'
    target.disk = target.claim === source.claim ? 'UpToDate' : 'Inconsistent'
    target.syncedAtMs = events.nowMs + events.resyncMs()
  }
}
