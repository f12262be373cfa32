/** Lays out the embedded two-room cluster: API server, witness, links, nodes with the real agents, controllers, VMs, and genesis. */
import { randomBytes } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseAllDocuments } from 'yaml'
import { packageFile } from '../../../domain/config/version.ts'
import { rbacRules, webhookRules } from '../../../domain/failover/executor/rbac.ts'
import { type Authority, createAuthority } from '../../../lib/tls.ts'
import { type ApiServer, startApiServer } from '../../stand-ins/apiserver/server.ts'
import { createStore, type Store } from '../../stand-ins/apiserver/store.ts'
import { type Cluster, startCluster } from '../../stand-ins/cluster/controllers.ts'
import { createDemoObjects, DEMO_NAMESPACE, type DemoVm, demoVms } from '../../stand-ins/cluster/fixtures.ts'
import { createNetwork, type Network } from '../../stand-ins/link/network.ts'
import { loopbackAddress, loopbackLike } from '../../stand-ins/link/ports.ts'
import { withFrozenPods } from '../../stand-ins/nodes/frozen-pods.ts'
import { createRooms, type Rooms } from '../../stand-ins/nodes/rooms.ts'
import { configureAgents, WATCHDOG_SECONDS } from './agent-configurations.ts'
import { isContained } from './contained.ts'
import { createEndings, type Endings } from './endings.ts'
import { makeGenesis } from './first-membership.ts'
import { agentCommand, installVersion } from './program.ts'
import { type SetupOptions, stretch, stretchAll } from './setup-options.ts'
import { createWitnessHost } from './witness-host.ts'

export interface Demo {
  readonly network: Network
  readonly api: ApiServer
  readonly store: Store
  readonly rooms: Rooms
  readonly cluster: Cluster
  readonly vms: readonly DemoVm[]
  readonly options: SetupOptions
  readonly roomNames: readonly [string, string]
  stopWitness(): Promise<void>
  startWitness(): Promise<void>
  stop(): Promise<void>
}

/** The administrator's, in the run's directory. */
export const KUBECONFIG = 'admin.kubeconfig'
const AGENT_TOKEN = 'demo-agent-token'
const ADMIN_TOKEN = 'demo-admin-token'
const NAMESPACE = 'roomfence'
/** The stand-ins of Kubernetes run at this share of the real components' periods. */
const CLUSTER_TIME_FACTOR = 0.2
const ROOM_NAMES = ['room-a', 'room-b'] as const

type NodesByRoom = Readonly<Record<string, readonly string[]>>

/** @param endings lets the caller clean up an unfinished setup */
export async function setUp(options: SetupOptions, endings: Endings = createEndings()): Promise<Demo> {
  try {
    return await start(options, endings)
  } catch (error) {
    await endings.run()
    throw error
  }
}

const nodesByRoom = ({ nodesARoom }: SetupOptions): NodesByRoom =>
  Object.fromEntries(ROOM_NAMES.map((name) => [name, Array.from({ length: nodesARoom }, (_, i) => `${name.slice(-1)}${i + 1}`)]))

async function start(options: SetupOptions, endings: Endings): Promise<Demo> {
  const load = { rooms: nodesByRoom(options), vmCount: options.vmCount, hasDiskless: options.hasDiskless }
  const vms = demoVms(load)
  const site = await startSite(options, endings, async (network) => startRooms(options, network, load.rooms, vms))
  createDemoObjects(site.store, load)
  return { ...site, vms }
}

