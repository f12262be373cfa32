/** External changes to a DRBD volume: commands, reboots, disk failures and LINSTOR. */
import type { DrbdCommand } from '../../../domain/drbd/commands.ts'
import { resyncSources } from './mesh-disks.ts'
import { beginGeneration } from './mesh-handshakes.ts'
import { loseEnd, loseMarks, saveMarks } from './mesh-losses.ts'
import {
  absentReplicas,
  arePeers,
  awaitsOutdatedReplica,
  closeMesh,
  endTo,
  feedOf,
  hasDataAccess,
  hasGap,
  isReadByWriter,
  linkedPeer,
  linkedPeers,
  looksUpToDate,
  type Mesh,
  type MeshEnd,
  type MeshSide,
  mayOpenMesh,
  meshSideOn,
  newEnd,
  newMeshSide,
  openMesh,
  signal,
  stateOf,
} from './mesh.ts'
import { contains, startGeneration, type Write } from './writes.ts'

const MARKED_COPY_MS = 100

const nobody = { frozen: () => undefined }

/** @returns whether it was done. */
export function runMeshCommand(mesh: Mesh, side: MeshSide, command: DrbdCommand, nowMs: number, fullCopyMs = 0): boolean {
  mesh.changes += 1
  const end = 'peerNodeId' in command ? endTo(side, command.peerNodeId) : undefined
  switch (command.kind) {
    case 'disconnect-force':
      if (end?.connection === 'Connected') loseEnd(mesh, side, end, nobody)
      saveMarks(side)
      if (end) Object.assign(end, { connection: 'StandAlone', isHalfOpen: false })
      return end !== undefined
    case 'disconnect':
      return leaveMesh(mesh, side, command.peerNodeId)
    case 'unlock':
    case 'relock':
      if (end) end.isLocked = command.kind === 'relock'
      return end !== undefined
    case 'connect':
      if (side.withoutNetworkUntilMs !== undefined) return false
      if (end?.connection === 'StandAlone') {
        end.connection = 'Connecting'
        end.signals = { ...end.signals, closedWhileUp: undefined }
        // Discarding stays in effect until the next connection, even across a disconnect.
        if (command.isGivingUp === true) end.isGivenUpBy = 'its agent'
      }
      return end !== undefined
    case 'copy-marked':
    case 'copy-all': {
      const target = end && linkedPeer(mesh, side, end)
      if (!end || side.disk !== 'UpToDate' || target?.part !== 'replica' || target.disk === 'Diskless') return false
      if (command.kind === 'copy-all') copyAnew(mesh, target.node, nowMs + fullCopyMs)
      else becomeTarget(mesh, target, nowMs + MARKED_COPY_MS)
      // The target chooses the source of a full copy: the peer with the fewest marks, or the oldest connection. Here it is the first node.
      target.syncSource = command.kind === 'copy-all' ? Math.min(...resyncSources(mesh, target).map(({ node }) => node)) : side.node
      return true
    }
    case 'pause-resync':
    case 'resume-resync': {
      if (!end) return false
      end.isPaused = command.kind === 'pause-resync'
      // Seen on DRBD 9.3.3, if the answers to the target's last requests are late.
      const target = mesh.hasReconnectRaces === true ? linkedPeer(mesh, side, end) : undefined
      const back = target && endTo(target, side.node)
      if (back) back.keepsTurn = end.isPaused && (back.keepsTurn === true || target.resyncsFrom === side.node)
      return true
    }
    case 'get-gi':
      return end !== undefined
    case 'reads-off':
    case 'reads-on':
      if (end) setReads(mesh, side, end, command.kind === 'reads-on')
      return end !== undefined
    case 'prefer-remote':
    case 'prefer-local':
      side.prefersRemote = command.kind === 'prefer-remote'
      return true
    case 'resume-io':
      beginGeneration(mesh, side)
      if (side.isHanging && side.disk === 'Diskless' && side.isFrozen && feedOf(mesh, side) === undefined)
        Object.assign(side, { isHanging: false, hasDroppedWrite: true })
      side.isFrozen = false
      side.isSuspended = false
      side.suspendedIn = undefined
      return true
    case 'quorum-off':
    case 'quorum-back':
      side.hasQuorumOption = command.kind === 'quorum-back'
      return true
    case 'promote-off':
    case 'promote-on':
      side.isPromoteOff = command.kind === 'promote-off'
      return true
    case 'quorum-policy':
      side.failsWithoutQuorum = true
      return true
    case 'take':
      if (!mayOpenMesh(mesh, side.node)) return false
      openMesh(mesh, side.node)
      return true
    case 'new-generation':
      if (!mayOpenMesh(mesh, side.node)) return false
      startGeneration(mirrorsOf(mesh, side), side)
      side.isSuspended = false
      return true
    case 'release':
    case 'secondary-force':
    default:
      leaveUnsharedWrite(mesh, side, true)
      closeMesh(mesh, side.node)
      return true
  }
}

