/** A VirtualMachine on DRBD, LINSTOR and linstor-csi, in freeze mode. The replicas are on a1 and b1, and b2 has none. */
import assert from 'node:assert/strict'
import { until } from '../../../support/timing.ts'
import type { Lab } from '../lab/real-nodes.ts'
import { inSatellite, isKnownInUse } from '../piraeus/linstor-volumes.ts'
import { ensureFreezeMode } from './diskless.ts'
import { untilVolumesAreReady } from './drbd.ts'
import { instanceOf, placeVirtualMachine } from './kubevirt-vm.ts'
import { inSeconds, type NodeScenario, writingRuns } from './state.ts'
import { untilSurvivable, whileCordoned } from './steps.ts'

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

export const evacuation: NodeScenario = {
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
