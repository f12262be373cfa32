import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { usersOf } from './volume-users.ts'

function launchers() {
  const kubelet = mkdtempSync(join(tmpdir(), 'roomfence-users-'))
  onTestFinished(() => rmSync(kubelet, { recursive: true }))
  const workloads = ['one', 'two'].map((podUid) => ({ podUid, directory: join(kubelet, 'pods', podUid), volumePaths: [] }))
  const disks = workloads.map(({ directory }) => join(directory, 'volumes/kubernetes.io~empty-dir/hotplug-disks'))
  for (const directory of disks) mkdirSync(directory, { recursive: true })
  const users = async (mountinfo: string) => {
    writeFileSync(join(kubelet, 'mountinfo'), mountinfo)
    const found = await usersOf([{ resource: 'pvc-1', minors: [1001] }], workloads, kubelet, join(kubelet, 'mountinfo'))
    return found.map(({ podUid }) => podUid)
  }
  return { disks, users }
}

test('finds the launcher that has a hot-plugged disk image on the volume', async () => {
  const { disks, users } = launchers()
  const mounts = disks.map((directory, index) => `7 1 147:${1000 + index} /disk.img ${directory}/data.img rw - ext4 /dev/drbd rw`)
  expect(await users(mounts.join('\n'))).toEqual(['two'])
})

test('finds the launcher that has the volume as a hot-plugged block device', async ({ skip }) => {
  const { disks, users } = launchers()
  for (const [index, directory] of disks.entries())
    if (spawnSync('mknod', [join(directory, 'data'), 'b', '147', String(1000 + index)]).status !== 0) skip('mknod needs root')
  expect(await users('')).toEqual(['two'])
})
