/** The fixture `cluster`: a backend, a namespace, the shipped failover with the shipped rights, and a log of what happened. */
import { readFileSync } from 'node:fs'
import { afterAll, beforeAll, test as base } from 'vitest'
import { parse } from 'yaml'
import { clusterId, epoch, nodeId, room } from '../../../../src/consensus/protocol/ids.ts'
import type { Failover, FailoverInput } from '../../../../src/domain/failover/executor/failover.ts'
import { type RbacRule, rbacRules } from '../../../../src/domain/failover/executor/rbac.ts'
import type { FailoverEvent } from '../../../../src/domain/failover/executor/step-events.ts'
import type { FailoverResult } from '../../../../src/domain/failover/executor/stored-fence.ts'
import type { CommittedFence, FenceSpec, FenceStatus, VmRecord } from '../../../../src/domain/failover/fence/fence.ts'
import type { FailoverConfig } from '../../../../src/domain/failover/plan/config.ts'
import type { UnfenceInput, UnfenceResult } from '../../../../src/domain/unfence/unfence.ts'
import { createKubeClient, type KubeClient } from '../../../../src/lib/kubernetes/client.ts'
import type { EventSubject } from '../../../../src/lib/kubernetes/events.ts'
import { CSI_DRIVER } from '../../../../src/testbed/stand-ins/cluster/fixtures.ts'
import { type ApiClient, apiClient, isApiError } from '../../../support/api-client.ts'
import { type FailoverBed, startFailover, unfenceOf } from '../../../support/failover-bed.ts'
import { type ApiProxy, startApiProxy } from '../../../support/proxy.ts'
import { until } from '../../../support/timing.ts'
import { type Backend, type BackendName, type ClusterKind, LOST_ROOM } from './backend.ts'
import { clearNamespace, healNodes } from './cleaning.ts'
import { openEmbedded } from './embedded.ts'
import { type AnyObject, type ApiLog, recordingClient, startApiLog, type Write } from './recording.ts'

export interface FenceObject extends AnyObject {
  readonly spec: FenceSpec
  readonly status?: FenceStatus
}

export interface ObservedFailover {
  readonly committed: CommittedFence
  readonly failover: Failover
  /** What the executor reported, so far. */
  readonly events: readonly FailoverEvent[]
  /** Its writes, in order, so far. */
  readonly writes: readonly Write[]
  /** Resolves with the failover's end. */
  readonly done: Promise<FailoverResult>
}

export type FailoverOptions = Partial<Omit<FailoverInput, 'committed' | 'config'>> & {
  readonly committed?: Partial<CommittedFence>
  readonly config?: Partial<FailoverConfig>
}

export interface Cluster {
  readonly backend: Backend
  /** The store, hosts and faults of the embedded backend. It throws on a real one. */
  readonly standIns: FailoverBed
  /** The admin's client, which shares nothing with the failover's: for acting and for looking. */
  readonly api: ApiClient
  /** The failover's client: ServiceAccount `roomfence` with the shipped rights and no others. */
  readonly client: KubeClient
  /** The suite's own. */
  readonly namespace: string
  readonly log: ApiLog
  /** Names of the nodes of a room, the lost one by default. */
  nodesOf(room?: string): readonly string[]
  roomOf(node: string | undefined): string | undefined
  /** All at one moment; the whole lost room by default. */
  powerOff(nodes?: readonly string[]): Promise<void>
  powerOn(nodes?: readonly string[]): Promise<void>
  /** Disables the embedded eviction. It starts after 3.5 s instead of 40 s, and could delete pods before the failover does. */
  withoutEviction(): void
  /** Starts the failover; by default for the whole lost room, everything proved, every volume up to date, under an epoch of its own. */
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
  /** The recorded workload of that name in this suite's namespace. */
  recorded(id: string, name: string): Promise<VmRecord | undefined>
  /** The Kubernetes Events with this reason, of all namespaces. */
  events(reason: string): Promise<readonly { readonly note: string; readonly regarding: EventSubject }[]>
  /** Waits for a condition of the cluster: 30 s at most, stretched by the time factor. */
  until<T>(what: string, look: () => Promise<T | undefined | false> | T | undefined | false, limitMs?: number): Promise<T>
  /** Resolves with the VirtualMachineInstance when it is Running in that room. */
  vmiRuns(name: string, room: string, limitMs?: number): Promise<AnyObject>
  /** Running pods with label `app=<app>`, of one room or of all, terminating ones left out. */
  podsOf(app: string, room?: string): Promise<readonly AnyObject[]>
  podsRun(app: string, room: string, count?: number, limitMs?: number): Promise<readonly AnyObject[]>
  /** PUT virtualmachines/NAME/start. */
  startVm(name: string): Promise<void>
  /** Run when the suite is over, before the backend is cleaned. */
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
  const name = `failover-${serviceAccount}`
  await apply(api, ROLES_PATH, { metadata: { name }, rules } as { metadata: { name: string } })
  await apply(api, BINDINGS_PATH, {
    metadata: { name },
    roleRef: { apiGroup: 'rbac.authorization.k8s.io', kind: 'ClusterRole', name },
    subjects: [{ kind: 'ServiceAccount', namespace: 'roomfence', name: serviceAccount }],
  } as { metadata: { name: string } })
}

