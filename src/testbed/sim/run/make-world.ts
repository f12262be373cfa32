/** Assembles the simulated world and starts every node. */
import { SPOKEN } from '../../../consensus/protocol/formats.ts'
import { clusterId, incarnation, nodeId, room } from '../../../consensus/protocol/ids.ts'
import { genesis } from '../../../consensus/protocol/membership.ts'
import { strikeAt } from '../faults/faults.ts'
import { feed } from '../node/agent.ts'
import { startArrayHosts } from '../node/array-hosts.ts'
import { startDatastore } from '../node/instances.ts'
import { startKernels } from '../node/kernels.ts'
import { startKubelets } from '../node/kubelets.ts'
import { resetNode, startAgent } from '../node/life.ts'
import { type Random, randomFrom, rateOf } from '../schedule/random.ts'
import type { Moment, Planned, Schedule, WorldOptions } from '../schedule/schedule.ts'
import { pairsOn } from '../schedule/storage-worlds.ts'
import { createArray } from '../world/array.ts'
import { createDatastore, type SimDatastore } from '../world/datastore.ts'
import { createDisk } from '../world/disk.ts'
import { createMesh } from '../world/mesh.ts'
import { createNetwork } from '../world/network.ts'
import { createObservations } from '../world/observations.ts'
import { createTimeline } from '../world/timeline.ts'
import { resourceName } from '../world/volumes.ts'
import { createWitness } from '../world/witness.ts'
import type { SimApi, SimNode, SimVm, World } from '../world/world.ts'

const FIRST_MINOR = 1_000

export function createWorld(schedule: Schedule, isTracing: boolean): World {
  const { options } = schedule
  const timeline = createTimeline()
  const random = randomFrom(options.seed)
  const log: string[] | undefined = isTracing ? [] : undefined
  const counts = new Map<string, number>()
  const nodes = createNodes(options, random)
  const sites = [...nodes.map(({ name }) => name), 'witness', 'api']
  const first = genesis(
    clusterId('sim'),
    nodes.map((node) => ({ node: node.name, room: node.room, incarnation: node.incarnation, addresses: [] })),
    room(options.preferredRoom ?? 'a'),
    options.hasWitness ? 'w0' : undefined,
    options.newestFormat === 1 ? undefined : { format: options.newestFormat ?? SPOKEN.most, times: options.timings },
  )
  const vms = createVms(options, nodes)
  const planned = new Map<Moment, number>()
  for (const { moment } of schedule.strikes) planned.set(moment, 0)
  const world: World = {
    options,
    schedule,
    timeline,
    random,
    storageRandom: randomFrom(Math.imul(options.seed, 86_028_121) + 31),
    // About as on DRBD 9.3.3, if the VM always wrote in that moment.
    lateGenerationShare: 1 / 10,
    nodes,
    nodeByName: new Map(nodes.map((node) => [node.name, node])),
    network: createNetwork(sites, nodes.length, options.paths, timeline, random),
    witness: createWitness(first),
    witnessSite: nodes.length,
    apiSite: nodes.length + 1,
    api: createApi(),
    datastore: datastoreOf(options, nodes),
    vms,
    volumes: vms.flatMap(({ disks }) => disks).toSorted((a, b) => a.minor - b.minor),
    copies: [],
    array: createArray(options, sites),
    ordered: new Set(),
    twins: new Map(),
    believed: new Map(),
    observer: createObservations(),
    powerOrders: new Map(),
    genesis: first,
    isGenesisMade: !schedule.planned.some(isCutBetweenNodes),
    counts,
    log,
    disksLost: 0,
    isRepaired: false,
    moments: planned,
    strikeCounts: new Map(),
    note: (text) => void log?.push(`${(timeline.nowMs / 1000).toFixed(3).padStart(9)} ${text}`),
    count: (what) => void counts.set(what, (counts.get(what) ?? 0) + 1),
    strike: (moment, node) => {
      const before = planned.get(moment)
      if (before === undefined || world.isRepaired) return
      planned.set(moment, before + 1)
      strikeAt(world, moment, before + 1, node)
    },
    feed: (node, input) => feed(world, node, input),
    reset: (node, cause) => resetNode(world, node, cause),
  }
  if (!options.hasWitness) world.witness.isUp = false
  for (const { vm, home } of vms) world.api.placement[vm] = home
  for (const node of nodes) startAgent(world, node)
  startKernels(world)
  startKubelets(world)
  startArrayHosts(world)
  startDatastore(world)
  return world
}

/** Whether nodes are cut apart from the start. */
const isCutBetweenNodes = ({ atMs, fault }: Planned): boolean =>
  atMs === 0 && fault.kind === 'cut' && [fault.from, fault.to].every((end) => end !== 'witness' && end !== 'api')

