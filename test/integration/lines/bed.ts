/** What a scene runs on: one world, a namespace of its own, the shipped failover engine in this process, and a log of all that happened. */
import { readFileSync } from 'node:fs'
import { parse } from 'yaml'
import { clusterId, epoch, nodeId, room } from '../../../src/consensus/protocol/ids.ts'
import { Failover, type FailoverInput } from '../../../src/domain/failover/executor/failover.ts'
import type { FailoverEvent } from '../../../src/domain/failover/executor/step-events.ts'
import type { FailoverResult } from '../../../src/domain/failover/executor/stored-fence.ts'
import { type RbacRule, rbacRules } from '../../../src/domain/failover/executor/rbac.ts'
import type { CommittedFence } from '../../../src/domain/failover/fence/fence.ts'
import type { FailoverConfig } from '../../../src/domain/failover/plan/config.ts'
import { unfence, type UnfenceInput, type UnfenceResult } from '../../../src/domain/unfence/unfence.ts'
import { ClusterCache } from '../../../src/lib/kubernetes/cache.ts'
import { createKubeClient, type KubeClient } from '../../../src/lib/kubernetes/client.ts'
import { EventRecorder } from '../../../src/lib/kubernetes/events.ts'
import { isoTime } from '../../../src/lib/time/clock.ts'
import { type ApiClient, apiClient, isApiError } from '../../support/api-client.ts'
import { allProved, testClock } from '../../support/failover-bed.ts'
import { defaultFailoverConfig } from '../../support/failover-examples.ts'
import { type ApiProxy, startApiProxy } from '../../support/proxy.ts'
import { until } from '../../support/timing.ts'
import { clearNamespace, healNodes } from './cleaning.ts'
import { ensureCsiDriver } from './line-objects.ts'
import { type AnyObject, type ApiLog, recordingClient, startApiLog, type Write } from './recording.ts'
import { DEAD_ROOM, type World } from './world.ts'

/** A workload as the Fence object records it. */
export interface FenceWorkload {
  readonly kind: string
  readonly namespace: string
  readonly name: string
  readonly uid: string
  readonly node: string
  readonly priority: number
  readonly state: string
  readonly proof: string
  readonly reason: string
  readonly newNode: string
  readonly startAsked: boolean
}

export interface FenceObject extends AnyObject {
  readonly spec: { readonly epoch: number; readonly nodes: readonly string[] }
  readonly status?: {
    readonly phase: string
    readonly message: string
    readonly carriedOutBy: string
    readonly nodes: readonly {
      readonly name: string
      readonly fenced: boolean
      readonly outOfService: boolean
      readonly waitingFor?: string
    }[]
    readonly workloads: readonly FenceWorkload[]
    readonly leases: readonly { readonly name: string; readonly holder: string; readonly released: boolean }[]
    readonly stuck: readonly string[]
    readonly unplaced?: unknown
  }
}

export interface ObservedFailover {
  readonly committed: CommittedFence
  readonly failover: Failover
  /** What the executor reported, so far. */
  readonly events: readonly FailoverEvent[]
  /** Its writes, in order, so far. */
  readonly writes: readonly Write[]
  /** Resolves with the engine's end. */
  readonly done: Promise<FailoverResult>
}

export type FailoverOptions = Partial<Omit<FailoverInput, 'committed' | 'config'>> & {
  readonly committed?: Partial<CommittedFence>
  readonly config?: Partial<FailoverConfig>
}

