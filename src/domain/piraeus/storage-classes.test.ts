import { expect, test } from 'vitest'
import { defaultPiraeus } from '../../../test/support/piraeus.ts'
import { mapAt } from '../../lib/kubernetes/reading.ts'
import type { ApiObject } from './objects.ts'
import { type ClassOptions, planClasses } from './storage-classes.ts'

const ZONE = 'topology.kubernetes.io/zone'
const DRIVER = 'linstor.csi.linbit.com'
const DEFAULT = { 'storageclass.kubernetes.io/is-default-class': 'true' }
const FOR_VMS = { 'storageclass.kubevirt.io/is-default-virt-class': 'true' }
const LUKS = { layerList: 'drbd luks storage', encryption: 'true' }
const rooms = new Map(['a1', 'a2', 'a3', 'b1', 'b2', 'b3'].map((node) => [node, node.slice(0, 1)]))

const classOf = (name: string, parameters: object, annotations: object = {}, fields: object = {}): ApiObject => ({
  apiVersion: 'storage.k8s.io/v1',
  kind: 'StorageClass',
  metadata: { name, annotations },
  provisioner: DRIVER,
  parameters,
  ...fields,
})

function planFor(storageClasses: readonly ApiObject[], version = '', options: Partial<ClassOptions> = {}) {
  const site = defaultPiraeus()
  const cluster = { ...site.cluster, status: { version } }
  const { added, notes } = planClasses({ ...site, cluster, storageClasses }, { roomLabel: ZONE, rooms, ...options })
  const parameters = added.map((one) =>
    Object.fromEntries(Object.entries(mapAt(one, 'parameters')).map(([key, value]) => [key.replace(`${DRIVER}/`, ''), value])),
  )
  return { added, parameters, notes: notes.join('\n') }
}

test("a new class keeps the layers, pools, replicas and other settings of the site's default", () => {
  const own = { ...LUKS, storagePool: 'ssd nvme', autoPlace: '3', replicasOnDifferent: 'rack', 'csi.storage.k8s.io/fstype': 'xfs' }
  const { added, parameters, notes } = planFor([classOf('records', own, DEFAULT, { reclaimPolicy: 'Retain' })])
  expect(added).toMatchObject([{ metadata: { name: 'two-rooms', annotations: FOR_VMS }, reclaimPolicy: 'Retain' }])
  expect(parameters).toEqual([
    {
      ...LUKS,
      storagePool: 'ssd nvme',
      placementCount: '3',
      replicasOnDifferent: 'rack',
      xReplicasOnDifferent: `${ZONE}: 2\n`,
      'csi.storage.k8s.io/fstype': 'xfs',
    },
  ])
  expect(notes).toMatch(/3 replicas, encrypted\. It copies records\. .* in place of records[^]*needs its passphrase after each restart/)
})

test('a local default is passed over for a replicated class, and gets DRBD if it is the only one', () => {
  const local = classOf('local', { layerList: 'STORAGE', allowRemoteVolumeAccess: 'false', storagePool: 'data' }, DEFAULT)
  expect(planFor([local, classOf('replicated', { autoPlace: '3' })]).parameters).toMatchObject([{ placementCount: '3' }])
  expect(planFor([local]).parameters).toEqual([
    { storagePool: 'data', placementCount: '2', replicasOnDifferent: ZONE, layerList: 'drbd storage' },
  ])
})

test('what a copy gives up is named, and it shares no resource group with its model', () => {
  const own = { nodeList: 'a1 a2', resourceGroup: 'old', replicasOnSame: `${ZONE}=a`, 'DrbdOptions/Resource/quorum': 'majority' }
  const { parameters, notes } = planFor([classOf('pinned', own, {}, { allowedTopologies: [{}] })])
  expect(parameters).toEqual([{ storagePool: 'pool1', placementCount: '2', replicasOnDifferent: ZONE }])
  expect(notes).toContain('gives up nodeList, DrbdOptions/Resource/quorum, allowedTopologies')
})

