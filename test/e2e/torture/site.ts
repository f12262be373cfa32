/** The demo's cluster on the guests' DRBD, with the torture test's writers as its VMs. */
import { appendFileSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parse, stringify } from 'yaml'
import { defaultTimings } from '../../../src/consensus/protocol/timings.ts'
import type { Endings } from '../../../src/testbed/demo/run/endings.ts'
import { type SetupOptions, stretchAll } from '../../../src/testbed/demo/run/setup-options.ts'
import { startSite } from '../../../src/testbed/demo/run/setup.ts'
import type { Store } from '../../../src/testbed/stand-ins/apiserver/store.ts'
import type { Cluster } from '../../../src/testbed/stand-ins/cluster/controllers.ts'
import { createVm, createVolume, CSI_DRIVER, DEMO_NAMESPACE } from '../../../src/testbed/stand-ins/cluster/fixtures.ts'
import { MIGRATION_ANNOTATION } from '../../../src/testbed/stand-ins/cluster/node/live-migration.ts'
import type { Network } from '../../../src/testbed/stand-ins/link/network.ts'
import { killGroup } from '../../../src/testbed/stand-ins/nodes/groups.ts'
import { createNode, type DemoNode, type Pod } from '../../../src/testbed/stand-ins/nodes/node.ts'
import { preparePrograms } from '../../../src/testbed/stand-ins/nodes/programs.ts'
import { API_SITE } from '../../../src/testbed/stand-ins/nodes/rooms.ts'
import { followLinks } from '../../../src/testbed/stand-ins/storage/driver.ts'
import { stretched, until } from '../../support/timing.ts'
import { keepAwake } from '../nodes/lab/machines.ts'
import { type GuestImage, Guests } from './guests.ts'
import { History } from './history.ts'
import { addressOf, AS_TARGET, DRAIN_SIGNAL, NODES, roomOf, volumeNamed, VOLUMES } from './layout.ts'
import { Linstor } from './linstor.ts'

export interface Site {
  readonly directory: string
  readonly store: Store
  readonly network: Network
  readonly cluster: Cluster
  readonly nodes: readonly DemoNode[]
  readonly guests: Guests
  readonly linstor: Linstor
  readonly history: History
  /** Adds a line to the test's own log. */
  readonly note: (text: string) => void
  /** Aborted when the site ends. */
  readonly signal: AbortSignal
}

export const HISTORY_FILE = 'history.jsonl'
export const NOTES_FILE = 'test.log'

/** As in the Dockerfile. */
const NODE_FLAGS = ['--optimize-for-size', '--v8-pool-size=1', '--no-concurrent-recompilation', '--no-concurrent-sparkplug']
const WATCHDOG_SECONDS = 15
/** Of a pod that is stopped. */
const GRACE_MS = 30_000
const LOOK_MS = 100
const WRITE_EVERY_MS = 600
/** In the stand-ins' time, which runs five times as fast. */
const MIGRATION_MS = 25_000
/** The shipped timings, except for waits that would only idle after each fence. */
const TIMINGS = { ...defaultTimings, apiCallMs: 4_000, bootGraceMs: 30_000 }
const FAILOVER = { rejoinAfterMs: 3_000, unfenceBackoffMs: 0 }

/** A link to the bundle that this node runs. */
export const agentOf = (directory: string, node: string): string => join(directory, `${node}.mjs`)

/** Takes effect when the node's agent starts. */
export function installAgent(directory: string, node: string, bundle: string): void {
  rmSync(agentOf(directory, node), { force: true })
  symlinkSync(bundle, agentOf(directory, node))
}

function configure(options: SetupOptions, node: string): void {
  const file = join(options.directory, `${node}.yaml`)
  const configuration = parse(readFileSync(file, 'utf8')) as object
  // The grace period is no key of `timings`, and applies to no DRBD volume.
  const timings = Object.entries(stretchAll(options, TIMINGS)).filter(
    ([name, value]) => name !== 'unmountGraceMs' && value !== defaultTimings[name as keyof typeof defaultTimings],
  )
  const failover = { ...stretchAll(options, FAILOVER), rejoin: { rooms: 'automatic' } }
  writeFileSync(file, stringify({ ...configuration, timings: Object.fromEntries(timings), failover }))
}

/**
 * A pod starts when LINSTOR has attached its volume. A migration's target opens the device, so that there are two Primaries. Its source
 * completes its requests before the handover, as QEMU does, however long they hang.
 */
