/**
 * The link is cut in the middle of a live migration. As far as DRBD is concerned, that is a second pod in the other room that has the
 * block volume open: linstor-csi allows two Primaries, and only the source writes.
 */
import assert from 'node:assert/strict'
import { betweenRooms } from '../lab/network.ts'
import type { Lab } from '../lab/real-nodes.ts'
import { inSatellite, isInSync, isKnownInUse, linstor, whileTwoPrimariesAllowed } from '../piraeus/linstor-volumes.ts'
import { createHolder } from '../vm/vm-workload.ts'
import { prepareDrbdOn, stalledBy, timedFailOver } from './drbd.ts'
import { inSeconds, machinesIn, type NodeScenario } from './state.ts'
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

/** The agent undoes an adjust within this time. DRBD retries a refused open for 2 s. */
const MAX_LOCKED_MS = 5_000

/**
 * When linstor-csi allows two Primaries, the satellite runs `drbdadm adjust` after the attach, which locks the volume again. Here the
 * open follows that command at once, so it meets the lock before the agent can undo it.
 */
export const openDuringAdjust: NodeScenario = {
  name: 'drbd-open-during-adjust',
  run: async (lab) => {
    await linstor('resource-groups/group-block/spawn', { resource_definition_name: 'idle', volume_sizes: [4_096] })
    const a1 = await prepareDrbdOn(lab, 'a1')
    const b1 = lab.machine('b1')
    await stalledBy(lab, b1.powerOff)
    await lab.until(
      'the idle volume is unlocked',
      async () => !(await inSatellite(a1, 'drbdsetup show idle')).includes('resource-and-stonith'),
    )
    const script = `device=$(drbdadm sh-dev idle); drbdadm --dry-run adjust idle; drbdadm adjust idle; start=$(date +%s%3N); refusals=0
      until (exec 3<>$device); do refusals=$((refusals + 1)); [ $refusals -lt 20 ]; done; echo $refusals $(($(date +%s%3N) - start))`
    const output = await inSatellite(a1, `sh -ec '${script}'`)
    assert.match(output, /fencing=resource-and-stonith/, 'the adjust did not lock the volume')
    const [refusals, tookMs = Infinity] = output.split(/\s/).slice(-2).map(Number)
    assert.ok(tookMs < MAX_LOCKED_MS, output)
    const unfenced = await unfenceAll(lab, [b1])
    await linstor('resource-definitions/idle', {}, 'DELETE')
    return `the open succeeds after ${inSeconds(tookMs)} and ${refusals} refusals; ${unfenced}`
  },
}
