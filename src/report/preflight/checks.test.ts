import { expect, test } from 'vitest'
import { conditionsOf, csiController, defaultPiraeus, workload } from '../../../test/support/piraeus.ts'
import { clusterWith, launcher, named, node, pod, ROOM, running } from '../../../test/support/preflight.ts'
import { persistentVolumeView, volumeAttachmentView } from '../../lib/kubernetes/volumes.ts'
import { runChecks } from '../check.ts'
import { problem, type RoomProblem } from '../room-loss/problems.ts'
import { preflightChecks } from './checks.ts'
import type { Cluster } from './cluster.ts'
import type { DrbdResource, Linstor } from './read-linstor.ts'

const frozen = {
  'Net/fencing': 'resource-and-stonith',
  'Net/ping-int': '1',
  'Net/rr-conflict': 'retry-connect',
  'Resource/on-no-data-accessible': 'suspend-io',
}

/** A volume with a replica in each room, and options that differ from what they should be. */
function volume(change: Readonly<Record<string, string>> = {}, nodes: readonly string[] = ['a1', 'b1']): DrbdResource {
  const options: Readonly<Record<string, string>> = {
    ...frozen,
    'PeerDevice/resync-without-replication': 'no',
    ...change,
  }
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
const linstor = (...resources: readonly DrbdResource[]): Linstor => ({ problem: undefined, resources, nodes: [labelled] })

/** In both rooms. */
const controllers = ['a1', 'b1'].map((nodeName) => pod(`virt-controller-${nodeName}`, { nodeName }, { 'kubevirt.io': 'virt-controller' }))
const probed = (periodSeconds: number) => launcher({ containers: [{ livenessProbe: { periodSeconds } }] })

const healthy = clusterWith({ pods: [probed(100), ...controllers], healthChecks: [], linstor: linstor(volume()), attachments: [] })
const controlPlane = node('c1', { labels: {} }, {}, { taints: [{ key: 'control-plane', effect: 'NoSchedule' }] })
const withProblem = (found: RoomProblem) => ({ problems: new Map([['a', [found]]]) })
const deleting = named('deletion', { spec: { template: { spec: { remediationStrategy: 'ResourceDeletion' } } } })

const piraeus = { ...defaultPiraeus(true), workloads: [] }
const withConditions = (applied: string, configured: string) => ({
  piraeus: { ...piraeus, cluster: { ...piraeus.cluster, status: conditionsOf(1, applied, configured) } },
})
const findingsOf = (change: Partial<Cluster>) => runChecks(preflightChecks, { ...healthy, ...change }).flatMap(({ findings }) => findings)

/** For every check, what makes it find something, and how severe that is. Longhorn's are in longhorn.test.ts. */
const spoiled: Readonly<Record<string, readonly [level: 'warn' | 'fail', change: Partial<Cluster>, reason: string]>> = {
  ControlPlaneLost: [
    'fail',
    withProblem(problem('ControlPlaneLost', [], 'etcd', 2, 3, [])),
    'NO for a: etcd would lose its majority, with 2 of its 3 members',
  ],
  DependencyInOneRoom: ['warn', withProblem(problem('TolerantController', ['shop/network'])), 'without a: shop/network tolerates'],
  LinstorEviction: [
    'warn',
    { linstor: { ...linstor(volume()), nodes: [labelled, { name: 'b1', isGivenUp: true, options: { 'auto-diskful': '5' } }] } },
    'b1 gets no replica',
  ],
  NewVolumesInOneRoom: [
    'warn',
    // No node has that one: replicas differ in it wherever they are.
    { linstor: linstor({ ...volume(), spreadBy: ['Aux/rack', `Aux/${ROOM}`] }) },
    'replicated: this resource group may put all replicas',
  ],
  RoomLabelMissing: ['fail', { nodes: [...healthy.nodes, node('x1', { labels: {} })] }, 'x1: no label'],
  NotTwoRooms: ['fail', { rooms: new Map([...healthy.rooms, ['c1', 'c']]) }, 'rooms: a, b, c'],
  NoCapacity: ['warn', withProblem(problem('NoCapacity', ['shop/db'], 1, 'a')), 'without a: 1 pod would find no node: shop/db'],
  VmUnprotected: ['warn', withProblem(problem('VmsStayDown', ['shop/db'], 1, 'no network', 'a')), 'shop/db: no network'],
  DrbdDriverUnlisted: ['warn', withProblem(problem('DrbdDriverUnlisted', ['drbd.io'])), 'drbd.io'],
  NodeUnsupported: ['fail', { nodes: [node('a1', {}, { nodeInfo: { kernelVersion: '5.4.0' } })] }, 'a1: a kernel'],
  OtherFencing: ['fail', { harvesterSettings: [named('vm-force-reset-policy')] }, 'a VM may run twice'],
  Medik8s: ['fail', { remediationTemplates: [deleting] }, 'deletion deletes all pods of a node'],
  LivenessProbe: ['warn', { pods: [probed(10)] }, '1 VMs, shop/virt-launcher-db first'],
  VmEviction: ['warn', { pods: [launcher({ tolerations: [] })] }, '1 VMs are deleted when their node has reached no API server'],
  OtherMovers: ['warn', running('registry.k8s.io/descheduler/descheduler:v0.34.0'), 'may evict what a fence holds back'],
  ControllerInOneRoom: [
    'warn',
    { pods: controllers.map((one) => ({ ...one, nodeName: 'a1' })) },
    'all 2 copies of virt-controller in room a',
  ],
  FenceNotTolerated: ['warn', { pods: [pod('linstor-satellite.b1-x7k2p')] }, 'linstor-satellite: a fenced node'],
  PodBoundToRoom: ['warn', { pods: [launcher({ nodeSelector: { [ROOM]: 'a' } })] }, '1 pods, shop/virt-launcher-db first'],
  PiraeusNotApplied: ['fail', withConditions('False', 'True'), 'linstorcluster has Applied=False'],
  PiraeusSettings: ['warn', { piraeus: defaultPiraeus() }, 'short caches in linstor-csi'],
  TwoPrimariesAllowed: ['warn', { linstor: linstor({ ...volume(), allowsTwoPrimaries: true }) }, 'pvc-1: allow-two-primaries is on'],
  NewVolumesWithoutFreezeMode: ['warn', { linstor: { ...linstor(), isFreezing: false } }, 'freeze mode is off'],
  LinstorUnreadable: ['warn', { linstor: { ...linstor(), problem: 'no answer' } }, 'no answer'],
  LinstorNodeNames: ['fail', { linstor: linstor(volume({}, ['a1', 'node-b1'])) }, 'pvc-1: node-b1 is no Node'],
  DrbdPeerOutsideRooms: [
    'warn',
    { nodes: [...healthy.nodes, controlPlane], linstor: linstor(volume({}, ['a1', 'b1', 'c1'])) },
    'c1 is outside',
  ],
  LinstorPassphrase: ['warn', { linstor: linstor({ ...volume(), isEncrypted: true }) }, 'needs its passphrase'],
  VolumeInOneRoom: ['warn', { linstor: linstor(volume({}, ['a1', 'a2'])) }, 'pvc-1: replicas in a alone'],
  FreezeModeMissing: ['warn', { linstor: linstor(volume({ 'Net/fencing': 'dont-care' })) }, 'pvc-1: fencing is dont-care'],
  FreezeModeInsideRoom: [
    'warn',
    {
      linstor: linstor({ ...volume(), connectionOptionOf: (name, nodes) => (nodes.includes('b1') ? volume().optionOf(name) : undefined) }),
    },
    'the replica in its own room',
  ],
  ReplicaOutdated: [
    'warn',
    { linstor: linstor({ ...volume(), replicas: [{ node: 'a1', hasData: true, isTieBreaker: false, disk: 'Outdated' }] }) },
    'the replica on a1 is Outdated',
  ],
  LinstorChangesReplicas: [
    'warn',
    { linstor: linstor(volume({ AutoEvictAllowEviction: 'True' })) },
    'pvc-1: it gives up replicas of a lost room',
  ],
  QuorumOn: [
    'warn',
    { linstor: linstor(volume({ 'Resource/quorum': 'majority' })) },
    'pvc-1: quorum is majority, with the tie-breaker in a: without that room',
  ],
  DrbdDemotesWriters: [
    'warn',
    { linstor: linstor(volume({ 'Resource/on-suspended-primary-outdated': 'force-secondary' })) },
    'pvc-1: on-suspended-primary-outdated is force-secondary',
  ],
  NoDataFailsIo: [
    'warn',
    { linstor: linstor(volume({ 'Resource/on-no-data-accessible': 'io-error' })) },
    'pvc-1: on-no-data-accessible is not suspend-io',
  ],
  SlowReconnect: ['warn', { linstor: linstor(volume({ 'Net/ping-int': '10' })) }, 'pvc-1: ping-int is 10, better 1'],
  ResyncWithoutReplication: [
    'warn',
    { linstor: linstor(volume({ 'PeerDevice/resync-without-replication': 'yes' })) },
    'pvc-1: resync-without-replication is yes',
  ],
  DrbdInPodNetwork: ['warn', { linstor: linstor(), pods: [pod('linstor-satellite.b1')] }, 'shop/linstor-satellite.b1 uses the pod network'],
}

test('a healthy cluster passes every check, also with a control plane outside both rooms', () => {
  const results = runChecks(preflightChecks, { ...healthy, nodes: [...healthy.nodes, controlPlane] })
  expect(results.filter(({ outcome }) => outcome !== 'pass')).toEqual([])
})

test.each(preflightChecks.map(({ id }) => id).filter((id) => !id.startsWith('Longhorn')))('%s reports its problem', (id) => {
  const [level, change, reason] = spoiled[id] ?? ['fail', {}, 'no state is written here that spoils it']
  const result = runChecks(preflightChecks, { ...healthy, ...change }).find((one) => one.id === id)
  expect(result?.outcome).toBe(level)
  expect(result?.findings[0]?.reason).toContain(reason)
})

test('reports a node with another processor, and not one that states none', () => {
  const outcomeOf = (architecture: string) =>
    runChecks(preflightChecks, { ...healthy, nodes: [node('a1', {}, { nodeInfo: { architecture } })] }).find(
      ({ group }) => group === 'nodes',
    )?.outcome
  expect([outcomeOf('arm64'), outcomeOf('')]).toEqual(['fail', 'pass'])
})

const DRIVER = 'linstor.csi.linbit.com'
const persistent = (name: string, volumeHandle: string) =>
  persistentVolumeView(named(name, { spec: { csi: { driver: DRIVER, volumeHandle } } }))
const attached = (persistentVolumeName: string, nodeName: string) =>
  volumeAttachmentView({ spec: { nodeName, source: { persistentVolumeName } } })

test('reports a volume of an unknown form, and a live kubelet that keeps a detached volume', () => {
  const using = (name: string, status: string) =>
    node(name, {}, { conditions: [{ type: 'Ready', status }], volumesInUse: [`kubernetes.io/csi/${DRIVER}^cg/1`] })
  const found = findingsOf({
    volumes: [persistent('new', 'cg/left'), persistent('known', 'cg/1')],
    nodes: [using('a1', 'True'), using('b1', 'True'), using('b2', 'Unknown')],
    attachments: [attached('known', 'a1')],
  })
  expect(found.map(({ reason }) => reason)).toEqual([
    expect.stringMatching(/^new: the handle "cg\/left" is unknown/),
    expect.stringMatching(/^known: the kubelet of b1 /),
  ])
})

test('names volumes with the same finding together', () => {
  const resources = ['pvc-1', 'pvc-2', 'pvc-3', 'pvc-4', 'pvc-5'].map((name) => ({ ...volume({ 'Net/fencing': 'dont-care' }), name }))
  const found = runChecks(preflightChecks, { ...healthy, linstor: linstor(...resources) }).flatMap(({ findings }) => findings)
  expect(found.map(({ reason }) => reason)).toEqual(['pvc-1, pvc-2, pvc-3 and 2 more: fencing is dont-care, must be resource-and-stonith'])
})

const uncheckedIn = (cluster: Cluster): readonly string[] =>
  runChecks(preflightChecks, cluster).flatMap(({ id, detail }) => (detail.startsWith('not checked: ') ? [id] : []))

test('a LINSTOR that was not read warns once, and no claim about volumes gets a tick', () => {
  const cluster = { ...healthy, linstor: { ...linstor(), problem: 'no answer' } }
  const [first, ...others] = runChecks(preflightChecks, cluster).filter(({ group }) => group === 'storage')
  expect(first?.findings).toMatchObject([{ level: 'warn', next: expect.stringContaining('--linstor') }])
  expect(uncheckedIn(cluster)).toEqual(expect.arrayContaining(others.map(({ id }) => id)))
})

test('in an empty cluster, only the checks of the whole site get a tick', () => {
  const empty = clusterWith({ linstor: linstor(), piraeus, healthChecks: [], longhornSettings: [] })
  const ticked = runChecks(preflightChecks, empty).filter(({ id, outcome }) => outcome === 'pass' && !uncheckedIn(empty).includes(id))
  expect(ticked.filter(({ group }) => group !== 'rooms').map(({ id }) => id)).toEqual([
    'OtherFencing',
    'OtherMovers',
    'PodBoundToRoom',
    'LinstorUnreadable',
    'LinstorEviction',
    'NewVolumesWithoutFreezeMode',
  ])
})

test('the command that ends two Primaries names every volume that is not migrating', () => {
  const resources = ['pvc-1', 'pvc-2', 'pvc-3'].map((name) => ({ ...volume(), name, allowsTwoPrimaries: true }))
  expect(
    findingsOf({
      linstor: linstor(...resources),
      volumes: [persistent('moving', 'pvc-2'), persistent('resting', 'pvc-3')],
      attachments: [attached('moving', 'a1'), attached('moving', 'b1'), attached('resting', 'a1')],
    }),
  ).toMatchObject([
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
  expect(levels({ piraeus: 'forbidden' })).toEqual(['warn'])
})

test.each([
  ['2s', []],
  ['0', ['the cache is never filled']],
  ['1m', ['an attach can fail for that long after LINSTOR is back']],
])('judges a resource cache timeout of %s', (value, effects) => {
  const workloads = [csiController({ args: [`--resource-cache-timeout=${value}`] })]
  const reasons = findingsOf({ piraeus: { ...piraeus, workloads } }).map(({ reason }) => reason)
  expect(reasons.flatMap((reason) => /timeout=\w+: (.*)/.exec(reason)?.[1] ?? [])).toEqual(effects)
})

test('CSI pods on nodes without a satellite are named as the cause of a stalled rollout', () => {
  const daemonSet = workload('DaemonSet', 'linstor-csi-node', { tolerations: [{ operator: 'Exists' }] })
  const workloads = [{ ...daemonSet, status: { desiredNumberScheduled: 3, numberUnavailable: 1 } }]
  expect(findingsOf({ piraeus: { ...piraeus, workloads } }).at(-1)?.next).toContain('remove { operator: Exists }')
})
