import { expect, onTestFinished, test } from 'vitest'
import { createFailoverBed, eventually } from '../../../../test/support/failover-bed.ts'
import { textAt } from '../../../lib/kubernetes/reading.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'
import { createVm, DEMO_NAMESPACE } from '../../../testbed/stand-ins/cluster/fixtures.ts'
import { readFence, readFences, withOwnFences } from './fence-object.ts'

test('a failover finishes although a Fence of an earlier installation has its name', async () => {
  const bed = await createFailoverBed()
  onTestFinished(async () => bed.close())
  createVm(bed.store, { name: 'shop', runStrategy: 'Always', replicaNodes: ['a1', 'b1'], preferredRoom: 'room-b' })
  const status = (field: string): string => textAt(bed.store.get('virtualmachineinstances', DEMO_NAMESPACE, 'shop'), 'status', field)
  await eventually('the VM runs', () => status('phase') === 'Running')
  const spec = { epoch: 7, clusterId: 'earlier', nodes: ['b2'], rooms: ['room-b'], reason: 'a drill', dryRun: false }
  const old = await bed.client.create(paths.fences, { apiVersion: 'roomfence.io/v1', kind: 'Fence', metadata: { name: 'fence-7' }, spec })
  bed.powerOff('room-b')

  expect(await bed.start({ client: withOwnFences(bed.client, () => 'test') }).done).toMatchObject({ outcome: 'finished' })
  expect(status('nodeName')).toMatch(/^a/)
  expect(await bed.client.get(paths.fence('fence-7'))).toEqual(old)
  const ofAnotherAgent = withOwnFences(bed.client, () => 'test')
  expect(await readFence(ofAnotherAgent, 'fence-7')).toMatchObject({ name: 'fence-7-test', status: { phase: 'Finished' } })
  expect((await readFences(ofAnotherAgent, {})).map(({ name }) => name)).toEqual(['fence-7-test'])
})