function withVolumes(node: DemoNode, linstor: () => Linstor): DemoNode {
  const groups = new Map<string, number>()
  const vms = new Map<string, string | undefined>()
  node.onEvent((event) => event.type === 'podRunning' && groups.set(event.uid, event.pgid))
  const stopPod = async (uid: string): Promise<void> => {
    const group = groups.get(uid)
    if (group !== undefined && node.runningPods().has(uid)) killGroup(group, DRAIN_SIGNAL)
    while (node.runningPods().has(uid) && linstor().isMigrating(vms.get(uid) ?? '')) await sleep(LOOK_MS)
    await until('the pod has ended', GRACE_MS, () => !node.runningPods().has(uid)).catch(() => undefined)
    await node.stopPod(uid)
  }
  const startPod = async (pod: Pod): Promise<void> => {
    const [name = ''] = pod.volumes
    const { bootId } = node
    await linstor().untilAttached(volumeNamed(name), node.name)
    if (node.bootId !== bootId) throw new Error(`${node.name} has rebooted`)
    vms.set(pod.uid, pod.vm?.name)
    await node.startPod({ ...pod, vm: pod.vm ?? { name: `${name}${AS_TARGET}`, vmiUid: '' } })
  }
  return Object.create(node, { startPod: { value: startPod }, stopPod: { value: stopPod } }) as DemoNode
}

async function createNodes(options: SetupOptions, network: Network, linstor: () => Linstor) {
  const { directory, storage = '' } = options
  const programs = { ...(await preparePrograms(join(directory, 'programs'))), vm: join(import.meta.dirname, 'writer.main.ts') }
  const driver = { program: storage, layout: '' }
  const nodes = NODES.map((name) => {
    configure(options, name)
    const room = roomOf(name)
    const node = createNode({
      name,
      room,
      directory: join(directory, name),
      programs,
      driver,
      network,
      resources: [],
      observerLog: join(directory, HISTORY_FILE),
      reachesApi: () => network.reaches({ site: room, node: name }, API_SITE),
      agentCommand: [process.execPath, ...NODE_FLAGS, agentOf(directory, name), 'agent', '--config', join(directory, `${name}.yaml`)],
      watchdogTimeoutSeconds: Math.ceil(stretched(WATCHDOG_SECONDS)),
      ...stretchAll(options, { agentRestartMs: 500, bootDelayMs: 500, vmIntervalMs: WRITE_EVERY_MS }),
    })
    return withVolumes(node, linstor)
  })
  const stopLinks = followLinks(driver, network, nodes)
  return {
    nodesOf: () => nodes,
    stop: async (): Promise<void> => {
      stopLinks()
      await Promise.all(nodes.map(async (node) => node.stop()))
    },
  }
}

function createVms(store: Store): void {
  store.create('namespaces', { metadata: { name: DEMO_NAMESPACE } })
  store.create('csidrivers', { metadata: { name: CSI_DRIVER }, spec: { attachRequired: true } })
  for (const { name, replicas, home } of VOLUMES) {
    // Any node can use the volume, as with LINSTOR's remote access.
    createVolume(store, { name, replicaNodes: NODES })
    const instanceAnnotations = { [MIGRATION_ANNOTATION]: String(MIGRATION_MS) }
    createVm(store, { name, runStrategy: 'Always', replicaNodes: replicas, disklessNode: home, instanceAnnotations })
  }
}

/** @param agent the bundle of the agents */
export async function startTortureSite(
  directory: string,
  image: GuestImage,
  agent: string,
  idleVolumes: number,
  endings: Endings,
): Promise<Site> {
  const note = (text: string): void => appendFileSync(join(directory, NOTES_FILE), `${Date.now() / 1000} ${text}\n`)
  const options: SetupOptions = {
    directory,
    nodesARoom: NODES.length / 2,
    vmCount: VOLUMES.length,
    hasWitness: true,
    hasWatchdog: true,
    freeze: true,
    isIPv6: false,
    rejoinAfterMs: FAILOVER.rejoinAfterMs,
    storage: join(import.meta.dirname, 'driver.sh'),
    timeFactor: stretched(1),
    broken: undefined,
    program: [process.execPath, ...NODE_FLAGS, agent],
    print: note,
  }
  for (const node of NODES) installAgent(directory, node, agent)
  const guests = new Guests(image, directory, idleVolumes)
  const history = new History(join(directory, HISTORY_FILE))
  const over = new AbortController()
  const { signal } = over
  endings.add(async () => history.close())
  const { store, network, cluster, rooms } = await startSite(options, endings, async (links) => createNodes(options, links, () => linstor))
  endings.add(async () => over.abort())
  const nodes = rooms.nodesOf()
  createVms(store)
  const linstor = new Linstor(guests, store, nodes, note, signal)
  for (const node of nodes) {
    keepAwake(addressOf(node.name), signal)
    node.onEvent((event) => event.type.startsWith('pod') || note(`${node.name}: ${Object.values(event).join(' ')}`))
  }
  return { directory, store, network, cluster, nodes, guests, linstor, history, note, signal }
}
