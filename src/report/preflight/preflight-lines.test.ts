import { expect, test } from 'vitest'
import { conditionsOf, csiController, defaultPiraeus, workload } from '../../../test/support/piraeus.ts'
import { judged } from '../conditions/report.ts'
import type { DrbdResource, Linstor } from './linstor-lines.ts'
import type { HealthCheck, Medik8sSettings } from './medik8s-lines.ts'
import { type Cluster, type ClusterNode, preflightLines } from './preflight-lines.ts'

const ROOM = 'topology.kubernetes.io/zone'
const node = (name: string, more: Partial<ClusterNode> = {}): ClusterNode =>
  ({
    name,
    labels: { [ROOM]: name.slice(0, 1) },
    taints: [],
    kernel: '6.1.0-18-amd64',
    isKept: false,
    architecture: 'amd64',
    ...more,
  }) as ClusterNode

const frozen = { 'Net/fencing': 'resource-and-stonith', 'Net/ping-int': '1', 'Net/rr-conflict': 'retry-connect' }

/** A volume with a replica in each room, and options that differ from what they should be. */
function volume(change: Readonly<Record<string, string>> = {}, nodes: readonly string[] = ['a1', 'b1']): DrbdResource {
  const options: Readonly<Record<string, string>> = { ...frozen, 'Resource/on-suspended-primary-outdated': 'force-secondary', ...change }
  return {
    name: 'pvc-1',
    group: 'replicated',
    placeCount: 2,
    isBalanced: true,
    isQuorumFixed: true,
    spreadBy: [`Aux/topology/${ROOM}`],
    replicas: [
      ...nodes.map((name) => ({ node: name, hasData: true, isTieBreaker: false, disk: 'UpToDate' })),
      { node: 'a2', hasData: false, isTieBreaker: true },
    ],
    optionOf: (name) => options[name],
    connectionOptionOf: (name) => options[name],
  }
}
const labelled = { name: 'a1', isGivenUp: false, options: { [`Aux/topology/${ROOM}`]: 'a' } }
const linstor = (...resources: readonly DrbdResource[]): Linstor => ({ problem: undefined, podNetwork: [], resources, nodes: [labelled] })

const launcher = {
  name: 'shop/virt-launcher-db',
  images: ['virt-launcher'],
  isVm: true,
  livenessSeconds: 300,
  isInHostNetwork: false,
  unreachableSeconds: undefined,
  node: 'a1',
  isToleratingFence: false,
  isBoundToRoom: false,
}
/** In both rooms. */
const controllers = ['a1', 'b1'].map((name) => ({ ...launcher, name: `kubevirt/virt-controller-${name}`, isVm: false, node: name }))

const medik8s = (change: Partial<HealthCheck> = {}, more: Partial<Medik8sSettings> = {}): Medik8sSettings => ({
  healthChecks: [{ name: 'workers', minHealthy: '51%', maxUnhealthy: '', afterMs: 30_000, hasCooldown: true, ...change }],
  deletingTemplates: [],
  watchdogFiles: ['/dev/watchdog1'],
  ...more,
})

const healthy: Cluster = {
  roomLabel: ROOM,
  nodes: [node('a1'), node('b1')],
  medik8s: medik8s(),
  pods: [launcher, ...controllers],
  longhorn: undefined,
  longhornDeletes: 'do-nothing',
  harvesterResets: '{"enable":false}',
  rook: undefined,
  rooms: new Map([
    ['a1', 'a'],
    ['a2', 'a'],
    ['b1', 'b'],
  ]),
  linstor: linstor(volume()),
  unplaced: new Map([['a', []]]),
}
const controlPlane = node('c1', { labels: {}, taints: [{ key: 'control-plane', value: '', effect: 'NoSchedule' }] })

const piraeus = { ...defaultPiraeus(true), workloads: [] }
const withConditions = (applied: string, configured: string) => ({
  piraeus: { ...piraeus, cluster: { ...piraeus.cluster, status: conditionsOf(1, applied, configured) } },
})
const findingsOf = (change: Partial<Cluster>) => judged(preflightLines, { ...healthy, ...change }).flatMap(({ findings }) => findings)

