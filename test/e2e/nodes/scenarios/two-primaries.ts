/**
 * The link is cut in the middle of a live migration. As far as DRBD is concerned, that is a second pod in the other room that has the
 * block volume open: linstor-csi allows two Primaries, and only the source writes.
 */
import { betweenRooms } from '../lab/network.ts'
import type { Lab } from '../lab/real-nodes.ts'
import { inSatellite, isInSync, isKnownInUse, whileTwoPrimariesAllowed } from '../piraeus/linstor-volumes.ts'
import { createHolder } from '../vm/vm-workload.ts'
import { prepareDrbdOn, stalledBy, timedFailOver } from './drbd.ts'
import { machinesIn, type NodeScenario } from './state.ts'
import { undisturbed, unfenceAll } from './steps.ts'

const TARGET = 'migration-target'

/** Room A is preferred, so it survives the cut. */
const migration = (source: string, target: string, cut: (lab: Lab) => Promise<string>): NodeScenario => ({
  name: `drbd-migration-from-${source}`,
  run: async (lab) => {
    const machine = await prepareDrbdOn(lab, source)
    await lab.until('LINSTOR knows that the volume is in use', () => isKnownInUse('pvc-block'))
    await undisturbed(lab, async () => {
      await createHolder(lab.cluster.client, TARGET, 'block', target)
      await lab.cluster.kubectl('wait', 'pod', TARGET, '--for=condition=Ready', '--timeout=2m')
      await lab.until(
        'both nodes are Primary',
        async () => (await inSatellite(machine, 'drbdsetup status pvc-block')).match(/role:Primary/g)?.length === 2,
      )
    })
    const result = await cut(lab)
    await lab.cluster.kubectl('delete', 'pod', TARGET, '--ignore-not-found', '--wait=false')
    await betweenRooms.heal()
    // DRBD 9.3.3 remembers the loser as Primary, if the survivor has the lower node id and has stayed Primary.
    await whileTwoPrimariesAllowed('pvc-block', () => lab.until('the replicas are in sync', () => isInSync(lab.machine('a1'))))
    return `${result}; ${await unfenceAll(lab, machinesIn(lab, 'room-b'))}`
  },
})

export const MIGRATIONS = [
  migration('a1', 'b1', (lab) => stalledBy(lab, betweenRooms.cut)),
  migration('b1', 'a1', (lab) => timedFailOver(lab, lab.machine('b1'), ['storage'], betweenRooms.cut)),
]
