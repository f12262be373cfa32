/** API writes, which may take effect up to one call timeout later, even after their sender has died. */
import type { ApiState } from './datastore.ts'
import { isApiServing } from './links.ts'
import type { SimNode, World } from './world.ts'

export interface ApiWrite {
  /** What the API server compares before it writes: the version or the uid that was read. */
  readonly isAsRead: () => boolean
  readonly apply: () => void
}

/** The node's call timeout. */
export const longestCallMs = ({ options }: World, { state }: SimNode): number => (state ?? options).timings.apiCallMs

/** Applies the write at once, or later if the server is slow. It cannot be cancelled. */
export function writeToApi(world: World, node: SimNode, write: ApiWrite): void {
  const { api, random, timeline } = world
  if (!api.isSlow) return write.apply()
  const { life } = node
  node.isCalling = true
  timeline.in(random.between(50, longestCallMs(world, node)), () => {
    if (node.life === life) node.isCalling = false
    if (!isApiServing(world) || !write.isAsRead()) return
    world.count('late API writes')
    write.apply()
  })
}

/** Restores taints and Fences from a backup or an outdated instance. Placements stay (docs/develop/simulation.md). */
export function rollBack(world: World, { taints, fences }: Pick<ApiState, 'taints' | 'fences'>): void {
  const { api } = world
  api.taints.clear()
  for (const [index, epoch] of taints) api.taints.set(index, epoch)
  for (const { index } of world.nodes) noteNodeWritten(world, index)
  api.outOfService.clear()
  api.fences.clear()
  for (const [epoch, status] of fences) api.fences.set(epoch, status)
}

/** A precondition on the Node's resource version. */
export function nodeAsRead(world: World, index: number): () => boolean {
  const version = world.api.nodeVersions[index]
  return () => world.api.nodeVersions[index] === version
}

/** A precondition on the pod's uid. */
export function podAsRead(world: World, vm: number): () => boolean {
  const node = world.api.placement[vm]
  const pod = world.api.pods[vm]
  return () => world.api.placement[vm] === node && world.api.pods[vm] === pod
}

export function bindPod(world: World, vm: number, index: number): void {
  world.api.placement[vm] = index
  world.api.pods[vm] = (world.api.pods[vm] ?? 0) + 1
}

export function noteNodeWritten(world: World, index: number): void {
  world.api.nodeVersions[index] = (world.api.nodeVersions[index] ?? 0) + 1
}
