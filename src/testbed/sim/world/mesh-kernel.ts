/** The timers of simulated DRBD kernels. */
import { feedOf, hasDataAccess, isReadByWriter, linkedPeers, type Mesh, type MeshEnd, type MeshSide, raiseWithPeers } from './mesh.ts'
import { reviewDisk } from './mesh-disks.ts'
import type { MeshEvents } from './mesh-events.ts'
import { meet } from './mesh-handshakes.ts'
import { isSilent, watch } from './mesh-losses.ts'
import { reconcileAfterDemotion } from './mesh-reconciliation.ts'
import { contains } from './writes.ts'

/** One round of the kernels' timers. */
export function turnMesh(mesh: Mesh, events: MeshEvents): void {
  const up = mesh.sides.filter((side) => side.isUp && events.isAwake(side.node))
  for (const side of up) for (const end of side.ends) if (end.connection === 'Connected') watch(mesh, side, end, events)
  for (const side of up) if (side.hasSeenDemotion === true) reconcileAfterDemotion(mesh, side, events.nowMs)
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