/** Starts everything except the workloads. @param createNodes makes the nodes, without power, once their agents are configured */
export async function startSite<Nodes extends Pick<Rooms, 'nodesOf' | 'stop'>>(
  options: SetupOptions,
  endings: Endings,
  createNodes: (network: Network) => Promise<Nodes>,
): Promise<Omit<Demo, 'rooms' | 'vms'> & { readonly rooms: Nodes }> {
  const { directory, print } = options
  const rooms = nodesByRoom(options)
  const write = (name: string, text: string): string => {
    const path = join(directory, name)
    writeFileSync(path, text, { mode: 0o600 })
    return path
  }
  const authority = createAuthority('roomfence demo')
  const host = options.isIPv6 ? '::1' : loopbackAddress()
  const store = createStore()
  const api = await serveStore(store, host, authority, options)
  endings.add(async () => api.close())
  layOut(store)
  print(`API server on ${api.url}`)
  const witness = await createWitnessHost(host, directory, authority, write)
  endings.add(async () => witness.stop())
  if (options.hasWitness) await witness.start()

  const network = createNetwork()
  endings.add(async () => network.close())
  const nodes = Object.entries(rooms).flatMap(([room, names]) => names.map((name) => ({ room, name })))
  const keyFile = write('heartbeat.key', randomBytes(48).toString('base64'))
  await configureAgents(nodes, { options, host, network, api, agentToken: AGENT_TOKEN, namespace: NAMESPACE, keyFile, witness })
  if (options.hasVersionBefore) for (const { name } of nodes) installVersion(options, name, 'before')
  const nodeRooms = await createNodes(network)
  endings.add(async () => nodeRooms.stop())
  const hosts = nodeRooms.nodesOf().map((node) => withFrozenPods(node, async () => isContained(node)))
  const cluster = startCluster({ store, hosts, timeFactor: CLUSTER_TIME_FACTOR * (options.timeFactor ?? 1) })
  endings.add(async () => cluster.stop())
  await Promise.all(nodeRooms.nodesOf().map((node) => node.powerOn()))
  for (const node of nodeRooms.nodesOf()) cluster.hostChanged(node.name)
  print(`${nodes.length} nodes have power; waiting for their agents`)
  await makeGenesis({
    directory,
    kubeconfig: write(KUBECONFIG, api.kubeconfig(ADMIN_TOKEN)),
    namespace: NAMESPACE,
    // An installation adds its witness during the dry run, after the first membership.
    witness: options.hasWitness && options.isDryRun !== true ? witness : undefined,
    agents: nodes.map(({ name }) => name),
    print,
  })
  const { start: startWitness, stop: stopWitness } = witness
  return {
    network,
    api,
    store,
    rooms: nodeRooms,
    cluster,
    options,
    roomNames: ROOM_NAMES,
    startWitness,
    stopWitness,
    stop: endings.run,
  }
}

const serveStore = async (store: Store, host: string, authority: Authority, { broken }: SetupOptions): Promise<ApiServer> =>
  startApiServer({
    host,
    authority,
    names: [loopbackLike(host)],
    tokens: {
      [ADMIN_TOKEN]: { name: 'admin', groups: ['system:masters'] },
      [AGENT_TOKEN]: { name: `system:serviceaccount:${NAMESPACE}:roomfence`, groups: [`system:serviceaccounts:${NAMESPACE}`] },
    },
    store: broken === 'uid' ? withoutUidPreconditions(store) : store,
    collectsGarbage: false,
  })