export interface Bed {
  readonly world: World
  /** The admin's client, which shares nothing with the engine's: for acting and for looking. */
  readonly api: ApiClient
  /** The engine's client: ServiceAccount `roomfence` with the shipped rights and no others. */
  readonly client: KubeClient
  /** The scene's own. */
  readonly namespace: string
  readonly log: ApiLog
  /** Names of the nodes of a room, the lost one by default. */
  nodesOf(room?: string): readonly string[]
  roomOf(node: string | undefined): string | undefined
  /** All at one moment; the whole lost room by default. */
  powerOff(nodes?: readonly string[]): Promise<void>
  powerOn(nodes?: readonly string[]): Promise<void>
  /** Disables the embedded eviction. It starts after 3.5 s instead of 40 s, and could delete pods before the engine does. */
  withoutEviction(): void
  /** Starts the engine; by default for the whole lost room, everything proved, every volume up to date, under an epoch of its own. */
  failover(options?: FailoverOptions): ObservedFailover
  /** Starts a failover and waits for its end. */
  failedOver(options?: FailoverOptions): Promise<ObservedFailover & { readonly result: FailoverResult }>
  /** Waits for its end, and says what the Fence says when there is none. */
  ended(observed: Pick<ObservedFailover, 'committed' | 'done'>): Promise<FailoverResult>
  unfence(committed: CommittedFence, options?: Partial<UnfenceInput>): Promise<UnfenceResult>
  /** A client of ServiceAccount `roomfence/<name>` with these rights alone. */
  clientWith(serviceAccount: 'few-rights' | 'other', rules: readonly RbacRule[]): Promise<KubeClient>
  /** A client with its own proxy, in which faults can be injected. */
  throughProxy(): Promise<{ readonly client: KubeClient; readonly proxy: ApiProxy }>
  fence(id: string): Promise<FenceObject>
  /** The recorded workload of that name in this scene's namespace. */
  recorded(id: string, name: string): Promise<FenceWorkload | undefined>
  /** Waits for a condition of the cluster: 30 s at most, stretched by the time factor. */
  until<T>(what: string, look: () => Promise<T | undefined | false> | T | undefined | false, limitMs?: number): Promise<T>
  /** Resolves with the VirtualMachineInstance when it is Running in that room. */
  vmiRuns(name: string, room: string, limitMs?: number): Promise<AnyObject>
  /** Running pods with label `app=<app>`, of one room or of all, terminating ones left out. */
  podsOf(app: string, room?: string): Promise<readonly AnyObject[]>
  podsRun(app: string, room: string, count?: number, limitMs?: number): Promise<readonly AnyObject[]>
  /** PUT virtualmachines/NAME/start. */
  startVm(name: string): Promise<void>
  /** Run when the scene is over, before the world is cleaned. */
  onEnd(work: () => void | Promise<void>): void
  close(): Promise<void>
}

const ROLES_PATH = '/apis/rbac.authorization.k8s.io/v1/clusterroles'
const BINDINGS_PATH = '/apis/rbac.authorization.k8s.io/v1/clusterrolebindings'
const DEFINITIONS_PATH = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions'

/** Creates the object or replaces the one that is there. */
const apply = async (api: ApiClient, path: string, object: { readonly metadata: { readonly name: string } }): Promise<void> => {
  await api.create(path, object).catch(async (error: unknown) => {
    if (!isApiError(error, 409)) throw error
    await api.patch(`${path}/${object.metadata.name}`, object)
  })
}

const grant = async (api: ApiClient, serviceAccount: string, rules: readonly RbacRule[]): Promise<void> => {
  const name = `lines-${serviceAccount}`
  await apply(api, ROLES_PATH, { metadata: { name }, rules } as { metadata: { name: string } })
  await apply(api, BINDINGS_PATH, {
    metadata: { name },
    roleRef: { apiGroup: 'rbac.authorization.k8s.io', kind: 'ClusterRole', name },
    subjects: [{ kind: 'ServiceAccount', namespace: 'roomfence', name: serviceAccount }],
  } as { metadata: { name: string } })
}

/** One count for all scenes of a world: a fence is later than every one before it, and than every un-fence. */
const epochs = new WeakMap<World, number>()
const nextEpoch = (world: World): number => {
  const next = (epochs.get(world) ?? 6) + 1
  epochs.set(world, next + 1) // the one between is for the un-fence
  return next
}

