/** Each VM is a StatefulSet with a Fibre Channel volume, so the real attach/detach controller and the kubelet handle its disk. */
import type { ApiClient } from '../../support/api-client.ts'
import { VM_IMAGE } from '../build/images.ts'
import type { VmName } from './disks.ts'

const DISK_ACCESS = {
  block: { command: ['/run-vm', '/dev/vm'], volumeDevices: [{ name: 'disk', devicePath: '/dev/vm' }] },
  file: { command: ['/run-vm', '/disk/disk.img'], volumeMounts: [{ name: 'disk', mountPath: '/disk' }] },
}

export async function createVmWorkload(client: ApiClient, name: VmName): Promise<void> {
  const metadata = { name }
  const labels = { vm: name }
  const size = { storage: '32Mi' }
  const volume = { accessModes: ['ReadWriteOnce'], storageClassName: '', volumeMode: name === 'block' ? 'Block' : 'Filesystem' }
  await client.create('/api/v1/persistentvolumes', { metadata, spec: { ...volume, capacity: size, fc: { wwids: [name] } } })
  await client.create('/api/v1/namespaces/default/persistentvolumeclaims', {
    metadata,
    spec: { ...volume, volumeName: name, resources: { requests: size } },
  })
  const env = [{ name: 'NODE_NAME', valueFrom: { fieldRef: { fieldPath: 'spec.nodeName' } } }]
  const spec = {
    terminationGracePeriodSeconds: 5,
    dnsPolicy: 'Default',
    automountServiceAccountToken: false,
    containers: [{ name: 'compute', image: VM_IMAGE, env, ...DISK_ACCESS[name] }],
    volumes: [{ name: 'disk', persistentVolumeClaim: { claimName: name } }],
  }
  await client.create('/apis/apps/v1/namespaces/default/statefulsets', {
    metadata,
    spec: { serviceName: name, selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
  })
}
