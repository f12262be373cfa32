/** Live migration of a virtual machine. */
import { bindPod, isSingleNodeVm } from '../world/api.ts'
import { isWriting, liveCopy, newCopy } from '../world/copies.ts'
import { reachesApi, storagePasses } from '../world/links.ts'
import { attachUser } from '../world/mesh-changes.ts'
import { closeMesh, mayOpenMesh, openMesh } from '../world/mesh.ts'
import { disksOf, isOpenOn, isReadyToMove, migrationTarget } from '../world/volumes.ts'
import type { Copy, SimNode, World } from '../world/world.ts'
import { forget, kill, setCopy } from './workloads.ts'

/** How long the target's pod tries to open the disks. */
const OPEN_TIMEOUT_MS = 30_000
const OPEN_RETRY_MS = 500

/** The migration is aborted if either node, the link or the API server fails. @param forMs how long both nodes are Primary */
export function migrate(world: World, vm: number, to: SimNode | undefined, forMs?: number): void {
  if (isSingleNodeVm(world, vm)) return
  const disks = disksOf(world, vm)
  const source = world.nodes[world.api.placement[vm] ?? -1]
  const target = to ?? (source && disks[0] && world.nodes[migrationTarget(disks[0], source.index) ?? -1])
  if (!source || !target || disks.some(({ isMigrating }) => isMigrating) || liveCopy(world, vm, target.index)) return
  const isPossible = (): boolean => {
    const outgoing = liveCopy(world, vm, source.index)
    if (outgoing?.state !== 'running' || world.api.placement[vm] !== source.index || world.api.taints.has(target.index)) return false
    const isReady = to ? isWriting(outgoing, world.timeline.nowMs) : disks.every((disk) => isReadyToMove(disk, source.index))
    const isUsable = (node: SimNode): boolean => reachesApi(world, node) && node.guard === 'none'
    return isReady && isUsable(source) && isUsable(target) && storagePasses(world, source.index, target.index)
  }
  if (!isPossible()) return
  for (const disk of disks) {
    disk.isMigrating = true
    attachUser(disk, target.index)
  }
  const incoming = newCopy(vm, target.index, 'incoming', world.timeline.nowMs)
  world.copies.push(incoming)
  world.count('migrations begun')
  world.note(`vm${vm} begins to move from ${source.name} to ${target.name}`)
  const openDisks = (): void => {
    if (!disks.every(({ isMigrating }) => isMigrating)) return
    if (incoming.state !== 'incoming' || world.timeline.nowMs - incoming.sinceMs > OPEN_TIMEOUT_MS)
      return finish(world, source, incoming, false)
    if (!disks.every((disk) => mayOpenMesh(disk, target.index))) return world.timeline.in(OPEN_RETRY_MS, openDisks)
    for (const disk of disks) openMesh(disk, target.index)
    world.timeline.in(forMs ?? world.random.between(800, 3_000), () => finish(world, source, incoming, isPossible()))
  }
  openDisks()
}

function finish(world: World, source: SimNode, incoming: Copy, isPossible: boolean): void {
  const { vm, node } = incoming
  const disks = disksOf(world, vm)
  if (!disks.every(({ isMigrating }) => isMigrating)) return
  for (const disk of disks) disk.isMigrating = false
  const outgoing = liveCopy(world, vm, source.index)
  if (incoming.state !== 'incoming') return
  if (!outgoing || !isPossible || !disks.every((disk) => isOpenOn(disk, node))) return kill(world, incoming, 'migration dropped')
  setCopy(world, outgoing, 'dead', 'moved')
  forget(world, outgoing)
  for (const disk of disks) closeMesh(disk, source.index)
  bindPod(world, vm, node)
  world.count('migrations done')
  setCopy(world, incoming, 'running', 'moved')
}