async function prepare(api: ApiClient, namespace: string): Promise<void> {
  const definition = parse(readFileSync(new URL('../../../deploy/crds/fences.roomfence.io.yaml', import.meta.url), 'utf8')) as {
    metadata: { name: string }
  }
  await apply(api, DEFINITIONS_PATH, definition)
  for (const name of ['roomfence', namespace])
    await api.create('/api/v1/namespaces', { metadata: { name } }).catch((error: unknown) => {
      if (!isApiError(error, 409)) throw error
    })
  await ensureCsiDriver(api)
  await grant(api, 'roomfence', rbacRules)
  await until('fences are served', 30_000, async () => api.list('/apis/roomfence.io/v1/fences').then(() => true), 50)
}

/** Far longer than a fence takes on a busy machine. In the real world a volume may stay attached for six minutes. */
const longestFenceMs = { embedded: 60_000, real: 480_000 } as const

/** @param namespace the scene's own, DNS-1123 */
export async function openBed(world: World, namespace: string): Promise<Bed> {
  const api = apiClient(world.access)
  await prepare(api, namespace)
  if (world.real !== undefined)
    await until('the namespace can have pods', 30_000, async () => api.get(`/api/v1/namespaces/${namespace}/serviceaccounts/default`))
  const log = await startApiLog(api, (kind) => !(kind.startsWith('virtual') && world.cluster === 'without-kubevirt'))
  const kubeClient = async (serviceAccount: string, { url, caPem } = world.access): Promise<KubeClient> => {
    const token = await world.tokenOf(serviceAccount)
    const credentials = {
      server: url,
      tls: () => ({ ca: Buffer.from(caPem) }),
      authorization: async () => `Bearer ${token}`,
    }
    return createKubeClient({ credentials })
  }
  const client = await kubeClient('roomfence')
  const clients = [client]
  const observed: ObservedFailover[] = []
  const endings: (() => void | Promise<void>)[] = []

  const nodesOf = (name = DEAD_ROOM): readonly string[] => world.nodes.flatMap((node) => (node.room === name ? [node.name] : []))
  const roomOf = (node: string | undefined): string | undefined => world.nodes.find(({ name }) => name === node)?.room
  const waitFor: Bed['until'] = async (what, look, limitMs = 30_000) => until(what, limitMs, look, world.lookEveryMs)
  const vmiPath = (name: string): string => `/apis/kubevirt.io/v1/namespaces/${namespace}/virtualmachineinstances/${name}`

  const failover: Bed['failover'] = ({ committed: changes, config, client: own, onProgress, ...input } = {}) => {
    const number = nextEpoch(world)
    const committed: CommittedFence = {
      id: `fence-${number}`,
      epoch: epoch(number),
      clusterId: clusterId('lines'),
      nodes: nodesOf().map(nodeId),
      rooms: [room(DEAD_ROOM)],
      reason: `${DEAD_ROOM} silent for 3 s`,
      carriedOutBy: nodeId(nodesOf(world.nodes[0]?.room)[0] ?? ''),
      isDryRun: false,
      ...changes,
    }
    const events: FailoverEvent[] = []
    const writes: Write[] = []
    const started = new Failover({
      proofs: allProved,
      dataGate: () => ({ isOpen: true }),
      frozenVolumes: () => [],
      clock: testClock,
      ...input,
      committed,
      config: { ...world.config, ...config },
      cluster: new ClusterCache(own ?? client),
      client: recordingClient(own ?? client, writes),
      onProgress: (event) => {
        events.push(event)
        onProgress?.(event)
      },
    })
    // Callers see a failure through `done`.
    started.done.catch(() => undefined)
    const one = { committed, failover: started, events, writes, done: started.done }
    observed.push(one)
    return one
  }

  const ended: Bed['ended'] = async ({ committed, done }) => {
    let isOver = false
    const over = done.finally(() => {
      isOver = true
    })
    const inTime = waitFor('the fence ends', () => isOver, longestFenceMs[world.name]).catch(async (error: unknown) => {
      throw new Error(JSON.stringify((await fence(committed.id)).status), { cause: error })
    })
    return Promise.race([over, inTime.then(async () => done)])
  }

  const fence: Bed['fence'] = async (id) => api.get<FenceObject>(`/apis/roomfence.io/v1/fences/${id}`)
  const podsOf: Bed['podsOf'] = async (app, name) =>
    (await api.list<AnyObject>(`/api/v1/namespaces/${namespace}/pods?labelSelector=app%3D${app}`)).filter(({ metadata, spec, status }) => {
      const { nodeName } = spec as { nodeName?: string }
      const isRunning = (status as { phase?: string }).phase === 'Running' && metadata.deletionTimestamp === undefined
      return isRunning && (name === undefined || roomOf(nodeName) === name)
    })

  return {
    world,
    api,
    client,
    namespace,
    log,
    nodesOf,
    roomOf,
    powerOff: async (nodes = nodesOf()) => world.power(nodes, 'off'),
    powerOn: async (nodes = nodesOf()) => world.power(nodes, 'on'),
    withoutEviction: () => {
      world.embedded?.testbed.cluster.stopController('taint-eviction')
    },
    failover,
    ended,
    failedOver: async (options) => {
      const one = failover(options)
      const result = await ended(one)
      await log.settled()
      return { ...one, result }
    },
    unfence: async (committed, options = {}) =>
      unfence(
        {
          lastFence: committed.epoch,
          nodes: committed.nodes,
          by: 'operator',
          isForced: false,
          client,
          clock: testClock,
          agentReport: () => ({ killedUnderEpoch: committed.epoch, resources: [] }),
          events: new EventRecorder({ client, reporter: 'a1', isoTime, signal: new AbortController().signal, isEnabled: true }),
          chooseEpoch: async () => ({ isChosen: true, epoch: epoch(committed.epoch + 1), clusterId: committed.clusterId }),
          freshnessMs: 10_000,
          backoff: defaultFailoverConfig,
          ...options,
        },
        new AbortController().signal,
      ),
    clientWith: async (serviceAccount, rules) => {
      await grant(api, serviceAccount, rules)
      const own = await kubeClient(serviceAccount)
      clients.push(own)
      return own
    },
    throughProxy: async () => {
      const proxy = await startApiProxy(world.access)
      endings.push(async () => proxy.close())
      const own = await kubeClient('roomfence', proxy.access)
      clients.push(own)
      return { client: own, proxy }
    },
    fence,
    recorded: async (id, name) =>
      (await fence(id)).status?.workloads.find((workload) => workload.namespace === namespace && workload.name === name),
    until: waitFor,
    vmiRuns: async (name, wanted, limitMs) =>
      waitFor(
        `VM ${name} is Running in ${wanted}`,
        async () => {
          const vmi = await api.get<AnyObject>(vmiPath(name))
          const { phase, nodeName } = (vmi.status ?? {}) as { phase?: string; nodeName?: string }
          return phase === 'Running' && roomOf(nodeName) === wanted ? vmi : undefined
        },
        limitMs,
      ),
    podsOf,
    podsRun: async (app, wanted, count = 1, limitMs) =>
      waitFor(
        `${count} pods of ${app} run in ${wanted}`,
        async () => {
          const pods = await podsOf(app, wanted)
          return pods.length === count ? pods : undefined
        },
        limitMs,
      ),
    startVm: async (name) => {
      await waitFor(`start of ${name} is accepted`, async () =>
        api.replace(`/apis/subresources.kubevirt.io/v1/namespaces/${namespace}/virtualmachines/${name}/start`, {}).then(() => true),
      )
    },
    onEnd: (work) => {
      endings.push(work)
    },
    close: async () => {
      for (const one of observed) one.failover.stop()
      await Promise.allSettled(observed.map(async ({ done }) => done))
      for (const end of endings.toReversed()) await end()
      log.stop()
      for (const one of clients) one.close()
      // A cluster for one scene alone is thrown away as it is.
      if (world.real !== undefined && world.cluster === undefined) {
        await healNodes(world, api)
        await clearNamespace(api, namespace)
      }
      api.close()
    },
  }
}
