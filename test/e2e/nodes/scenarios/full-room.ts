/** A room with twenty workloads loses power. How long does LINSTOR need to attach their volumes, in which order, and what do the agents add? */
import assert from 'node:assert/strict'
import type { Machine } from '../lab/machines.ts'
import type { Lab } from '../lab/real-nodes.ts'
import { inSatellite, linstor } from '../piraeus/linstor-volumes.ts'
import { type Attachment, withTimeline } from '../piraeus/timeline.ts'
import { VMS } from '../vm/disks.ts'
import { createClaim, createHolderSet } from '../vm/vm-workload.ts'
import { ensureFreezeMode } from './diskless.ts'
import { prepareDrbdOn } from './drbd.ts'
import { releaseTimesMs } from './many-volumes.ts'
import { AGENT_PROCESS, inSeconds, type NodeScenario } from './state.ts'
import { onlyOn, unfenceAll } from './steps.ts'

const NAMES = Array.from({ length: 20 }, (_, index) => `extra-${index + 10}`)
/** They are neither the first nor the last by name or by age. */
const IMPORTANT = NAMES.filter((_, index) => index % 4 === 2)
/** On these nodes, twenty pods need about 200 s to start or to be cleaned up after a boot, and their volumes up to 440 s to detach. */
const SLOW_MS = 300_000

/** The volumes stay, so that the scenario can be repeated. LINSTOR times out if it must create all of them at once. */
async function createHolders({ cluster, print }: Lab, hasPriorities: boolean): Promise<void> {
  for (const [index, name] of NAMES.entries()) {
    const isNew = (await cluster.kubectl('delete', 'statefulset', name, '--ignore-not-found')) === ''
    if (isNew) {
      print(`  creating volume ${index + 1} of ${NAMES.length}`)
      const volume = { resource_definition_name: `pvc-${name}`, volume_sizes: [4_096] }
      await linstor(`resource-groups/group-${VMS[index % VMS.length]}/spawn`, volume)
    }
    await createHolderSet(cluster.client, name, [name], hasPriorities && IMPORTANT.includes(name) ? 100 : 0)
  }
}

/** Without remote access, linstor-csi gives a PersistentVolume a node affinity for its replicas. */
async function createClaims({ cluster }: Lab, hasRemoteAccess: boolean): Promise<void> {
  for (const name of NAMES) await createClaim(cluster.client, name, 'Block', hasRemoteAccess ? {} : { nodes: ['a1', 'b1'] })
}

async function untilRunningOn({ cluster, until }: Lab, node: string): Promise<void> {
  const filter = ['--selector=holder', `--field-selector=spec.nodeName=${node},status.phase=Running`]
  const count = async () => (await cluster.kubectl('get', 'pods', '-o=name', ...filter)).match(/extra-/g)?.length
  await until(`all pods run on ${node}`, async () => (await count()) === NAMES.length, SLOW_MS)
}

const scale = ({ cluster }: Lab, replicas: number): Promise<string> =>
  cluster.kubectl('scale', 'statefulsets', ...NAMES, `--replicas=${replicas}`)

/** linstor-csi leaves a diskless resource in place if its attach was retried. The next attach would then have nothing to do. */
async function stop(lab: Lab): Promise<void> {
  await scale(lab, 0)
  const areDetached = async () => !(await lab.cluster.kubectl('get', 'volumeattachments')).includes('extra-')
  await lab.until('all volumes are detached', areDetached, SLOW_MS)
  const leftOnB2 = async () => (await inSatellite(lab.machine('b2'), 'drbdsetup status')).match(/^pvc-extra-\d+/gm) ?? []
  for (const resource of await leftOnB2()) await linstor(`resource-definitions/${resource}/resources/b2`, {}, 'DELETE')
  await lab.until('b2 has none of the volumes', async () => (await leftOnB2()).length === 0)
  await lab.cluster.kubectl('delete', 'persistentvolumeclaims', ...NAMES)
  await lab.cluster.kubectl('delete', 'persistentvolumes', ...NAMES.map((name) => `pvc-${name}`))
}