/** The nodes with their volumes, without power. */
async function startRooms(options: SetupOptions, network: Network, rooms: NodesByRoom, vms: readonly DemoVm[]): Promise<Rooms> {
  const { directory, hasWatchdog, watchdogSeconds = WATCHDOG_SECONDS } = options
  const firstOfEach = Object.values(rooms).map(([first]) => first ?? '')
  const databases = [0, 1].flatMap((ordinal) =>
    volumeOf(`database-database-${ordinal}`, `${DEMO_NAMESPACE}/database-${ordinal}`, firstOfEach),
  )
  const withTieBreaker = (volume: (typeof databases)[number], index: number) => {
    // In either room, as LINSTOR places it.
    const free = Object.values(rooms)
      .flat()
      .filter((node) => !volume.nodes.includes(node))
    return options.layout === 'pairs' ? volume : { ...volume, tieBreaker: free.at(-1 - (index % free.length)) }
  }
  return createRooms({
    directory,
    network,
    rooms,
    volumes: [...vms.flatMap((vm) => volumeOf(vm.name, vm.name, vm.replicaNodes, vm.disklessNode)), ...databases].map(withTieBreaker),
    driver: options.storage,
    freeze: options.freeze,
    agentCommand: ({ name }) => agentCommand(options, name),
    node: {
      watchdogTimeoutSeconds: hasWatchdog ? stretch(options, watchdogSeconds) : 'none',
      ...stretchAll(options, { agentRestartMs: 500, bootDelayMs: 2_000, vmIntervalMs: 100 }),
    },
    storage: {
      ...stretchAll(options, { pingIntMs: 500, pingTimeoutMs: 300, connectIntMs: 500 }),
      ...(options.resyncMs !== undefined && { resyncMs: options.resyncMs }),
    },
  })
}

function volumeOf(resource: string, writer: string, nodes: readonly string[], diskless?: string) {
  const [first, second] = nodes
  return first === undefined || second === undefined ? [] : [{ resource, writer, nodes: [first, second] as const, diskless }]
}

const shipped = (file: string): readonly { readonly kind: string; readonly metadata: { readonly name: string } }[] =>
  parseAllDocuments(readFileSync(packageFile(`deploy/${file}`), 'utf8')).map((document) => document.toJS())

/** Applies the CRDs, permissions and admission policies of deploy/. */
function layOut(store: Store): void {
  store.create('namespaces', { metadata: { name: NAMESPACE } })
  for (const name of ['fences', 'operatorrequests'])
    for (const definition of shipped(`crds/${name}.roomfence.io.yaml`)) store.create('customresourcedefinitions', definition)
  for (const policy of shipped('15-admission.yaml'))
    store.create(policy.kind === 'ValidatingAdmissionPolicy' ? 'validatingadmissionpolicies' : 'validatingadmissionpolicybindings', policy)
  store.create('clusterroles', { metadata: { name: 'roomfence' }, rules: [...rbacRules, ...webhookRules] })
  store.create('clusterrolebindings', {
    metadata: { name: 'roomfence' },
    roleRef: { apiGroup: 'rbac.authorization.k8s.io', kind: 'ClusterRole', name: 'roomfence' },
    subjects: [{ kind: 'ServiceAccount', name: 'roomfence', namespace: NAMESPACE }],
  })
  store.create('roles', {
    metadata: { name: 'roomfence', namespace: NAMESPACE },
    rules: [
      { apiGroups: [''], resources: ['configmaps'], verbs: ['get'] },
      { apiGroups: [''], resources: ['configmaps'], resourceNames: ['roomfence-status'], verbs: ['patch'] },
    ],
  })
  store.create('configmaps', { metadata: { name: 'roomfence-status', namespace: NAMESPACE } })
  store.create('rolebindings', {
    metadata: { name: 'roomfence', namespace: NAMESPACE },
    roleRef: { apiGroup: 'rbac.authorization.k8s.io', kind: 'Role', name: 'roomfence' },
    subjects: [{ kind: 'ServiceAccount', name: 'roomfence', namespace: NAMESPACE }],
  })
}

/** An API server without uid preconditions, behind a proxy that repeats a force delete: what protects a replacement of the same name. */
function withoutUidPreconditions(store: Store): Store {
  return {
    ...store,
    remove: (plural, namespaceName, name, options = {}) => {
      const { uid: _, ...careless } = options
      if (plural === 'pods' && options.gracePeriodSeconds === 0)
        setTimeout(() => {
          try {
            store.remove(plural, namespaceName, name, careless)
          } catch {
            // Gone already.
          }
        }, 6_000).unref()
      return store.remove(plural, namespaceName, name, careless)
    },
  }
}
