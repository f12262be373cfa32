/** No repair removes the last copy of an acknowledged write, and none ends while the replica lacks one. Neither has an exception. */
import { isSuspect } from '../world/agent-storage.ts'
import { liveCopy } from '../world/copies.ts'
import { hasGap, type Mesh, type MeshSide, meshSideOn } from '../world/mesh.ts'
import type { World } from '../world/world.ts'
import { writesIn } from '../world/writes.ts'
import { violate } from './violations.ts'

/** An agent has ordered a copy from its replica to that of `peer`. */
export function checkCopy(world: World, mesh: Mesh, source: MeshSide, peer: number): void {
  const target = meshSideOn(mesh, peer)
  if (!target) return
  target.isRepaired = true
  const elsewhere = mesh.sides.filter((one) => one !== target).map(({ head }) => writesIn(head))
  const generation = writesIn(source.claim)
  const last = [...writesIn(target.head)].find((write) => generation.has(write) && !elsewhere.some((writes) => writes.has(write)))
  const [from, to] = [source, target].map(({ node }) => world.nodes[node]?.name)
  if (last) violate(world, 'lost-write', `${mesh.name}: ${from} overwrites the last copy of write ${last.depth}, on ${to}`)
}

/** The alarm lasts as long as the suspicion. */
export function checkRepairs(world: World, mesh: Mesh): void {
  for (const side of mesh.sides) {
    const node = world.nodes[side.node]
    if (side.isRepaired !== true || side.disk !== 'UpToDate' || !node?.state || isSuspect(node.storage, mesh)) continue
    side.isRepaired = false
    if (hasGap(side)) violate(world, 'lost-write', `${mesh.name}: the repair on ${node.name} has ended, but the replica lacks a write`)
  }
}

/** A VM that no agent could pause before the end of the snapshot has already seen the acknowledgement (docs/limits.md). */
export function checkDroppedWrites(world: World, mesh: Mesh): void {
  for (const side of mesh.sides) {
    if (side.hasDroppedWrite !== true || !side.isPrimary || liveCopy(world, mesh.vm, side.node)?.state !== 'running') continue
    side.hasDroppedWrite = false
    if (!world.observer.thawedUnseen.has(mesh.vm)) violate(world, 'lost-write', `${mesh.name} continues after a write that reached no disk`)
  }
}

/** DRBD fails the reads of a writer that runs although its agent has turned off its last readable replica. */
export function checkReads(world: World, mesh: Mesh): void {
  for (const side of mesh.sides)
    if (side.isUp && side.isPrimary && side.hasNoReads === true && !side.isFrozen && !side.isSuspended)
      violate(world, 'P3 no self-made outage', `${mesh.name} gets I/O errors, because reads are off for every replica that it reaches`)
}
