/** Which pods are contained, read from directories as a kubelet makes them. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { WorkloadFinder } from './workloads.ts'

const UID = '0e5f9c1a-7d3b-4f6e-9a2c-1b8d7e6f5a40'
let folder = ''
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'roomfence-workloads-'))
  mkdirSync(join(folder, 'kubelet/pods'), { recursive: true })
})
afterEach(() => {
  rmSync(folder, { recursive: true, force: true })
})
const podDirectory = (podUid: string) => join(folder, 'kubelet/pods', podUid)

describe('workloads', () => {
  const webHosts = (name: string) =>
    `# Kubernetes-managed hosts file.\n127.0.0.1\tlocalhost\nfe00::2\tip6-allrouters\n10.1.2.3\t${name}.web.shop.svc.cluster.local\t${name}\n`
  const make = (podUid: string, ...folders: string[]) => {
    for (const path of ['', ...folders]) mkdirSync(join(podDirectory(podUid), path), { recursive: true })
  }
  const makeHosts = (podUid: string, text: string) => {
    make(podUid, 'volumes/kubernetes.io~projected/kube-api-access')
    writeFileSync(join(podDirectory(podUid), 'etc-hosts'), text)
  }
  const finder = (kubelet = 'kubelet') =>
    new WorkloadFinder({ kubeletDirectory: join(folder, kubelet), localDrivers: ['secrets.example.com'] })
  const found = async (one = finder()) => (await one.find()).map(({ podUid }) => podUid)

  test('include the pods with a CSI volume, mounted or as a device', async () => {
    make('b-mounted', 'volumes/kubernetes.io~csi/pvc-b')
    make(UID, 'volumeDevices/kubernetes.io~csi/pvc-a')
    make(UID, 'volumes/kubernetes.io~csi/pvc-c')
    make('no-storage', 'volumes/kubernetes.io~projected/token')
    make('..data')
    const workloads = await finder().find()
    expect(workloads.map(({ podUid, volumePaths }) => [podUid, ...volumePaths.map((path) => basename(path)).toSorted()])).toEqual([
      [UID, 'pvc-a', 'pvc-c'],
      ['b-mounted', 'pvc-b'],
    ])
  })

  test('include the pods with any other shared storage', async () => {
    const shared = ['nfs', 'iscsi', 'rbd', 'cephfs', 'glusterfs', 'fc', 'azure-file', 'not-invented-yet']
    for (const plugin of shared) make(`on-${plugin}`, `volumes/kubernetes.io~${plugin}/data`)
    make('on-flex', 'volumes/vendor~driver/data')
    make('on-block', 'volumeDevices/kubernetes.io~rbd/pv-1')
    const local = ['empty-dir', 'configmap', 'secret', 'projected', 'downward-api', 'host-path', 'local-volume', 'git-repo', 'image']
    make('on-its-own', ...local.map((plugin) => `volumes/kubernetes.io~${plugin}/data`), 'volumeDevices/kubernetes.io~local-volume/pv-2')
    make('unmounted', 'volumes/kubernetes.io~nfs')
    expect(await found()).toEqual([...shared.map((plugin) => `on-${plugin}`), 'on-block', 'on-flex'].toSorted())
    const mounted = (await finder().find()).filter(({ volumePaths }) => volumePaths.some((path) => path.includes('/volumes/')))
    expect(mounted.map(({ podUid }) => podUid)).not.toContain('on-block')
    expect(mounted).toHaveLength(shared.length + 1)
  })

  const writeVolumeData = (directory: string, driverName: string) => {
    mkdirSync(directory, { recursive: true })
    writeFileSync(join(directory, 'vol_data.json'), JSON.stringify({ driverName, volumeLifecycleMode: 'Ephemeral' }))
  }

  test('exclude the pods whose CSI driver is configured as local, but not those with an unknown driver', async () => {
    writeVolumeData(join(podDirectory('on-secrets'), 'volumes/kubernetes.io~csi/certificate'), 'secrets.example.com')
    writeVolumeData(join(podDirectory('on-smb'), 'volumes/kubernetes.io~csi/data'), 'smb.example.com')
    make('on-unknown', 'volumes/kubernetes.io~csi/pvc-1')
    make('on-torn', 'volumes/kubernetes.io~csi/pvc-2')
    writeFileSync(join(podDirectory('on-torn'), 'volumes/kubernetes.io~csi/pvc-2/vol_data.json'), '{"driverName":"secrets')
    make('on-local-block', 'volumeDevices/kubernetes.io~csi/pvc-3')
    writeVolumeData(join(folder, 'kubelet/plugins/kubernetes.io/csi/volumeDevices/pvc-3/data'), 'secrets.example.com')
    make('on-block', 'volumeDevices/kubernetes.io~csi/pvc-4')
    writeVolumeData(join(folder, 'kubelet/plugins/kubernetes.io/csi/volumeDevices/pvc-4/data'), 'linstor.example.com')
    expect(await found()).toEqual(['on-block', 'on-smb', 'on-torn', 'on-unknown'])
  })

  test('include virtual machines without storage', async () => {
    make(UID, 'volumes/kubernetes.io~empty-dir/private', 'volumes/kubernetes.io~empty-dir/libvirt-runtime')
    make('other', 'volumes/kubernetes.io~empty-dir/private')
    expect(await found()).toEqual([UID])
  })

  test('include StatefulSet pods without storage, recognised by their host names', async () => {
    for (const name of ['web-0', 'web-12', 'shop-7-1234']) makeHosts(`in-${name}`, webHosts(name))
    makeHosts('in-alone', '# Kubernetes-managed hosts file.\n10.1.2.3\talone-1\n')
    expect(await found()).toEqual(['in-alone', 'in-shop-7-1234', 'in-web-0', 'in-web-12'])
  })

  test('exclude DaemonSet pods, static pods and pods on the host network', async () => {
    // The kubelet's random ends may be digits, five of them; a static pod bears its node's name.
    for (const name of ['csi-node-x7k2p', 'csi-node-24758', 'coredns-5d78c9869d-24758']) makeHosts(`in-${name}`, webHosts(name))
    makeHosts('3f0a5c1de27b4c6f8a9b0c1d2e3f4a5b', webHosts('haproxy-node-1'))
    makeHosts('in-host', '# Kubernetes-managed hosts file (host network).\n127.0.0.1 localhost\n10.0.0.1 node-1\n')
    makeHosts('in-aliased', `${webHosts('agent-x7k2p')}\n# Entries added by HostAliases.\n10.1.1.1\tdb-0\n`)
    makeHosts('in-empty', '')
    expect(await found()).toEqual([])
  })

  test('still include a pod that rewrites or pads its hosts file', async () => {
    makeHosts('in-web-0', webHosts('web-0'))
    makeHosts('in-agent', webHosts('agent-x7k2p'))
    const one = finder()
    expect(await found(one)).toEqual(['in-web-0'])
    makeHosts('in-web-0', 'nothing to see here\n')
    makeHosts('in-agent', `${webHosts('agent-x7k2p')}${'# much ado\n'.repeat(10_000)}`)
    makeHosts('in-host', `# Kubernetes-managed hosts file (host network).\n${'0.0.0.0 tracker.example.com\n'.repeat(10_000)}`)
    expect(await found(one)).toEqual(['in-agent', 'in-web-0'])
    expect(await found()).toEqual(['in-agent'])
  })

  test('cannot be listed if the kubelet directory is missing', async () => {
    await expect(finder('elsewhere').find()).rejects.toThrow(/ENOENT/)
  })
})