const mirrorsOf = (mesh: Mesh, side: MeshSide): readonly MeshSide[] =>
  [side, ...linkedPeers(mesh, side)].filter(({ disk }) => disk === 'UpToDate')

function setReads(mesh: Mesh, side: MeshSide, end: MeshEnd, isOn: boolean): void {
  const isServed = side.hasNoReads === true || (side.isPrimary && hasDataAccess(mesh, side))
  if (isOn && awaitsOutdatedReplica(mesh, side)) side.suspendedIn = stateOf(mesh, side)
  end.isUnread = !isOn
  side.hasNoReads = isServed && !hasDataAccess(mesh, side)
}

/** Seen on DRBD 9.3.3: the write that hung stays on the replicas that the writer still had. They mark it at its demotion or loss. */
function leaveUnsharedWrite(mesh: Mesh, writer: MeshSide, isNoticed: boolean): void {
  if (!writer.isHanging || writer.hasWritten === false || mesh.hasReconnectRaces !== true) return
  for (const side of mirrorsOf(mesh, writer)) {
    const absent = absentReplicas(mesh, side)
    if (absent.length > 0) side.unsharedWrite ??= 'marked'
    if (isNoticed) for (const end of absent) end.marks += 1
  }
}

/** A plain disconnect from a Primary outdates the leaving replica, and the peers know it. */
function leaveMesh(mesh: Mesh, side: MeshSide, peer: number): boolean {
  const other = linkedPeers(mesh, side).find(({ node }) => node === peer)
  const own = endTo(side, peer)
  const back = other && endTo(other, side.node)
  if (!own || !back || side.isPrimary) return false
  // Seen on DRBD 9.3.3 and 9.3.5: a Primary declines the loss of its last UpToDate replica. By the source, an unread one does not count.
  const needsThis = (one: MeshSide): boolean => {
    const read = mirrorsOf(mesh, one).filter(({ node }) => endTo(one, node)?.isUnread !== true)
    return one.isPrimary && read.length === 1 && read.includes(side)
  }
  if (linkedPeers(mesh, side).some(needsThis)) return false
  const isOutdated = side.disk === 'Outdated' || linkedPeers(mesh, side).some(({ isPrimary }) => isPrimary)
  if (isOutdated && (side.disk === 'UpToDate' || side.disk === 'Consistent')) side.disk = 'Outdated'
  own.connection = 'StandAlone'
  back.connection = 'Connecting'
  back.isPeerOutdated = isOutdated || side.disk === 'Inconsistent'
  for (const one of [side, other]) if (one) signal(mesh, one, 'disturbed')
  return true
}

/** A reset restores the configured options. In freeze mode, DRBD no longer knows whether the disk is current. */
export function rebootMesh(mesh: Mesh, node: number): boolean {
  const side = meshSideOn(mesh, node)
  if (!side) return false
  // A writer sends its last peer ack when it closes the volume, which can be within this turn.
  for (const peer of side.isPrimary ? [] : linkedPeers(mesh, side)) {
    const end = endTo(peer, node)
    if (end?.silentSinceMs === Infinity) end.awaitsPeerAck = false
  }
  // DRBD resyncs the last writes of a crashed writer that has a disk.
  if (side.disk === 'Diskless') leaveUnsharedWrite(mesh, side, false)
  closeMesh(mesh, node)
  // A replica that had a writer marks its activity log. That matters only where a handshake keeps the marks.
  if (mesh.hasNewHandshake === true && side.ends.some(({ connection, isPeerPrimary }) => connection === 'Connected' && isPeerPrimary))
    for (const end of side.ends) if (meshSideOn(mesh, end.peer)?.part === 'replica') end.marks ||= 1
  const isSure = side.ends.every((end) => !end.isLocked || end.isPeerOutdated || meshSideOn(mesh, end.peer)?.part !== 'replica')
  if (side.disk === 'UpToDate' && !isSure) side.disk = 'Consistent'
  for (const end of side.ends) {
    const peer = meshSideOn(mesh, end.peer)
    // A crashed writer resyncs its activity log at the next connection.
    if (end.isSkipped && peer) peer.claim = generationAt(peer.claim, peer.head?.depth ?? 0)
    if (end.hasUnsavedMarks === true && peer) loseMarks(mesh, side, peer)
    end.awaitsPeerAck = false
    end.isSkipped = false
    end.isBlocked = false
    end.isPaused = false
    end.isHalfOpen = false
    end.connection = 'Connecting'
    end.silentSinceMs = Infinity
  }
  side.isUp = false
  side.hasPendingWrite = false
  side.newGeneration = undefined
  side.exposed = mesh.hasReconnectRaces === true && side.part !== 'replica' ? 'none' : undefined
  side.isSuspended = false
  side.upAtMs = Infinity
  setAsConfigured(mesh, side)
  return true
}

