/** A VirtualMachine on DRBD, LINSTOR and linstor-csi, in freeze mode. The replicas are on a1 and b1, and b2 has none. */
import assert from 'node:assert/strict'
import { randomInt } from 'node:crypto'
import { until } from '../../../support/timing.ts'
import { betweenRooms, storageBetweenRooms } from '../lab/network.ts'
import type { Lab } from '../lab/real-nodes.ts'
import { allowsTwoPrimaries, inSatellite, isInSync, isKnownInUse, linstor } from '../piraeus/linstor-volumes.ts'
import { withTimeline } from '../piraeus/timeline.ts'
import { createClaim } from '../vm/vm-workload.ts'
import { ensureFreezeMode } from './diskless.ts'
import { proofsOfGuests, untilVolumesAreReady } from './drbd.ts'
import { GUEST, instanceOf, placeVirtualMachine, restartedBy, untilRunningOn } from './kubevirt-vm.ts'
import { hasKilled, holdsForAll, inSeconds, machinesIn, mayRun, type NodeScenario, writingRuns } from './state.ts'
import { unfenceAll, untilSurvivable, whileCordoned } from './steps.ts'

async function prepareOn(lab: Lab, node: string): Promise<void> {
  await ensureFreezeMode(lab)
  await placeVirtualMachine(lab, node)
  await untilVolumesAreReady(lab, true)
  await lab.until('LINSTOR knows that the volume is in use', () => isKnownInUse('pvc-block'))
  await untilSurvivable(lab)
}

async function assertDisklessOnB2(lab: Lab): Promise<void> {
  assert.match(await inSatellite(lab.machine('b2'), 'drbdsetup status pvc-block'), /^pvc-block role:Primary\s+disk:Diskless/)
}

async function roomfence({ workstation, print }: Lab, command: string): Promise<string> {
  const output = await workstation.type(command)
  print(`  $ ${command}\n${output}`)
  return output
}

/** Does the work, and checks that the same guest writes afterwards. */
async function withoutRestart(lab: Lab, work: () => Promise<unknown>): Promise<string> {
  const { metadata } = await instanceOf(lab)
  const count = lab.runs().length
  const run = await until('the guest writes', 10_000, () => writingRuns(lab)[0])
  run.maxGapMs = 0
  await work()
  const endedMs = performance.now()
  await lab.until('the same guest writes', () => run.lastMs > endedMs)
  assert.equal(lab.runs().length, count, 'the guest was restarted')
  assert.equal((await instanceOf(lab)).metadata.uid, metadata.uid, 'the instance was replaced')
  return `longest gap between records ${inSeconds(run.maxGapMs)}`
}

const powerLoss: NodeScenario = {
  name: 'vm-power-loss',
  run: async (lab) => {
    await prepareOn(lab, 'a1')
    const a1 = lab.machine('a1')
    const result = await whileCordoned(lab, ['b1'], () =>
      withTimeline(lab, (start) => restartedBy(lab, ['b2'], () => (start(), a1.powerOff()))),
    )
    await assertDisklessOnB2(lab)
    assert.deepEqual(await proofsOfGuests(lab), ['storage'])
    assert.ok(!(await allowsTwoPrimaries('pvc-block')), 'linstor-csi took the failover for a live migration')
    return `${result}; ${await unfenceAll(lab, [a1])}`
  },
}

const evacuation: NodeScenario = {
  name: 'vm-evacuate',
  run: async (lab) => {
    await prepareOn(lab, 'a1')
    return withoutRestart(lab, async () => {
      await whileCordoned(lab, ['b1'], () => roomfence(lab, 'roomfence evacuate --room room-a'))
      assert.equal((await instanceOf(lab)).status.nodeName, 'b2')
      await assertDisklessOnB2(lab)
      await roomfence(lab, 'roomfence rebalance --apply')
      assert.equal((await instanceOf(lab)).status.nodeName, 'a1')
    })
  },
}

/** Starts a migration to the other one of a1 and b2, and cuts the link while the guest's memory is copied. */
async function cutDuringMigration(lab: Lab, start: () => void, link = betweenRooms): Promise<void> {
  const { metadata } = await lab.cluster.client.create('/apis/kubevirt.io/v1/namespaces/default/virtualmachineinstancemigrations', {
    apiVersion: 'kubevirt.io/v1',
    kind: 'VirtualMachineInstanceMigration',
    metadata: { generateName: 'cut-' },
    spec: { vmiName: GUEST },
  })
  const state = await until('the migration runs', 240_000, async () => {
    const { migrationState } = (await instanceOf(lab)).status
    return migrationState?.migrationUid === metadata.uid && migrationState.startTimestamp !== undefined && migrationState
  })
  await link.cut()
  start()
  assert.equal(state.endTimestamp, undefined, 'the migration ended before the cut')
}

async function untilOneLauncher({ cluster, until: wait }: Lab): Promise<void> {
  const filter = ['--selector=kubevirt.io=virt-launcher', '--field-selector=status.phase!=Failed,status.phase!=Succeeded']
  await wait('only one launcher runs', async () => /^\S+$/.test((await cluster.kubectl('get', 'pods', '-o=name', ...filter)).trim()))
}

