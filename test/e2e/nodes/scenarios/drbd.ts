/** Failovers on real DRBD 9, LINSTOR and linstor-csi. Each prints when the objects changed. */
import assert from 'node:assert/strict'
import type { Machine } from '../lab/machines.ts'
import { betweenRooms } from '../lab/network.ts'
import type { Lab } from '../lab/real-nodes.ts'
import { HAS_FREEZE_MODE, HAS_TIE_BREAKER, NAMESPACE } from '../piraeus/piraeus-folder.ts'
import { withTimeline } from '../piraeus/timeline.ts'
import { allowsTwoPrimaries, areOnline, isInSync } from '../piraeus/linstor-volumes.ts'
import { VMS } from '../vm/disks.ts'
import { AGENT_PROCESS, agentPage, holdsForAll, inSeconds, machinesIn, type NodeScenario, writingRuns } from './state.ts'
import { failOver, prepareOn, unfenceAll } from './steps.ts'

/** A record that appears this long after a loss was written without the lost replica. */
const DRBD_NOTICES_MS = 2_000

export async function prepareDrbdOn(lab: Lab, name: string, hasFreezeMode = HAS_FREEZE_MODE): Promise<Machine> {
  await lab.piraeus?.controllers.moveOutside()
  await untilLeading(lab, 'outside')
  return prepareVolumesOn(lab, name, hasFreezeMode)
}

const untilLeading = (lab: Lab, from: 'outside' | 'linstor-'): Promise<unknown> =>
  lab.until('both controllers lead', async () => {
    const holders = await lab.cluster.kubectl('get', 'leases', '-n', NAMESPACE, '-o=jsonpath={..holderIdentity}')
    return holders.split(' ').filter((holder) => holder.startsWith(from)).length === 2
  })

export async function untilVolumesAreReady(lab: Lab, hasFreezeMode: boolean): Promise<void> {
  await lab.until('all satellites are online', areOnline)
  await lab.until('the replicas are in sync', () => isInSync(lab.machine('a1')))
  // An agent reads changed options only every few seconds.
  const knowsFreezeMode = async (one: Machine) =>
    /^roomfence_storage_resources_without_freeze_mode\{.*\} 0$/m.test(await agentPage(one, 'metrics'))
  if (hasFreezeMode) await lab.until('all agents know of freeze mode', () => holdsForAll(lab.machines, knowsFreezeMode))
}

async function prepareVolumesOn(lab: Lab, name: string, hasFreezeMode = HAS_FREEZE_MODE): Promise<Machine> {
  await untilVolumesAreReady(lab, hasFreezeMode)
  return prepareOn(lab, name)
}

/** The proofs with which the newest Fence moved the guests. */
export async function proofsOfGuests({ cluster }: Lab): Promise<readonly string[]> {
  const fences = await cluster.kubectl('get', 'fences', '--sort-by=.spec.epoch', '-o=jsonpath={.items[-1].status.workloads}')
  const workloads = JSON.parse(fences) as readonly { readonly namespace: string; readonly proof?: string }[]
  return workloads.filter(({ namespace }) => namespace === 'default').map(({ proof = 'none' }) => proof)
}

/** @param proofs those that the failover may use */
export const timedFailOver = (lab: Lab, lost: Machine, proofs: readonly string[], fault: () => unknown): Promise<string> =>
  withTimeline(lab, async (start) => {
    const result = await failOver(lab, lost, () => {
      start()
      return fault()
    })
    const used = await proofsOfGuests(lab)
    assert.ok(used.length > 0 && used.every((proof) => proofs.includes(proof)), `the proofs were ${used.join(', ')}`)
    return `${result}; proof ${[...new Set(used)].join(' and ')}`
  })

export const powerOffRoom = (lab: Lab, { room }: Machine): Promise<unknown> =>
  Promise.all(machinesIn(lab, room).map((one) => one.powerOff()))

