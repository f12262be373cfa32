import { expect, onTestFinished, test } from 'vitest'
import { createFailoverBed, eventually } from '../../../test/support/failover-bed.ts'
import { ROOM } from '../../../test/support/preflight.ts'
import type { KubeClient } from '../../lib/kubernetes/client.ts'
import { createVm } from '../../testbed/stand-ins/cluster/fixtures.ts'
import { runChecks } from '../check.ts'
import { preflightChecks } from './checks.ts'
import { readAddOns, readForPreflight } from './read-cluster.ts'

async function site() {
  const bed = await createFailoverBed()
  onTestFinished(async () => bed.close())
  const found = async () =>
    runChecks(preflightChecks, await readForPreflight(bed.client, { roomLabel: ROOM, stated: {}, hasTakeover: false }))
      .filter(({ group }) => group === 'rooms')
      .flatMap(({ findings }) => findings.map(({ reason }) => reason))
  return { ...bed, found }
}

test('reads the control plane and the capacity through the API server alone', async () => {
  const { store, found } = await site()
  // Larger than any node, and bound to one all the same.
  store.create('pods', {
    metadata: { name: 'giant', namespace: 'default' },
    spec: { nodeName: 'b1', containers: [{ name: 'c', image: 'x', resources: { requests: { memory: '900Ti' } } }] },
  })
  expect(await found()).toEqual([
    'unknown: the cluster does not show where etcd runs',
    'unknown: the cluster does not show where the API server runs',
    'without room-b: 1 pod would find no node: default/giant',
  ])
})

test.each([
  ['Always', 1],
  ['Once', 0],
] as const)('counts as the drill does: a pinned VM with runStrategy %s lacks %i places', async (runStrategy, lacking) => {
  const { store, found } = await site()
  createVm(store, { name: 'pinned', runStrategy, replicaNodes: ['b1'] })
  await eventually('the VM runs', () => JSON.stringify(store.list('virtualmachineinstances')).includes('"phase":"Running"'))
  expect((await found()).filter((reason) => reason.includes('find no node'))).toHaveLength(lacking)
})

test('a finished pod is not read, so the source of a migration counts as no VM', async () => {
  const { store, client } = await site()
  const pod = store.create('pods', {
    metadata: { name: 'source', namespace: 'default' },
    spec: { containers: [{ name: 'c', image: 'x' }] },
  })
  const isRead = async () =>
    (await readForPreflight(client, { roomLabel: ROOM, stated: {}, hasTakeover: false })).pods.some(({ name }) => name === 'source')
  expect(await isRead()).toBe(true)
  store.update('pods', { ...pod, metadata: { ...pod.metadata, resourceVersion: '' }, status: { phase: 'Succeeded' } }, 'status')
  expect(await isRead()).toBe(false)
})

test('lists the objects of other products only if their API group exists', async () => {
  const listedWith = async (...groups: readonly string[]) => {
    const client = { get: async () => ({ groups: groups.map((name) => ({ name })) }), list: async (path: string) => ({ items: [path] }) }
    return readAddOns(client as unknown as KubeClient)
  }
  expect(await listedWith()).toEqual({})
  expect(await listedWith('harvesterhci.io', 'csiaddons.openshift.io')).toEqual({
    harvesterSettings: ['/apis/harvesterhci.io/v1beta1/settings'],
    rookSettings: ['/api/v1/configmaps'],
  })
})
