/** Agents that are absent from live nodes: the exit that is recorded on the Node, an inert successor, and the peers' reads of the Lease. */
import { nodesToRead } from '../../../consensus/protocol/agentless.ts'
import { watchExit } from '../observer/exits.ts'
import { isAwake, reachesApi } from '../world/links.ts'
import type { SimNode, World } from '../world/world.ts'
import { leaseRenewals } from './api-objects.ts'
import { localMs } from './process.ts'
import { setCopy } from './workloads.ts'

export function recordExit(world: World, node: SimNode): void {
  if (node.guard !== 'none') return
  node.exitedAtMs = world.timeline.nowMs
  watchExit(world, node)
  if (reachesApi(world, node)) node.exitedInBoot = node.boot
}

function pauseNode(world: World, node: SimNode, why: string): void {
  node.guard = 'pause'
  for (const copy of world.copies) if (copy.node === node.index && copy.state === 'running') setCopy(world, copy, 'paused', why)
}

export function startInertAgent(world: World, node: SimNode): void {
  if (node.state || !isAwake(world, node)) return
  world.note(`${node.name} starts an inert agent`)
  pauseNode(world, node, 'inert')
  if (reachesApi(world, node)) node.exitedInBoot = undefined
}

/** As src/app/agent/peers/node-lookups.ts. A running agent also withdraws its predecessor's exit. */
export function readAbsentPeers(world: World, node: SimNode): void {
  const { state } = node
  if (!state || !reachesApi(world, node)) return
  node.exitedInBoot = undefined
  for (const name of nodesToRead(state, localMs(world, node))) {
    const peer = world.nodeByName.get(name)
    if (!peer) continue
    // The Node shows a new boot id only once the kubelet is back.
    if (peer.exitedInBoot !== peer.boot && isAwake(world, peer) && reachesApi(world, peer)) peer.exitedInBoot = undefined
    world.feed(node, { kind: 'node-read', node: name, hasExited: peer.exitedInBoot !== undefined, renewTime: leaseRenewals(world, peer) })
  }
}
