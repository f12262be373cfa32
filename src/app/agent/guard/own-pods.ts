/** What the guard asks of the API server about this node's own pods. Adapter shell. */
import { randomUUID } from 'node:crypto'
import { hasConsented, wantsFence } from '../../../consensus/protocol/consent.ts'
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import type { OpenVolume } from '../../../domain/containment/open-volumes.ts'
import type { Env } from '../../../domain/env.ts'
import { taintNode } from '../../../domain/failover/executor/execute-step.ts'
import { FENCED_TAINT_KEY, isOptedOut } from '../../../domain/failover/fence/names.ts'
import { fencedTaint } from '../../../domain/failover/fence/taints.ts'
import { priorityOf, skipReason } from '../../../domain/failover/plan/classify.ts'
import { GRACEFUL_SECONDS } from '../../../domain/failover/plan/held-mounts.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { readNode } from '../../../lib/kubernetes/node.ts'
import { listPodsOn, mayServeStorage, mustRunOnce, type PodView, type Toleration } from '../../../lib/kubernetes/pod.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'

const UNREACHABLE = 'node.kubernetes.io/unreachable'

/** How soon after its taint Kubernetes replaces a pod of an unreachable node. Without a matching toleration, it does so at once. */
export function evictedAfterMs(tolerations: readonly Toleration[]): number {
  const matching = tolerations.filter(({ key, effect }) => (!key || key === UNREACHABLE) && (!effect || effect === 'NoExecute'))
  return matching.length === 0 ? 0 : Math.min(...matching.map(({ tolerationSeconds = Infinity }) => tolerationSeconds * 1_000))
}

/** @returns undefined if no API server answers */
export async function firstEvictionMs(client: KubeClient, node: string, podUids: readonly string[]): Promise<number | undefined> {
  const pods = await listPodsOn(client, node).catch(() => undefined)
  return pods && Math.min(...pods.filter(({ uid }) => podUids.includes(uid)).map(({ tolerations }) => evictedAfterMs(tolerations)))
}

/** By uid. KubeVirt copies the annotations of a VM's template to its pod. */
export async function podPriorities(client: KubeClient, node: string, signal: AbortSignal): Promise<ReadonlyMap<string, number>> {
  return new Map((await listPodsOn(client, node, { signal })).map((pod) => [pod.uid, priorityOf(pod, undefined, undefined)]))
}

/** Undefined until the node has the fenced taint: before that, the scheduler may add pods at any time. */
async function podsOfTainted(client: KubeClient, node: string, signal: AbortSignal): Promise<readonly PodView[] | undefined> {
  const { taints } = await readNode(client, node, { signal })
  return taints.some(({ key }) => key === FENCED_TAINT_KEY) ? listPodsOn(client, node, { signal }) : undefined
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
    pod.volumes.some(({ isReadOnly }) => !isReadOnly) || mayServeStorage(pod) || mustRunOnce(pod)
  const mayMove = (pod: PodView): boolean => !['Succeeded', 'Failed'].includes(pod.phase) && skipReason(pod, isOptedOut(pod)) === undefined
  return (await podsOfTainted(client, node, signal))?.filter(mayMove).some(isWorkload) === false
}

const BARRIER_ANNOTATION = 'roomfence.io/read-barrier'

/** The node knows a static pod by this hash. Its mirror pod has a different uid. */
const STATIC_POD_ANNOTATION = 'kubernetes.io/config.mirror'

/**
 * The check after an un-fence. Returns the uids in `alive` that are no longer bound here. Such a pod may have a replacement
 * elsewhere. @throws KubeError if the API server does not answer.
 */
export async function podsNotBound(
  client: KubeClient,
  node: NodeId,
  alive: readonly string[],
  signal: AbortSignal,
): Promise<readonly string[]> {
  // With kine on PostgreSQL, an abandoned delete may wait for the standby for minutes, unseen by reads. A later write commits after it.
  for (const value of [randomUUID(), null])
    await client.patchMerge(paths.node(node), { metadata: { annotations: { [BARRIER_ANNOTATION]: value } } }, { signal })
  if (alive.length === 0) return []
  const pods = await listPodsOn(client, node, { signal })
  const bound = new Set(pods.flatMap(({ uid, annotations }) => [uid, annotations[STATIC_POD_ANNOTATION] ?? uid]))
  return alive.filter((uid) => !bound.has(uid))
}

/**
 * Taints a node that leaves voluntarily as soon as it kills. Otherwise Kubernetes would restart the workloads there, and each failure would
 * add to KubeVirt's back-off. It uses the taint of the coming fence, which the coordinator removes if the node stays.
 */
export async function keepPodsAway(env: Pick<Env, 'state' | 'client' | 'signal' | 'log'>): Promise<void> {
  const { client, signal, log } = env
  const state = env.state()
  const { membership } = state.durable
  if (membership === undefined || !wantsFence(state) || hasConsented(state)) return
  const { clusterId, epoch } = membership
  await taintNode(
    client,
    { node: state.self.node, taint: fencedTaint(epoch + 1) },
    { epoch: epoch + 1, clusterId },
    { signal, timeoutMs: state.timings.apiCallMs },
  ).catch((error: unknown) => log.info({ error }, 'this node is not tainted yet: pods may be started here until it is fenced'))
}
