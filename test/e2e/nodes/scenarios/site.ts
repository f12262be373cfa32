/** Events in the life of a site whose guests run on b2, without a replica. The replicas are on a1 and b1. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { FENCED_TAINT_KEY } from '../../../../src/domain/failover/fence/names.ts'
import { stretched } from '../../../support/timing.ts'
import { upgradeWith } from '../lab/install.ts'
import type { Machine } from '../lab/machines.ts'
import { betweenRooms, roomToWitness, storageBetweenRooms, switchPort } from '../lab/network.ts'
import type { Lab } from '../lab/real-nodes.ts'
import { createPool, inSatellite, isInSync, linstor, withThinGroup } from '../piraeus/linstor-volumes.ts'
import { VMS } from '../vm/disks.ts'
import { prepareDiskless } from './diskless.ts'
import { stalledBy, timedFailOver } from './drbd.ts'
import { hasKilled, holdsForAll, inSeconds, machinesIn, mayRun, type NodeScenario, taintKeysOf, writingRuns } from './state.ts'
import { undisturbed, unfenceAll } from './steps.ts'

/** How long the guests write to one replica alone. */
const ALONE_MS = 15_000

function untilWriting(lab: Lab): Promise<number> {
  const sinceMs = performance.now()
  return lab.until('both guests write again', () => writingRuns(lab).filter(({ lastMs }) => lastMs > sinceMs).length === VMS.length)
}

/** b1 loses power, then a1, and both return. a1 has the newest data, and each guest has one write pending. */
const replicasReboot: NodeScenario = {
  name: 'site-replicas-reboot',
  run: async (lab) => {
    await prepareDiskless(lab)
    const [a1, b1] = [lab.machine('a1'), lab.machine('b1')]
    const stall = await stalledBy(lab, b1.powerOff)
    await sleep(ALONE_MS)
    await a1.powerOff()
    await lab.until('a1 is fenced', async () => (await taintKeysOf(lab, a1)).includes(FENCED_TAINT_KEY))
    for (const one of [a1, b1]) one.powerOn()
    // b1 was lost alone, so it returns by itself. The loss of a1 was that of a room.
    await lab.until('the agent of a1 runs', () => hasKilled(a1))
    const tookMs = await untilWriting(lab)
    const unfenced = await unfenceAll(lab, [a1])
    await lab.until('b1: permit', () => mayRun(b1))
    return `without b1, ${stall}; they write again ${inSeconds(tookMs)} after the agent of a1 started; ${unfenced}`
  },
}

/** b2 loses both replicas, and only b1 returns. DRBD starts no new data generation, so it would not resync a1. */
const sameGeneration = (name: string, isPowerLost: boolean): NodeScenario => ({
  name,
  run: async (lab) => {
    const b2 = await prepareDiskless(lab)
    const [a1, b1] = [lab.machine('a1'), lab.machine('b1')]
    const towardsWriter = (command: string) => inSatellite(b1, `drbdadm ${command} ${VMS.map((vm) => `pvc-${vm}:b2`).join(' ')}`)
    const stall = await stalledBy(lab, async () => {
      // In the other order, DRBD would outdate b1 through a1.
      await (isPowerLost ? a1.powerOff() : switchPort('a1').cut())
      await towardsWriter('disconnect --force')
      await lab.until('b2 has no data', async () => (await inSatellite(b2, 'drbdsetup status')).match(/no-data/g)?.length === VMS.length)
      await towardsWriter('connect')
    })
    await sleep(ALONE_MS)
    // Without a reboot of a1, b1 then waits for a bitmap that never comes.
    if (!isPowerLost) await switchPort('a1').heal()
    return `${stall}; ${await unfenceAll(lab, [a1])}`
  },
})

