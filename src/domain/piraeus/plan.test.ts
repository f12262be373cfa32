import { expect, test } from 'vitest'
import { parse, parseAllDocuments } from 'yaml'
import { csiController, defaultPiraeus, piraeusObject, workload } from '../../../test/support/piraeus.ts'
import { at, listAt, textAt } from '../../lib/kubernetes/reading.ts'
import { diffText, manifestText } from './formats.ts'
import { type ApiObject, ownerOf, type Piraeus } from './objects.ts'
import { isChanged, type Plan, type PlanOptions, planPiraeus } from './plan.ts'

const roomLabel = 'topology.kubernetes.io/zone'
const FENCE = ['roomfence.io/fenced', 'node.kubernetes.io/out-of-service'].map((key) => ({ key, operator: 'Exists' }))

const planOf = (change: Partial<Piraeus> = {}, options: Partial<PlanOptions> = {}): Plan =>
  planPiraeus({ ...defaultPiraeus(), ...change }, { roomLabel, mayFreeze: false, ...options })
const wanted = ({ objects }: Plan, kind: string): readonly ApiObject[] =>
  objects.flatMap((one) => (one.wanted.kind === kind ? [one.wanted] : []))
const specOf = (plan: Plan): unknown => wanted(plan, 'LinstorCluster')[0]?.spec
const clusterWith = (spec: ApiObject['spec'], metadata?: object) => piraeusObject('LinstorCluster', 'linstorcluster', spec, metadata)
const patchesOf = (plan: Plan): readonly string[] => listAt(specOf(plan), 'patches').map((entry) => textAt(entry, 'patch'))
const addedFlags = (plan: Plan): readonly string[] =>
  patchesOf(plan)
    .join('')
    .match(/--[a-z-]+=\w+/g) ?? []

test('a default installation gets the host network, a StorageClass and the settings for speed, but no freeze mode', () => {
  const plan = planOf()
  expect(wanted(plan, 'LinstorSatelliteConfiguration')).toMatchObject([{ spec: { podTemplate: { spec: { hostNetwork: true } } } }])
  expect(wanted(plan, 'StorageClass')).toMatchObject([
    {
      metadata: { annotations: { 'storageclass.kubevirt.io/is-default-virt-class': 'true' } },
      parameters: { 'linstor.csi.linbit.com/storagePool': 'pool1', 'linstor.csi.linbit.com/replicasOnDifferent': roomLabel },
    },
  ])
  expect(Object.keys(specOf(plan) as object)).toEqual(['patches'])
  expect(addedFlags(plan)).toEqual(['--retry-interval-max=5s', '--node-cache-timeout=2s', '--resource-cache-timeout=2s'])
  expect(patchesOf(plan).filter((text) => text.includes('HTTP2_PING'))).toEqual([
    expect.stringContaining('- name: linstor-controller'),
    expect.stringContaining('- name: csi-attacher'),
  ])
  expect(plan.effects.join('\n')).toMatch(/All satellites restart[^]*CSI pods restart[^]*LINSTOR controller restarts/)
})

test('CSI pods get only the taints of a fence, in addition to their own tolerations', () => {
  expect(parse(patchesOf(planOf())[0] ?? '')).toEqual(
    FENCE.map((value) => ({ op: 'add', path: '/spec/template/spec/tolerations/-', value })),
  )
})

test.each([false, true])('a second plan has no change, even before the operator has acted (freeze mode: %s)', (mayFreeze) => {
  const first = planOf({ hasTolerationsField: true }, { mayFreeze })
  const applied = {
    hasTolerationsField: true,
    cluster: wanted(first, 'LinstorCluster')[0] as ApiObject,
    configurations: [...wanted(first, 'LinstorSatelliteConfiguration'), ...defaultPiraeus().configurations],
    storageClasses: wanted(first, 'StorageClass'),
  }
  const second = planOf(applied, { mayFreeze })
  expect([diffText(second), second.effects, manifestText(second)]).toEqual(['', [], manifestText(first)])
})

