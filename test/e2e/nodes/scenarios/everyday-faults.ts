/** Events of an ordinary day. None of them may fence a node, reset it, or restart a guest. */
import assert from 'node:assert/strict'
import { sleep } from '../../../support/timing.ts'
import type { Machine } from '../lab/machines.ts'
import { switchPort } from '../lab/network.ts'
import type { Lab } from '../lab/real-nodes.ts'
import { VMS } from '../vm/disks.ts'
import { createHolder } from '../vm/vm-workload.ts'
import { AGENT_PROCESS, bootIdOf, hasKilled, holdsForAll, inSeconds, mayRun, type NodeScenario, writingRuns } from './state.ts'
import { prepareOn } from './steps.ts'

/** Longer than `detectNodeMs`, so that a fence which is only late is seen too. */
const OBSERVE_MS = 25_000

/** Causes a fault that may pause the guests, and checks that it did nothing worse. */
async function expectOnlyPause(lab: Lab, fault: () => Promise<unknown>): Promise<string> {
  const facts = async () => ({
    boots: await Promise.all(lab.machines.map(bootIdOf)),
    fences: await lab.cluster.kubectl('get', 'fences', '-o=name'),
    guestStarts: lab.runs().length,
  })
  const before = await facts()
  await fault()
  const resumedMs = await lab.until('both guests write', () => writingRuns(lab).length === VMS.length)
  await sleep(OBSERVE_MS)
  await lab.until('all nodes have a permit', () => holdsForAll(lab.machines, mayRun))
  assert.deepEqual(await facts(), before)
  return `the guests write ${inSeconds(resumedMs)} after the fault ended`
}

/** The ports are down for 40 s. They return 10 s apart, and the node with the guests is the last. */
async function restartSwitches({ machines }: Lab): Promise<void> {
  for (const { name } of machines) await switchPort(name).cut()
  await sleep(30_000)
  for (const { name } of machines) {
    await sleep(10_000)
    await switchPort(name).heal()
  }
}

export const switchRestart: NodeScenario = {
  name: 'switch-restart',
  run: async (lab) => {
    await prepareOn(lab, 'b1')
    return expectOnlyPause(lab, () => restartSwitches(lab))
  },
}

/** Gives the node a volume of the kubelet's Fibre Channel plug-in, which stands for any shared storage other than DRBD. */
async function openOtherVolume({ cluster: { client } }: Lab, { name: node, shell }: Machine): Promise<void> {
  const name = `other-${node}`
  await shell(
    `truncate --size 4M /run/${name}; ln -sfn "../../$(basename "$(losetup --find --show /run/${name})")" /dev/disk/by-id/scsi-${name}`,
  )
  const size = { storage: '4Mi' }
  const volume = { accessModes: ['ReadWriteOnce'], storageClassName: '', volumeMode: 'Block' }
  await client.create('/api/v1/persistentvolumes', { metadata: { name }, spec: { ...volume, capacity: size, fc: { wwids: [name] } } })
  await client.create('/api/v1/namespaces/default/persistentvolumeclaims', {
    metadata: { name },
    spec: { ...volume, volumeName: name, resources: { requests: size } },
  })
  await createHolder(client, name, name, node)
}

/** The node's timed proof needs a reset, but its VMs do not need that proof. */
export const switchRestartWithOtherVolume: NodeScenario = {
  name: 'switch-restart-other-volume',
  run: async (lab) => {
    await openOtherVolume(lab, await prepareOn(lab, 'b1'))
    await lab.cluster.kubectl('wait', 'pod', '--selector=holder', '--for=condition=Ready', '--timeout=2m')
    // The long grace period counts once a majority has acknowledged it.
    await sleep(5_000)
    const result = await expectOnlyPause(lab, () => restartSwitches(lab))
    await lab.cluster.kubectl('delete', 'pod/other-b1', 'pvc/other-b1', 'pv/other-b1')
    return result
  },
}

/** Needs a watchdog that is longer than the stall. */
export const agentStall: NodeScenario = {
  name: 'agent-stall',
  run: async (lab) => {
    const b1 = await prepareOn(lab, 'b1')
    return expectOnlyPause(lab, () => b1.shell(`pkill -STOP -f ${AGENT_PROCESS}; sleep 15; pkill -CONT -f ${AGENT_PROCESS} || true`))
  },
}

export const restartInMaintenance: NodeScenario = {
  name: 'restart-in-maintenance',
  run: async (lab) => {
    await prepareOn(lab, 'a1')
    const b1 = lab.machine('b1')
    const boot = await bootIdOf(b1)
    await lab.workstation.type('kubectl roomfence maintenance --node b1 --by test-admin')
    // The agent that leaves must close its watchdog, because no successor starts in time.
    await b1.shell(`systemctl stop kubelet; pkill -TERM -f ${AGENT_PROCESS}`)
    await sleep(45_000)
    await b1.shell('systemctl start kubelet')
    await lab.until('b1 has an agent', () => hasKilled(b1))
    await lab.workstation.type('kubectl roomfence end-maintenance --node b1 --by test-admin --wait 120')
    await lab.until('b1 has a permit', () => mayRun(b1))
    assert.equal(await bootIdOf(b1), boot, 'b1 was reset')
    return 'b1 was not reset'
  },
}
