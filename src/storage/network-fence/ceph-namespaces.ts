/** ceph-csi with `netNamespaceFilePath` writes from another address than the one that it reports for fencing. Adapter shell. */
import { CEPH_CSI_CONFIGS, refusalReason } from '../../failover/run/rbac.ts'
import type { KubeClient } from '../../kubernetes/client.ts'
import { isKubeError } from '../../kubernetes/errors.ts'
import { mapAt, textAt } from '../../kubernetes/reading.ts'

export const isCephDriver = (driver: string): boolean => driver.endsWith('csi.ceph.com')

/** Rook writes the key with an empty value when it is unused. */
const SETS_NAMESPACE = /"netNamespaceFilePath"\s*:\s*"[^"]/i

/** @returns why a network fence proves nothing for ceph-csi, if that is so. Rejects with `KubeError`. */
export async function cephNamespaceProblem(client: KubeClient): Promise<string | undefined> {
  try {
    for (const name of CEPH_CSI_CONFIGS) {
      const { items } = await client.list('/api/v1/configmaps', {
        fieldSelector: `metadata.name=${name}`,
        project: (map) =>
          Object.values(mapAt(map, 'data')).some((text) => SETS_NAMESPACE.test(text)) ? textAt(map, 'metadata', 'namespace') : undefined,
      })
      if (items.length > 0)
        return `ConfigMap ${items[0]}/${name} sets netNamespaceFilePath, so nodes may write from addresses that are not blocked`
    }
    return undefined
  } catch (error) {
    if (isKubeError(error, 'forbidden')) return `cannot read the configuration of ceph-csi: ${refusalReason(error)}`
    throw error
  }
}