/** a1 loses power while b1 is resynced from it. At its return it meets b1 first, and DRBD calls both replicas Outdated. */
const sourceReboots: NodeScenario = {
  name: 'site-source-reboots',
  run: async (lab) => {
    await prepareDiskless(lab)
    const [a1, b1] = [lab.machine('a1'), lab.machine('b1')]
    const onVolumes = (peer: string): string => VMS.map((vm) => `pvc-${vm}${peer}`).join(' ')
    await inSatellite(a1, `drbdadm pause-sync ${onVolumes(':b1')}`)
    await inSatellite(b1, `drbdadm invalidate ${onVolumes('')}`)
    await a1.powerOff()
    await lab.until('a1 is fenced', async () => (await taintKeysOf(lab, a1)).includes(FENCED_TAINT_KEY))
    a1.powerOn()
    const tookMs = await untilWriting(lab)
    return `the guests write again ${inSeconds(tookMs)} after the power returned; ${await unfenceAll(lab, [a1])}`
  },
}

const SHORT_CUTS = 6
const SHORT_CUT_MS = 3_000

/** A replica's node is cut off, too briefly for a fence. DRBD 9.3.3 often does not recover from that by itself. */
const shortCuts: NodeScenario = {
  name: 'site-short-cuts',
  run: async (lab) => {
    await prepareDiskless(lab)
    const stallsMs: number[] = []
    while (stallsMs.length < SHORT_CUTS) {
      await switchPort('b1').cut()
      await sleep(SHORT_CUT_MS)
      await switchPort('b1').heal()
      stallsMs.push(await untilWriting(lab))
      await sleep(ALONE_MS)
      for (const name of ['a1', 'b1']) await lab.until(`the replicas on ${name} are in sync`, () => isInSync(lab.machine(name)))
    }
    return `the guests write again ${stallsMs.map(inSeconds).join(', ')} after the cuts`
  },
}

const FLAPS = 3
const FLAP_MS = 8_000
/** The guests write far less than this during a flap, and their volumes are far larger. */
const MAX_RESYNC_KIB = 8_192

const resyncsInKib = async ({ shell }: Machine): Promise<readonly number[]> =>
  [...(await shell('journalctl -k --no-pager')).matchAll(/will sync (\d+) KB/g)].map(([, kib]) => Number(kib))

async function hasNoBitmapUuid(source: Machine): Promise<boolean> {
  const uuids = await Promise.all(VMS.map((vm) => inSatellite(source, `drbdsetup get-gi pvc-${vm} 0 0`)))
  return uuids.every((line) => /^\w{16}:0{16}:/.test(line))
}

/** a1 is fenced and returns several times. Each return must copy only what changed. */
const linkFlaps: NodeScenario = {
  name: 'site-link-flaps',
  run: async (lab) => {
    const a1 = lab.machine('a1')
    const links = [roomToWitness(a1.room), betweenRooms]
    await prepareDiskless(lab)
    const earlier = (await resyncsInKib(a1)).length
    for (let flap = 0; flap < FLAPS; flap++) {
      await Promise.all(links.map((link) => link.cut()))
      await sleep(stretched(FLAP_MS))
      await Promise.all(links.map((link) => link.heal()))
      await unfenceAll(lab, [a1])
      await lab.until('the agent of b1 has cleared its bitmap UUIDs', () => hasNoBitmapUuid(lab.machine('b1')))
      await prepareDiskless(lab)
    }
    const sizes = (await resyncsInKib(a1)).slice(earlier)
    const result = `the resyncs copy ${sizes.join(', ')} KiB`
    assert.ok(sizes.length >= FLAPS * VMS.length && Math.max(...sizes) < MAX_RESYNC_KIB, result)
    return result
  },
}

/** Only DRBD is cut. The test types the commands that `status` and the runbook give. */
const storageCut: NodeScenario = {
  name: 'site-storage-cut',
  run: async (lab) => {
    await prepareDiskless(lab)
    const { type } = lab.workstation
    await storageBetweenRooms.cut()
    let options: string | undefined
    const printedMs = await lab.until('status prints a command', async () => {
      options = /roomfence maintenance (--\S+ \S+) --by NAME/.exec(await type('kubectl roomfence status').catch(String))?.[1]
      return options !== undefined
    })
    assert.deepEqual(writingRuns(lab), [], 'a guest writes during the cut')
    const [tookMs] = await Promise.all([untilWriting(lab), type(`kubectl roomfence maintenance ${options} --by test-admin`)])
    await storageBetweenRooms.heal()
    await type(`kubectl roomfence end-maintenance ${options} --by test-admin`)
    await lab.until('all nodes have a permit', () => holdsForAll(lab.machines, mayRun))
    return `status prints "maintenance ${options}" after ${inSeconds(printedMs)}; the guests write ${inSeconds(tookMs)} after it is typed`
  },
}

