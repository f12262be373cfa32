/** Seeded clusters of two rooms with the placement rules that sites use, as Kubernetes objects. Room b is the one that is lost. */
import * as fc from 'fast-check'
import { type Capacity, capacityAfterLoss } from '../../src/failover/brakes/capacity.ts'
import { readCluster } from '../../src/failover/capacity/read-cluster.ts'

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
  selector: () => ({ nodeSelector: { disk: 'fast' } }),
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
  gibi: fc.constantFrom(192, 384, 384, 576),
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

function clusterOf({ perRoom, machines, apps }: Site, id: string): GeneratedCluster {
  // A room has the same capacity on average, however many nodes it has. Most sites have a reserve for the other room, and some do not.
  const hosts = machines.slice(0, 2 * perRoom).map((machine, index) => ({
    ...machine,
    gibi: machine.gibi / perRoom,
    room: index < perRoom ? 'a' : 'b',
    name: `${id}-n${index}`,
    cores: 192 / perRoom,
  }))
  const nodes = hosts.map(({ name, room, gibi, cores, isFast, devices }) => {
    const allocatable = { cpu: `${cores}`, memory: `${gibi}Gi`, pods: '110', 'example.com/gpu': `${devices}` }
    const labels = { [ZONE]: room, [HOST]: name, ...(isFast && { disk: 'fast' }) }
    return { metadata: { name, labels }, status: { allocatable, capacity: allocatable, conditions: [{ type: 'Ready', status: 'True' }] } }
  })
  const volumes: GeneratedCluster['volumes'][number][] = []
  const pods = apps.flatMap(({ rule, gibi, cores, priority, places }, index) =>
    places.flatMap((place, replica): readonly GeneratedPod[] => {
      const [app, host] = [`app-${index}`, hosts[place % hosts.length]]
      const devices = Number(rule === 'device')
      // A kubelet would refuse a pod for which its node has no resources.
      if (!host || host.gibi < gibi || host.cores < cores || host.devices < devices) return []
      Object.assign(host, { gibi: host.gibi - gibi, cores: host.cores - cores, devices: host.devices - devices })
      const name = `${app}-${replica}`
      const requests = { cpu: `${cores}`, memory: `${gibi}Gi`, ...(devices > 0 && { 'example.com/gpu': '1' }) }
      const ports = rule === 'hostPort' ? [{ containerPort: 80, hostPort: 8_080 }] : []
      if (rule === 'volume') volumes.push(volumeOf(id, name, [host.name, hosts[(place + 1) % hosts.length]?.name ?? '']))
      const spec = {
        nodeName: host.name,
        containers: [{ name: 'main', image: 'registry.example/pause:1', resources: { requests, limits: requests }, ports }],
        ...(priority && { priorityClassName: priority, priority: PRIORITIES[priority] }),
        ...(rule === 'volume' && { volumes: [{ name: 'disk', persistentVolumeClaim: { claimName: name } }] }),
        ...RULES[rule]?.(app),
      }
      return [{ metadata: { name, namespace: id, labels: { app } }, spec }]
    }),
  )
  return { nodes, pods, volumes, lost: new Set(hosts.flatMap(({ room, name }) => (room === 'b' ? [name] : []))) }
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

/** Each cluster has its own namespace and node names. */
export const generatedClusters = (count: number, seed: number): readonly GeneratedCluster[] =>
  fc.sample(fc.noBias(siteArbitrary), { seed, numRuns: count }).map((site, index) => clusterOf(site, `site-${index}`))

/** The product's count for these objects, which are listed by the plural of their kind. */
export async function countAfterLoss(objects: object, lost: ReadonlySet<string>): Promise<Capacity> {
  const byPlural = objects as Readonly<Record<string, readonly object[]>>
  const list = async (path: string, { project }: { project: (object: unknown) => unknown }) => ({
    items: (byPlural[path.slice(path.lastIndexOf('/') + 1)] ?? []).map((object) => project(object)).filter((item) => item !== undefined),
  })
  const { nodes, pods } = await readCluster({ list } as never)
  return capacityAfterLoss(nodes, pods, lost)
}
