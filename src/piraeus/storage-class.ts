/** The StorageClass that gives each volume a replica in both rooms. Pure. */
import { listAt, mapAt, textAt } from '../lib/kubernetes/reading.ts'
import { type ApiObject, LINSTOR_DRIVER, type Piraeus } from './objects.ts'

export const CLASS_NAME = 'two-rooms'
const DEFAULT_FOR_VMS = 'storageclass.kubevirt.io/is-default-virt-class'

export interface ClassOptions {
  readonly roomLabel: string
  readonly storagePool?: string | undefined
}

/** linstor-csi ignores the case of a parameter's name, and accepts it without the driver's prefix. */
const parameterOf = (storageClass: ApiObject, ...names: readonly string[]): string =>
  Object.entries(mapAt(storageClass, 'parameters')).find(([key]) =>
    names.includes(key.replace(`${LINSTOR_DRIVER}/`, '').toLowerCase()),
  )?.[1] ?? ''

function spansRooms(storageClass: ApiObject, roomLabel: string): boolean {
  const labels = parameterOf(storageClass, 'replicasondifferent').split(/\s+/)
  return (
    textAt(storageClass, 'provisioner') === LINSTOR_DRIVER &&
    Number(parameterOf(storageClass, 'placementcount', 'autoplace')) >= 2 &&
    labels.some((label) => label === roomLabel || label.endsWith(`/${roomLabel}`))
  )
}

export const classesSpanningRooms = ({ storageClasses }: Piraeus, roomLabel: string): readonly ApiObject[] =>
  storageClasses.filter((storageClass) => spansRooms(storageClass, roomLabel))

/** The class on which KubeVirt puts persistent TPM and EFI state, if one is marked for VMs. */
export const defaultClassForVms = ({ storageClasses }: Piraeus): ApiObject | undefined =>
  storageClasses.find((storageClass) => textAt(storageClass, 'metadata', 'annotations', DEFAULT_FOR_VMS) === 'true')

function onlyPool({ configurations, satellites }: Piraeus): string {
  const declared = [...configurations, ...satellites].flatMap((object) => listAt(object, 'spec', 'storagePools'))
  const pools = [...new Set(declared.map((pool) => textAt(pool, 'name')))]
  const [pool, other] = pools
  if (pool !== undefined && other === undefined) return pool
  throw new Error(
    pool === undefined
      ? 'no LinstorSatelliteConfiguration has a storage pool. Add one, or name a pool that LINSTOR already has with --storage-pool NAME.'
      : `there are several storage pools: ${pools.join(', ')}. Choose the one for VM disks with --storage-pool NAME.`,
  )
}

/** @throws if the name is taken, or the pool is unknown */
export function newStorageClass(piraeus: Piraeus, { roomLabel, storagePool }: ClassOptions): ApiObject {
  if (piraeus.storageClasses.some(({ metadata }) => metadata.name === CLASS_NAME))
    throw new Error(
      `the StorageClass ${CLASS_NAME} does not spread two replicas by ${roomLabel}, and a class cannot be changed. ` +
        `Check --room-label, or delete the class, which keeps its volumes: kubectl delete storageclass ${CLASS_NAME}`,
    )
  return {
    apiVersion: 'storage.k8s.io/v1',
    kind: 'StorageClass',
    metadata: { name: CLASS_NAME, ...(defaultClassForVms(piraeus) === undefined && { annotations: { [DEFAULT_FOR_VMS]: 'true' } }) },
    provisioner: LINSTOR_DRIVER,
    allowVolumeExpansion: true,
    parameters: {
      [`${LINSTOR_DRIVER}/storagePool`]: storagePool ?? onlyPool(piraeus),
      [`${LINSTOR_DRIVER}/placementCount`]: '2',
      [`${LINSTOR_DRIVER}/replicasOnDifferent`]: roomLabel,
    },
  }
}