/** For every line, what makes it find something, and how grave that is. */
const spoiled: Readonly<Record<string, readonly [level: 'warn' | 'fail', change: Partial<Cluster>, reason: string]>> = {
  'the control plane survives the loss of either room': [
    'fail',
    { controlPlane: { found: undefined, stated: { etcd: ['a', 'a', 'b'] }, hasTakeover: false } },
    'NO for a: etcd would lose its majority, with 2 of its 3 members',
  ],
  'no webhook, and no controller that tolerates a fence, runs in one room only': [
    'warn',
    { dependencies: [{ room: 'room-b', reason: 'the webhook has all its pods there', next: 'spread them' }] as never },
    'room-b: the webhook has all its pods there',
  ],
  "Longhorn's settings suit two rooms": [
    'warn',
    { longhorn: { settings: {}, nodesByVolume: new Map(), careless: [], shared: [], attachedTwice: new Map() } },
    'all replicas of a volume into one room',
  ],
  'every Longhorn volume has a replica in each room': [
    'fail',
    { longhorn: { settings: {}, nodesByVolume: new Map([['pvc-9', ['a1', 'a2']]]), careless: [], shared: [], attachedTwice: new Map() } },
    'in one room alone: pvc-9',
  ],
  'no Longhorn volume is left attached to two nodes': [
    'warn',
    { longhorn: { settings: {}, nodesByVolume: new Map(), careless: [], shared: [], attachedTwice: new Map([['pvc-9', ['a1', 'b1']]]) } },
    'pvc-9 is attached to a1 and b1',
  ],
  'LINSTOR has evicted no node, and cannot evict one': [
    'warn',
    { linstor: { ...linstor(volume()), nodes: [labelled, { name: 'b1', isGivenUp: true, options: { 'auto-diskful': '5' } }] } },
    'b1 gets no replica',
  ],
  'new volumes get a replica in each room': [
    'warn',
    // No node has that one: replicas differ in it wherever they are.
    { linstor: linstor({ ...volume(), spreadBy: ['Aux/rack', `Aux/${ROOM}`] }) },
    'replicated: this resource group may put all replicas',
  ],
  'Longhorn moves nothing without a proof': [
    'warn',
    { longhorn: { settings: {}, nodesByVolume: new Map(), careless: [], shared: ['pvc-9'], attachedTwice: new Map() } },
    'pvc-9: about a minute after the loss',
  ],
  'every node that takes VMs has its room label': ['fail', { nodes: [...healthy.nodes, node('x1', { labels: {} })] }, 'x1: no label'],
  'the labels name two rooms': ['fail', { nodes: [...healthy.nodes, node('c1')] }, 'rooms: a, b, c'],
  'each room has capacity for the workloads of the other': ['warn', { unplaced: new Map([['a', ['shop/db']]]) }, 'without a, 1 pods'],
  'every node has a processor and a kernel that roomfence knows': [
    'fail',
    { nodes: [node('a1', { kernel: '5.4.0' }), node('b1')] },
    'a1: a kernel',
  ],
  'nothing else fences nodes or deletes their pods by force': ['fail', { harvesterResets: '' }, 'a VM may run twice'],
  'Medik8s leaves to roomfence what is lost with a room': [
    'fail',
    { medik8s: medik8s({}, { deletingTemplates: ['medik8s/deletion'] }) },
    'medik8s/deletion deletes all pods of a node',
  ],
  'no liveness probe kills a paused VM': ['warn', { pods: [{ ...launcher, livenessSeconds: 30 }] }, '1 VMs, shop/virt-launcher-db first'],
  'Kubernetes deletes no VM that runs on a node without an API server': [
    'warn',
    { pods: [{ ...launcher, unreachableSeconds: 300 }] },
    '1 VMs are deleted when their node has reached no API server for 300 s',
  ],
  'nothing else moves VMs or removes their nodes': [
    'warn',
    { pods: [{ ...launcher, images: ['registry.k8s.io/descheduler/descheduler:v0.34.0'] }] },
    'may evict what a fence holds back',
  ],
  'the components that start VMs run in each room': [
    'warn',
    { pods: controllers.map((pod) => ({ ...pod, node: 'a1' })) },
    'all 2 copies of virt-controller in room a',
  ],
  'the pods that a fenced node needs for its return may run there': [
    'warn',
    { pods: [{ ...launcher, name: 'piraeus/linstor-satellite.b1-x7k2p' }] },
    'linstor-satellite: a fenced node',
  ],
  'no pod is bound to its room': ['warn', { pods: [{ ...launcher, isBoundToRoom: true }] }, '1 pods, shop/virt-launcher-db first'],
  'the Piraeus operator has applied its configuration': ['fail', withConditions('False', 'True'), 'linstorcluster has Applied=False'],
  'Piraeus has the recommended settings': ['warn', { piraeus: defaultPiraeus() }, 'short caches in linstor-csi'],
  'no volume allows two Primaries outside a live migration': [
    'warn',
    { linstor: linstor({ ...volume(), allowsTwoPrimaries: true }), attachedTwice: new Set() },
    'pvc-1: allow-two-primaries is on',
  ],
  'new volumes get freeze mode': ['warn', { linstor: { ...linstor(), isFreezing: false } }, 'freeze mode is off'],
  'LINSTOR says how its volumes are configured': ['warn', { linstor: { ...linstor(), problem: 'no answer' } }, 'no answer'],
  'LINSTOR calls its nodes as Kubernetes does': ['fail', { linstor: linstor(volume({}, ['a1', 'node-b1'])) }, 'pvc-1: node-b1 is no Node'],
  'every volume has a replica in each room': ['warn', { linstor: linstor(volume({}, ['a1', 'a2'])) }, 'pvc-1: replicas in a alone'],
  'every volume has freeze mode between the rooms': [
    'warn',
    { linstor: linstor(volume({ 'Net/fencing': 'dont-care' })) },
    'pvc-1: fencing is dont-care',
  ],
  'freeze mode also covers connections inside a room': [
    'warn',
    {
      linstor: linstor({ ...volume(), connectionOptionOf: (name, nodes) => (nodes.includes('b1') ? volume().optionOf(name) : undefined) }),
    },
    'the replica in its own room',
  ],
  'every replica is UpToDate': [
    'warn',
    { linstor: linstor({ ...volume(), replicas: [{ node: 'a1', hasData: true, isTieBreaker: false, disk: 'Outdated' }] }) },
    'the replica on a1 is Outdated',
  ],
  'LINSTOR neither adds nor gives up replicas by itself': [
    'warn',
    { linstor: linstor(volume({ AutoEvictAllowEviction: 'True' })) },
    'pvc-1: it gives up replicas of a lost room',
  ],
  "DRBD's quorum is off": [
    'warn',
    { linstor: linstor(volume({ 'Resource/quorum': 'majority' })) },
    'pvc-1: quorum is majority, with the tie-breaker in a: without that room',
  ],
  'DRBD notices a lost peer within a second, and reconnects by itself': [
    'warn',
    { linstor: linstor(volume({ 'Net/ping-int': '10' })) },
    'pvc-1: ping-int is 10, better 1',
  ],
  "DRBD uses the hosts' network": ['warn', { linstor: { ...linstor(), podNetwork: ['piraeus/b1'] } }, 'piraeus/b1 uses the pod network'],
}

