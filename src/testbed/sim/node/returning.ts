/** Un-fencing by the shipped rule and the shipped checks, with facts from the simulated API server. */
import { coordinator } from '../../../consensus/protocol/contact.ts'
import { fencedNodes, memberOf } from '../../../consensus/protocol/membership.ts'
import { reviewReturns } from '../../../consensus/protocol/rejoin.ts'
import { hasPermit, isReliable } from '../../../consensus/protocol/running.ts'
import { agentReport } from '../../../domain/unfence/agent-report.ts'
import { checkUnfence, type UnfenceFacts } from '../../../domain/unfence/checks.ts'
import { reachesApi } from '../world/links.ts'
import { type Mesh, mayOpenMesh } from '../world/mesh.ts'
import type { SimNode, World } from '../world/world.ts'
import { localMs } from './process.ts'

export function letReturn(world: World, node: SimNode): void {
  const { state } = node
  const { rejoin } = world.options
  const membership = state?.durable.membership
  if (!rejoin || !state || !membership) return
  if (fencedNodes(membership).length === 0 && node.returns.length === 0) return
  const nowMs = localMs(world, node)
  node.returns = reviewReturns(state, node.returns, rejoin, nowMs)
  const due = node.returns.filter(({ waitsFor }) => waitsFor === undefined)
  for (const { node: name } of due) {
    const one = world.nodeByName.get(name)
    if (one && unfenceIfAllowed(world, node, [one], 'roomfence')) world.count('returns by themselves')
  }
}

/** The coordinator proposes the un-fence if all the nodes pass the shipped checks. @returns whether this agent did. */
export function unfenceIfAllowed(world: World, node: SimNode, fenced: readonly SimNode[], by: string): boolean {
  const { state } = node
  const membership = state?.durable.membership
  const nowMs = localMs(world, node)
  if (!membership || !isReliable(state) || !reachesApi(world, node)) return false
  if (!hasPermit(state, nowMs) || coordinator(state, nowMs) !== node.name) return false
  if (fenced.some(({ name }) => state.requests.unfence.has(name))) return false
  const facts = fenced.map((one) => ({
    ...factsInApi(world, one),
    lastFence: memberOf(membership, one.name)?.lastFence ?? 0,
    report: agentReport(state, (peer) => node.storage?.runtime.reported(peer), one.name, nowMs),
  }))
  const { isAllowed, rejectedBy } = checkUnfence(facts, false)
  for (const { name } of fenced) world.api.unfenceRefusals.set(name, rejectedBy.find((check) => check.node === name)?.reason)
  if (isAllowed) world.feed(node, { kind: 'unfence', nodes: fenced.map(({ name }) => name), by })
  return isAllowed
}

function factsInApi(world: World, node: SimNode): Omit<UnfenceFacts, 'lastFence' | 'report'> {
  const isReady = node.isPowered && node.hasBooted && reachesApi(world, node)
  const oldPods = world.vms
    .filter(({ vm, disks }) => world.api.placement[vm] === node.index && disks.every((disk) => mayOpenElsewhere(world, disk, node.index)))
    .map(({ vm }) => `pod of vm${vm}`)
  return { node: node.name, isThere: true, isReady, isFresh: isReady, oldPods, volumeAttachments: [], remediation: [], flapping: undefined }
}

/** A replica on another fenced node is no place for the pod: the real failover holds it, and a held pod does not block the un-fence. */
const mayOpenElsewhere = ({ api }: World, volume: Mesh, node: number): boolean =>
  volume.sides.some((side) => side.node !== node && !api.taints.has(side.node) && mayOpenMesh(volume, side.node))