/** DRBD's view of where the replica stopped. Its data may have an earlier gap. */
function generationAt(claim: Write | undefined, depth: number): Write | undefined {
  let at = claim
  while (at !== undefined && at.depth > depth) at = at.before
  return at
}

function setAsConfigured(mesh: Mesh, side: MeshSide): void {
  for (const end of side.ends) {
    end.isLocked = mesh.hasFencing(side.node, end.peer)
    end.isUnread = false
  }
  side.hasQuorumOption = mesh.hasQuorum
  side.prefersRemote = side.failsWithoutQuorum = side.isPromoteOff = false
}

/** `drbdadm adjust`, which LINSTOR may run at any time. It restores the configured connections and options. */
export function adjustMesh(mesh: Mesh, node: number): void {
  const side = meshSideOn(mesh, node)
  if (!side?.isUp || side.withoutNetworkUntilMs !== undefined) return
  mesh.changes += 1
  setAsConfigured(mesh, side)
  for (const end of side.ends) if (end.connection === 'StandAlone') end.connection = 'Connecting'
}

/** The satellite's network namespace ends, and DRBD disconnects all its connections by force. */
export function loseNetwork(mesh: Mesh, side: MeshSide, untilMs: number): void {
  side.withoutNetworkUntilMs = untilMs
  for (const end of side.ends) {
    if (end.connection === 'Connected') loseEnd(mesh, side, end, nobody)
    end.connection = 'StandAlone'
  }
}

/** A replica's disk fails, and DRBD continues through its peers. */
export function failDisk(mesh: Mesh, node: number): void {
  const side = meshSideOn(mesh, node)
  if (side?.part !== 'replica') return
  side.disk = 'Diskless'
  side.head = undefined
  side.hasPendingWrite = linkedPeers(mesh, side).some(({ isHanging }) => isHanging)
}

/** A full resync, after a disk replacement or `drbdsetup invalidate`. */
export function copyAnew(mesh: Mesh, node: number, untilMs: number): void {
  const side = meshSideOn(mesh, node)
  if (side?.part !== 'replica') return
  side.head = undefined
  side.claim = undefined
  side.sourceClaim = undefined
  side.oldGeneration = undefined
  side.unsharedWrite = undefined
  side.isCutShort = false
  side.isCopyDue = true
  becomeTarget(mesh, side, untilMs)
}

/** Seen on DRBD 9.3.3: the late acknowledgement of a write that reached the old disk clears its mark on the new one, so the copy omits it. */
export function replaceDisk(mesh: Mesh, side: MeshSide, untilMs: number): void {
  const isInGeneration = mesh.sides.every(({ part, claim }) => part !== 'replica' || claim === side.claim)
  copyAnew(mesh, side.node, untilMs)
  if (mesh.hasReconnectRaces === true && isInGeneration) side.oldGeneration = 'offered'
  side.isCutShort = mesh.hasReconnectRaces === true && side.hasPendingWrite === true
  const peers = side.isUp ? linkedPeers(mesh, side) : []
  const kind = peers.some(looksUpToDate) ? 'diskReplaced' : 'diskReplacedAlone'
  side.replacedInUse = peers.some(({ isPrimary }) => isPrimary) ? kind : undefined
}

function becomeTarget(mesh: Mesh, side: MeshSide, untilMs: number): void {
  mesh.changes += 1
  side.disk = 'Inconsistent'
  side.syncedAtMs = untilMs
  side.isLeftOutdated &&= false
  // The copy includes the write that hung.
  if (side.holdsNextWrite === true) side.missesNextWrite = false
  for (const other of mesh.sides) {
    const end = endTo(other, side.node)
    if (end) end.isSkipped = false
  }
}

/** Adds the side, or the connections that it lacks. */
function addSide(mesh: Mesh, side: MeshSide): void {
  for (const other of mesh.sides.filter((one) => arePeers(one, side) && !endTo(side, one.node))) {
    // An evicted node has kept its end.
    if (!endTo(other, side.node)) other.ends = [...other.ends, newEnd(mesh, other.node, side.node, 'Connecting')]
    side.ends.push(newEnd(mesh, side.node, other.node, 'Connecting'))
  }
  mesh.sides = [...mesh.sides.filter((one) => one !== side), side]
}