/** One count for all suites of a backend: a fence is later than every one before it, and than every un-fence. */
const epochs = new WeakMap<Backend, number>()
const nextEpoch = (backend: Backend): number => {
  const next = (epochs.get(backend) ?? 6) + 1
  epochs.set(backend, next + 1) // the one between is for the un-fence
  return next
}

async function prepare(api: ApiClient, namespace: string): Promise<void> {
  const definition = parse(readFileSync(new URL('../../../../deploy/crds/fences.roomfence.io.yaml', import.meta.url), 'utf8')) as {
    metadata: { name: string }
  }
  await apply(api, DEFINITIONS_PATH, definition)
  for (const name of ['roomfence', namespace])
    await api.create('/api/v1/namespaces', { metadata: { name } }).catch((error: unknown) => {
      if (!isApiError(error, 409)) throw error
    })
  const driver = { metadata: { name: CSI_DRIVER }, spec: { attachRequired: true, podInfoOnMount: false } }
  await apply(api, '/apis/storage.k8s.io/v1/csidrivers', driver)
  await grant(api, 'roomfence', rbacRules)
  await until('fences are served', 30_000, async () => api.list('/apis/roomfence.io/v1/fences').then(() => true), 50)
}

/** Far longer than a fence takes on a busy machine. In the real backend a volume may stay attached for six minutes. */
const FENCE_TIMEOUT_MS = { embedded: 60_000, real: 480_000 } as const

