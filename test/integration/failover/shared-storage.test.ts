/** Containment and the failover must mean the same pods: what needs a proof of its node is contained there, and nothing local resets a node. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { WorkloadFinder } from '../../../src/domain/containment/workloads.ts'
import { classifyPods } from '../../../src/domain/failover/plan/classify.ts'
import { podView } from '../../../src/lib/kubernetes/pod.ts'
import { persistentVolumeView } from '../../../src/lib/kubernetes/volumes.ts'
import { defaultFailoverConfig } from '../../support/failover-examples.ts'

const { localDrivers } = defaultFailoverConfig
const kubeletDirectory = mkdtempSync(join(tmpdir(), 'roomfence-shared-storage-'))
afterAll(() => {
  rmSync(kubeletDirectory, { recursive: true })
})

interface Stored {
  /** Of the pod's only volume. */
  readonly source: object
  readonly persistentVolume?: object
  readonly plugin: string
  readonly driver?: string
  readonly isShared: boolean
}

const inline = (driver: string, isShared: boolean): Stored => ({ source: { csi: { driver } }, plugin: 'csi', driver, isShared })
const claimed = (driver: string, isShared: boolean): Stored => ({
  source: { persistentVolumeClaim: { claimName: 'data' } },
  persistentVolume: { csi: { driver, volumeHandle: 'one' } },
  plugin: 'csi',
  driver,
  isShared,
})

test.for<[string, Stored]>([
  ['an SMB share named in the pod', inline('smb.csi.k8s.io', true)],
  ['an NFS share named in the pod', { source: { nfs: { server: 'nas', path: '/' } }, plugin: 'nfs', isShared: true }],
  ['secrets', inline('secrets-store.csi.k8s.io', false)],
  ['a certificate', inline('csi.cert-manager.io', false)],
  ['a claim on a driver that nobody has named', claimed('storage.example.com', true)],
  ['a claim on a disk of the node', claimed('topolvm.io', false)],
])('%s', async ([, { source, persistentVolume, plugin, driver, isShared }]) => {
  const uid = '0e5f9c1a-7d3b-4f6e-9a2c-1b8d7e6f5a40'
  const folder = join(kubeletDirectory, 'pods', uid, 'volumes', `kubernetes.io~${plugin}`, 'data')
  rmSync(join(kubeletDirectory, 'pods'), { recursive: true, force: true })
  mkdirSync(folder, { recursive: true })
  if (driver !== undefined) writeFileSync(join(folder, 'vol_data.json'), JSON.stringify({ driverName: driver }))
  const pod = podView({
    metadata: { name: 'web', namespace: 'apps', uid },
    spec: { nodeName: 'b1', volumes: [{ name: 'data', ...source }] },
  })
  const claimRef = { namespace: 'apps', name: 'data' }
  const volume = persistentVolumeView({ metadata: { name: 'pv-1' }, spec: { ...persistentVolume, claimRef }, status: { phase: 'Bound' } })
  const volumes = new Map(persistentVolume === undefined ? [] : [[volume.name, volume]])
  const [classified] = classifyPods({ pods: [pod], vms: new Map(), vmis: new Map(), volumes }, defaultFailoverConfig)
  const contained = await new WorkloadFinder({ kubeletDirectory, localDrivers }).find()
  expect({ needsProof: classified?.proofNeeded.kind !== 'none', isContained: contained.length > 0 }).toEqual({
    needsProof: isShared,
    isContained: isShared,
  })
})
