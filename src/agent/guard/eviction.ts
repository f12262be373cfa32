/** How soon Kubernetes itself replaces the pods of a node that it cannot reach. */
import type { KubeClient } from '../../kubernetes/client.ts'
import { paths, podView, type Toleration } from '../../kubernetes/resources.ts'

const UNREACHABLE = 'node.kubernetes.io/unreachable'

/** Counted from the taint. A pod without a matching toleration is evicted at once. Pure. */
export function evictedAfterMs(tolerations: readonly Toleration[]): number {
  const matching = tolerations.filter(({ key, effect }) => (!key || key === UNREACHABLE) && (!effect || effect === 'NoExecute'))
  return matching.length === 0 ? 0 : Math.min(...matching.map(({ tolerationSeconds = Infinity }) => tolerationSeconds * 1_000))
}

/** @returns undefined if no API server answers */
export async function firstEvictionMs(client: KubeClient, node: string, podUids: readonly string[]): Promise<number | undefined> {
  const listed = await client.list(paths.pods, { project: podView, fieldSelector: `spec.nodeName=${node}` }).catch(() => undefined)
  return (
    listed && Math.min(...listed.items.filter(({ uid }) => podUids.includes(uid)).map(({ tolerations }) => evictedAfterMs(tolerations)))
  )
}