test('a site that encrypts gets an encrypted class, also beside an unencrypted one that spans the rooms', () => {
  const plain = classOf('two-rooms', { placementCount: '2', replicasOnDifferent: ZONE })
  const { added, notes } = planFor([plain, classOf('records', LUKS, DEFAULT)])
  expect(added).toMatchObject([{ metadata: { name: 'two-rooms-encrypted' }, parameters: { encryption: 'true' } }])
  expect(notes).toContain('Give two-rooms-encrypted, and no other class, the annotation')
  expect(planFor([plain, classOf('records', LUKS, DEFAULT), ...added]).added).toEqual([])
})

test('of two defaults the newer counts, also with the old annotation, so its encryption is kept', () => {
  const createdIn = (year: number, one: ApiObject) => ({
    ...one,
    metadata: { ...one.metadata, creationTimestamp: `${year}-01-01T00:00:00Z` },
  })
  const records = classOf('records', LUKS, { 'storageclass.beta.kubernetes.io/is-default-class': 'true' })
  const { added } = planFor([createdIn(2024, classOf('plain', { placementCount: '2' }, DEFAULT)), createdIn(2025, records)])
  expect(added).toMatchObject([{ metadata: { annotations: FOR_VMS }, parameters: { encryption: 'true' } }])
})

test('an encrypted default of another driver is not replaced by an unencrypted class', () => {
  const { added, notes } = planFor([classOf('ceph', { encrypted: 'true' }, DEFAULT, { provisioner: 'rbd.csi.ceph.com' })])
  expect(added.map(({ metadata }) => metadata)).toEqual([{ name: 'two-rooms' }])
  expect(notes).toContain('It encrypts, and no class that spans the rooms does')
})

test.each([
  [{ placementCount: '3', xReplicasOnDifferent: `${ZONE}: 2` }, true],
  [{ [`${DRIVER}/PlacementCount`]: '4', [`${DRIVER}/xReplicasOnDifferent`]: `{"Aux/topology/${ZONE}": 2}` }, true],
  [{ nodeList: 'a1 b2' }, true],
  [{ placementCount: '2', replicasOnDifferent: ZONE, placementPolicy: 'AutoPlaceTopology' }, true],
  [{ placementCount: '2', replicasOnDifferent: ZONE, placementPolicy: 'FollowTopology' }, false],
  [{ placementCount: '3' }, false],
  [{ placementCount: '2', xReplicasOnDifferent: `${ZONE}: 2` }, false],
  [{ placementCount: '2', xReplicasOnDifferent: '{' }, false],
  [{ placementCount: '2', replicasOnDifferent: ZONE, nodeList: 'a1 a2' }, false],
  [{ placementCount: '2', replicasOnDifferent: ZONE, layerList: 'storage' }, false],
])('a class with %j spans the rooms: %s', (parameters, spans) => {
  expect(planFor([classOf('own', parameters)]).added).toHaveLength(spans ? 0 : 1)
})

test.each([
  ['1.32.3', false],
  ['1.33.0', true],
  ['1.35.2', true],
  ['1.35.3', false],
  ['', false],
])('with LINSTOR %j, only a new class turns resync-without-replication off for its group: %s', (version, isSet) => {
  const key = 'property.DrbdOptions/PeerDevice/resync-without-replication'
  expect(planFor([], version).parameters[0]?.[key]).toBe(isSet ? 'no' : undefined)
  expect(planFor([classOf('two-rooms', { placementCount: '2', replicasOnDifferent: ZONE })], version).added).toEqual([])
})

test('--storage-pool chooses the class of that pool as the model', () => {
  const classes = [classOf('slow', { storagePool: 'hdd' }, DEFAULT), classOf('fast', { storagePool: 'ssd', placementCount: '3' })]
  expect(planFor(classes, '', { storagePool: 'ssd' }).parameters).toMatchObject([{ storagePool: 'ssd', placementCount: '3' }])
})
