import { expect, test } from 'vitest'
import { countAfterLoss, generatedClusters } from '../../../test/support/generated-clusters.ts'

const ZONE = 'topology.kubernetes.io/zone'
const HOST = 'kubernetes.io/hostname'
const REQUIRED = 'requiredDuringSchedulingIgnoredDuringExecution'
const GIBI = 2 ** 30

const nodeOf = (name: string, { allocatable = {}, spec = {}, ready = 'True' } = {}) => ({
  metadata: { name, labels: { [ZONE]: name.slice(0, 1), [HOST]: name } },
  spec,
  status: { allocatable: { cpu: '2', memory: '4Gi', pods: '10', ...allocatable }, conditions: [{ type: 'Ready', status: ready }] },
})
const podOf = (name: string, nodeName: string, gibi: number, spec: object = {}, metadata: object = {}) => ({
  metadata: { name, namespace: 'apps', labels: { app: name.replace(/-\d$/, '') }, ...metadata },
  spec: { nodeName, containers: [{ resources: { requests: { cpu: '100m', memory: `${gibi}Gi` } } }], ...spec },
})
const threeNodes = [nodeOf('a1'), nodeOf('a2'), nodeOf('b1')]
const twoNodes = [nodeOf('a1'), nodeOf('b1')]
const lost = new Set(['b1'])
const count = async (pods: readonly object[], nodes: readonly object[] = threeNodes, more: object = {}) =>
  countAfterLoss({ nodes, pods, ...more }, lost)
const answers = async (...parameters: Parameters<typeof count>) =>
  [...(await count(...parameters)).fits].map(([name, fit]) => `${name.slice(5)} ${'code' in fit ? fit.code : fit.answer}`)

const term = (app: string, topologyKey: string) => ({ topologyKey, labelSelector: { matchLabels: { app } } })
const apart = (app: string, key: string) => ({ affinity: { podAntiAffinity: { [REQUIRED]: [term(app, key)] } } })
const near = (app: string) => ({ affinity: { podAffinity: { [REQUIRED]: [term(app, HOST)] } } })
const spread = (more: object = {}) => ({
  topologySpreadConstraints: [{ ...term('web', ZONE), maxSkew: 1, whenUnsatisfiable: 'DoNotSchedule', ...more }],
})
const port = { containers: [{ ports: [{ hostPort: 80 }] }] }
const onB1 = { nodeSelectorTerms: [{ matchFields: [{ key: 'metadata.name', operator: 'In', values: ['b1'] }] }] }

test('compares the moving pods with the free capacity of the other nodes, ignoring pods that stay', async () => {
  const daemon = podOf('daemon', 'b1', 1, {}, { ownerReferences: [{ kind: 'DaemonSet', controller: true }] })
  expect(await count([podOf('moves', 'b1', 2), daemon, podOf('resident', 'a1', 3)])).toMatchObject({
    moving: { cpuMilli: 100, memoryBytes: 2 * GIBI, pods: 1 },
    free: { cpuMilli: 3_900, memoryBytes: 5 * GIBI, pods: 19 },
    unplaced: [],
  })
})

test.each<readonly [string, object, readonly object[], string]>([
  ['a plain pod', {}, [], 'fits'],
  ['memory that is free only on two nodes together', {}, [podOf('x', 'a1', 3), podOf('y', 'a2', 3)], 'Insufficient'],
  ['no requests, on overcommitted nodes', { containers: [{}] }, [podOf('x', 'a1', 9), podOf('y', 'a2', 9)], 'fits'],
  ['a device', { containers: [{ resources: { requests: { 'example.com/gpu': '1' } } }] }, [], 'Insufficient'],
  ['a node selector', { nodeSelector: { [ZONE]: 'b' } }, [], 'NodeAffinity'],
  ['a node affinity', { affinity: { nodeAffinity: { [REQUIRED]: onB1 } } }, [], 'NodeAffinity'],
  ['an anti-affinity by room', apart('web', ZONE), [podOf('web-2', 'a1', 1)], 'AntiAffinity'],
  ['an anti-affinity by host, with a free host', apart('web', HOST), [podOf('web-2', 'a1', 1)], 'fits'],
  ['the anti-affinity of another pod', {}, [podOf('x', 'a1', 1, apart('web', ZONE))], 'AntiAffinity'],
  ['an affinity to a survivor', near('db'), [podOf('db', 'a2', 1)], 'fits'],
  ['an affinity to no pod', near('db'), [], 'PodAffinity'],
  ['a host port', port, [podOf('x', 'a1', 1, port), podOf('y', 'a2', 1, port)], 'HostPort'],
  ['a spread that counts the lost room', spread(), [podOf('web-2', 'a1', 1)], 'Spread'],
  ['a spread that honours taints', spread({ nodeTaintsPolicy: 'Honor' }), [podOf('web-2', 'a1', 1)], 'fits'],
  ['another scheduler', { schedulerName: 'other' }, [], 'schedulerName'],
  ['a resource claim', { resourceClaims: [{ name: 'gpu' }] }, [], 'resourceClaims'],
])('%s', async (_title, spec, residents, answer) => {
  expect(await answers([podOf('web-1', 'b1', 2, spec), ...residents])).toEqual([`web-1 ${answer}`])
})

test('a volume with a node affinity keeps its pod on those nodes', async () => {
  const volume = { spec: { claimRef: { namespace: 'apps', name: 'tpm' }, nodeAffinity: { required: onB1 } }, status: { phase: 'Bound' } }
  const pod = podOf('desk', 'b1', 1, { volumes: [{ persistentVolumeClaim: { claimName: 'tpm' } }] })
  expect(await answers([pod], threeNodes, { persistentvolumes: [volume] })).toEqual(['desk VolumeAffinity'])
})

