/** Persistent volumes made ahead with their claims: the tests have no provisioner. */
import { type ApiClient, type ApiObject, isApiError } from '../../../support/api-client.ts'
import { until } from '../../../support/timing.ts'
import { CSI_DRIVER } from '../../../../src/testbed/stand-ins/cluster/fixtures.ts'

export type AccessMode = 'ReadWriteMany' | 'ReadWriteOnce'

export interface VolumeRequest {
  readonly namespace: string
  /** The claim's name. */
  readonly name: string
  /** The volume is `pv-<volume>`, its handle (the DRBD resource) `vol-<volume>`; by default named like the claim. */
  readonly volume?: string
  readonly accessMode: AccessMode
  readonly volumeMode?: 'Block' | 'Filesystem'
  /** The nodes that hold a replica: only they may run what uses it. By default all may. */
  readonly replicaNodes?: readonly string[] | undefined
}

const STORAGE_CLASS_NAME = 'replicated'

const ensure = async (client: ApiClient, path: string, object: unknown): Promise<void> => {
  try {
    await client.create(path, object)
  } catch (error) {
    if (!isApiError(error, 409)) throw error
  }
}

/** The volume alone, bound ahead to a claim that something else makes (a StatefulSet, from its template). */
export const createVolume = async (
  client: ApiClient,
  { namespace, name, volume = name, accessMode, volumeMode = 'Block', replicaNodes }: VolumeRequest,
): Promise<void> => {
  const onReplicas = { matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'In', values: replicaNodes }] }
  await ensure(client, '/apis/storage.k8s.io/v1/storageclasses', {
    metadata: { name: STORAGE_CLASS_NAME },
    provisioner: CSI_DRIVER,
    volumeBindingMode: 'Immediate',
  })
  await client.create('/api/v1/persistentvolumes', {
    metadata: { name: `pv-${volume}` },
    spec: {
      capacity: { storage: '1Gi' },
      accessModes: [accessMode],
      storageClassName: STORAGE_CLASS_NAME,
      persistentVolumeReclaimPolicy: 'Retain',
      claimRef: { namespace, name },
      volumeMode,
      csi: { driver: CSI_DRIVER, volumeHandle: `vol-${volume}` },
      ...(replicaNodes === undefined ? {} : { nodeAffinity: { required: { nodeSelectorTerms: [onReplicas] } } }),
    },
  })
}

export const claimSpec = (accessMode: AccessMode, volumeMode: 'Block' | 'Filesystem', volumeName?: string): object => ({
  accessModes: [accessMode],
  volumeMode,
  storageClassName: STORAGE_CLASS_NAME,
  resources: { requests: { storage: '1Gi' } },
  ...(volumeName === undefined ? {} : { volumeName }),
})

/** Waits until the claim is bound. The scheduler of Kubernetes 1.34 can miss a later binding, and then retries after five minutes. */
export const createClaim = async (client: ApiClient, request: VolumeRequest): Promise<void> => {
  const { namespace, name, volume = name, accessMode, volumeMode = 'Block' } = request
  await createVolume(client, request)
  const claims = `/api/v1/namespaces/${namespace}/persistentvolumeclaims`
  await client.create(claims, { metadata: { name }, spec: claimSpec(accessMode, volumeMode, `pv-${volume}`) })
  const isBound = async (): Promise<boolean> =>
    (await client.get<ApiObject & { status?: { phase?: string } }>(`${claims}/${name}`)).status?.phase === 'Bound'
  await until(`claim ${name} is bound`, 30_000, isBound, 10)
}
