import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { PodVolumes } from './pod-volumes.ts'

function podVolumes(listPriorities = async (): Promise<ReadonlyMap<string, number>> => new Map(), nowMs = () => 0): PodVolumes {
  const kubelet = mkdtempSync(join(tmpdir(), 'roomfence-kubelet-'))
  onTestFinished(() => rmSync(kubelet, { recursive: true }))
  const make = (folder: string, volumeHandle?: string): void => {
    mkdirSync(join(kubelet, folder), { recursive: true })
    if (volumeHandle) writeFileSync(join(kubelet, folder, 'vol_data.json'), JSON.stringify({ volumeHandle }))
  }
  make('pods/one/volumes/kubernetes.io~csi/pv-files', 'files')
  make('pods/two/volumeDevices/kubernetes.io~csi/pv-disk')
  make('plugins/kubernetes.io/csi/volumeDevices/pv-disk/data', 'cg-1/2')
  return new PodVolumes({ kubeletDirectory: kubelet, resourceOfHandle: (handle) => handle.replace(/\/\d+$/, ''), listPriorities, nowMs })
}

test('finds a pod’s DRBD resource by its volume handle, whatever the PersistentVolume’s name', async () => {
  const pods = podVolumes()
  await vi.waitFor(() => expect(['files', 'cg-1', 'pv-disk'].map((name) => pods.has(name))).toEqual([true, true, false]), 10_000)
})

test('asks for priorities only if many writers have changed, and at most once a minute', async () => {
  let nowMs = 0
  const list = vi.fn(async () => new Map([['two', -5]]))
  const pods = podVolumes(list, () => nowMs)
  const lists = [
    [0, 16],
    [0, 17],
    [59_000, 18],
    [60_000, 17],
    [60_000, 18],
  ].map(([atMs = 0, length = 0]) => {
    nowMs = atMs
    pods.learnPriorities(Array.from({ length }, (_, index) => `r${index}`))
    return list.mock.calls.length
  })
  expect(lists).toEqual([0, 1, 1, 1, 2])
  await vi.waitFor(() => expect([pods.priorityOf('cg-1'), pods.priorityOf('files')]).toEqual([-5, 0]), 10_000)
})
