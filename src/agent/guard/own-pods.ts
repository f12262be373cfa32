/** What the guard asks of the API server about this node's own pods. Adapter shell. */
import type { OpenVolume } from '../../containment/open-volumes.ts'
import { FENCED_TAINT_KEY, OPT_OUT_ANNOTATION } from '../../failover/fence/names.ts'
import type { KubeClient } from '../../kubernetes/client.ts'
import { mayServeStorage, nodeView, paths, type PodView, podView } from '../../kubernetes/resources.ts'
import { skipReason } from '../../failover/plan/classify.ts'
import { GRACEFUL_SECONDS } from '../../failover/plan/held-mounts.ts'

const isOptedOut = ({ annotations }: PodView): boolean => (annotations[OPT_OUT_ANNOTATION] ?? 'false') !== 'false'

/** Undefined until the node has the fenced taint: before that, the scheduler may add pods at any time. */
async function podsOfTainted(client: KubeClient, node: string, signal: AbortSignal): Promise<readonly PodView[] | undefined> {
  const { taints } = nodeView(await client.get(paths.node(node), { signal }))
  if (!taints.some(({ key }) => key === FENCED_TAINT_KEY)) return undefined
  return (await client.list(paths.pods, { project: podView, fieldSelector: `spec.nodeName=${node}`, signal })).items
}

/**
 * Deletes the pods that keep volumes open on a node that leaves by its own will, so that the kubelet unmounts them. A launcher stays: it is
 * never restarted, so its volumes are unmounted anyway, and the fence needs it to see that the VM was running.
 */
export async function deleteHolders(client: KubeClient, node: string, open: readonly OpenVolume[], signal: AbortSignal): Promise<void> {
  const holders = ((await podsOfTainted(client, node, signal)) ?? []).filter(
    (pod) =>
      open.some(({ podUid }) => podUid === pod.uid) &&
      !pod.isTerminating &&
      pod.owner?.kind !== 'VirtualMachineInstance' &&
      !isOptedOut(pod),
  )
  await Promise.all(
    holders.map(({ namespace, name, uid }) =>
      client.delete(paths.pod(namespace, name), { uid, gracePeriodSeconds: GRACEFUL_SECONDS, signal }),
    ),
  )
}

/** Whether the node is tainted and has no workload left that a failover would start elsewhere. */
export async function isEmptied(client: KubeClient, node: string, signal: AbortSignal): Promise<boolean> {
  const isWorkload = (pod: PodView): boolean =>
    pod.volumes.some(({ isReadOnly }) => !isReadOnly) ||
    mayServeStorage(pod) ||
    ['VirtualMachineInstance', 'StatefulSet'].includes(pod.owner?.kind ?? '')
  const mayMove = (pod: PodView): boolean => !['Succeeded', 'Failed'].includes(pod.phase) && skipReason(pod, isOptedOut(pod)) === undefined
  return (await podsOfTainted(client, node, signal))?.filter(mayMove).some(isWorkload) === false
}
