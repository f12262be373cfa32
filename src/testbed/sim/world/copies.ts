/** What the copies of a virtual machine are, and what each may write. */
import { hasDoomedWrite, isMeshWritable } from './mesh.ts'
import { disksOf } from './volumes.ts'
import type { Copy, SimNode, World } from './world.ts'

export const isLive = (copy: Copy): boolean => copy.state === 'running' || copy.state === 'paused' || copy.state === 'incoming'

/** A VM that misses two turns counts as stalled. */
const WRITES_EVERY_MS = 500

export const newCopy = (vm: number, node: number, state: Copy['state'], nowMs: number): Copy => ({
  vm,
  node,
  state,
  sinceMs: nowMs,
  opensAs: undefined,
  hasErased: false,
  wroteAtMs: -Infinity,
})

/** A VM whose I/O is suspended runs, but does not count as writing. */
export const isWriting = (copy: Copy, nowMs: number): boolean => copy.state === 'running' && nowMs - copy.wroteAtMs <= WRITES_EVERY_MS

export function liveCopy(world: World, vm: number, node: number): Copy | undefined {
  return world.copies.find((copy) => copy.vm === vm && copy.node === node && isLive(copy))
}

/** Whether the API server has every copy that is alive here on this node, as it is read now. */
export const isAllBound = (world: World, node: SimNode, placement: readonly (number | undefined)[]): boolean =>
  world.copies.every((copy) => copy.node !== node.index || !isLive(copy) || copy.state === 'incoming' || placement[copy.vm] === node.index)

export function canWrite(world: World, copy: Copy): boolean {
  if (copy.state === 'draining') return true
  if (copy.state !== 'running') return false
  return disksOf(world, copy.vm).some((disk) => isMeshWritable(disk, copy.node))
}

export function noteDoom(world: World, copy: Copy): void {
  const isDoomed = disksOf(world, copy.vm).some((disk) => disk.sides.some((side) => side.node === copy.node && hasDoomedWrite(disk, side)))
  if (isDoomed) copy.doomedAtMs ??= world.timeline.nowMs
}
