/** Rooms are lost while a resync of the file guest's volume from a1 to b1 is paused. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { stretched } from '../../../support/timing.ts'
import type { Machine } from '../lab/machines.ts'
import { switchPort } from '../lab/network.ts'
import type { Lab } from '../lab/real-nodes.ts'
import { inSatellite } from '../piraeus/linstor-volumes.ts'
import { withTimeline } from '../piraeus/timeline.ts'
import { ensureFreezeMode, prepareDiskless } from './diskless.ts'
import { powerOffRoom, prepareDrbdOn, timedFailOver } from './drbd.ts'
import { agentPage, inSeconds, machinesIn, mayRun, type NodeScenario, taintKeysOf, writingRuns } from './state.ts'
import { unfenceAll, untilSchedulable } from './steps.ts'

const RESOURCE = 'pvc-file'
/** An agent reads DRBD's state and reports it to the others within this time. */
const REPORTED_MS = 5_000

const untilResyncing = (lab: Lab): Promise<number> =>
  lab.until('b1 is the target of a resync', async () =>
    /disk:Inconsistent[^]*SyncT/.test(await inSatellite(lab.machine('b1'), `drbdsetup status ${RESOURCE}`)),
  )

/** Only the coordinator reports the members. */
const untilVoting = (lab: Lab): Promise<number> =>
  lab.until('all nodes vote', async () => {
    const pages = await Promise.all(lab.machines.map((machine) => agentPage(machine, 'metrics')))
    const voters = pages.join('\n').match(/^roomfence_member_state\{.*\} 0$/gm)
    return voters?.length === lab.machines.length
  })

async function startPausedResync(lab: Lab): Promise<void> {
  await inSatellite(lab.machine('a1'), `drbdadm pause-sync ${RESOURCE}:b1`)
  await inSatellite(lab.machine('b1'), `drbdadm invalidate ${RESOURCE}`)
  await untilResyncing(lab)
  await sleep(stretched(REPORTED_MS))
  await untilResyncing(lab)
}

/** Room B is lost with both guests, which run on b2, and the target. They must restart on a1, the only complete replica, without an operator. */
async function loseTarget(lab: Lab): Promise<string> {
  const b2 = await prepareDiskless(lab)
  await startPausedResync(lab)
  // A target states no freeze mode, so its volume waits for the timed proof.
  const result = await timedFailOver(lab, b2, ['storage', 'timed'], () => powerOffRoom(lab, b2))
  return `${result}; ${await unfenceAll(lab, machinesIn(lab, b2.room))}`
}

/**
 * The kubelet checks and mounts the blocked pod's volume at times of its own, so this test opens it too. That must fail while the node is
 * fenced, and last in its quarantine. A demotion could interrupt fsck.
 */
async function returnWithBlockedPod(lab: Lab, a1: Machine): Promise<string> {
  const onA1 = (script: string): Promise<string> => inSatellite(a1, `sh -c '${script}' 2>&1 || true`).catch(() => '')
  const roleWhileOpen = (): Promise<string> => onA1(`exec 3<>/dev/drbd$(drbdadm sh-minor ${RESOURCE}); sleep 2; drbdsetup role ${RESOURCE}`)
  await inSatellite(lab.machine('b1'), `drbdadm pause-sync ${RESOURCE}:a1`)
  a1.powerOn()
  await lab.until('a1 is the source of the resync again', async () => (await onA1(`drbdsetup status ${RESOURCE}`)).includes('PausedSyncS'))
  await sleep(stretched(REPORTED_MS))
  assert.match(await roleWhileOpen(), /Read-only file system/)
  const openInQuarantine = async (): Promise<void> => {
    await lab.until('a1 has no taint', async () => (await taintKeysOf(lab, a1)).length === 0)
    await sleep(stretched(REPORTED_MS))
    assert.deepEqual([(await roleWhileOpen()).trim(), await mayRun(a1)], ['Primary', false])
  }
  const [unfenced] = await Promise.all([unfenceAll(lab, [a1]), openInQuarantine()])
  assert.doesNotMatch(await a1.shell('dmesg'), /Failing IOs/)
  await inSatellite(lab.machine('b1'), `drbdadm resume-sync ${RESOURCE}:a1`)
  return unfenced
}

/** Room B then returns, and room A is lost before the resync has ended. Only the guest of that volume stays down, until a1 returns. */
export const lossesDuringResync: NodeScenario = {
  name: 'drbd-losses-during-resync',
  run: async (lab) => {
    const a1 = lab.machine('a1')
    const first = await loseTarget(lab)
    await untilSchedulable(lab)
    await untilResyncing(lab)
    await untilVoting(lab)
    const lostMs = performance.now()
    const restarted = () => writingRuns(lab).filter(({ firstMs }) => firstMs > lostMs)
    const tookMs = await withTimeline(lab, async (start) => {
      start()
      await a1.powerOff()
      return lab.until('the block guest writes in room B', () => restarted().some(({ vm }) => vm === 'block'))
    })
    assert.deepEqual(
      restarted().map(({ vm }) => vm),
      ['block'],
    )
    const unfenced = await returnWithBlockedPod(lab, a1)
    await lab.until('both guests write', () => restarted().length === 2)
    return `room B: ${first}; room A: the block guest writes again after ${inSeconds(tookMs)}; ${unfenced}`
  },
}

/** The source is cut off with both guests. The pod of the file guest is blocked, and its file system stays mounted on the demoted device. */
export const cutDuringResync: NodeScenario = {
  name: 'drbd-cut-during-resync',
  run: async (lab) => {
    await ensureFreezeMode(lab)
    const a1 = await prepareDrbdOn(lab, 'a1', true)
    await startPausedResync(lab)
    const cutMs = performance.now()
    const restarted = () => writingRuns(lab).filter(({ firstMs }) => firstMs > cutMs)
    await switchPort('a1').cut()
    const tookMs = await lab.until('the block guest writes in room B', () => restarted().some(({ vm }) => vm === 'block'))
    await switchPort('a1').heal()
    const unfenced = await unfenceAll(lab, [a1])
    const status = (): Promise<string> => lab.workstation.type('ROOMFENCE_NODE=a1 kubectl roomfence status').catch(String)
    const isReported = async (): Promise<boolean> => (await status()).includes(`every request to ${RESOURCE} fails on a1`)
    await lab.until('the status names the failing volume', isReported)
    assert.match(await lab.workstation.type(`kubectl get pv ${RESOURCE}`), /default\/file/)
    assert.match(await lab.workstation.type('kubectl describe pvc file'), /Used By: +file-0/)
    await lab.workstation.type('kubectl delete pod file-0')
    await lab.until('both guests write', () => restarted().length === 2)
    assert.equal(await isReported(), false)
    await inSatellite(a1, `drbdadm resume-sync ${RESOURCE}:b1`)
    return `the block guest writes again after ${inSeconds(tookMs)}; ${unfenced}`
  },
}
