/**
 * `npm run bench -- stuck-pods`: how fast an agent clears a dead room's Terminating pods, beside a bare client that deletes half as many on the same API server.
 *
 * The API server stands still from the power loss until the timed proof holds. So all pods may be cleared at one moment, and the order is to be seen.
 */
import { type ControlPlane, ensureNamespace, startControlPlane } from '../../e2e/cluster/control-plane/start.ts'
import { type Pod, podsPath } from '../../e2e/cluster/api/objects.ts'
import { type FakeNodes, startFakeNodes } from '../../e2e/cluster/nodes/fake-nodes.ts'
import type { Roomfence } from '../../e2e/cluster/roomfence.ts'
import type { Access } from '../../support/api-client.ts'
import { sleep, stretched, until } from '../../support/timing.ts'
import { burst, type BurstCall, removal } from '../burst/burst.ts'
import { callsBetween, kubernetesCalls, processCost } from '../failover/agent-cost.ts'
import { columns } from '../failover/bench-table.ts'
import { lookAtMachine } from '../measured-on.ts'
import { startShippedRoomfence } from '../shipped-roomfence.ts'

export interface StuckPodsOptions {
  readonly pods: number
  /** A directory for profiles of the agents. */
  readonly profile?: string
}

const [living, dead] = ['room-a', 'room-b'] as const
const NODES_PER_ROOM = 2
/** One of so many is a VM's. */
const PODS_A_VM = 10
/** The last one with the rights of an agent, and so with the policies that hold for it. */
const clients = [
  { name: 'bare client, 4 at once', concurrency: 4, isAgent: false },
  { name: 'bare client, 8 at once', concurrency: 8, isAgent: false },
  { name: 'bare client, 16 at once', concurrency: 16, isAgent: false },
  { name: 'bare client, 32 at once', concurrency: 32, isAgent: false },
  { name: "the same with the agents' account", concurrency: 32, isAgent: true },
] as const
const MADE_AT_ONCE = 16
/** Permit, pause, watchdog and margins have run out by then (docs/protocol/proofs.md). */
const PROVED_AFTER_MS = 30_000

interface Bed {
  readonly controlPlane: ControlPlane
  readonly access: Access
  readonly nodes: FakeNodes
}

const isOfVm = (index: number): boolean => index % PODS_A_VM === 0

/** As a ReplicaSet's or a VM's: no controller runs that would miss the owner. */
const podOn = (name: string, index: number, nodeName: string): object => ({
  metadata: {
    name,
    labels: isOfVm(index) ? { 'kubevirt.io': 'virt-launcher' } : { app: 'stuck' },
    ownerReferences: [
      isOfVm(index)
        ? { apiVersion: 'kubevirt.io/v1', kind: 'VirtualMachineInstance', name, uid: `vmi-${name}`, controller: true }
        : { apiVersion: 'apps/v1', kind: 'ReplicaSet', name: 'stuck', uid: 'replica-set', controller: true },
    ],
  },
  spec: { nodeName, containers: [{ name: 'main', image: 'registry.example/pause:1' }] },
})

/** Creates pods in the dead room and deletes them normally, so that they stay Terminating. */
async function makeStuckPods({ controlPlane, access, nodes }: Bed, namespace: string, count: number): Promise<readonly Pod[]> {
  const { client } = controlPlane
  const hosts = nodes.nodes.flatMap(({ name, room }) => (room === dead ? [name] : []))
  const names = Array.from({ length: count }, (_, index) => `stuck-${String(index).padStart(5, '0')}`)
  const path = podsPath(namespace)
  const create = names.map(
    (name, index): BurstCall => ({ method: 'POST', path, body: podOn(name, index, hosts[index % hosts.length] ?? '') }),
  )
  await burst({ access, calls: create, concurrency: MADE_AT_ONCE })
  await burst({ access, calls: names.map((name) => ({ method: 'DELETE', path: `${path}/${name}`, body: {} })), concurrency: MADE_AT_ONCE })
  const pods = await client.list<Pod>(path)
  const stuck = pods.filter(({ metadata }) => metadata.deletionTimestamp !== undefined)
  if (stuck.length !== count) throw new Error(`${stuck.length} of ${count} pods are Terminating`)
  return stuck
}

interface Clearing {
  readonly aSecond: number
  /** The API server's CPU time per pod. */
  readonly serverMs: number
}

const serverSeconds = ({ controlPlane }: Bed): number => processCost(controlPlane.program('kube-apiserver').pid).cpuSeconds

async function clearBare(bed: Bed, pods: readonly Pod[]): Promise<ReadonlyMap<string, Clearing>> {
  const { controlPlane, access } = bed
  const found = new Map<string, Clearing>()
  const share = Math.ceil(pods.length / clients.length)
  const token = await controlPlane.tokenFor('roomfence', 'roomfence')
  // Somebody watches the others, too.
  const watch = controlPlane.client.watch<Pod>(podsPath(pods[0]?.metadata.namespace))
  for (const [index, { name, concurrency, isAgent }] of clients.entries()) {
    const calls = pods.slice(index * share, (index + 1) * share).map(({ metadata }) => removal(metadata))
    const before = serverSeconds(bed)
    const aSecond = await burst({ access: isAgent ? { ...access, token } : access, calls, concurrency })
    found.set(name, { aSecond, serverMs: (1_000 * (serverSeconds(bed) - before)) / calls.length })
  }
  watch.stop()
  return found
}

interface Cleared {
  readonly atMs: number
  readonly isOfVm: boolean
}