const roomLoss = (name: string, proof = 'storage'): NodeScenario => ({
  name: `drbd-power-loss-${name}`,
  run: async (lab) => {
    const lost = await prepareDrbdOn(lab, name)
    const wasAllowed = await allowsTwoPrimaries('pvc-block')
    const result = await timedFailOver(lab, lost, [proof], () => powerOffRoom(lab, lost))
    assert.ok(wasAllowed || !(await allowsTwoPrimaries('pvc-block')), 'linstor-csi took the failover for a live migration')
    return `${result}; ${await unfenceAll(lab, machinesIn(lab, lost.room))}`
  },
})

/** LINSTOR's controller and the CSI controller are lost with the room, as in half of all losses of a default installation. */
const controllersLost: NodeScenario = {
  name: 'drbd-controllers-lost',
  run: async (lab) => {
    // The controllers stay with the guests, so repeated runs lose each room in turn.
    const name = writingRuns(lab)[0]?.node ?? 'b1'
    const others = `--selector=kubernetes.io/hostname!=${name}`
    await lab.cluster.kubectl('cordon', others)
    await lab.piraeus?.controllers.moveIntoPods()
    await untilLeading(lab, 'linstor-')
    await lab.cluster.kubectl('uncordon', others)
    const lost = await prepareVolumesOn(lab, name)
    const result = await timedFailOver(lab, lost, ['storage'], () => powerOffRoom(lab, lost))
    return `${result}; ${await unfenceAll(lab, machinesIn(lab, lost.room))}`
  },
}

const linkCut: NodeScenario = {
  name: 'drbd-link-cut',
  run: async (lab) => {
    const result = await timedFailOver(lab, await prepareDrbdOn(lab, 'b1'), ['storage'], betweenRooms.cut)
    await betweenRooms.heal()
    return `${result}; ${await unfenceAll(lab, machinesIn(lab, 'room-b'))}`
  },
}

/** The kubelet is stopped first, or it might restart the agent in time. */
const agentKilled: NodeScenario = {
  name: 'drbd-agent-killed',
  run: async (lab) => {
    const a1 = await prepareDrbdOn(lab, 'a1')
    const kill = `systemctl kill --signal STOP kubelet; pkill -KILL -f ${AGENT_PROCESS}`
    return `${await timedFailOver(lab, a1, ['storage', 'killed'], () => a1.shell(kill))}; ${await unfenceAll(lab, [a1])}`
  },
}

const shutdown: NodeScenario = {
  name: 'drbd-shutdown',
  run: async (lab) => {
    const b1 = await prepareDrbdOn(lab, 'b1')
    await b1.shell('systemctl daemon-reload; systemctl start roomfence-host-stop')
    const result = await timedFailOver(lab, b1, ['storage', 'killed'], () => b1.shell('systemctl poweroff').catch(() => ''))
    await lab.until('b1 is off', () => !b1.isOn())
    return `${result}; ${await unfenceAll(lab, [b1])}`
  },
}

/** Causes a fault that the guests' own room survives, so they only stall until the fence is chosen. */
export async function stalledBy(lab: Lab, fault: () => Promise<unknown>): Promise<string> {
  const runs = writingRuns(lab)
  assert.equal(runs.length, VMS.length)
  for (const run of runs) run.maxGapMs = 0
  lab.print('  the fault')
  await fault()
  const resumedAfterMs = performance.now() + DRBD_NOTICES_MS
  await lab.until('the same guests write again', () => runs.every(({ lastMs }) => lastMs > resumedAfterMs))
  return `the guests stall for ${runs.map(({ vm, maxGapMs }) => `${inSeconds(maxGapMs)} (${vm})`).join(' and ')}`
}

const otherRoomLost: NodeScenario = {
  name: 'drbd-other-room-lost',
  run: async (lab) => {
    await prepareDrbdOn(lab, 'a1')
    const result = await stalledBy(lab, () => powerOffRoom(lab, lab.machine('b1')))
    return `${result}; ${await unfenceAll(lab, machinesIn(lab, 'room-b'))}`
  },
}

export const DRBD_SCENARIOS = HAS_TIE_BREAKER
  ? [roomLoss('b1', 'timed')]
  : [otherRoomLost, roomLoss('a1'), roomLoss('b1'), agentKilled, linkCut, shutdown, controllersLost]
