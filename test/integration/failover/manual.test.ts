/** KubeVirt never restarts a Manual VM, so the failover or the un-fence must. */
import { expect } from 'vitest'
import { migrationManifest } from '../../../src/domain/migration/progress.ts'
import type { UnfenceEvent } from '../../../src/domain/unfence/unfence.ts'
import { textAt } from '../../../src/lib/kubernetes/reading.ts'
import { createCoordinator } from '../../support/coordinator.ts'
import { fencing, first, unfencing } from '../../support/protocol-states.ts'
import { LOST_ROOM, SURVIVING_ROOM } from './harness/backend.ts'
import { type Cluster, test } from './harness/cluster.ts'
import { runVms, staleVolume } from './harness/objects.ts'

const manual = { name: 'manual', runStrategy: 'Manual' } as const
const instanceOf = ({ standIns }: Cluster) => standIns.store.get('virtualmachineinstances', 'vms', 'manual')

/** The node keeps its power and its API server, so its kubelet reports the kill. */
function killOn(cluster: Cluster, node: string): void {
  const host = cluster.standIns.host(node)
  for (const uid of host.runningPods()) host.kill(uid)
  cluster.standIns.cluster.hostChanged(node)
}

async function killOnFencedNode(cluster: Cluster): Promise<void> {
  killOn(cluster, 'b1')
  await cluster.until('its instance has failed', () => textAt(instanceOf(cluster), 'status', 'phase') === 'Failed')
}

test('a Manual VM that its fenced node killed before the failover began is started in the other room', async ({ cluster }) => {
  const [before] = await runVms(cluster, manual)
  await killOnFencedNode(cluster)
  await cluster.failedOver()
  expect((await cluster.vmiRuns('manual', SURVIVING_ROOM)).metadata.uid).not.toBe(before?.metadata.uid)
})

test.for([
  ['was killed', killOnFencedNode],
  ['lost power', async (cluster: Cluster) => cluster.powerOff()],
] as const)('the un-fence starts a blocked Manual VM that %s', async ([, lose], { cluster }) => {
  const [before] = await runVms(cluster, manual)
  await lose(cluster)
  const { committed, failover, events, done } = cluster.failover({ dataGate: staleVolume('manual') })
  await cluster.until('it is held', () => events.some(({ kind }) => kind === 'blocked'))
  failover.stop()
  await done
  expect(instanceOf(cluster)?.metadata.uid).toBe(before?.metadata.uid)
  await cluster.powerOn()
  const progress: UnfenceEvent[] = []
  expect(await cluster.unfence(committed, { onProgress: (event) => progress.push(event) })).toMatchObject({ outcome: 'unfenced' })
  expect(progress.filter(({ kind }) => kind === 'vm-started' || kind === 'api-unavailable')).toMatchObject([{ vm: 'vms/manual' }])
  expect((await cluster.vmiRuns('manual', LOST_ROOM)).metadata.uid).not.toBe(before?.metadata.uid)
})

test('leftover-manual-starts: the coordinator starts a Manual VM whose un-fence was interrupted', async ({ cluster }) => {
  const [before] = await runVms(cluster, manual)
  await killOnFencedNode(cluster)
  const { committed, failover, events, done } = cluster.failover({ dataGate: staleVolume('manual') })
  await cluster.until('it is held', () => events.some(({ kind }) => kind === 'blocked'))
  failover.stop()
  await done
  // The un-fence had already released the nodes, so only the Fence still tells of the VM.
  for (const node of committed.nodes)
    await cluster.api.patch(`/api/v1/nodes/${node}`, { metadata: { annotations: null }, spec: { taints: [] } })
  let membership = first
  while (membership.epoch < committed.epoch) membership = unfencing(fencing(membership, 'b1', 'b2'), 'b1', 'b2')
  const { coordinator, stop } = createCoordinator(cluster.standIns, membership)
  cluster.onEnd(stop)
  await cluster.until('it has a new instance', () => {
    coordinator.review()
    return ![undefined, before?.metadata.uid].includes(instanceOf(cluster)?.metadata.uid)
  })
})

test('a Manual VM is started again if the target of its post-copy migration is lost', async ({ cluster }) => {
  const { store } = cluster.standIns
  const [before] = await runVms(cluster, { ...manual, room: SURVIVING_ROOM })
  store.create('virtualmachineinstancemigrations', migrationManifest({ namespace: 'vms', name: 'manual' }, undefined))
  await cluster.until('it migrates', () => textAt(instanceOf(cluster), 'status', 'migrationState', 'mode') === 'PreCopy')
  // The API server drops a status that anyone but KubeVirt writes.
  store.update('virtualmachineinstances', JSON.parse(JSON.stringify(instanceOf(cluster)).replace('PreCopy', 'PostCopy')))

  await cluster.powerOff()
  const { done } = cluster.failover()
  await cluster.until('the target pod is deleted', () => cluster.standIns.podsOf('b1').length === 0)
  // The guest ran in the target pod, and the source cannot resume. So virt-handler ends it.
  killOn(cluster, 'a1')
  expect((await done).running).toEqual(['vms/manual'])
  expect((await cluster.vmiRuns('manual', SURVIVING_ROOM)).metadata.uid).not.toBe(before?.metadata.uid)
})
