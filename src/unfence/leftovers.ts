/** Removes our taints and network fences from nodes that are no longer fenced. */
import type { KubeClient } from '../kubernetes/client.ts'
import { nodeView, paths } from '../kubernetes/resources.ts'
import { nodeId, type NodeId } from '../protocol/ids.ts'
import { memberOf, type Membership } from '../protocol/membership.ts'
import { excludedIn } from '../failover/fence/medik8s.ts'
import type { NetworkFence } from '../failover/fence/network-fence.ts'
import { fencedEpoch, isOurs } from '../failover/fence/taints.ts'
import type { FailoverClock } from '../failover/run/clock.ts'
import { ownNetworkFences } from './open-storage.ts'
import { finishUnfence } from './unfence.ts'

/** An unknown leftover has no epoch, or one that this agent has not learned yet. */
export type LeftOver =
  | { readonly node: NodeId; readonly isKnown: true; readonly lastFence: number }
  | { readonly node: NodeId; readonly isKnown: false; readonly lastFence: number | undefined }

/** Leftovers remain if an agent died during an un-fence, or after an API server rollback. Taints of unknown epochs are kept. */
export async function takeAwayLeftovers(options: {
  readonly client: KubeClient
  readonly clock: FailoverClock
  readonly membership: Membership
  readonly isClosingStorage: boolean
  /** Whether an un-fence of the node is in progress. */
  readonly isUnderWay: (node: NodeId) => boolean
  /** Called for each that is found, before it is taken away or left alone. */
  readonly onFound: (found: LeftOver) => void
  /** Called when these nodes are done. */
  readonly onOver?: (nodes: readonly NodeId[]) => void
  readonly signal: AbortSignal
}): Promise<void> {
  const { client, clock, membership, isClosingStorage, signal } = options
  const closed = closedIn(membership, isClosingStorage ? await ownNetworkFences(client, { signal }) : [])
  const { items } = await client.list(paths.nodes, { project: nodeView, signal })
  const left = new Map<number, NodeId[]>()
  for (const view of items) {
    const { name, taints } = view
    const node = nodeId(name)
    const standing = memberOf(membership, node)?.standing
    const isClean = !taints.some(isOurs) && excludedIn(view) === undefined && !closed.has(name)
    if (standing === undefined || standing === 'fenced' || options.isUnderWay(node) || isClean) continue
    const lastFence = fencedEpoch(taints) ?? excludedIn(view) ?? closed.get(name)
    if (lastFence === undefined || lastFence > membership.epoch) {
      options.onFound({ node, lastFence, isKnown: false })
      continue
    }
    options.onFound({ node, lastFence, isKnown: true })
    left.set(lastFence, [...(left.get(lastFence) ?? []), node])
  }
  // A storage that cannot be unblocked delays only its own node.
  await Promise.all(
    [...left].map(async ([lastFence, nodes]) =>
      finishUnfence({
        clusterId: membership.clusterId,
        lastFence,
        nodes,
        by: 'left over',
        isClosingStorage,
        client,
        clock,
        epoch: membership.epoch,
        overridden: [],
        signal,
      }).finally(() => options.onOver?.(nodes)),
    ),
  )
}

/** The epoch of each node's last network fence. Objects of an earlier installation have no epoch, and terminating ones are ignored. */
function closedIn({ clusterId }: Membership, fences: readonly NetworkFence[]): ReadonlyMap<string, number> {
  const epochs = new Map<string, number>()
  for (const { ofNode, isTerminating } of fences)
    if (ofNode && !isTerminating)
      epochs.set(ofNode.node, Math.max(epochs.get(ofNode.node) ?? 0, ofNode.clusterId === clusterId ? ofNode.epoch : 0))
  return epochs
}
