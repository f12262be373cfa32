/** Volumes that a network fence does not close, because they are on another storage system than their NetworkFenceClass. Adapter shell. */
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { isKubeError } from '../../../lib/kubernetes/errors.ts'
import { mapAt, textAt } from '../../../lib/kubernetes/reading.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'
import { CEPH_CSI_CONFIGS, refusalReason } from '../../failover/executor/rbac.ts'
import { type FenceClasses, NETWORK_FENCE_CLASSES, otherStorage } from '../../failover/fence/network-fence.ts'

/** @returns by driver, why closing it proves nothing. Rejects with `KubeError`. */
export async function volumesElsewhere(client: KubeClient, classes: FenceClasses): Promise<ReadonlyMap<string, string>> {
  const { items } = await client.list(NETWORK_FENCE_CLASSES, {
    project: (object): readonly [string, Readonly<Record<string, string>>] => [
      textAt(object, 'metadata', 'name'),
      mapAt(object, 'spec', 'parameters'),
    ],
  })
  const parameters = new Map(items)
  const reasons = new Map<string, string>()
  for (const [driver, name] of Object.entries(classes))
    if (!parameters.has(name)) reasons.set(driver, `there is no NetworkFenceClass ${name}`)
  await client.list(paths.persistentVolumes, {
    project: (object) => {
      const driver = textAt(object, 'spec', 'csi', 'driver')
      const ofClass = Object.hasOwn(classes, driver) ? parameters.get(classes[driver] ?? '') : undefined
      const other = ofClass && otherStorage(ofClass, mapAt(object, 'spec', 'csi', 'volumeAttributes'))
      if (other !== undefined)
        reasons.set(
          driver,
          `NetworkFenceClass ${classes[driver]} does not cover all volumes of ${driver}: ${textAt(object, 'metadata', 'name')} has ${other}`,
        )
      return undefined
    },
  })
  const ceph = Object.keys(classes).filter(isCephDriver)
  const problem = ceph.length > 0 ? await cephNamespaceProblem(client) : undefined
  if (problem !== undefined) for (const driver of ceph) reasons.set(driver, problem)
  return reasons
}

// ceph-csi with `netNamespaceFilePath` writes from another address than the one that it reports for fencing.

const isCephDriver = (driver: string): boolean => driver.endsWith('csi.ceph.com')

/** Rook writes the key with an empty value when it is unused. */
const SETS_NAMESPACE = /"netNamespaceFilePath"\s*:\s*"[^"]/i

/** @returns why a network fence proves nothing for ceph-csi, if that is so. Rejects with `KubeError`. */
async function cephNamespaceProblem(client: KubeClient): Promise<string | undefined> {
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
