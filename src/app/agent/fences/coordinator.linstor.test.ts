/** The agent's own failover, with a stand-in for the REST API of a LINSTOR controller that is lost with its room. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { createCoordinator } from '../../../../test/support/coordinator.ts'
import { allProved, createFailoverBed, eventually } from '../../../../test/support/failover-bed.ts'
import { fencing, first } from '../../../../test/support/protocol-states.ts'
import { textAt } from '../../../lib/kubernetes/reading.ts'
import { createVm, DEMO_NAMESPACE } from '../../../testbed/stand-ins/cluster/fixtures.ts'
import { readAll } from '../../../testbed/stand-ins/cluster/objects.ts'

/** Loses room B with the VM `db`. LINSTOR's Service has its endpoint on `controllerNode`. */
async function loseRoom(controllerNode: string | undefined) {
  const bed = await createFailoverBed()
  const linstor = { status: 200, devicePath: undefined as string | undefined, requests: 0 }
  const server = createServer((_request, response) => {
    const name = textAt(readAll(bed.store, 'persistentvolumes')[0], 'spec', 'csi', 'volumeHandle')
    const replicas = [
      { name, node_name: 'a1', volumes: [{ device_path: linstor.devicePath }] },
      { name, node_name: 'a2', flags: ['DISKLESS', 'TIE_BREAKER'], volumes: [{ device_path: '/dev/drbd1000' }] },
      { name, node_name: 'b1', volumes: [{ device_path: '/dev/drbd1000' }] },
    ]
    linstor.requests += 1
    response.writeHead(linstor.status).end(JSON.stringify(replicas))
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const slice = (nodeName: string) => ({
    metadata: { name: 'linstor-controller-x', namespace: DEMO_NAMESPACE, labels: { 'kubernetes.io/service-name': 'linstor-controller' } },
    ports: [{ name: 'api', port: (server.address() as AddressInfo).port }],
    endpoints: [{ nodeName, addresses: ['127.0.0.1'], conditions: { ready: true } }],
  })
  if (controllerNode) bed.store.create('endpointslices', slice(controllerNode))
  createVm(bed.store, { name: 'db', runStrategy: 'Always', replicaNodes: ['a1', 'b1'], preferredRoom: 'room-b' })
  const instance = (field: string) => textAt(bed.store.get('virtualmachineinstances', DEMO_NAMESPACE, 'db'), 'status', field)
  await eventually('the VM runs', () => instance('phase') === 'Running')
  bed.cluster.stopController('taint-eviction')
  bed.powerOff('room-b')
  const { coordinator, stop } = createCoordinator(bed, fencing(first, 'b1', 'b2'), {}, { restrictProofs: () => allProved })
  onTestFinished(async () => {
    stop()
    server.close()
    await bed.close()
  })
  coordinator.review()
  const record = () => coordinator.failovers.statuses.get(1)?.workloads[0]
  return {
    linstor,
    addNamesake: () => bed.store.create('endpointslices', { ...slice('b1'), metadata: { ...slice('b1').metadata, namespace: 'default' } }),
    waitsFor: async (text: string) => eventually(text, () => record()?.state === 'waiting' && record()?.reason.includes(text) === true),
    restarts: async () => eventually('the VM runs in room A', () => record()?.state === 'running'),
    moveController: () => bed.store.update('endpointslices', slice('a1')),
  }
}

test('a VM restarts when the new controller knows the device of a surviving replica, and not before', async () => {
  const { linstor, waitsFor, restarts, moveController } = await loseRoom('b1')
  await waitsFor('is not running on a surviving node')
  moveController()
  await waitsFor('no satellite has reported it')
  linstor.devicePath = '/dev/drbd1000'
  await restarts()
})

test('a VM restarts as soon as the new controller refuses to answer', async () => {
  const { linstor, waitsFor, restarts, moveController } = await loseRoom('b1')
  await waitsFor('is not running on a surviving node')
  linstor.status = 401
  moveController()
  await restarts()
  expect(linstor.requests).toBe(1)
})

test('a VM restarts as soon as a second namespace has a Service of that name', async () => {
  const { waitsFor, restarts, addNamesake } = await loseRoom('b1')
  await waitsFor('is not running on a surviving node')
  addNamesake()
  await restarts()
})

test.each([
  ['survived', 'a1'],
  ['has no Service in the cluster', undefined],
])('a VM restarts at once, and LINSTOR is not asked, if the controller %s', async (_, node) => {
  const { linstor, restarts } = await loseRoom(node)
  await restarts()
  expect(linstor.requests).toBe(0)
})
