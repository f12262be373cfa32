/** Seeded clusters of two rooms with the placement rules that sites use, as Kubernetes objects. Room b is the one that is lost. */
import * as fc from 'fast-check'
import { type Capacity, capacityAfterLoss } from '../../src/domain/scheduling/capacity.ts'
import { readCluster, type SeenCluster } from '../../src/domain/failover/capacity/read-cluster.ts'

const ZONE = 'topology.kubernetes.io/zone'
const HOST = 'kubernetes.io/hostname'
const REQUIRED = 'requiredDuringSchedulingIgnoredDuringExecution'

export const PRIORITIES = { expendable: -10, important: 1_000 } as const

export interface GeneratedPod {
  readonly metadata: { readonly name: string; readonly namespace: string; readonly labels: Readonly<Record<string, string>> }
  readonly spec: { readonly nodeName: string; readonly [field: string]: unknown }
}

export interface GeneratedCluster {
  readonly nodes: readonly { readonly metadata: { readonly name: string }; readonly status: object }[]
  readonly pods: readonly GeneratedPod[]
  /** One volume for each pod that has a claim of its own name. */
  readonly volumes: readonly { readonly metadata: { readonly name: string }; readonly spec: object }[]
  readonly lost: ReadonlySet<string>
}

const ownKind = (app: string, topologyKey: string) => ({ topologyKey, labelSelector: { matchLabels: { app } } })
const spread = (app: string, key: string, more: object = {}) => ({
  topologySpreadConstraints: [{ ...ownKind(app, key), maxSkew: 1, whenUnsatisfiable: 'DoNotSchedule', ...more }],
})

const RULES: Readonly<Record<string, (app: string) => object>> = {
  none: () => ({}),
  selector: () => ({}),
  nodeAffinity: () => ({
    affinity: { nodeAffinity: { [REQUIRED]: { nodeSelectorTerms: [{ matchExpressions: [{ key: 'disk', operator: 'DoesNotExist' }] }] } } },
  }),
  apartByHost: (app) => ({ affinity: { podAntiAffinity: { [REQUIRED]: [ownKind(app, HOST)] } } }),
  apartByRoom: (app) => ({ affinity: { podAntiAffinity: { [REQUIRED]: [ownKind(app, ZONE)] } } }),
  avoidsFirst: () => ({ affinity: { podAntiAffinity: { [REQUIRED]: [ownKind('app-0', HOST)] } } }),
  nearFirst: () => ({ affinity: { podAffinity: { [REQUIRED]: [ownKind('app-0', ZONE)] } } }),
  spreadByRoom: (app) => spread(app, ZONE),
  spreadByHost: (app) => spread(app, HOST),
  spreadHonoringTaints: (app) => spread(app, ZONE, { nodeTaintsPolicy: 'Honor' }),
  device: () => ({}),
  hostPort: () => ({}),
  volume: () => ({}),
}

const nodeArbitrary = fc.record({
  size: fc.constantFrom(1, 2, 2, 3),
  isFast: fc.boolean(),
  devices: fc.integer({ min: 0, max: 2 }),
})
const appArbitrary = fc.record({
  rule: fc.oneof(fc.constant('none'), fc.constantFrom(...Object.keys(RULES))),
  gibi: fc.constantFrom(1, 2, 2, 4, 4, 8, 8, 16, 32),
  cores: fc.constantFrom(1, 1, 2, 4),
  priority: fc.constantFrom(undefined, undefined, undefined, undefined, 'expendable' as const, 'important' as const),
  places: fc.uniqueArray(fc.nat(5), { minLength: 1, maxLength: 3 }),
})
const siteArbitrary = fc.record({
  perRoom: fc.integer({ min: 1, max: 3 }),
  machines: fc.array(nodeArbitrary, { minLength: 6, maxLength: 6 }),
  apps: fc.array(appArbitrary, { minLength: 4, maxLength: 16, size: 'max' }),
})

type Site = typeof siteArbitrary extends fc.Arbitrary<infer Value> ? Value : never

/**
 * The memory that all pods request, as a share of what the surviving room has. A site that installs a fencing agent has bought a reserve
 * for the other room, but it grows into that reserve. Of ten sites, five have a wide margin, three are tight, one has no margin, and one
 * is short.
 */
const LOADS = [0.5, 0.8, 0.6, 1, 0.7, 0.9, 0.5, 1.2, 0.6, 0.8]

