/**
 * Taints a node that leaves voluntarily as soon as it kills. Otherwise Kubernetes would restart the workloads there, and each failure would
 * add to KubeVirt's back-off. Adapter.
 */
import { fencedTaint } from '../../failover/fence/taints.ts'
import { taintNode } from '../../failover/run/taint-node.ts'
import type { KubeClient } from '../../kubernetes/client.ts'
import type { Log } from '../../observe/log.ts'
import { hasConsented, wantsFence } from '../../protocol/consent.ts'
import type { State } from '../../protocol/state.ts'

/** Uses the taint of the coming fence. The coordinator removes it if the node stays. */
export async function keepPodsAway(
  state: State,
  {
    client,
    log,
    signal,
    timeoutMs,
  }: { readonly client: KubeClient; readonly log: Log; readonly signal: AbortSignal; readonly timeoutMs: number },
): Promise<void> {
  const { membership } = state.durable
  if (membership === undefined || !wantsFence(state) || hasConsented(state)) return
  const { clusterId, epoch } = membership
  await taintNode(
    client,
    { node: state.self.node, taint: fencedTaint(epoch + 1) },
    { epoch: epoch + 1, clusterId },
    { signal, timeoutMs },
  ).catch((error: unknown) => log.info({ error }, 'this node is not tainted yet: pods may be started here until it is fenced'))
}
