/** No volume is attached without LINSTOR's controllers, so a failover must move them too. */
import { expect, onTestFinished, test } from 'vitest'
import { createVm } from '../../../src/testbed/stand-ins/cluster/fixtures.ts'
import { isReady, readAll } from '../../../src/testbed/stand-ins/cluster/objects.ts'
import { createFailoverBed, eventually } from '../../support/failover-bed.ts'

const COMPONENT = 'app.kubernetes.io/component'
const inRoomB = {
  weight: 100,
  preference: { matchExpressions: [{ key: 'topology.kubernetes.io/zone', operator: 'In', values: ['room-b'] }] },
}

test.each(['linstor-controller', 'linstor-csi-controller'])('a VM starts after %s, which was lost with its room', async (name) => {
  const bed = await createFailoverBed()
  onTestFinished(async () => bed.close())
  await eventually('the nodes are ready', () => readAll(bed.store, 'nodes').filter(isReady).length === 4)
  const affinity = { nodeAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [inRoomB] } }
  const template = { metadata: { labels: { [COMPONENT]: name } }, spec: { affinity, containers: [{ name }] } }
  bed.store.create('deployments', { metadata: { name, namespace: 'vms' }, spec: { replicas: 1, template } })
  createVm(bed.store, { name: 'db', runStrategy: 'Always', replicaNodes: ['a1', 'b1'], preferredRoom: 'room-b' })
  const readyIn = (room: string) => bed.room(room).flatMap((host) => bed.podsOf(host.name).filter(isReady))
  await eventually('both run in room B', () => readyIn('room-b').length === 2)

  for (const host of bed.room('room-a')) host.refuseStarts('the image is being pulled')
  bed.powerOff('room-b')
  const failover = bed.start()
  const attachment = () => readAll(bed.store, 'volumeattachments').find(({ spec }) => spec.nodeName === 'a1')
  const refusals = () => bed.store.list('events').filter(({ reason }) => reason === 'FailedMapVolume')
  await eventually('the new controller has failed to start for a while', () => refusals().length >= 7)
  expect(attachment()?.status?.attached).not.toBe(true)
  expect(refusals().every((event) => JSON.stringify(event).includes(name))).toBe(true)

  for (const host of bed.room('room-a')) host.refuseStarts(undefined)
  expect(await failover.done).toMatchObject({ outcome: 'finished', running: ['vms/db'] })
})