function clusterOf({ perRoom, machines, apps }: Site, load: number, id: string): GeneratedCluster {
  const hosts = machines
    .slice(0, 2 * perRoom)
    .map((machine, index) => ({ ...machine, isLost: index >= perRoom, name: `${id}-n${index}`, usedGibi: 0, usedDevices: 0 }))
  const volumes: GeneratedCluster['volumes'][number][] = []
  const pods = apps.flatMap(({ rule, gibi, cores, priority, places }, index) =>
    places.flatMap((place, replica): readonly GeneratedPod[] => {
      const [app, host] = [`app-${index}`, hosts[place % hosts.length]]
      const devices = Number(rule === 'device')
      // A kubelet would refuse a pod for which its node has no device.
      if (!host || host.usedDevices + devices > host.devices) return []
      host.usedGibi += gibi
      host.usedDevices += devices
      const name = `${app}-${replica}`
      const requests = { cpu: `${cores}`, memory: `${gibi}Gi`, ...(devices > 0 && { 'example.com/gpu': '1' }) }
      const ports = rule === 'hostPort' ? [{ containerPort: 80, hostPort: 8_080 }] : []
      if (rule === 'volume') volumes.push(volumeOf(id, name, [host.name, hosts[(place + 1) % hosts.length]?.name ?? '']))
      const spec = {
        nodeName: host.name,
        nodeSelector: { site: id, ...(rule === 'selector' && { disk: 'fast' }) },
        containers: [{ name: 'main', image: 'registry.example/pause:1', resources: { requests, limits: requests }, ports }],
        ...(priority && { priorityClassName: priority, priority: PRIORITIES[priority] }),
        ...(rule === 'volume' && { volumes: [{ name: 'disk', persistentVolumeClaim: { claimName: name } }] }),
        ...RULES[rule]?.(app),
      }
      return [{ metadata: { name, namespace: id, labels: { app } }, spec }]
    }),
  )
  const survivors = hosts.slice(0, perRoom)
  const sum = (ones: typeof hosts, field: 'usedGibi' | 'size'): number => ones.reduce((total, host) => total + host[field], 0)
  const freeGibi = Math.max(0, sum(hosts, 'usedGibi') / load - sum(survivors, 'usedGibi'))
  const nodes = hosts.map(({ name, isLost, usedGibi, size, isFast, devices }) => {
    const memory = `${usedGibi + Math.ceil((freeGibi * size) / sum(survivors, 'size'))}Gi`
    const allocatable = { cpu: `${192 / perRoom}`, memory, pods: '110', 'example.com/gpu': `${devices}` }
    const labels = { site: id, [ZONE]: `${id}-${isLost ? 'b' : 'a'}`, [HOST]: name, ...(isFast && { disk: 'fast' }) }
    return { metadata: { name, labels }, status: { allocatable, capacity: allocatable, conditions: [{ type: 'Ready', status: 'True' }] } }
  })
  return { nodes, pods, volumes, lost: new Set(hosts.flatMap(({ isLost, name }) => (isLost ? [name] : []))) }
}

const volumeOf = (namespace: string, claim: string, values: readonly string[]) => ({
  metadata: { name: `${namespace}-${claim}` },
  spec: {
    capacity: { storage: '1Gi' },
    accessModes: ['ReadWriteMany'],
    csi: { driver: 'disks.example.com', volumeHandle: claim },
    claimRef: { namespace, name: claim },
    nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [{ key: HOST, operator: 'In', values }] }] } },
  },
  status: { phase: 'Bound' },
})

/** Each cluster has its own namespace, and its pods select its nodes. So one scheduler can judge many clusters at once. */
export const generatedClusters = (count: number, seed: number, prefix = 'site'): readonly GeneratedCluster[] =>
  fc
    .sample(fc.noBias(siteArbitrary), { seed, numRuns: count })
    .map((site, index) => clusterOf(site, LOADS[index % LOADS.length] ?? 1, `${prefix}-${index}`))

/** What the product reads from these objects, which are listed by the plural of their kind. */
export async function readObjects(objects: object): Promise<SeenCluster> {
  const byPlural = objects as Readonly<Record<string, readonly object[]>>
  const list = async (path: string, { project }: { project: (object: unknown) => unknown }) => ({
    items: (byPlural[path.slice(path.lastIndexOf('/') + 1)] ?? []).map((object) => project(object)).filter((item) => item !== undefined),
  })
  return readCluster({ list } as never)
}

export async function countAfterLoss(objects: object, lost: ReadonlySet<string>): Promise<Capacity> {
  const { nodes, pods } = await readObjects(objects)
  return capacityAfterLoss(nodes, pods, lost)
}