test('a healthy cluster passes every line, also with a control plane outside both rooms', () => {
  const results = judged(preflightLines, { ...healthy, nodes: [...healthy.nodes, controlPlane] })
  expect(results.filter(({ outcome }) => outcome !== 'pass')).toEqual([])
})

test.each(preflightLines.map(({ claim }) => claim))('%s: or it is found', (claim) => {
  const [level, change, reason] = spoiled[claim] ?? ['fail', {}, 'no state is written here that spoils it']
  const result = judged(preflightLines, { ...healthy, ...change }).find((one) => one.claim === claim)
  expect(result?.outcome).toBe(level)
  expect(result?.findings[0]?.reason).toContain(reason)
})

test('a node with another processor is found, and one that does not say is not', () => {
  const outcomeOf = (architecture: string) =>
    judged(preflightLines, { ...healthy, nodes: [node('a1', { architecture }), node('b1')] }).find(({ group }) => group === 'nodes')
      ?.outcome
  expect([outcomeOf('arm64'), outcomeOf('')]).toEqual(['fail', 'pass'])
})

test.each<[actor: string, change: Partial<Cluster>]>([
  // Each of these remediates half of the nodes: percentages are rounded up.
  ['minHealthy: 50%', { medik8s: medik8s({ minHealthy: '50%' }) }],
  ['maxUnhealthy: 49%', { medik8s: medik8s({ minHealthy: '', maxUnhealthy: '49%' }) }],
  ['after 1 s', { medik8s: medik8s({ afterMs: 1_000 }) }],
  ['stormCooldownDuration', { medik8s: medik8s({ hasCooldown: false }) }],
  ['workers, workers', { medik8s: medik8s({}, { healthChecks: [...medik8s().healthChecks, ...medik8s().healthChecks] }) }],
  ['the same watchdog', { medik8s: medik8s({}, { watchdogFiles: ['/dev/watchdog'] }) }],
  ["Piraeus' HA controller", { pods: [{ ...launcher, images: ['quay.io/piraeusdatastore/piraeus-ha-controller:v1.3.0'] }] }],
  ['Stork', { pods: [{ ...launcher, images: ['openstorage/stork:26.1.0'], options: ['/stork', '--driver=pxd'] }] }],
  ["HPE's CSI driver", { pods: [{ ...launcher, images: ['quay.io/hpestorage/csi-driver:v3.0.0'], options: ['--pod-monitor'] }] }],
  ['podmon', { pods: [{ ...launcher, images: ['dellemc/podmon:v1.9.0'] }] }],
  ['Longhorn', { longhornDeletes: 'delete-both-statefulset-and-deployment-pod' }],
  ['Rook 1.14.3', { rook: { version: '1.14.3', namespace: 'rook-ceph' } }],
  ['Harvester', { harvesterResets: '{"enable":true,"period":300}' }],
])('%s is named, with what to do about it', (actor, change) => {
  const found = judged(preflightLines, { ...healthy, ...change }).filter(({ outcome }) => outcome !== 'pass')
  expect(found.flatMap(({ findings }) => findings.map(({ reason }) => reason))).toEqual([expect.stringContaining(actor)])
})