/** From the moment when DRBD froze a volume during its snapshot until the agent paused its pod, by the node's own clock. */
async function pauseDelaysMs({ shell }: Machine): Promise<readonly number[]> {
  const kernel = (await shell('journalctl -k -o short-unix --no-pager | grep "user -> user,fencing"')).split('\n')
  const agent = (await shell('grep -h "pausing the pods of" /var/log/pods/roomfence_*/*/*.log')).split('\n')
  return VMS.map((vm) => {
    const frozenMs = 1_000 * Number.parseFloat(kernel.findLast((line) => line.includes(`pvc-${vm}`)) ?? '')
    const pauses = agent.filter((line) => line.includes(`pvc-${vm}`)).map((line) => Date.parse(/"time":"(.*?)"/.exec(line)?.[1] ?? ''))
    const pausedMs = Math.min(...pauses.filter((atMs) => atMs > frozenMs - 1_000))
    assert.ok(Number.isFinite(pausedMs), `the pod of ${vm} was not paused`)
    return pausedMs - frozenMs
  })
}

/** Guests spin while their disks are suspended. In the satellite's cgroup, a command gets the same share of the CPU as LINSTOR's. */
const asSatellite = ({ shell }: Machine, script: string): Promise<string> =>
  shell(`pid=$(pgrep --exact java)
    echo $$ > /sys/fs/cgroup$(cut -d: -f3 /proc/$pid/cgroup)/cgroup.procs
    nsenter --mount --target $pid sh -c '${script}'`)

/** LINSTOR's two commands for a snapshot surround a link cut. The second one thaws the writers of the room that loses. */
const snapshotAtCut: NodeScenario = {
  name: 'site-snapshot-at-cut',
  run: async (lab) => {
    const b2 = await prepareDiskless(lab)
    // Room b has to lose the cut.
    const witness = roomToWitness(b2.room)
    // Both at once, because the first guest would starve the second command.
    await asSatellite(b2, 'for minor in $(drbdadm sh-minor all); do drbdsetup suspend-io $minor & done; wait')
    // One shell waits and resumes, so that the snapshot ends before the node's permit does.
    const untilFrozen = `minors=$(drbdadm sh-minor all); until [ $(drbdsetup status | grep -c user,fencing) = ${VMS.length} ]; do sleep 0.1; done`
    const resumed = asSatellite(b2, `${untilFrozen}; sleep 1; for minor in $minors; do drbdsetup resume-io $minor; done`)
    const result = await timedFailOver(lab, b2, ['storage'], () => Promise.all([witness.cut(), betweenRooms.cut(), resumed]))
    await Promise.all([witness.heal(), betweenRooms.heal()])
    const delays = (await pauseDelaysMs(b2)).map(inSeconds).join(' and ')
    return `the pods were paused ${delays} after the freeze; ${result}; ${await unfenceAll(lab, machinesIn(lab, b2.room))}`
  },
}

const hostDies: NodeScenario = {
  name: 'site-host-dies',
  run: async (lab) => {
    await upgradeWith(lab, `--set config.timings.detectHostMs=${stretched(6_000)}`)
    await lab.workstation.type('kubectl -n roomfence rollout status daemonset roomfence --timeout=5m')
    await prepareDiskless(lab)
    const b1 = lab.machine('b1')
    return `${await stalledBy(lab, b1.powerOff)}; ${await unfenceAll(lab, [b1])}`
  },
}

const EXTRA_KIB = 4_096