/** Room A is preferred, so a source on a1 keeps running, and one on b2 is restarted. */
const migrationCut = (source: string): NodeScenario => ({
  name: `vm-migration-cut-from-${source}`,
  run: async (lab) => {
    await prepareOn(lab, source)
    const [winner, loser] = ['a1', lab.machine('b2')] as const
    const result = await whileCordoned(lab, ['b1'], () =>
      withTimeline(lab, (start) => {
        const cut = () => cutDuringMigration(lab, start)
        const cutUntilFenced = () => cut().then(() => lab.until(`${loser.name} is fenced`, () => hasKilled(loser)))
        return source === winner ? withoutRestart(lab, cutUntilFenced) : restartedBy(lab, [winner], cut)
      }),
    )
    await betweenRooms.heal()
    const unfenced = await unfenceAll(lab, machinesIn(lab, loser.room))
    await untilOneLauncher(lab)
    await untilRunningOn(lab, winner)
    return `${result}; ${unfenced}`
  },
})

const migrationAbort: NodeScenario = {
  name: 'vm-migration-abort',
  run: async (lab) => {
    await prepareOn(lab, 'a1')
    const aborts = async (): Promise<number> =>
      Number(await lab.machine('b2').shell('grep -h "target of a live migration" /var/log/pods/roomfence_*/*/*.log | wc -l'))
    const migrateTwice = async (): Promise<void> => {
      const before = await aborts()
      await cutDuringMigration(lab, () => undefined, storageBetweenRooms)
      await lab.until('the agent on b2 aborts the migration', async () => (await aborts()) > before)
      await storageBetweenRooms.heal()
      await untilOneLauncher(lab)
      await untilRunningOn(lab, 'a1')
      await untilVolumesAreReady(lab, true)
      await roomfence(lab, 'roomfence evacuate --room room-a')
      await assertDisklessOnB2(lab)
    }
    return withoutRestart(lab, async () => {
      await whileCordoned(lab, ['b1'], migrateTwice)
      await roomfence(lab, 'roomfence rebalance --apply')
    })
  },
}

const PLUGGED = 'plugged'

const untilPlugged = (lab: Lab): Promise<number> =>
  lab.until('the hot-plugged disk is ready', async () =>
    ((await instanceOf(lab)).status.volumeStatus ?? []).some(({ name, phase }) => name === PLUGGED && phase === 'Ready'),
  )

/** As `virtctl addvolume --persist` does. The disk stays, so that the scenario can be repeated. */
async function plugDisk({ cluster }: Lab): Promise<void> {
  if ((await cluster.kubectl('get', 'pvc', PLUGGED, '--ignore-not-found')) !== '') return
  await linstor('resource-groups/group-block/spawn', { resource_definition_name: `pvc-${PLUGGED}`, volume_sizes: [4_096] })
  await createClaim(cluster.client, PLUGGED, 'Block')
  await cluster.client.replace(`/apis/subresources.kubevirt.io/v1/namespaces/default/virtualmachines/${GUEST}/addvolume`, {
    name: PLUGGED,
    disk: { disk: { bus: 'scsi' } },
    volumeSource: { persistentVolumeClaim: { claimName: PLUGGED, hotpluggable: true } },
  })
}

/** The guest knows only its boot disk, so its QEMU fills a sector of the other one. @returns the letter that it wrote */
async function writeToPlugged({ cluster }: Lab, sector: number): Promise<string> {
  const filter = ['--selector=kubevirt.io=virt-launcher', '--field-selector=status.phase=Running']
  const pod = (await cluster.kubectl('get', 'pods', '-o=name', ...filter)).trim()
  const code = randomInt(97, 123)
  const write = `qemu-io -d ua-${PLUGGED} "write -P ${code} ${sector * 512} 512"`
  await cluster.kubectl('exec', pod, '-c', 'compute', '--', 'virsh', 'qemu-monitor-command', `default_${GUEST}`, '--hmp', write)
  return String.fromCharCode(code)
}

const drill: NodeScenario = {
  name: 'vm-hot-plug-drill',
  run: async (lab) => {
    await prepareOn(lab, 'a1')
    await plugDisk(lab)
    await untilPlugged(lab)
    const before = await writeToPlugged(lab, 0)
    await prepareOn(lab, 'a1')
    const command = "printf 'room-a\\nyes\\n' | ROOMFENCE_NODE=b1 kubectl roomfence drill room-a --for-real --by test-admin"
    const result = await whileCordoned(lab, ['b1'], () =>
      withTimeline(lab, (start) => restartedBy(lab, ['b2'], async () => (start(), assert.match(await roomfence(lab, command), /PASSED/)))),
    )
    await untilPlugged(lab)
    const after = await writeToPlugged(lab, 1)
    await lab.until('room A returns by itself', () => holdsForAll(lab.machines, mayRun))
    await lab.until('the replicas are in sync', () => isInSync(lab.machine('a1')))
    for (const node of ['a1', 'b1']) {
      const read = `dd if=/dev/pool-block/pvc-${PLUGGED}_00000 iflag=direct count=2 status=none`
      assert.equal(await inSatellite(lab.machine(node), read), before.repeat(512) + after.repeat(512), `the hot-plugged disk on ${node}`)
    }
    return result
  },
}

/** In this order, each leaves the VM where the next one needs it. */
export const WHOLE_STACK_SCENARIOS = [evacuation, migrationAbort, migrationCut('a1'), powerLoss, migrationCut('b2'), drill]
