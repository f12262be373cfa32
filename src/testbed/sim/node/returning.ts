/** Automatic un-fencing by the shipped rule and the shipped checks, with facts from the simulated API server. */
import { coordinator } from '../../../consensus/protocol/contact.ts'
import { fencedNodes } from '../../../consensus/protocol/membership.ts'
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
  if (due.length === 0 || !isReliable(state) || !reachesApi(world, node)) return
  if (!hasPermit(state, nowMs) || coordinator(state, nowMs) !== node.name) return
  for (const { node: name, lastFence } of due) {
    const one = world.nodeByName.get(name)
    if (state.requests.unfence.has(name) || !one) continue
    const report = agentReport(state, node.storage?.runtime.reported(name), name, nowMs)
    if (!checkUnfence([{ ...factsInApi(world, one), lastFence, report }], false).isAllowed) continue
    world.count('returns by themselves')
    world.feed(node, { kind: 'unfence', nodes: [name], by: 'roomfence' })
  }
}

function factsInApi(world: World, node: SimNode): Omit<UnfenceFacts, 'lastFence' | 'report'> {
  const isReady = node.isPowered && node.hasBooted && reachesApi(world, node)
  const oldPods = world.volumes
    .filter((volume) => world.api.placement[volume.vm] === node.index && mayOpenElsewhere(world, volume, node.index))
    .map(({ vm }) => `pod of vm${vm}`)
  return { node: node.name, isThere: true, isReady, isFresh: isReady, oldPods, volumeAttachments: [], remediation: [], flapping: undefined }
}

/** A replica on another fenced node is no place for the pod: the real failover holds it, and a held pod does not block the un-fence. */
const mayOpenElsewhere = ({ api }: World, volume: Mesh, node: number): boolean =>
  volume.sides.some((side) => side.node !== node && !api.taints.has(side.node) && mayOpenMesh(volume, side.node))
