/** What a pass over the pods reports besides its result. The pods here have directories, but no processes. */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import { createOwnPod, OWN_POD_UID } from '../../../test/support/own-pod.ts'
import type { Drbd } from '../drbd/adapter/drbdsetup.ts'
import { Pods, type PodsOptions } from './pods.ts'
import { ProcessGroupControl } from './process-group.ts'
import { realClock } from '../../lib/time/clock.ts'
import { realPodHost } from './pod-host.ts'

/** @param openIn the pod that has an open volume */
function nodeWith(
  directories: readonly string[],
  openIn?: string,
  options: Partial<PodsOptions> = {},
  control = new ProcessGroupControl(),
) {
  const kubeletDirectory = mkdtempSync(join(tmpdir(), 'roomfence-pods-'))
  onTestFinished(() => rmSync(kubeletDirectory, { recursive: true }))
  createOwnPod(kubeletDirectory)
  const inherited = [openIn ?? []].flat().map((podUid) => ({
    name: 'share',
    podUid,
    path: join(kubeletDirectory, 'pods', podUid, 'volumes/kubernetes.io~nfs/share'),
    device: undefined,
  }))
  for (const path of [...directories.map((name) => join(kubeletDirectory, 'pods', name)), ...inherited.map((use) => use.path)])
    mkdirSync(path, { recursive: true })
  const configuration = { form: 'processGroup', kubeletDirectory, cgroupRoot: '/nowhere', podUid: OWN_POD_UID, localDrivers: [] } as const
  const host = { ...realPodHost(configuration, { volumeMemory: { inherited, save: () => undefined } }), control }
  return Object.assign(new Pods(host, { ...options, sleep: realClock.sleep }), { kubeletDirectory })
}

const LAUNCHER = 'vm/volumes/kubernetes.io~empty-dir/libvirt-runtime'
const DISK = 'vm/volumeDevices/kubernetes.io~csi/pvc-1'

test.each([
  ['is reported while a slow kill goes on', undefined, 1],
  ['is not reported while a volume is open', 'backup', 0],
])('the pause %s', async (_, openIn, times) => {
  const absent = { kind: 'absent' }
  const drbd = { snapshot: () => absent, refresh: async () => sleep(300, absent) } as unknown as Drbd
  const onPausedForKill = vi.fn<() => void>()
  await nodeWith([LAUNCHER], openIn, { drbd, onPausedForKill }).contain('killed', () => true)
  expect(onPausedForKill).toHaveBeenCalledTimes(times)
})

test.each([
  ['pauses a pod that starts during the demotion', true, ['vm']],
  ['pauses no further pod once it is superseded', false, []],
])('a slow kill %s', async (_, staysCurrent, expected) => {
  const [absent, control, paused] = [{ kind: 'absent' }, new ProcessGroupControl(), new Set()]
  Object.assign(control, { pause: async ({ podUid }) => void paused.add(podUid) })
  let isCurrent = true
  const refresh = async () => {
    mkdirSync(join(pods.kubeletDirectory, 'pods', LAUNCHER), { recursive: true })
    isCurrent = staysCurrent
    await vi.waitUntil(() => paused.size > 0, staysCurrent ? 10_000 : 500).catch(() => undefined)
    return absent
  }
  const pods = nodeWith([], undefined, { drbd: { snapshot: () => absent, refresh } as unknown as Drbd }, control)
  await pods.contain('killed', () => isCurrent)
  expect([...paused]).toEqual(expected)
})

test.each([
  [[], true],
  [[LAUNCHER], false],
])('after a kill, a node with the pods %j is empty: %s', async (directories, isEmpty) => {
  const pods = nodeWith(directories)
  await pods.contain('killed', () => true)
  expect(pods.isEmpty).toBe(isEmpty)
})

test('a node is no longer empty once a pod is found, even if the rest of that pass fails', async () => {
  const control = new ProcessGroupControl()
  const pods = nodeWith([], undefined, {}, control)
  await pods.contain('killed', () => true)
  mkdirSync(join(pods.kubeletDirectory, 'pods', LAUNCHER), { recursive: true })
  Object.assign(control, { survey: async () => 'the cgroups cannot be read' })
  await pods.contain('killed', () => true)
  expect(pods.isEmpty).toBe(false)
})

test.each([
  ['a VM whose volume is not open', [LAUNCHER, DISK], 'backup', true],
  ['a VM with an open volume', [LAUNCHER, DISK], 'vm', false],
  ['a VM without a shared volume', [LAUNCHER], 'backup', false],
  ['a VM with an open hot-plugged disk', [LAUNCHER, DISK, 'plug/volumes/kubernetes.io~empty-dir/hotplug-disks'], 'plug', false],
  ['no VM', [], 'backup', true],
])('whether the VMs are on DRBD, with %s', async (_, directories, openIn, isOnDrbd) => {
  const pods = nodeWith(directories, openIn)
  await pods.notice()
  expect(pods.areVmsOnDrbd).toBe(isOnDrbd)
})

test('a kill that was superseded during its pause kills nothing', async () => {
  let isCurrent = true
  const kill = vi.fn<() => Promise<void>>()
  const control = Object.assign(new ProcessGroupControl(), { pause: async () => void (isCurrent = false), kill })
  await nodeWith([LAUNCHER], undefined, {}, control).contain('killed', () => isCurrent)
  expect(kill).not.toHaveBeenCalled()
})

test('a resume must be repeated if an earlier pause has not ended', async () => {
  const [began, ended] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const pause = () => Promise.resolve(began.resolve()).then(() => ended.promise)
  const pods = nodeWith([LAUNCHER], undefined, {}, Object.assign(new ProcessGroupControl(), { pause }))
  const pausing = pods.contain('paused', () => true)
  await began.promise
  const early = await pods.thaw(() => true)
  ended.resolve()
  await pausing
  expect([early.failed.length, (await pods.thaw(() => true)).failed.length]).toEqual([1, 0])
})
