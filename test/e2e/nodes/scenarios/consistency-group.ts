/** Two claims are volumes of one DRBD resource, as in a consistency group of linstor-csi 1.12. Their pod restarts without a replica. */
import assert from 'node:assert/strict'
import type { Lab } from '../lab/real-nodes.ts'
import { inSatellite, linstor } from '../piraeus/linstor-volumes.ts'
import { withTimeline } from '../piraeus/timeline.ts'
import { createClaim, createHolderSet } from '../vm/vm-workload.ts'
import { ensureFreezeMode } from './diskless.ts'
import { prepareDrbdOn, proofsOfGuests } from './drbd.ts'
import { inSeconds, type NodeScenario } from './state.ts'
import { onlyOn, unfenceAll, whileCordoned } from './steps.ts'

const HOLDER = 'group'
const RESOURCE = 'pvc-group'
const HANDLES = { first: RESOURCE, second: `${RESOURCE}/1` }

const untilRunningOn = ({ cluster, until }: Lab, node: string): Promise<number> =>
  until(
    `the pod runs on ${node}`,
    async () => (await cluster.kubectl('get', 'pod', `${HOLDER}-0`, '-o=jsonpath={.spec.nodeName} {.status.phase}')) === `${node} Running`,
  )

async function createGroup({ cluster }: Lab): Promise<void> {
  if ((await cluster.kubectl('get', 'statefulset', HOLDER, '--ignore-not-found')) !== '') return
  await linstor('resource-groups/group-block/spawn', { resource_definition_name: RESOURCE, volume_sizes: [4_096, 4_096] })
  for (const [name, volumeHandle] of Object.entries(HANDLES)) await createClaim(cluster.client, name, 'Block', { volumeHandle })
  await createHolderSet(cluster.client, HOLDER, Object.keys(HANDLES))
}

export const consistencyGroup: NodeScenario = {
  name: 'drbd-consistency-group',
  run: async (lab) => {
    const { cluster } = lab
    const a1 = lab.machine('a1')
    const onVolumes = (node: string, command: string): Promise<string> =>
      inSatellite(lab.machine(node), `sh -ec 'for device in $(drbdadm sh-dev ${RESOURCE}); do ${command}; done'`)
    await ensureFreezeMode(lab)
    await createGroup(lab)
    await prepareDrbdOn(lab, 'b2', true)
    await onlyOn(lab, 'a1', () => cluster.kubectl('scale', 'statefulset', HOLDER, '--replicas=1').then(() => untilRunningOn(lab, 'a1')))
    await onVolumes('a1', 'echo $device $(cat /proc/sys/kernel/random/uuid) | dd of=$device conv=fsync status=none')
    const written = await onVolumes('a1', 'head -n 1 $device')
    assert.equal(written.split('\n').length, 2)
    await prepareDrbdOn(lab, 'b2', true)
    const tookMs = await whileCordoned(lab, ['b1'], () =>
      withTimeline(lab, async (start) => {
        start()
        await a1.powerOff()
        return untilRunningOn(lab, 'b2')
      }),
    )
    assert.deepEqual(await proofsOfGuests(lab), ['storage'])
    assert.equal(await onVolumes('b2', 'head -n 1 $device'), written)
    const unfenced = await unfenceAll(lab, [a1])
    await cluster.kubectl('scale', 'statefulset', HOLDER, '--replicas=0')
    return `the pod runs again after ${inSeconds(tookMs)}; ${unfenced}`
  },
}
