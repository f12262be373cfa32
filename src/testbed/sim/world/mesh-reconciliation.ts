/**
 * Seen on DRBD 9.3.5: two replicas of one generation that meet with marks resync the blocks of both bitmaps, where older DRBD erases them.
 * The direction is that of DRBD's source.
 */
import { endTo, linkedPeers, type Mesh, type MeshSide } from './mesh.ts'

/** On DRBD 9.3.5, a few blocks took about 200 ms. */
const RECONCILIATION_MS = 200

/** The marks that a resync leaves for a third replica do not count. */
function hasMarksFor(side: MeshSide, peer: MeshSide): boolean {
  const end = endTo(side, peer.node)
  return end !== undefined && end.marks > (end.staleMarks ?? 0)
}

const hasLostWriter = ({ ends }: MeshSide): boolean =>
  ends.some(({ isPeerPrimary, connection }) => isPeerPrimary && connection !== 'Connected')

/** How far it has got in the writer's requests. */
const positionOf = ({ head, hasHangingWrite }: MeshSide): number => (head?.depth ?? 0) + (hasHangingWrite === true ? 1 : 0)

/** The replica that overwrites the other, if they reconcile. */
function reconciliationSource(mesh: Mesh, a: MeshSide, b: MeshSide): MeshSide | undefined {
  if (mesh.hasNewHandshake !== true) return undefined
  const onlyOne = (is: (side: MeshSide, other: MeshSide) => boolean): MeshSide | undefined =>
    is(a, b) === is(b, a) ? undefined : is(a, b) ? a : b
  if (!hasMarksFor(a, b) && !hasMarksFor(b, a)) return undefined
  const primary = onlyOne((side, other) => side.isPrimary && side.disk === 'UpToDate' && other.disk !== 'Consistent')
  if (primary) return primary
  const holder = onlyOne(hasMarksFor)
  if (a.disk !== 'UpToDate' || b.disk !== 'UpToDate') return holder?.disk === 'UpToDate' ? holder : undefined
  const besideWriter = onlyOne(({ ends }) => ends.some(({ isPeerPrimary, connection }) => isPeerPrimary && connection === 'Connected'))
  if (holder) return besideWriter ?? holder
  const ahead = [a, b].every(hasLostWriter) ? onlyOne((side, other) => positionOf(side) > positionOf(other)) : undefined
  return ahead ?? besideWriter ?? (a.node < b.node ? a : b)
}

/** @returns whether a resync begins. */
export function beginReconciliation(mesh: Mesh, a: MeshSide, b: MeshSide, nowMs: number): boolean {
  const source = reconciliationSource(mesh, a, b)
  if (source) Object.assign(source === a ? b : a, { disk: 'Inconsistent', syncSource: source.node, syncedAtMs: nowMs + RECONCILIATION_MS })
  return source !== undefined
}

/** Seen on DRBD 9.3.5: connected replicas do the same when their last Primary becomes Secondary (`after unstable`). */
export function reconcileAfterDemotion(mesh: Mesh, side: MeshSide, nowMs: number): void {
  side.hasSeenDemotion = false
  const peers = linkedPeers(mesh, side)
  if ([side, ...peers].some(({ isPrimary }) => isPrimary)) return
  for (const peer of peers) {
    const isEqual = peer.hasSeenDemotion === true && peer.claim === side.claim && [side, peer].every(({ disk }) => disk === 'UpToDate')
    if (isEqual && beginReconciliation(mesh, side, peer, nowMs)) mesh.changes += 1
  }
}