/** Creates, resizes and clones a volume beside those of the guests. */
const volumeChanges: NodeScenario = {
  name: 'site-volume-changes',
  run: async (lab) => {
    await prepareDiskless(lab)
    const a1 = lab.machine('a1')
    const untilInSync = () => lab.until('the replicas are in sync', () => isInSync(a1))
    return undisturbed(lab, async () => {
      await linstor('resource-groups/group-block/spawn', { resource_definition_name: 'original', volume_sizes: [EXTRA_KIB] })
      await untilInSync()
      await linstor('resource-definitions/original/volume-definitions/0', { size_kib: 3 * EXTRA_KIB }, 'PUT')
      await untilInSync()
      await inSatellite(a1, `sh -ec 'printf marker | dd of=$(drbdadm sh-dev original) conv=fsync'`)
      await linstor('resource-definitions/original/clone', { name: 'copy' })
      await lab.until(
        'the clone is complete',
        async () => (await linstor<{ status: string }>('resource-definitions/original/clone/copy')).status === 'COMPLETE',
      )
      await untilInSync()
      assert.equal(await inSatellite(lab.machine('b1'), `sh -ec 'head -c 6 $(drbdadm sh-dev copy)'`), 'marker')
      for (const name of ['copy', 'original']) await linstor(`resource-definitions/${name}`, {}, 'DELETE')
    })
  },
}

/** Restores a snapshot with the calls of linstor-csi: one replica first. It can be expanded only once the second one is there. */
const snapshotRestored: NodeScenario = {
  name: 'site-snapshot-restored',
  run: async (lab) => {
    await prepareDiskless(lab)
    const a1 = lab.machine('a1')
    const untilInSync = () => lab.until('the replicas are in sync', () => isInSync(a1))
    const expand = () => linstor('resource-definitions/restored/volume-definitions/0', { size_kib: 3 * EXTRA_KIB }, 'PUT')
    const restore = async (): Promise<void> => {
      await linstor('resource-groups/thin/spawn', { resource_definition_name: 'source', volume_sizes: [EXTRA_KIB] })
      await untilInSync()
      await inSatellite(a1, `sh -ec 'printf marker | dd of=$(drbdadm sh-dev source) conv=fsync'`)
      await linstor('resource-definitions/source/snapshots', { name: 'nightly' })
      await linstor('resource-definitions', { resource_definition: { name: 'restored', resource_group_name: 'thin' } })
      await linstor('resource-definitions/source/snapshot-restore-volume-definition/nightly', { to_resource: 'restored' })
      await linstor('resource-definitions/source/snapshot-restore-resource/nightly', { to_resource: 'restored', nodes: ['a1'] })
      await assert.rejects(expand, /UpToDate/)
      await linstor('resource-definitions/restored/autoplace', {})
      await untilInSync()
      await expand()
      await untilInSync()
      assert.equal(await inSatellite(lab.machine('b1'), `sh -ec 'head -c 6 $(drbdadm sh-dev restored)'`), 'marker')
      for (const path of ['restored', 'source/snapshots/nightly', 'source']) await linstor(`resource-definitions/${path}`, {}, 'DELETE')
    }
    return withThinGroup(lab, 'thin', () => undisturbed(lab, restore))
  },
}

/** b1 dies for good, and its replicas are rebuilt on b2. They must count when a1 is lost. No scenario can follow this one. */
const replicasRebuilt: NodeScenario = {
  name: 'site-replicas-rebuilt',
  run: async (lab) => {
    await prepareDiskless(lab)
    const a1 = lab.machine('a1')
    await stalledBy(lab, lab.machine('b1').powerOff)
    await linstor('nodes/b1/lost', {}, 'DELETE')
    for (const vm of VMS) {
      await createPool('b2', `pool-${vm}`)
      await linstor(`resource-definitions/pvc-${vm}/resources/b2/toggle-disk/diskful/pool-${vm}`, {}, 'PUT')
    }
    await lab.until('the replicas are rebuilt', () => isInSync(a1))
    lab.replaceReplicas('b1', 'b2')
    await sleep(ALONE_MS)
    return `without a1, ${await stalledBy(lab, a1.powerOff)}; ${await unfenceAll(lab, [a1])}`
  },
}

export const SITE_SCENARIOS = [
  replicasReboot,
  sameGeneration('site-same-generation', true),
  sameGeneration('site-same-generation-after-a-cut', false),
  sourceReboots,
  shortCuts,
  linkFlaps,
  storageCut,
  snapshotAtCut,
  hostDies,
  volumeChanges,
  snapshotRestored,
  replicasRebuilt,
]
