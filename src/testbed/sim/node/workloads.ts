/** The true state of each VM's copies. */
import { checkKilled } from '../observer/kills.ts'
import { violate } from '../observer/violations.ts'
import { checkStart, checkWriters } from '../observer/writers.ts'
import { isLive, noteDoom } from '../world/copies.ts'
import { storagePasses } from '../world/links.ts'
import { rebootMesh } from '../world/mesh-changes.ts'
import { closeMesh } from '../world/mesh.ts'
import { disksOf, hasFreezeModeOn } from '../world/volumes.ts'
import type { Copy, SimNode, World } from '../world/world.ts'

export function setCopy(world: World, copy: Copy, state: Copy['state'], why: string): void {
  if (copy.state === state || copy.state === 'dead' || (copy.state === 'draining' && state !== 'dead')) return
  copy.state = state
  if (world.log) world.note(`vm${copy.vm} on ${world.nodes[copy.node]?.name} is ${state} (${why})`)
  if (state !== 'running') return
  if (copy.hasErased && world.options.isFreezeMode)
    violate(world, 'lost-write', `vm${copy.vm} goes on without a write that was acknowledged on ${world.nodes[copy.node]?.name}`)
  checkWriters(world, copy.vm)
  const { opensAs } = copy
  copy.opensAs = undefined
  if (opensAs) checkStart(world, copy, opensAs === 'ordered')
}

export function forget(world: World, copy: Copy): void {
  const at = world.copies.indexOf(copy)
  if (at >= 0) world.copies.splice(at, 1)
}

export function kill(world: World, copy: Copy, why: string): void {
  const isEnded = copy.state === 'running' || copy.state === 'paused'
  noteDoom(world, copy)
  setCopy(world, copy, 'dead', why)
  if (!world.copies.some((other) => other !== copy && other.vm === copy.vm && other.node === copy.node && isLive(other)))
    for (const disk of disksOf(world, copy.vm)) closeMesh(disk, copy.node, (peer) => storagePasses(world, copy.node, peer))
  forget(world, copy)
  if (isEnded) checkKilled(world, copy, why)
}

/** A reset ends everything on the node, but what was already handed to the disk may still arrive there. */
export function killCopiesAtReset(world: World, node: SimNode): void {
  for (const copy of world.copies.slice()) {
    if (copy.node !== node.index || copy.state === 'draining') continue
    // In freeze mode, writes in flight reach only the local disk, unacknowledged.
    const isFreezing = disksOf(world, copy.vm).every((disk) => hasFreezeModeOn(disk, node.index))
    if (copy.state === 'running' && !isFreezing) {
      setCopy(world, copy, 'draining', 'reset')
      world.timeline.in(world.options.timings.ioResidueMs * Math.min(1, 1.6 * world.random.next()), () => {
        copy.state = 'dead'
        forget(world, copy)
      })
    } else {
      copy.state = 'dead'
      forget(world, copy)
    }
  }
  for (const volume of world.volumes)
    if (rebootMesh(volume, node.index)) for (const disk of disksOf(world, volume.vm)) disk.isMigrating = false
}