/** The CPU time so far of the agent's container, of the satellite's container, and of the whole node. */
async function cpuTimes({ shell }: Machine): Promise<readonly number[]> {
  const cgroupOf = (pattern: string): string => `$(cut -d: -f3 /proc/$(pgrep --oldest ${pattern})/cgroup)`
  const files = [cgroupOf(`--full ${AGENT_PROCESS}`), cgroupOf('--exact java'), ''].map((path) => `/sys/fs/cgroup${path}/cpu.stat`)
  return (await shell(`grep --no-filename usage_usec ${files.join(' ')} | cut -d' ' -f2`)).split('\n').map(Number)
}

/** @returns a function that tells how the node's CPU time was divided since this call */
async function profile(machine: Machine): Promise<() => Promise<string>> {
  const before = await cpuTimes(machine)
  return async () => {
    const [agent = 0, satellite = 0, all = 0] = (await cpuTimes(machine)).map((time, index) => time - (before[index] ?? 0))
    const share = (time: number): string => `${Math.round((100 * time) / all)} %`
    return `of ${inSeconds(all / 1_000)} of CPU on ${machine.name}, the agent uses ${share(agent)} and the satellite ${share(satellite)}`
  }
}

async function loseRoom(
  lab: Lab,
  target: string,
  start: () => void,
): Promise<{ readonly result: string; readonly places: readonly number[] }> {
  const profiles = await Promise.all(['b1', 'b2'].map((name) => profile(lab.machine(name))))
  const lostAt = new Date()
  const attachedMs = new Map<string, number>()
  const watch = lab.cluster.client.watch<Attachment>('/apis/storage.k8s.io/v1/volumeattachments', (_, { spec, status }) => {
    const name = spec.source.persistentVolumeName.replace('pvc-', '')
    if (spec.nodeName === target && NAMES.includes(name) && status.attached && !attachedMs.has(name))
      attachedMs.set(name, Date.now() - lostAt.getTime())
  })
  start()
  await lab.machine('a1').powerOff()
  await lab.until('all volumes are attached', () => attachedMs.size === NAMES.length, SLOW_MS).finally(() => watch.stop())
  const shares = await Promise.all(profiles.map((end) => end()))
  await untilRunningOn(lab, target)
  const runningMs = Date.now() - lostAt.getTime()
  const status = await inSatellite(lab.machine(target), 'drbdsetup status')
  assert.equal(status.match(/^pvc-extra-\d+ role:Primary/gm)?.length, NAMES.length, status)
  const times = [...attachedMs.values()]
  const places = IMPORTANT.map((name) => [...attachedMs.keys()].indexOf(name) + 1).toSorted((one, other) => one - other)
  const result = [
    `the volumes are attached from ${inSeconds(Math.min(...times))} to ${inSeconds(Math.max(...times))}`,
    `the five important ones are numbers ${places.join(', ')}`,
    `the last unlock is at ${inSeconds(Math.max(...(await releaseTimesMs(lab, target, lostAt))))}`,
    `all pods run at ${inSeconds(runningMs)}`,
    ...shares,
  ].join('; ')
  return { result, places }
}

/** The two guests run on b2 and only stall. */
const fullRoom = (name: string, { hasRemoteAccess = true, hasPriorities = true } = {}): NodeScenario => ({
  name,
  run: async (lab) => {
    await ensureFreezeMode(lab)
    await createHolders(lab, hasPriorities)
    await createClaims(lab, hasRemoteAccess)
    await prepareDrbdOn(lab, 'b2', true)
    await onlyOn(lab, 'a1', () => scale(lab, 1).then(() => untilRunningOn(lab, 'a1')))
    await prepareDrbdOn(lab, 'b2', true)
    const lose = (target: string) => withTimeline(lab, (start) => loseRoom(lab, target, start))
    const { result, places } = await (hasRemoteAccess ? onlyOn(lab, 'b2', () => lose('b2')) : lose('b1'))
    lab.print(`  ${result}`)
    const unfenced = await unfenceAll(lab, [lab.machine('a1')], SLOW_MS)
    await stop(lab)
    if (hasPriorities) assert.ok(Math.max(...places) <= IMPORTANT.length + 2, result)
    return `${result}; ${unfenced}`
  },
})

export const FULL_ROOM_SCENARIOS = [
  fullRoom('drbd-diskless-attach'),
  fullRoom('drbd-attach-without-priorities', { hasPriorities: false }),
  fullRoom('drbd-attach-beside-replica', { hasRemoteAccess: false }),
]