test("the site's fields stay, its patches come first, and the manifest keeps its labels and annotations", () => {
  const own = { apiTLS: {}, linstorPassphraseSecret: 'secret', fieldOfTheFuture: 1, highAvailabilityController: { podTemplate: {} } }
  const patch = { patch: '[]', target: { kind: 'Service' } }
  const properties = [
    { name: 'DrbdOptions/Net/ping-int', value: '15' },
    { name: 'DrbdOptions/Net/tls', value: 'yes' },
  ]
  const annotations = { team: 'storage', 'kubectl.kubernetes.io/last-applied-configuration': '{}' }
  const cluster = clusterWith({ ...own, properties, patches: [patch] }, { labels: { tier: 'gold' }, annotations, resourceVersion: '7' })
  const manifest: unknown = parseAllDocuments(manifestText(planOf({ cluster }, { mayFreeze: true })), { version: '1.1' })
    .at(-1)
    ?.toJS()
  expect(at(manifest, 'metadata')).toEqual({ name: 'linstorcluster', labels: { tier: 'gold' }, annotations: { team: 'storage' } })
  expect(listAt(manifest, 'spec', 'patches')[0]).toEqual(patch)
  expect(at(manifest, 'spec')).toMatchObject({
    ...own,
    highAvailabilityController: { podTemplate: {}, enabled: false },
    properties: [
      { name: 'DrbdOptions/Net/ping-int', value: '1' },
      { name: 'DrbdOptions/Net/tls', value: 'yes' },
      { name: 'DrbdOptions/Net/fencing', value: 'resource-and-stonith' },
      { name: 'DrbdOptions/Resource/quorum', value: 'off' },
      { name: 'DrbdOptions/Resource/on-suspended-primary-outdated', value: 'disconnect' },
    ],
  })
})

const SAFE_RESYNC = { name: 'DrbdOptions/PeerDevice/resync-without-replication', value: 'no' }
const controllerOf = (image: string) => ({
  workloads: [workload('Deployment', 'linstor-controller', { containers: [{ name: 'linstor-controller', image }] })],
})

test.each([
  ['example.com/piraeus-server:v1.33.0', true],
  ['example.com:5000/piraeus-server:v1.34.1@sha256:0123', true],
  ['example.com/piraeus-server:v2.0.0', true],
  ['example.com/piraeus-server:v1.32.3', false],
  ['example.com/piraeus-server:v1.4.0', false],
  ['example.com/piraeus-server@sha256:0123', false],
])('with %s, resync-without-replication is turned off: %s. Otherwise a note gives the command', (image, isSet) => {
  const plan = planOf(controllerOf(image))
  expect(listAt(specOf(plan), 'properties')).toEqual(isSet ? [SAFE_RESYNC] : [])
  expect(plan.effects.join().includes('resync-without-replication')).toBe(isSet)
  expect(plan.notes.join().includes(`linstor controller set-property ${SAFE_RESYNC.name} no`)).toBe(!isSet)
})

test('a site in freeze mode gets resync-without-replication=no once, as a string also in YAML 1.1', () => {
  const controller = controllerOf('example.com/piraeus-server:v1.33.3')
  const [frozen] = wanted(planOf({}, { mayFreeze: true }), 'LinstorCluster') as [ApiObject]
  const plan = planOf({ ...controller, cluster: frozen }, { mayFreeze: true })
  const cluster = parseAllDocuments(manifestText(plan), { version: '1.1' }).at(-1)?.toJS() as ApiObject
  expect(listAt(cluster, 'spec', 'properties')).toEqual([...listAt(frozen, 'spec', 'properties'), SAFE_RESYNC])
  const second = planOf({ ...controller, cluster }, { mayFreeze: true })
  expect([specOf(second), second.effects.join().includes('resync')]).toEqual([cluster.spec, false])
})

test("the version that the operator reports outranks the images' tags", () => {
  const cluster = { ...clusterWith({}), status: { version: '1.33.3' } }
  const workloads = [...controllerOf('example.com/server:v1.4.2').workloads, csiController({ image: 'example.com/linstor-csi:v1.4.2' })]
  expect(listAt(specOf(planOf({ cluster, workloads })), 'properties')).toEqual([SAFE_RESYNC])
  expect(addedFlags(planOf({ cluster, workloads }))).toContain('--node-cache-timeout=2s')
  expect(planOf({ workloads }).notes.join()).toContain('its caches stay long')
})

test('a new toleration names every workload that it restarts, also satellites in the host network', () => {
  const prepared = defaultPiraeus(true)
  const more = ['linstor-csi-nfs-server', 'ha-controller'].map((name) => workload('DaemonSet', name, {}))
  const { effects } = planOf({ ...prepared, hasTolerationsField: true, workloads: [...prepared.workloads, ...more] })
  expect(effects.join(' ')).toMatch(/All satellites restart.*NFS servers restart.*pods of ha-controller restart/)
})

test('a plan without workloads says that their settings were not checked', () => {
  expect(planOf({ workloads: [] }).notes.at(-1)).toContain('were not checked')
})

test('freeze mode is never turned off', () => {
  const [cluster] = wanted(planOf({}, { mayFreeze: true }), 'LinstorCluster') as [ApiObject]
  expect(specOf(planOf({ cluster }, { mayFreeze: false }))).toEqual(cluster.spec)
})

