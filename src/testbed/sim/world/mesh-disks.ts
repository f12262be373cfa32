/** How a simulated DRBD kernel resyncs and outdates its disk. */
import {
  absentReplicas,
  endTo,
  hasBlockedTurn,
  hasGap,
  isReadByWriter,
  isStalled,
  linkedPeer,
  linkedPeers,
  type Mesh,
  type MeshEnd,
  type MeshSide,
  meshSideOn,
  signal,
  signalOn,
} from './mesh.ts'
import type { MeshEvents } from './mesh-events.ts'
import { closeWhileUp } from './mesh-losses.ts'
import { contains } from './writes.ts'

/** Seen on DRBD 9.3.3: `Refusing to resync due to multiple remote primaries`. */
const abortsResync = (mesh: Mesh, target: MeshSide): boolean =>
  mesh.hasReconnectRaces === true && !target.isPrimary && linkedPeers(mesh, target).filter(({ isPrimary }) => isPrimary).length > 1

function overwriteOthers(mesh: Mesh, source: MeshSide): void {
  source.isTakenForNewest = false
  for (const peer of linkedPeers(mesh, source))
    if (peer.disk === 'UpToDate') Object.assign(peer, { disk: 'Inconsistent', syncSource: source.node, syncedAtMs: 0 })
  mesh.changes += 1
}

/** Seen on DRBD 9.3.3: whatever makes a disk UpToDate without a resync, its connected peers get an event that names only the disk. */
export function announceRise(mesh: Mesh, replica: MeshSide, connecting?: MeshSide): void {
  for (const peer of linkedPeers(mesh, replica)) {
    const back = peer === connecting ? undefined : endTo(peer, replica.node)
    if (back) signalOn(mesh, peer, back, 'peerDiskRose')
  }
}

export const isDetached = ({ part, disk }: MeshSide): boolean => part === 'replica' && disk === 'Diskless'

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
  if (side.missesOutdating !== true || side.hasJustLostWriter !== true) side.disk = 'Outdated'
  else for (const end of side.ends) if (end.connection === 'Connected') end.owesReconciliation = 'alone'
  if (mesh.hasReconnectRaces !== true || side.hasJustLostWriter !== true) return
  for (const writer of linkedPeers(mesh, side).flatMap((peer) => linkedPeers(mesh, peer))) {
    const end = writer.isPrimary && !linkedPeers(mesh, side).includes(writer) ? endTo(writer, side.node) : undefined
    if (!end || (mesh.hasNewHandshake === true && writer.leftOut?.includes(side.node) === true)) continue
    end.isPeerOutdated = true
    if (writer.newGeneration === 'due' && absentReplicas(mesh, writer).every(({ isPeerOutdated }) => isPeerOutdated))
      writer.newGeneration = undefined
  }
}

export function reviewDisk(mesh: Mesh, side: MeshSide, events: MeshEvents): void {
  const before = side.disk
  if (side.isTakenForNewest === true && side.missesNextWrite !== true && before === 'UpToDate') overwriteOthers(mesh, side)
  changeDisk(mesh, side, events)
  if (side.disk !== before) mesh.changes += 1
  if (side.disk === 'UpToDate') side.formerClaim = undefined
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

/** Seen on DRBD 9.3.3 and 9.3.5: two replicas that are apart forget their marks for each other once a third has resynced both. */
function forgetMarks(mesh: Mesh, target: MeshSide, source: MeshSide): void {
  const apart = linkedPeers(mesh, source).filter((one) => one !== target && !linkedPeers(mesh, target).includes(one))
  for (const other of apart.filter(({ disk, node }) => disk === 'UpToDate' && endTo(source, node)?.marks === 0))
    for (const end of [endTo(target, other.node), endTo(other, target.node)]) if (end) end.marks = end.staleMarks = 0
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
    side.pausedAtMs =
      (!source || isStalled(side)) && linkedPeers(mesh, side).some(({ disk }) => disk === 'UpToDate') ? events.nowMs : undefined
    if (!source || isStalled(side) || events.nowMs < side.syncedAtMs || !events.passes(side.node, source.node)) return
    const hadNewest = contains(side.head, mesh.acknowledged)
    // Seen on DRBD 9.3.3: the writer calls the target Consistent for a moment, and sends it no write.
    const isBusy = (one: MeshSide): boolean => one.isPrimary && one.disk === 'Diskless' && !one.isFrozen && !one.isHanging
    if (side.claim !== source.claim && linkedPeers(mesh, side).some(isBusy) && events.isGenerationLate())
      Object.assign(side, { missesNextWrite: true, holdsNextWrite: false })
    side.formerClaim = isOutOfReach(mesh, side) ? side.claim : undefined
    copyMarked(side, source)
    // Seen on DRBD 9.3.3: a target that has lost a diskless writer marks that writer's last blocks, and fetches them from its source.
    const hasLostWriter = mesh.sides.some((one) => one.isFrozen && one.part !== 'replica' && !linkedPeers(mesh, side).includes(one))
    if (mesh.hasReconnectRaces === true && hasLostWriter && side.hasHangingWrite === true && source.hasHangingWrite !== true)
      side.hasUndoneWrite = true
    for (const one of mesh.sides) one.oldGeneration = undefined
    side.disk = 'UpToDate'
    // LINSTOR gives a volume's first replica a bitmap UUID for itself, so DRBD takes that resync for unfinished.
    if (back && mesh.hasReconnectRaces === true) back.hasStaleUuid = side === mesh.sides[0]
    forgetMarks(mesh, side, source)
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