/** The room loses its power. */
async function clearByRoomfence(bed: Bed, namespace: string, count: number): Promise<Clearing & { readonly cleared: readonly Cleared[] }> {
  const { controlPlane, nodes } = bed
  const cleared: Cleared[] = []
  const server = controlPlane.program('kube-apiserver').pid
  let before = 0
  const watch = controlPlane.client.watch<Pod>(podsPath(namespace), (type, { metadata }) => {
    if (type !== 'DELETED') return
    if (cleared.length === 0) before = serverSeconds(bed)
    cleared.push({ atMs: performance.now(), isOfVm: metadata.labels?.['kubevirt.io'] !== undefined })
  })
  try {
    await watch.listed
    process.kill(server, 'SIGSTOP')
    await nodes.powerOff({ room: dead })
    await sleep(stretched(PROVED_AFTER_MS))
    process.kill(server, 'SIGCONT')
    await until(`${count} pods are cleared`, 60_000 + 50 * count, () => cleared.length >= count)
  } finally {
    watch.stop()
  }
  const aSecond = rateOf(cleared.map(({ atMs }) => atMs))
  return { cleared, aSecond, serverMs: (1_000 * (serverSeconds(bed) - before)) / count }
}

/** Without the first, from which the time counts. */
const rateOf = (timesMs: readonly number[]): number => ((timesMs.length - 1) * 1_000) / (Math.max(...timesMs) - Math.min(...timesMs))

/** Pods of others that went before the last one of a VM. */
const wentBeforeVms = (cleared: readonly Cleared[]): number => {
  const lastOfVmMs = Math.max(...cleared.flatMap((one) => (one.isOfVm ? [one.atMs] : [])))
  return cleared.filter((one) => !one.isOfVm && one.atMs < lastOfVmMs).length
}

async function perform(bed: Bed, roomfence: Roomfence, { pods }: StuckPodsOptions, print: (line: string) => void): Promise<void> {
  const { controlPlane, nodes } = bed
  for (const name of ['bare', 'fenced']) await ensureNamespace(controlPlane.client, name)
  // They would help the one and slow the other.
  for (const name of ['kube-controller-manager', 'kube-scheduler']) await controlPlane.program(name).stop()
  const ofBare = Math.ceil(pods / 2)
  print(`making ${ofBare + pods} stuck pods`)
  // Its kubelets see nothing of them, and its agents live.
  await nodes.partition({ room: dead })
  const forBare = await makeStuckPods(bed, 'bare', ofBare)
  await makeStuckPods(bed, 'fenced', pods)
  const bare = await clearBare(bed, forBare)
  const best = Math.max(...[...bare.values()].map(({ aSecond }) => aSecond))
  const survivors = nodes.nodes.flatMap(({ name, room }) => (room === living ? [name] : []))
  const looks = new Map<string, { readonly calls: ReadonlyMap<string, number>; readonly cpuSeconds: number }>()
  const look = async (name: string) => ({
    calls: kubernetesCalls((await roomfence.metrics(name)) ?? ''),
    ...processCost(roomfence.agents.program(name)?.pid ?? 0),
  })
  for (const name of survivors) looks.set(name, await look(name))
  print('power off')
  const { cleared, ...byRoomfence } = await clearByRoomfence(bed, 'fenced', pods)
  // Metrics are five seconds old at most.
  await sleep(6_000)
  const ofAgents = await Promise.all(
    survivors.map(async (name) => {
      const { calls, cpuSeconds, residentMb, peakMb } = await look(name)
      const before = looks.get(name)
      return `agent of ${name}: ${peakMb} MB at most, ${residentMb} MB after; ${(cpuSeconds - (before?.cpuSeconds ?? 0)).toFixed(1)} s of processor; API calls ${callsBetween(before?.calls ?? new Map(), calls)}`
    }),
  )
  const row = (name: string, { aSecond, serverMs }: Clearing): readonly string[] => [
    name,
    aSecond.toFixed(0),
    `${((100 * aSecond) / best).toFixed(0)} %`,
    `${serverMs.toFixed(1)} ms`,
  ]
  const rows = [
    ['', 'deletes a second', 'of the best', 'processor of kube-apiserver, each'],
    ...[...bare].map(([name, found]) => row(name, found)),
    row('roomfence', byRoomfence),
  ]
  const vms = cleared.filter((one) => one.isOfVm).length
  const lines = [
    ...columns(rows),
    `${wentBeforeVms(cleared)} of ${pods - vms} other pods went before the last of ${vms} of VMs`,
    ...ofAgents,
  ]
  for (const line of lines) print(line)
  const ends = roomfence.agents.unexpectedEnds()
  if (ends.length > 0) throw new Error(`an agent ended: ${ends.map(({ node, ended }) => `${node} ${ended}`).join(', ')}`)
}

export const benchStuckPods = async (options: StuckPodsOptions, print: (line: string) => void): Promise<void> => {
  const machine = lookAtMachine()
  const controlPlane = await startControlPlane()
  try {
    const { url, caPem, adminToken } = controlPlane
    const nodes = await startFakeNodes(controlPlane, { rooms: { [living]: NODES_PER_ROOM, [dead]: NODES_PER_ROOM } })
    try {
      const bed = { controlPlane, nodes, access: { url, caPem, token: adminToken } }
      const roomfence = await startShippedRoomfence(controlPlane, nodes, living, { profiles: options.profile })
      try {
        await perform(bed, roomfence, options, print)
        print(machine())
      } finally {
        await roomfence.stop()
      }
    } finally {
      await nodes.stop()
    }
  } finally {
    await controlPlane.stop()
  }
}
