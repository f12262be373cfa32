/** No volume is attached without LINSTOR's controllers, so a failover must move them, and a restart should wait for them. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect } from 'vitest'
import { readAll } from '../../../src/testbed/stand-ins/cluster/objects.ts'
import { createCoordinator } from '../../support/coordinator.ts'
import { allProved } from '../../support/failover-bed.ts'
import { fencing, first } from '../../support/protocol-states.ts'
import { LOST_ROOM } from './harness/backend.ts'
import { type Cluster, test } from './harness/cluster.ts'
import { createDeployment, runVms } from './harness/objects.ts'

test.for(['linstor-controller', 'linstor-csi-controller'])(
  'a VM starts after %s, which was lost with its room',
  async (name, { cluster }) => {
    await createDeployment(cluster.api, cluster.namespace, { name, room: LOST_ROOM, labels: { 'app.kubernetes.io/component': name } })
    await cluster.podsRun(name, LOST_ROOM)
    await runVms(cluster, 'db')

    for (const host of cluster.standIns.room('room-a')) host.refuseStarts('the image is being pulled')
    await cluster.powerOff()
    const failover = cluster.failover()
    const attachment = () => readAll(cluster.standIns.store, 'volumeattachments').find(({ spec }) => spec.nodeName === 'a1')
    const refusals = () => cluster.standIns.store.list('events').filter(({ reason }) => reason === 'FailedMapVolume')
    await cluster.until('the new controller has failed to start for a while', () => refusals().length >= 7)
    expect(attachment()?.status?.attached).not.toBe(true)
    expect(refusals().every((event) => JSON.stringify(event).includes(name))).toBe(true)

    for (const host of cluster.standIns.room('room-a')) host.refuseStarts(undefined)
    expect(await failover.done).toMatchObject({ outcome: 'finished', running: ['vms/db'] })
  },
)

/** An agent's own coordinator loses the VM `db`. LINSTOR's Service has its endpoint on `controllerNode`. */
async function loseRoom(cluster: Cluster, controllerNode: string | undefined) {
  const linstor = { status: 200, devicePath: undefined as string | undefined, requests: [] as (string | undefined)[] }
  const server = createServer(({ url }, response) => {
    const name = 'vol-db'
    const replicas = [
      { name, node_name: 'a1', volumes: [{ device_path: linstor.devicePath }] },
      { name, node_name: 'a2', flags: ['DISKLESS', 'TIE_BREAKER'], volumes: [{ device_path: '/dev/drbd1000' }] },
      { name, node_name: 'b1', volumes: [{ device_path: '/dev/drbd1000' }] },
    ]
    linstor.requests.push(url)
    response.writeHead(linstor.status).end(JSON.stringify(url === '/v1/nodes' ? [] : replicas))
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const slice = (nodeName: string) => ({
    metadata: { name: 'linstor-controller-x', namespace: 'vms', labels: { 'kubernetes.io/service-name': 'linstor-controller' } },
    ports: [{ name: 'api', port: (server.address() as AddressInfo).port }],
    endpoints: [{ nodeName, addresses: ['127.0.0.1'], conditions: { ready: true } }],
  })
  if (controllerNode) cluster.standIns.store.create('endpointslices', slice(controllerNode))
  await runVms(cluster, 'db')
  await cluster.powerOff()
  const { coordinator, stop } = createCoordinator(cluster.standIns, fencing(first, 'b1', 'b2'), {}, { restrictProofs: () => allProved })
  cluster.onEnd(() => {
    stop()
    server.close()
  })
  coordinator.review()
  const record = () => coordinator.failovers.statuses.get(1)?.workloads[0]
  return {
    linstor,
    addNamesake: () =>
      cluster.standIns.store.create('endpointslices', { ...slice('b1'), metadata: { ...slice('b1').metadata, namespace: 'default' } }),
    waitsFor: async (text: string) => cluster.until(text, () => record()?.state === 'waiting' && record()?.reason.includes(text) === true),
    restarts: async () => cluster.until('the VM runs in room A', () => record()?.state === 'running'),
    moveController: () => cluster.standIns.store.update('endpointslices', slice('a1')),
  }
}

test('linstor-waits-for-device: a VM restarts when the new controller knows the device of a surviving replica, and not before', async ({
  cluster,
}) => {
  const { linstor, waitsFor, restarts, moveController } = await loseRoom(cluster, 'b1')
  await waitsFor('is not running on a surviving node')
  moveController()
  await waitsFor('no satellite has reported it')
  linstor.devicePath = '/dev/drbd1000'
  await restarts()
})

test('a VM restarts as soon as the new controller refuses to answer', async ({ cluster }) => {
  const { linstor, waitsFor, restarts, moveController } = await loseRoom(cluster, 'b1')
  await waitsFor('is not running on a surviving node')
  linstor.status = 401
  moveController()
  await restarts()
  expect(linstor.requests).toHaveLength(1)
})

test('a VM restarts as soon as a second namespace has a Service of that name', async ({ cluster }) => {
  const { waitsFor, restarts, addNamesake } = await loseRoom(cluster, 'b1')
  await waitsFor('is not running on a surviving node')
  addNamesake()
  await restarts()
})

test.for([
  ['survived and has noticed the loss', 'a1', ['/v1/nodes']],
  ['has no Service in the cluster', undefined, []],
] as const)('a VM restarts at once if the controller %s', async ([, node, requests], { cluster }) => {
  const { linstor, restarts } = await loseRoom(cluster, node)
  await restarts()
  await expect.poll(() => linstor.requests).toEqual(requests)
})