const createApi = (): SimApi => ({
  isUp: true,
  isSlow: false,
  refusesDeletesUntilMs: -Infinity,
  watchesHangUntilMs: -Infinity,
  nodeVersions: [],
  pods: [],
  placement: [],
  failedOn: new Map(),
  attachedTo: [],
  volumesInUse: [],
  taints: new Map(),
  outOfService: new Set(),
  fences: new Map(),
  tolerations: new Map(),
  terminating: new Set(),
  annotations: new Map(),
  version: 0,
  rollbacks: 0,
  backup: undefined,
})

/** Interns a string, so that the frequent comparisons of names are by pointer. */
const sameText = (text: string): string => Object.keys({ [text]: undefined })[0] ?? text

function createNodes(options: WorldOptions, random: Random): SimNode[] {
  const { clockRateError } = options.timings
  const rate = (): number => (options.areClocksAtEdge ? rateOf(random, clockRateError) : 1 + random.between(-1, 1) * clockRateError)
  const nodes: SimNode[] = []
  for (const [r, count] of options.nodesOfRooms.entries())
    for (let i = 1; i <= count; i++) {
      const roomName = 'abc'[r] ?? 'z'
      const name = nodeId(sameText(`${roomName}${i}`))
      nodes.push({
        index: nodes.length,
        name,
        room: room(roomName),
        incarnation: incarnation(`${name}-1`),
        lives: 1,
        newestFormat: options.newestFormat ?? SPOKEN.most,
        timings: { ...options.timings, ...options.timingsOf?.[roomName], ...options.timingsOf?.[name] },
        address: 0,
        publishedAddress: 0,
        introduced: new Map(),
        disk: createDisk(),
        boot: 1,
        life: 0,
        isPowered: true,
        isDeclaredDead: false,
        hasBooted: true,
        isShuttingDown: false,
        bootedAtMs: -Infinity,
        agent: undefined,
        state: undefined,
        stoppedUntilMs: -Infinity,
        backlog: [],
        deafUntilMs: -Infinity,
        overrunUntilMs: -Infinity,
        hasDropped: false,
        pausedUntilMs: -Infinity,
        nextStallMs: 0,
        starveLeft: 0,
        isStarving: false,
        hasConsented: false,
        sentCount: 0,
        heardOf: new Map(),
        isInformed: false,
        unreadySinceMs: Infinity,
        hasRest: false,
        clock: { sinceMs: 0, localMs: random.between(0, 1e6), rate: rate() },
        watchdogPlan: 0,
        hasOpenWatchdog: false,
        watchdogFiresAtMs: Infinity,
        watchdogRate: rate(),
        guard: 'none',
        isKillOrdered: false,
        isHeld: false,
        stuckUntilMs: -Infinity,
        wellSinceMs: 0,
        startedAtMs: 0,
        permitWarnedMs: 0,
        storage: undefined,
        stuckReadsUntilMs: -Infinity,
      })
    }
  return nodes
}

function datastoreOf({ datastore }: WorldOptions, nodes: readonly SimNode[]): SimDatastore | undefined {
  const [primary = -1, standby = -1] = datastore?.nodes.map((name) => nodes.findIndex((node) => node.name === name)) ?? []
  return datastore && createDatastore([primary, standby], datastore)
}

function createVms(options: WorldOptions, nodes: readonly SimNode[]): readonly SimVm[] {
  const { storage, isFreezeMode, hasReconnectRaces, hasNewHandshake, vms } = options
  const names = nodes.map(({ name }): string => name)
  const indexOf = (name: string): number => names.indexOf(name)
  const rooms = nodes.map((node) => node.room)
  const hasFencing = (a: number, b: number): boolean => isFreezeMode && (storage?.fencing !== 'between-rooms' || rooms[a] !== rooms[b])
  const settings = { isFreezeMode, hasFencing, hasQuorum: storage?.hasQuorum === true, hasReconnectRaces, hasNewHandshake }
  const plans = storage?.volumes ?? pairsOn(names, vms)
  return plans.map((plan, vm) => {
    const home = indexOf(plan.home)
    const disks = [plan.replicas, ...(plan.moreDisks ?? [])].map((replicas, disk) => {
      const tieBreaker = disk > 0 || plan.tieBreaker === undefined ? undefined : indexOf(plan.tieBreaker)
      const identity = { vm, name: resourceName(vm, disk), minor: FIRST_MINOR + disk * plans.length + vm }
      return createMesh(identity, { home, replicas: replicas.map(indexOf), tieBreaker }, [...names.keys()], settings)
    })
    return { vm, home, disks }
  })
}