test('nodes that are not ready, cordoned, tainted or full accept no pods', async () => {
  const unusable = [
    { ready: 'False' },
    { spec: { unschedulable: true } },
    { spec: { taints: [{ key: 'x', effect: 'NoSchedule' }] } },
    { allocatable: { pods: '0' } },
  ]
  const found = await Promise.all(unusable.map(async (more) => answers([podOf('web', 'b1', 1)], [nodeOf('a1', more), nodeOf('b1')])))
  expect(found.flat()).toEqual(['web NoNode', 'web Taint', 'web Taint', 'web Insufficient'])
})

test('a fit that depends on the order of arrival is unknown', async () => {
  expect(await answers([podOf('large', 'b1', 4), podOf('one', 'b1', 1), podOf('two', 'b1', 1)])).toEqual([
    'large Order',
    'one fits',
    'two fits',
  ])
})

test('under shortage, pods without volumes take the space first', async () => {
  const stateful = podOf('db', 'b1', 3, {}, { ownerReferences: [{ kind: 'StatefulSet', controller: true }] })
  expect((await count([stateful, podOf('batch', 'b1', 2)], twoNodes)).unplaced).toEqual(['apps/db'])
})

test('a pod preempts pods of a negative class, unless its policy forbids that', async () => {
  const expendable = podOf('batch', 'a1', 3, { priority: -10 })
  const capacity = await count([podOf('db', 'b1', 3), expendable], twoNodes)
  expect([capacity.fits.get('apps/db'), capacity.preempted]).toEqual([{ answer: 'fits' }, ['apps/batch']])
  expect(await answers([podOf('db', 'b1', 3, { preemptionPolicy: 'Never' }), expendable], twoNodes)).toEqual(['db Insufficient'])
})

test('a pod fits if the pod that it requires is certain to land in its domain', async () => {
  const inRoom = (app: string) => ({ affinity: { podAffinity: { [REQUIRED]: [term(app, ZONE)] } } })
  const db = podOf('db', 'b1', 1)
  expect(await answers([podOf('web', 'b1', 1, inRoom('db')), db])).toEqual(['web fits', 'db fits'])
  expect(await answers([podOf('web', 'b1', 1, near('db')), db])).toEqual(['web Order', 'db fits'])
  expect(await answers([1, 2].map((index) => podOf(`web-${index}`, 'b1', 1, inRoom('web'))))).toEqual(['web-1 fits', 'web-2 fits'])
})

test('a pod fits if its rivals could fill every node only by being split', async () => {
  const nodes = [...['a1', 'a2'].map((name) => nodeOf(name, { allocatable: { memory: '10Gi' } })), nodeOf('b1')]
  const rivals = [4, 4, 4].map((gibi, index) => podOf(`rival-${index}`, 'b1', gibi))
  expect(await answers([podOf('web', 'b1', 5), ...rivals], nodes)).toContain('web fits')
  expect(await answers([podOf('web', 'b1', 5), ...rivals, podOf('last', 'b1', 2)], nodes)).toContain('web Order')
})

test("preemption ends a conflict with the pod's own anti-affinity, but not with its victim's", async () => {
  const low = { priority: -10 }
  expect(await answers([podOf('db', 'b1', 1, apart('batch', HOST)), podOf('batch', 'a1', 1, low)], twoNodes)).toEqual(['db fits'])
  const repelling = podOf('batch', 'a1', 1, { ...low, ...apart('db', HOST) })
  expect(await answers([podOf('db', 'b1', 1), repelling], twoNodes)).toEqual(['db AntiAffinity'])
})

test('the selectors that a live migration added to a launcher do not pin its VM', async () => {
  const metadata = {
    labels: { 'kubevirt.io/migrationJobUID': 'x' },
    ownerReferences: [{ kind: 'VirtualMachineInstance', name: 'db', controller: true }],
  }
  const launcher = podOf('launcher', 'b1', 1, { nodeSelector: { [HOST]: 'b1', 'cpu-feature.node.kubevirt.io/avx': 'true' } }, metadata)
  const withInstance = async (spec: object) =>
    answers([launcher], threeNodes, { virtualmachineinstances: [{ metadata: { namespace: 'apps', name: 'db' }, spec }] })
  expect([await withInstance({}), await withInstance({ nodeSelector: { [ZONE]: 'b' } })]).toEqual([
    ['launcher fits'],
    ['launcher NodeAffinity'],
  ])
})

test('5,000 different pods fit into a half-empty room', async () => {
  const allocatable = { cpu: '64', memory: '4096Gi', pods: '500' }
  const nodes = Array.from({ length: 25 }, (_, index) => nodeOf(`a${index}`, { allocatable }))
  const pods = Array.from({ length: 5_000 }, (_, index) =>
    podOf(`vm${index >> 1}-${index % 2}`, 'b1', 1 + index / 512, apart(`vm${index >> 1}`, HOST)),
  )
  const { fits } = await count(pods, [...nodes, nodeOf('b1')])
  expect([...fits.values()].filter(({ answer }) => answer === 'fits')).toHaveLength(5_000)
})

test('in 200 generated clusters, at most one answer in ten is unknown', async () => {
  const counts = await Promise.all(
    generatedClusters(200, 42).map(async (one) => countAfterLoss({ ...one, persistentvolumes: one.volumes }, one.lost)),
  )
  const all = counts.flatMap(({ fits }) => [...fits.values()])
  expect(all.filter(({ answer }) => answer === 'unknown').length / all.length).toBeLessThanOrEqual(0.1)
})
