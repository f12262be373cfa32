/** How a simulated DRBD kernel loses a connection, and what that does to its marks. */
import {
  absentReplicas,
  endTo,
  feedOf,
  hasGap,
  linkedPeer,
  linkedPeers,
  looksUpToDate,
  type Mesh,
  type MeshEnd,
  type MeshSide,
  meshSideOn,
  signal,
  signalOn,
} from './mesh.ts'
import type { MeshEvents } from './mesh-events.ts'
import { contains } from './writes.ts'

export const isSilent = (end: MeshEnd): boolean => end.connection === 'Connected' && end.silentSinceMs !== Infinity

const isWriterEnd = (end: MeshEnd): boolean => end.connection === 'Connected' && end.isPeerPrimary

const hasSilentPeer = (mesh: Mesh, { node, ends }: MeshSide, { passes }: MeshEvents): boolean =>
  ends.some(({ connection, peer }) => connection === 'Connected' && !(passes(node, peer) && meshSideOn(mesh, peer)?.isUp === true))

export function watch(mesh: Mesh, side: MeshSide, end: MeshEnd, events: MeshEvents): void {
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

export function closeWhileUp(mesh: Mesh, side: MeshSide, end: MeshEnd, events: MeshEvents): void {
  loseEnd(mesh, side, end, events)
  end.connection = 'StandAlone'
  signalOn(mesh, side, end, 'closedWhileUp')
}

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
  // By the source of 9.3.3, a replica that it does not read is no data either.
  const isUnread = ({ disk, node }: MeshSide): boolean => disk === 'UpToDate' && endTo(side, node)?.isUnread === true
  const isOlderDrbd = mesh.hasReconnectRaces === true && mesh.hasNewHandshake !== true
  const hasOnlyUnread = isOlderDrbd && feedOf(mesh, side) === undefined && linkedPeers(mesh, side).some(isUnread)
  if (side.isPrimary && isOfReplica && hasOnlyUnread) side.newGeneration ??= 'cancelled'
  if (side.isPrimary && isOfReplica) for (const other of mesh.sides) if (other !== side && other.isPrimary) other.mayMissGeneration = true
  if (!side.isPrimary || !end.isLocked || end.isPeerOutdated) return
  const hasOther = !hasOnlyUnread && side.ends.some((one) => one.connection === 'Connected' && looksUpToDate(meshSideOn(mesh, one.peer)))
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

export function clearMarks(mesh: Mesh, a: MeshSide, b: MeshSide): void {
  for (const side of [a, b]) if (hasGap(side)) loseMarks(mesh, side === a ? b : a, side)
  if (!a.unsharedWrite || !b.unsharedWrite) for (const side of [a, b]) side.unsharedWrite &&= 'unmarked'
  for (const end of [endTo(a, b.node), endTo(b, a.node)]) if (end) end.marks = end.staleMarks = 0
}