test.each([
  ['keeps the values of the site', { args: ['-node-cache-timeout', '9s', '--resource-cache-timeout=5s'] }, []],
  ['replaces a timeout of zero', { args: ['--node-cache-timeout=2s', '--resource-cache-timeout=0s'] }, ['--resource-cache-timeout=2s']],
  [
    "is not misled by a distribution's own tag",
    { image: 'example.com/linstor-csi:v1.5.4@sha256:0123' },
    ['--node-cache-timeout=2s', '--resource-cache-timeout=2s'],
  ],
  ['gives no flags to a driver that would not start with them', { image: 'example.com/piraeus-csi:v1.5.0' }, []],
])('the plan %s', (_, driver, flags) => {
  expect(addedFlags(planOf({ workloads: [csiController(driver, { args: ['--retry-interval-max=9s'] })] }))).toEqual(flags)
})

test("a configuration whose tolerations would replace ours gets those of a fence, and the site's stay", () => {
  const tolerations = [{ key: 'storage', operator: 'Exists' }]
  const named = (name: string) => piraeusObject('LinstorSatelliteConfiguration', name, { podTemplate: { spec: { tolerations } } })
  const plan = planOf({ configurations: [named('early'), named('storage')] }, { storagePool: 'thin' })
  expect(wanted(plan, 'LinstorSatelliteConfiguration').map(({ spec }) => at(spec, 'podTemplate', 'spec', 'tolerations'))).toEqual([
    [{ operator: 'Exists' }],
    [...tolerations, ...FENCE],
  ])
})

test('an operator that drops the satellites of tainted nodes is told to keep them, but the controllers may not stay', () => {
  const tolerations = [{ key: 'storage', operator: 'Exists' }]
  expect(at(specOf(planOf({ hasTolerationsField: true, cluster: clusterWith({ tolerations }) })), 'tolerations')).toEqual([
    ...tolerations,
    { key: 'node.kubernetes.io/out-of-service', operator: 'Exists', effect: 'NoExecute' },
  ])
})

test('another room label is copied to LINSTOR, which restarts no satellite', () => {
  const plan = planOf(defaultPiraeus(true), { roomLabel: 'example.com/room' })
  const configurations = wanted(plan, 'LinstorSatelliteConfiguration')
  expect(configurations.map(({ spec }) => spec)).toEqual([
    {
      properties: [
        { name: 'Aux/topology/example.com/room', optional: true, valueFrom: { nodeFieldRef: "metadata.labels['example.com/room']" } },
      ],
    },
  ])
  expect(plan.effects.join()).not.toContain('satellites')
  const second = planOf({ ...defaultPiraeus(true), configurations }, { roomLabel: 'example.com/room', storagePool: 'pool1' })
  expect(wanted(second, 'LinstorSatelliteConfiguration')).toEqual(configurations)
})

test('prepared satellites and a suitable class are left alone, and an unclear pool is not guessed', () => {
  const parameters = { autoPlace: '2', replicasOnDifferent: `rack ${roomLabel}` }
  const own = { apiVersion: 'storage.k8s.io/v1', kind: 'StorageClass', metadata: { name: 'own' }, provisioner: 'linstor.csi.linbit.com' }
  const plan = planOf({ ...defaultPiraeus(true), storageClasses: [{ ...own, parameters }] })
  expect(plan.objects.filter(isChanged).map((one) => one.wanted.kind)).toEqual(['LinstorCluster'])
  expect(plan.notes).toEqual([
    expect.stringContaining('StorageClass own'),
    expect.stringContaining('is-default-virt-class'),
    expect.stringContaining('LINSTOR 1.33'),
  ])
  const pools = piraeusObject('LinstorSatelliteConfiguration', 'pools', { storagePools: [{ name: 'ssd' }, { name: 'hdd' }] })
  expect(() => planOf({ configurations: [pools] })).toThrow('ssd, hdd. Choose the one for VM disks with --storage-pool')
  expect(() => planOf({ configurations: [] })).toThrow('--storage-pool')
  expect(() => planOf({ storageClasses: [{ ...own, metadata: { name: 'two-rooms' } }] })).toThrow('kubectl delete storageclass two-rooms')
})

test.each([
  ['Helm (release site)', { annotations: { 'meta.helm.sh/release-name': 'site' } }],
  ['Flux (release site)', { annotations: { 'meta.helm.sh/release-name': 'site' }, labels: { 'helm.toolkit.fluxcd.io/name': 'site' } }],
  ['Flux', { managedFields: [{ manager: 'kustomize-controller' }] }],
  ['Argo CD', { annotations: { 'argocd.argoproj.io/tracking-id': 'site' } }],
  [undefined, { managedFields: [{ manager: 'kubectl-client-side-apply' }, { manager: 'manager' }] }],
])('the owner is %s', (owner, metadata) => {
  expect(ownerOf(clusterWith({}, metadata))).toBe(owner)
})
