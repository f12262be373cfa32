/** Unblocks un-fenced nodes at their storage. A NetworkFence is deleted only after the driver has confirmed. */
import { type NodeId } from '../../consensus/protocol/ids.ts'
import type { CallOptions, KubeClient } from '../../lib/kubernetes/client.ts'
import { ignoring } from '../../lib/kubernetes/errors.ts'
import { nameOf } from '../../lib/kubernetes/resources.ts'
import {
  isUnblocked,
  MADE_BY_US,
  NETWORK_FENCE_CLASSES,
  NETWORK_FENCES,
  type NetworkFence,
  networkFenceOf,
} from '../failover/fence/network-fence.ts'
import type { FencedIn } from '../failover/fence/taints.ts'

/** Empty if CSI-Addons is not installed, or the agents lack the permission. */
export async function ownNetworkFences(client: KubeClient, call: CallOptions): Promise<readonly NetworkFence[]> {
  const listing = client.list(NETWORK_FENCES, { project: networkFenceOf, labelSelector: MADE_BY_US, ...call })
  return (await listing.catch(ignoring('not-found', 'forbidden')))?.items.filter(({ ofNode }) => ofNode !== undefined) ?? []
}

export interface StillClosed {
  readonly reason: string
  /** It may need an operator. */
  readonly isStuck: boolean
}

/** Whether it belongs to this fence, an earlier one, or an earlier installation. */
const isOver = ({ ofNode }: NetworkFence, { epoch, clusterId }: FencedIn): boolean =>
  ofNode !== undefined && (ofNode.clusterId !== clusterId || ofNode.epoch <= epoch)

/**
 * Advances each object by one step, and returns the nodes that are still blocked. Deleting alone would leave them blocked. Rejects with
 * `KubeError`.
 */
export async function openStorage(
  client: KubeClient,
  nodes: ReadonlySet<NodeId>,
  lastFence: FencedIn,
  call: CallOptions,
): Promise<ReadonlyMap<string, StillClosed>> {
  const closed = new Map<string, StillClosed>()
  const waiting: NetworkFence[] = []
  for (const fence of await ownNetworkFences(client, call)) {
    const { name, uid, resourceVersion, wanted, isTerminating, result, message, ofNode } = fence
    const node = ofNode?.node ?? ''
    if (isTerminating || !nodes.has(node as NodeId) || !isOver(fence, lastFence)) continue
    if (isUnblocked(fence)) {
      await client.delete(`${NETWORK_FENCES}/${name}`, { uid, ...call }).catch(ignoring('not-found'))
      continue
    }
    if (wanted === 'Fenced')
      await client
        .patchMerge(`${NETWORK_FENCES}/${name}`, { metadata: { resourceVersion }, spec: { fenceState: 'Unfenced' } }, call)
        .catch(ignoring('not-found'))
    const hasFailed = result === 'Failed'
    const reason = `its storage still blocks it: NetworkFence ${name}${hasFailed ? `: ${message}` : ''}`
    closed.set(node, { reason, isStuck: hasFailed })
    waiting.push(fence)
  }
  for (const [node, reason] of await withoutClass(client, waiting, call)) closed.set(node, { reason, isStuck: true })
  return closed
}

/** Without the class, CSI-Addons writes no status and retries for ever. */
async function withoutClass(
  client: KubeClient,
  fences: readonly NetworkFence[],
  call: CallOptions,
): Promise<readonly (readonly [string, string])[]> {
  if (fences.length === 0) return []
  // This only improves the message, so errors are ignored.
  const classes = await client.list(NETWORK_FENCE_CLASSES, { project: nameOf, ...call }).catch(() => undefined)
  if (!classes) return []
  return fences
    .filter(({ fenceClass }) => !classes.items.includes(fenceClass))
    .map(({ name, fenceClass, ofNode }) => [
      ofNode?.node ?? '',
      `its storage still blocks it, and cannot be unblocked: NetworkFenceClass ${fenceClass} of NetworkFence ${name} is missing. Create it again (kubectl apply -f FILE), or unblock the node manually and run: kubectl delete --wait=false networkfence ${name}`,
    ])
}
