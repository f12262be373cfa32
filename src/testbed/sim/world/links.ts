/** Whether nodes reach each other's storage and the API server. */
import { isWaiting, mayFollow, otherInstance, type SimDatastore, type SimInstance } from './datastore.ts'
import type { SimNode, World } from './world.ts'

export function reachesApi(world: World, node: SimNode): boolean {
  if (!world.api.isUp) return false
  if (!world.datastore) return world.network.passes(node.index, world.apiSite, 0)
  return instanceBehind(world, world.datastore, node) === world.datastore.current && isWritable(world, world.datastore)
}

/** Whether anybody can write to it. */
export const isApiServing = (world: World): boolean => world.api.isUp && (!world.datastore || isWritable(world, world.datastore))

function isWritable(world: World, datastore: SimDatastore): boolean {
  const { current } = datastore
  const other = otherInstance(datastore, current)
  if (!takesWrites(world, current)) return false
  return !isWaiting(datastore, current, world.timeline.nowMs) || isFollowed(world, current, other)
}

export const isFollowed = (world: World, primary: SimInstance, standby: SimInstance): boolean =>
  mayFollow(standby, primary) && isInstanceUp(world, primary) && isInstanceUp(world, standby) && reaches(world, primary.node, standby.node)

export const isInstanceUp = (world: World, { node, downUntilMs, isHeld }: SimInstance): boolean =>
  !isHeld && isAwake(world, world.nodes[node]) && downUntilMs <= world.timeline.nowMs

const takesWrites = (world: World, instance: SimInstance): boolean =>
  isInstanceUp(world, instance) && instance.role === 'primary' && !instance.isClosed

const reaches = (world: World, from: number, to: number): boolean =>
  isAwake(world, world.nodes[to]) && (from === to || world.network.passes(from, to, 0))

/** A node prefers its own room's API server, which prefers its own instance. Closed instances are skipped. */
function instanceBehind(world: World, datastore: SimDatastore, node: SimNode): SimInstance | undefined {
  const [a, b] = datastore.instances
  const servers = world.nodes[b.node]?.room === node.room ? [b, a] : [a, b]
  for (const server of servers) {
    if (!reaches(world, node.index, server.node)) continue
    const found = [server, otherInstance(datastore, server)].find((one) => takesWrites(world, one) && reaches(world, server.node, one.node))
    if (found) return found
  }
  return undefined
}

/** Each VM's node according to this node's API server, which may be outdated. */
export function placementSeenBy(world: World, node: SimNode): readonly (number | undefined)[] | undefined {
  const { api, datastore } = world
  if (!datastore) return reachesApi(world, node) ? api.placement : undefined
  const instance = api.isUp ? instanceBehind(world, datastore, node) : undefined
  return instance === datastore.current ? api.placement : instance?.api.placement
}

const storagePath = (world: World): number => world.options.paths - 1

/** Whether its kernel runs. */
export const isAwake = ({ timeline }: World, node: SimNode | undefined): boolean =>
  node?.isPowered === true && node.hasBooted && node.pausedUntilMs <= timeline.nowMs

export const storagePasses = (world: World, a: number, b: number): boolean =>
  isAwake(world, world.nodes[a]) && isAwake(world, world.nodes[b]) && world.network.passes(a, b, storagePath(world))
