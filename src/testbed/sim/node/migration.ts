/** Live migration of a virtual machine to the node of its other replica. */
import { bindPod } from '../world/api.ts'
import { liveCopy, newCopy } from '../world/copies.ts'
import { reachesApi, storagePasses } from '../world/links.ts'
import { closeMesh, openMesh } from '../world/mesh.ts'
import { isReadyToMove, migrationTarget } from '../world/volumes.ts'
import type { World } from '../world/world.ts'
import { forget, kill, setCopy } from './workloads.ts'

/** The migration is aborted if either node, the link or the API server fails. */
export function migrate(world: World, vm: number): void {
  const volume = world.volumes[vm]
  const from = world.api.placement[vm]
  const to = volume && from !== undefined ? migrationTarget(volume, from) : undefined
  if (!volume || from === undefined || to === undefined || volume.isMigrating) return
  const source = world.nodes[from]
  const target = world.nodes[to]
  const isPossible = (): boolean =>
    source !== undefined &&
    target !== undefined &&
    reachesApi(world, source) &&
    reachesApi(world, target) &&
    isReadyToMove(volume, from) &&
    storagePasses(world, from, to) &&
    source.guard === 'none' &&
    target.guard === 'none' &&
    !world.api.taints.has(to) &&
    world.api.placement[vm] === from &&
    liveCopy(world, vm, from)?.state === 'running'
  if (!isPossible() || !target || liveCopy(world, vm, to)) return
  volume.isMigrating = true
  openMesh(volume, to)
  const incoming = newCopy(vm, to, 'incoming', world.timeline.nowMs)
  world.copies.push(incoming)
  world.count('migrations begun')
  world.note(`vm${vm} begins to move from ${source?.name} to ${target.name}`)
  world.timeline.in(world.random.between(800, 3_000), () => {
    if (!volume.isMigrating) return
    volume.isMigrating = false
    const outgoing = liveCopy(world, vm, from)
    if (incoming.state !== 'incoming' || !outgoing || !isPossible()) {
      if (incoming.state === 'incoming') kill(world, incoming, 'migration dropped')
      return
    }
    setCopy(world, outgoing, 'dead', 'moved')
    forget(world, outgoing)
    closeMesh(volume, from)
    bindPod(world, vm, to)
    world.count('migrations done')
    setCopy(world, incoming, 'running', 'moved')
  })
}
