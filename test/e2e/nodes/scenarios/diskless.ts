/** Freeze mode with a node that has no replica. These scenarios start from Piraeus' defaults, where that node is the tie-breaker. */
import assert from 'node:assert/strict'
import type { Machine } from '../lab/machines.ts'
import type { Lab } from '../lab/real-nodes.ts'
import { FAST_PING, FREEZE_MODE, inSatellite, linstor, setProperties } from '../piraeus/linstor-volumes.ts'
import { VMS } from '../vm/disks.ts'
import { createHolder } from '../vm/vm-workload.ts'
import { powerOffRoom, prepareDrbdOn, timedFailOver } from './drbd.ts'
import { inSeconds, machinesIn, type NodeScenario } from './state.ts'
import { undisturbed, unfenceAll } from './steps.ts'

const HOLDER = 'migration-source'

const untilRemoved = (lab: Lab): Promise<number> =>
  lab.until('LINSTOR has removed the volumes from b2', async () => {
    const attached = await lab.cluster.kubectl('get', 'volumeattachments', '-o=jsonpath={.items[*].spec.nodeName}')
    const [onA1 = '', onB2 = ''] = await Promise.all(['a1', 'b2'].map((name) => inSatellite(lab.machine(name), 'drbdsetup status')))
    return onA1.includes('pvc-') && !`${attached} ${onA1}`.includes('b2') && !onB2.includes('pvc-')
  })

/** LINSTOR deletes the tie-breakers when quorum is turned off. Its first attempt fails, because the Primary's agent has not unlocked them yet. */
async function turnOnFreezeMode(lab: Lab): Promise<void> {
  await setProperties({ ...FREEZE_MODE, ...FAST_PING }).catch((error: unknown) =>
    assert.match(String(error), /Shutdown of the DRBD resource/),
  )
  await untilRemoved(lab)
}

/** A second pod opens the block volume on b2 and ends, like the source of a live migration. */
const disklessRemoved: NodeScenario = {
  name: 'drbd-diskless-removed',
  run: async (lab) => {
    await prepareDrbdOn(lab, 'a1')
    let tookMs = 0
    const result = await undisturbed(lab, async () => {
      await turnOnFreezeMode(lab)
      await createHolder(lab.cluster.client, HOLDER, 'block', 'b2')
      await lab.cluster.kubectl('wait', 'pod', HOLDER, '--for=condition=Ready', '--timeout=3m')
      await lab.cluster.kubectl('delete', 'pod', HOLDER)
      tookMs = await untilRemoved(lab)
    })
    return `the volume is detached after ${inSeconds(tookMs)}; ${result}`
  },
}

export async function ensureFreezeMode(lab: Lab): Promise<void> {
  const properties = await linstor<Record<string, string>>('controller/properties')
  if (Object.entries(FREEZE_MODE).some(([key, value]) => properties[key] !== value)) await turnOnFreezeMode(lab)
}

/** Both guests write on b2, in freeze mode. */
export async function prepareDiskless(lab: Lab): Promise<Machine> {
  await ensureFreezeMode(lab)
  const b2 = await prepareDrbdOn(lab, 'b2', true)
  assert.equal((await inSatellite(b2, 'drbdsetup status')).match(/role:Primary\s+disk:Diskless/g)?.length, VMS.length)
  return b2
}

const disklessWriter: NodeScenario = {
  name: 'drbd-diskless-writer',
  run: async (lab) => {
    const b2 = await prepareDiskless(lab)
    const result = await timedFailOver(lab, b2, ['storage'], () => powerOffRoom(lab, b2))
    return `${result}; ${await unfenceAll(lab, machinesIn(lab, b2.room))}`
  },
}

export const DISKLESS_SCENARIOS = [disklessRemoved, disklessWriter]
