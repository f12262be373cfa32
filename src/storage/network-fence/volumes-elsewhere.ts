/** Volumes that a network fence does not close, because they are on another storage system than their NetworkFenceClass. Adapter shell. */
import { type FenceClasses, NETWORK_FENCE_CLASSES, otherStorage } from '../../failover/fence/network-fence.ts'
import type { KubeClient } from '../../kubernetes/client.ts'
import { mapAt, textAt } from '../../kubernetes/reading.ts'
import { paths } from '../../kubernetes/resources.ts'
import { cephNamespaceProblem, isCephDriver } from './ceph-namespaces.ts'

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
