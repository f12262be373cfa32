/** Each VM is a StatefulSet with a Fibre Channel volume, so the real attach/detach controller and the kubelet handle its disk. */
import { PRIORITY_ANNOTATION } from '../../../../src/domain/failover/fence/names.ts'
import type { ApiClient } from '../../../support/api-client.ts'
import { VM_IMAGE } from '../build/images.ts'
import { DRIVER, PIRAEUS } from '../piraeus/piraeus-folder.ts'
import type { VmName } from './disks.ts'

/** An agent recognizes a VM's pod by this volume of KubeVirt. */
const RUNTIME = { name: 'libvirt-runtime', mountPath: '/run/libvirt' }
const DISK_ACCESS = {
  block: { command: ['/run-vm', '/dev/vm'], volumeMounts: [RUNTIME], volumeDevices: [{ name: 'disk', devicePath: '/dev/vm' }] },
  file: { command: ['/run-vm', '/disk/disk.img'], volumeMounts: [RUNTIME, { name: 'disk', mountPath: '/disk' }] },
}

interface ClaimOptions {
  /** The volume's name in linstor-csi. */
  readonly volumeHandle?: string
  /** The only nodes that can use it. */
  readonly nodes?: readonly string[]
}

/** A claim with its PersistentVolume. */
export async function createClaim(
  client: ApiClient,
  name: string,
  volumeMode: 'Block' | 'Filesystem',
  { volumeHandle = `pvc-${name}`, nodes }: ClaimOptions = {},
): Promise<void> {
  const size = { storage: '32Mi' }
  // KubeVirt needs ReadWriteMany for a live migration, and Piraeus offers that for block volumes.
  const accessModes = [PIRAEUS && volumeMode === 'Block' ? 'ReadWriteMany' : 'ReadWriteOnce']
  const volume = { accessModes, storageClassName: '', volumeMode }
  const volumeName = PIRAEUS ? `pvc-${name}` : name
  const volumeAttributes = { [`${DRIVER}/uses-volume-context`]: 'true', [`${DRIVER}/remote-access-policy`]: String(nodes === undefined) }
  const source = PIRAEUS ? { csi: { driver: DRIVER, volumeHandle, volumeAttributes } } : { fc: { wwids: [name] } }
  const matchExpressions = [{ key: 'kubernetes.io/hostname', operator: 'In', values: nodes }]
  const nodeAffinity = nodes && { required: { nodeSelectorTerms: [{ matchExpressions }] } }
  await client.create('/api/v1/persistentvolumes', {
    metadata: { name: volumeName },
    spec: { ...volume, capacity: size, ...source, nodeAffinity },
  })
  await client.create('/api/v1/namespaces/default/persistentvolumeclaims', {
    metadata: { name },
    spec: { ...volume, volumeName, resources: { requests: size } },
  })
}

export async function createVmWorkload(client: ApiClient, name: VmName): Promise<void> {
  await createClaim(client, name, name === 'block' ? 'Block' : 'Filesystem')
  const labels = { vm: name }
  // The guests are thawed before the volumes that other scenarios add.
  await client.create('/apis/scheduling.k8s.io/v1/priorityclasses', { metadata: { name }, value: 1_000 })
  const env = [{ name: 'NODE_NAME', valueFrom: { fieldRef: { fieldPath: 'spec.nodeName' } } }]
  const spec = {
    priorityClassName: name,
    terminationGracePeriodSeconds: 5,
    dnsPolicy: 'Default',
    automountServiceAccountToken: false,
    containers: [{ name: 'compute', image: VM_IMAGE, env, ...DISK_ACCESS[name] }],
    volumes: [
      { name: 'disk', persistentVolumeClaim: { claimName: name } },
      { name: RUNTIME.name, emptyDir: {} },
    ],
  }
  await client.create('/apis/apps/v1/namespaces/default/statefulsets', {
    metadata: { name },
    spec: { serviceName: name, selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
  })
}

/** The spec of a pod that only keeps block volumes open for writing. */
function holderOf(claims: readonly string[]): object {
  const command = ['/bin/sh', '-c', `exec sleep infinity ${claims.map((claim, index) => `${index + 3}<>/dev/${claim}`).join(' ')}`]
  const volumeDevices = claims.map((claim) => ({ name: claim, devicePath: `/dev/${claim}` }))
  return {
    terminationGracePeriodSeconds: 1,
    dnsPolicy: 'Default',
    automountServiceAccountToken: false,
    containers: [{ name: 'holder', image: VM_IMAGE, command, volumeDevices }],
    volumes: claims.map((claimName) => ({ name: claimName, persistentVolumeClaim: { claimName } })),
  }
}

export async function createHolder(client: ApiClient, name: string, claim: string, nodeName: string): Promise<void> {
  const metadata = { name, labels: { holder: 'true' } }
  await client.create('/api/v1/namespaces/default/pods', { metadata, spec: { ...holderOf([claim]), nodeName } })
}

/** A StatefulSet of one holder. It starts without a pod. */
export async function createHolderSet(client: ApiClient, name: string, claims: readonly string[], priority = 0): Promise<void> {
  const labels = { holder: name }
  const template = { metadata: { labels, annotations: { [PRIORITY_ANNOTATION]: String(priority) } }, spec: holderOf(claims) }
  await client.create('/apis/apps/v1/namespaces/default/statefulsets', {
    metadata: { name },
    spec: { replicas: 0, serviceName: name, selector: { matchLabels: labels }, template },
  })
}
