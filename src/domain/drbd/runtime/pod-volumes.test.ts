import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { createPodVolumes } from './pod-volumes.ts'

test('finds the DRBD resource of a pod by the handle of its volume, whatever the PersistentVolume is called', async () => {
  const kubelet = mkdtempSync(join(tmpdir(), 'roomfence-kubelet-'))
  onTestFinished(() => rmSync(kubelet, { recursive: true }))
  const make = (folder: string, volumeHandle?: string): void => {
    mkdirSync(join(kubelet, folder), { recursive: true })
    if (volumeHandle) writeFileSync(join(kubelet, folder, 'vol_data.json'), JSON.stringify({ volumeHandle }))
  }
  make('pods/one/volumes/kubernetes.io~csi/pv-files', 'files')
  make('pods/two/volumeDevices/kubernetes.io~csi/pv-disk')
  make('plugins/kubernetes.io/csi/volumeDevices/pv-disk/data', 'cg-1/2')
  const hasPod = createPodVolumes(kubelet, (handle) => handle.replace(/\/\d+$/, ''))
  await vi.waitFor(() => expect(['files', 'cg-1', 'pv-disk'].map(hasPod)).toEqual([true, true, false]), { timeout: 10_000 })
})
