/** Checks after an un-fence that every live pod is still bound to this node. Adapter. */
import { randomUUID } from 'node:crypto'
import type { KubeClient } from '../../kubernetes/client.ts'
import { paths, podView } from '../../kubernetes/resources.ts'
import type { NodeId } from '../../protocol/ids.ts'
import { JSON_NULL } from '../../protocol/json.ts'

const BARRIER_ANNOTATION = 'roomfence.io/read-barrier'

/** The node knows a static pod by this hash. Its mirror pod has a different uid. */
const STATIC_POD_ANNOTATION = 'kubernetes.io/config.mirror'

/**
 * Returns the uids in `alive` that are no longer bound here. Such a pod may have a replacement elsewhere. @throws KubeError if the API
 * server does not answer.
 */
export async function podsNotBound(
  client: KubeClient,
  node: NodeId,
  alive: readonly string[],
  signal: AbortSignal,
): Promise<readonly string[]> {
  // With kine on PostgreSQL, an abandoned delete may wait for the standby for minutes, unseen by reads. A later write commits after it.
  for (const value of [randomUUID(), JSON_NULL])
    await client.patchMerge(paths.node(node), { metadata: { annotations: { [BARRIER_ANNOTATION]: value } } }, { signal })
  if (alive.length === 0) return []
  const { items } = await client.list(paths.pods, {
    project: (object) => {
      const { uid, annotations } = podView(object)
      return [uid, annotations[STATIC_POD_ANNOTATION] ?? uid]
    },
    fieldSelector: `spec.nodeName=${node}`,
    signal,
  })
  const bound = new Set(items.flat())
  return alive.filter((uid) => !bound.has(uid))
}