test('who has that switched off is not named', () => {
  const pods = [
    { ...launcher, images: ['openstorage/stork:26.1.0'], options: ['--health-monitor=false'] },
    { ...launcher, images: ['quay.io/hpestorage/csi-driver:v3.0.0'], options: ['--node-service'] },
  ]
  expect(judged(preflightLines, { ...healthy, pods }).filter(({ outcome }) => outcome !== 'pass')).toEqual([])
})

test('an autoscaler is named while it may remove nodes of the rooms', () => {
  const pods = [{ ...launcher, images: ['registry.k8s.io/autoscaling/cluster-autoscaler:v1.34.0'] }]
  const found = (isKept: boolean) =>
    judged(preflightLines, { ...healthy, pods, nodes: [node('a1', { isKept }), node('b1', { isKept: true })] }).flatMap(
      ({ findings }) => findings,
    )
  expect(found(false)).toMatchObject([{ reason: expect.stringContaining('may remove 1 nodes'), next: expect.stringContaining('node a1') }])
  expect(found(true)).toEqual([])
})

test('volumes that have the same to say are named together', () => {
  const resources = ['pvc-1', 'pvc-2', 'pvc-3', 'pvc-4', 'pvc-5'].map((name) => ({ ...volume({ 'Net/fencing': 'dont-care' }), name }))
  const found = judged(preflightLines, { ...healthy, linstor: linstor(...resources) }).flatMap(({ findings }) => findings)
  expect(found.map(({ reason }) => reason)).toEqual(['pvc-1, pvc-2, pvc-3 and 2 more: fencing is dont-care, must be resource-and-stonith'])
})

test('no claim about volumes passes if LINSTOR was not read, and none fails', () => {
  const results = judged(preflightLines, { ...healthy, linstor: { ...linstor(), problem: 'no answer' } })
  const outcomes = results.filter(({ group, claim }) => group === 'storage' && !/Longhorn|Piraeus|hosts' network/.test(claim))
  expect(outcomes.map(({ outcome }) => outcome)).toEqual(Array.from({ length: 13 }, () => 'warn'))
  expect(outcomes[0]?.findings[0]?.next).toContain('--linstor')
})

test('the command that ends two Primaries names every volume that is not migrating', () => {
  const resources = ['pvc-1', 'pvc-2', 'pvc-3'].map((name) => ({ ...volume(), name, allowsTwoPrimaries: true }))
  expect(findingsOf({ linstor: linstor(...resources), attachedTwice: new Set(['pvc-2']) })).toMatchObject([
    { next: 'for volume in pvc-1 pvc-3; do linstor resource-definition drbd-options --unset-allow-two-primaries $volume; done' },
  ])
})

test('Configured=False fails, and a Piraeus that is not configured yet or cannot be read warns', () => {
  const levels = (change: Partial<Cluster>) => findingsOf(change).map(({ level }) => level)
  expect([withConditions('True', 'True'), withConditions('True', 'False'), withConditions('True', 'Unknown')].map(levels)).toEqual([
    [],
    ['fail'],
    ['warn'],
  ])
  expect(levels({ piraeus: 'forbidden' })).toEqual(['warn', 'warn'])
})

test.each([
  ['2s', []],
  ['0', ['the cache is never filled']],
  ['1m', ['an attach can fail for that long after LINSTOR is back']],
])('a resource cache timeout of %s', (value, effects) => {
  const workloads = [csiController({ args: [`--resource-cache-timeout=${value}`] })]
  const reasons = findingsOf({ piraeus: { ...piraeus, workloads } }).map(({ reason }) => reason)
  expect(reasons.flatMap((reason) => /timeout=\w+: (.*)/.exec(reason)?.[1] ?? [])).toEqual(effects)
})

test('CSI pods on nodes without a satellite are named as the cause of a stalled rollout', () => {
  const daemonSet = workload('DaemonSet', 'linstor-csi-node', { tolerations: [{ operator: 'Exists' }] })
  const workloads = [{ ...daemonSet, status: { desiredNumberScheduled: 3, numberUnavailable: 1 } }]
  expect(findingsOf({ piraeus: { ...piraeus, workloads } }).at(-1)?.next).toContain('remove { operator: Exists }')
})
