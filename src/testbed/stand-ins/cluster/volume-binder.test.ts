/** What the persistent volume controller does with claims and the volumes that were made for them. */
import { afterEach, beforeEach, expect, test } from 'vitest'
import { createTestbed, eventually, type Testbed } from '../../../../test/support/cluster-testbed.ts'
import { createVolume, DEMO_NAMESPACE } from './fixtures.ts'
import { read } from './objects.ts'

let bed: Testbed
beforeEach(() => {
  bed = createTestbed()
})
afterEach(() => bed.cluster.stop())

const volumeOf = (name: string) => read(bed.store, 'persistentvolumes', undefined, name)
const phaseOf = (name: string) => volumeOf(name)?.status?.phase

test('a volume is bound to its claim, is released when the claim is deleted, and ignores a new claim of that name', async () => {
  const claim = { metadata: { name: 'disk', namespace: DEMO_NAMESPACE }, spec: {} }
  bed.store.create('persistentvolumes', {
    metadata: { name: 'first' },
    spec: { claimRef: { namespace: DEMO_NAMESPACE, name: 'disk' }, csi: { driver: 'd', volumeHandle: 'h' } },
  })
  await eventually('it waits for its claim', () => phaseOf('first') === 'Available')
  const { uid } = bed.store.create('persistentvolumeclaims', claim).metadata
  await eventually('it is bound', () => phaseOf('first') === 'Bound')
  expect(volumeOf('first')?.spec.claimRef?.uid).toBe(uid)
  expect(read(bed.store, 'persistentvolumeclaims', DEMO_NAMESPACE, 'disk')).toMatchObject({
    spec: { volumeName: 'first' },
    status: { phase: 'Bound' },
  })
  bed.store.remove('persistentvolumeclaims', DEMO_NAMESPACE, 'disk', {})
  await eventually('it is released', () => phaseOf('first') === 'Released')
  createVolume(bed.store, { name: 'disk', replicaNodes: ['a1'] })
  await eventually('the other one is bound', () => volumeOf('disk')?.spec.claimRef?.uid !== undefined)
  expect([phaseOf('first'), phaseOf('disk')]).toEqual(['Released', 'Bound'])
})