/** @param namespace the suite's own, DNS-1123 */
async function openCluster(backend: Backend, namespace: string): Promise<Cluster> {
  const api = apiClient(backend.access)
  await prepare(api, namespace)
  if (backend.real !== undefined)
    await until('the namespace can have pods', 30_000, async () => api.get(`/api/v1/namespaces/${namespace}/serviceaccounts/default`))
  const log = await startApiLog(api, (kind) => !(kind.startsWith('virtual') && backend.kind === 'without-kubevirt'))
  const kubeClient = async (serviceAccount: string, { url, caPem } = backend.access): Promise<KubeClient> => {
    const token = await backend.tokenOf(serviceAccount)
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

  const nodesOf = (name = LOST_ROOM): readonly string[] => backend.nodes.flatMap((node) => (node.room === name ? [node.name] : []))
  const roomOf = (node: string | undefined): string | undefined => backend.nodes.find(({ name }) => name === node)?.room
  const waitFor: Cluster['until'] = async (what, look, limitMs = 30_000) => until(what, limitMs, look, backend.pollMs)
  const vmiPath = (name: string): string => `/apis/kubevirt.io/v1/namespaces/${namespace}/virtualmachineinstances/${name}`

  const failover: Cluster['failover'] = ({ committed: changes, config, client: own, onProgress, ...input } = {}) => {
    const number = nextEpoch(backend)
    const committed: CommittedFence = {
      id: `fence-${number}`,
      epoch: epoch(number),
      clusterId: clusterId('test'),
      nodes: nodesOf().map(nodeId),
      rooms: [room(LOST_ROOM)],
      reason: `${LOST_ROOM} silent for 3 s`,
      carriedOutBy: nodeId(nodesOf(backend.nodes[0]?.room)[0] ?? ''),
      isDryRun: false,
      ...changes,
    }
    const events: FailoverEvent[] = []
    const writes: Write[] = []
    const started = startFailover({
      ...input,
      committed,
      config: { ...backend.config, ...config },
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

  const ended: Cluster['ended'] = async ({ committed, done }) => {
    let isOver = false
    const over = done.finally(() => {
      isOver = true
    })
    const inTime = waitFor('the fence ends', () => isOver, FENCE_TIMEOUT_MS[backend.name]).catch(async (error: unknown) => {
      throw new Error(JSON.stringify((await fence(committed.id)).status), { cause: error })
    })
    return Promise.race([over, inTime.then(async () => done)])
  }

  const fence: Cluster['fence'] = async (id) => api.get<FenceObject>(`/apis/roomfence.io/v1/fences/${id}`)
  const podsOf: Cluster['podsOf'] = async (app, name) =>
    (await api.list<AnyObject>(`/api/v1/namespaces/${namespace}/pods?labelSelector=app%3D${app}`)).filter(({ metadata, spec, status }) => {
      const { nodeName } = spec as { nodeName?: string }
      const isRunning = (status as { phase?: string }).phase === 'Running' && metadata.deletionTimestamp === undefined
      return isRunning && (name === undefined || roomOf(nodeName) === name)
    })

  return {
    backend,
    get standIns() {
      if (!backend.embedded) throw new Error('a real control plane has no stand-ins')
      return backend.embedded
    },
    api,
    client,
    namespace,
    log,
    nodesOf,
    roomOf,
    powerOff: async (nodes = nodesOf()) => backend.power(nodes, 'off'),
    powerOn: async (nodes = nodesOf()) => backend.power(nodes, 'on'),
    withoutEviction: () => {
      backend.embedded?.cluster.stopController('taint-eviction')
    },
    failover,
    ended,
    failedOver: async (options) => {
      const one = failover(options)
      const result = await ended(one)
      await log.settled()
      return { ...one, result }
    },
    unfence: async (committed, options) => unfenceOf(committed, { client, freshnessMs: backend.real ? 10_000 : 5_000, ...options }),
    clientWith: async (serviceAccount, rules) => {
      await grant(api, serviceAccount, rules)
      const own = await kubeClient(serviceAccount)
      clients.push(own)
      return own
    },
    throughProxy: async () => {
      const proxy = await startApiProxy(backend.access)
      endings.push(async () => proxy.close())
      const own = await kubeClient('roomfence', proxy.access)
      clients.push(own)
      return { client: own, proxy }
    },
    fence,
    recorded: async (id, name) =>
      (await fence(id)).status?.workloads.find((workload) => workload.namespace === namespace && workload.name === name),
    events: async (wanted) => {
      const all = await api.list<AnyObject & { reason: string; note: string; regarding: EventSubject }>('/apis/events.k8s.io/v1/events')
      return all.filter(({ reason }) => reason === wanted)
    },
    until: waitFor,
    vmiRuns: async (name, wanted, limitMs) =>
      waitFor(
        `VM ${name} is Running in ${wanted}`,
        async () => {
          const vmi = await api.get<AnyObject>(vmiPath(name))
          const { phase, nodeName } = (vmi.status ?? {}) as { phase?: string; nodeName?: string }
          if (phase === 'Running' && roomOf(nodeName) === wanted) return vmi
          throw new Error(`its status is ${JSON.stringify(vmi.status)}`)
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
      // A cluster for one suite alone is thrown away as it is.
      if (backend.real !== undefined && backend.kind === undefined) {
        await healNodes(backend, api)
        await clearNamespace(api, namespace)
      }
      api.close()
    },
  }
}

interface Backends {
  readonly name: BackendName
  readonly open: (kind?: ClusterKind) => Promise<Backend>
  readonly close: (backend: Backend) => Promise<void>
}

let backends: Backends = { name: 'embedded', open: openEmbedded, close: async (backend) => backend.close() }

/** Call it before the test files are imported. */
export function useBackends(given: Backends): void {
  backends = given
}

export const isReal = (): boolean => backends.name === 'real'

async function closeCluster(cluster: Cluster | undefined, backend: Backend | undefined): Promise<void> {
  await cluster?.close()
  if (backend) await backends.close(backend)
}

/** Each test gets a new `cluster` with the namespace `vms`, and without the eviction by Kubernetes. */
export const test = base.extend<{ cluster: Cluster }>({
  cluster: async ({ task: _task }, use) => {
    const backend = await backends.open()
    const cluster = await openCluster(backend, 'vms')
    cluster.withoutEviction()
    await use(cluster)
    await closeCluster(cluster, backend)
  },
})

/** Long enough for a busy machine. */
const SETUP_TIMEOUT_MS = 600_000

/** @returns a `test` for the current `describe` block. Its tests share one `cluster`, and get the result of `setup` as `observed`. */
export function sharedCluster<Observed>(namespace: string, setup: (cluster: Cluster) => Promise<Observed>, kind?: ClusterKind) {
  let backend: Backend | undefined
  let cluster: Cluster
  let observed: Observed
  beforeAll(async () => {
    backend = await backends.open(kind)
    cluster = await openCluster(backend, namespace)
    observed = await setup(cluster)
  }, SETUP_TIMEOUT_MS)
  afterAll(async () => closeCluster(cluster, backend))
  return base.extend('cluster', { auto: true }, () => cluster).extend('observed', { auto: true }, () => observed)
}