export function attachUser(mesh: Mesh, node: number): void {
  if (meshSideOn(mesh, node) === undefined) addSide(mesh, newMeshSide(node, 'user', 'Diskless', mesh.hasQuorum))
}

/** `linstor resource create`, or `toggle-disk` where the node is diskless. The first resync ends at `untilMs`. */
export function addReplica(mesh: Mesh, node: number, untilMs: number): void {
  const side = meshSideOn(mesh, node) ?? newMeshSide(node, 'replica', 'Inconsistent', mesh.hasQuorum)
  side.part = 'replica'
  addSide(mesh, side)
  copyAnew(mesh, node, untilMs)
}

/** `linstor resource delete`. A node that uses the volume stays attached without a disk. */
export function deleteReplica(mesh: Mesh, side: MeshSide): void {
  if (!side.isPrimary) return removeSide(mesh, side.node)
  failDisk(mesh, side.node)
  side.part = 'user'
  mesh.sides = [...mesh.sides]
  for (const other of mesh.sides.filter(({ part }) => part !== 'replica')) {
    other.ends = other.ends.filter(({ peer }) => peer !== side.node)
    side.ends = side.ends.filter(({ peer }) => peer !== other.node)
  }
}

export function removeSide(mesh: Mesh, node: number): void {
  mesh.sides = mesh.sides.filter((side) => side.node !== node)
  for (const other of mesh.sides) other.ends = other.ends.filter(({ peer }) => peer !== node)
}

export function detachUser(mesh: Mesh, node: number): void {
  const side = meshSideOn(mesh, node)
  if (side?.part === 'user' && !side.isPrimary) removeSide(mesh, node)
}

/** LINSTOR evicts an absent node from its peers' configuration. The node keeps its data. */
export function evict(mesh: Mesh, node: number): void {
  for (const other of mesh.sides) if (other.node !== node) other.ends = other.ends.filter(({ peer }) => peer !== node)
}

export const isEvicted = ({ sides }: Mesh, side: MeshSide): boolean =>
  sides.some((other) => arePeers(other, side) && !endTo(other, side.node))

/** A node that was given up is back: LINSTOR makes a new replica there, or an administrator restores the one that has the newest data. */
export function replaceEvicted(mesh: Mesh, node: number, untilMs: number): void {
  const side = meshSideOn(mesh, node)
  if (!side || !isEvicted(mesh, side)) return
  const { part } = side
  const others = mesh.sides.filter((other) => other !== side && other.part === 'replica')
  const isNewest =
    part === 'replica' && others.every((other) => contains(side.claim, other.claim) && !isReadByWriter(mesh, other) && !other.isPrimary)
  if (isNewest) {
    for (const other of mesh.sides)
      if (other !== side && !endTo(other, node)) other.ends = [...other.ends, newEnd(mesh, other.node, node, 'Connecting')]
    return
  }
  // A replica in use is not removed.
  if (side.isPrimary) return
  if (contains(side.head, mesh.acknowledged) && !others.some(({ head }) => contains(head, side.head))) mesh.evictedHead = side.head
  removeSide(mesh, node)
  const made = newMeshSide(node, part, part === 'replica' ? 'Inconsistent' : 'Diskless', mesh.hasQuorum)
  made.syncedAtMs = untilMs
  addSide(mesh, made)
}

/** A recorded DRBD race: after the replica has met another one first, the frozen writer considers it Outdated although it is connected. */
export function loseRace(mesh: Mesh, node: number): void {
  const side = meshSideOn(mesh, node)
  const writer = side && linkedPeers(mesh, side).find(({ isPrimary }) => isPrimary)
  const ends = side && writer ? [endTo(writer, node), endTo(side, writer.node)] : []
  if (!side || !writer || side.part !== 'replica' || side.isPrimary || ends.some((end) => end?.isLocked !== true)) return
  for (const [i, end] of ends.entries()) if (end) loseEnd(mesh, i === 0 ? writer : side, end, nobody)
  side.disk = 'Outdated'
  mesh.isRaceDue = true
}

/** An operator gives up the writes that this replica lacks. */
export function acceptAsItIs(mesh: Mesh, side: MeshSide): void {
  mesh.binding = side.head
  mesh.acknowledged = side.head
  mesh.shared = side.head
  if (!hasGap(side)) return
  const generation = side.claim
  for (const one of mesh.sides) if (one.claim === generation) one.claim = side.head
  side.isGapHidden = false
  side.isGapUnmarked = false
  side.missedAtMs = undefined
}
