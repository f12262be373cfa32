/** Storage scenarios: a writer that must stall, and a survivor that restarts and relies on its saved state. */
import { monotonicMs } from '../../stand-ins/storage/replica.ts'
import { metricsOf, PATHS } from './agent-configurations.ts'
import { type Controls, returningVms, type Scenario, switchHosts } from './controls.ts'
import { A, allWrite, B, RECOVERY_TIMEOUT_MS, everyNode, nodesIn, roomA, sameCopies, untilBack, untilFenced, vmsOn } from './outcomes.ts'
import type { Demo } from './setup.ts'

/** DRBD notices a loss in one second, and the alarm follows a second later. The rest is a margin for a busy machine. */
const AT_ONCE_MS = 10_000
/** Metrics are five seconds old at most. */
const GAUGES_MS = 6_000

interface Writer {
  readonly vm: string
  readonly node: string
}

const writersNow = (controls: Controls): readonly Writer[] => {
  const writing = controls.writing()
  return [...controls.demo.rooms.observer.progress().values()].filter(({ vm }) => writing.has(vm)).map(({ vm, node }) => ({ vm, node }))
}

/** The places (status, log, Event) where a writer's node does not report the cut yet. */
function silentSurfaces({ demo, progress }: Controls, writers: readonly Writer[]): readonly string[] {
  const events = demo.store.list('events') as readonly { readonly reason?: string; readonly involvedObject?: { readonly name?: string } }[]
  const resourceOf = (vm: string): string => demo.rooms.volumes.find((volume) => volume.vm === vm)?.resource ?? ''
  return writers.flatMap(({ vm, node }) => {
    const resource = resourceOf(vm)
    const alarms = progress.statuses().get(node)?.storage.alarms ?? []
    const surfaces = {
      'the status': alarms.some((alarm) => alarm.kind === 'path-cut' && alarm.resource === resource),
      'the log': progress
        .logged()
        .some((one) => one.node === node && one.line['alarm'] === 'path-cut' && one.line['resource'] === resource),
      'an event': events.some(({ reason, involvedObject }) => reason === 'StoragePathCut' && involvedObject?.name === node),
    }
    return Object.entries(surfaces).flatMap(([surface, isShown]) => (isShown ? [] : [`${surface} of ${node} (${vm})`]))
  })
}

const NEEDS_FREEZE = 'this scenario needs freeze mode: run it without --no-freeze'

async function cutStoragePath(controls: Controls): Promise<void> {
  if (!controls.demo.options.freeze) return controls.wrong(NEEDS_FREEZE)
  const before = controls.instances()
  const writers = writersNow(controls)
  controls.show('*** the storage network between the rooms is cut; heartbeats go on over the other one')
  const cutAtMs = monotonicMs()
  controls.demo.network.cut(A, B, { path: PATHS[1] })
  await controls.until('every VM to stand still', () => controls.writing().size === 0, AT_ONCE_MS)
  const isKnown = await controls.until('status, log and event to say why', () => silentSurfaces(controls, writers).length === 0, AT_ONCE_MS)
  if (!isKnown) controls.wrong(`nothing is said by ${silentSurfaces(controls, writers).join(', ')}`)
  controls.show(
    `status, log and event of all ${writers.length} writers say it, ${((monotonicMs() - cutAtMs) / 1000).toFixed(1)} s after the cut`,
  )
  await controls.sleep(GAUGES_MS)
  for (const node of new Set(writers.map((writer) => writer.node)))
    if (!/^roomfence_storage_path_cut_resources\{peer="\w+"[^}]*\} [1-9]/m.test(await metricsOf(controls.demo, node)))
      controls.wrong(`the metric of ${node} does not say that a storage path is cut`)
  const hasIncident = (): boolean =>
    [...controls.progress.statuses().values()].every(({ overview }) => overview.outages?.[0]?.cause === 'stall')
  await controls.until('every agent to report the stall as an incident', hasIncident, RECOVERY_TIMEOUT_MS)
  if (controls.fenced().size > 0) controls.wrong('a node was fenced although everybody is heard')
  controls.show('*** the storage network is whole again')
  controls.demo.network.healAll()
  await allWrite(
    controls,
    writers.map(({ vm }) => vm),
    RECOVERY_TIMEOUT_MS,
  )
  const isOver = (): boolean => [...controls.progress.statuses().values()].every(({ storage }) => storage.alarms.length === 0)
  await controls.until('the alarms to end', isOver, AT_ONCE_MS)
  sameCopies(controls, before, 'the storage network was cut')
}

/** A node of room A that has a writer of its own: there DRBD itself does not know after a restart that its replica is the newest. */
function survivorWithWriter({ demo }: Controls): string {
  const [writer] = demo.vms.filter(({ preferredRoom, runStrategy }) => preferredRoom === A && runStrategy === 'RerunOnFailure')
  return writer?.replicaNodes[0] ?? ''
}

/** Whether KubeVirt restarts the VM by itself after a node's panic. */
const startsByItself = ({ demo }: Controls, vm: string): boolean => {
  const strategy = demo.vms.find(({ name }) => name === vm)?.runStrategy
  return strategy === 'Always' || strategy === 'RerunOnFailure'
}

const waitingVolumes = ({ progress }: Controls, node: string): readonly string[] | undefined =>
  progress
    .statuses()
    .get(node)
    ?.storage.volumes.flatMap(({ resource, waitsFor }) => (waitsFor === null ? [] : [`${resource}: ${waitsFor}`]))

async function restart(controls: Controls, nodes: readonly string[]): Promise<void> {
  await switchHosts(controls.demo, nodes, 'powerOff')
  await switchHosts(controls.demo, nodes, 'powerOn')
}

async function restartSurvivor(controls: Controls): Promise<void> {
  const lost = new Set(nodesIn(controls, B))
  const gone = vmsOn(controls, lost)
  await controls.powerOff(B)
  if (!(await untilFenced(controls, [...lost]))) return
  await untilBack(controls, gone, lost)
  const survivor = survivorWithWriter(controls)
  const there = [...vmsOn(controls, new Set([survivor]))].filter((vm) => startsByItself(controls, vm))
  controls.show(`*** ${survivor} panics and boots, while room B is away: ${there.join(', ')}`)
  await restart(controls, [survivor])
  await controls.until(`all volumes of ${survivor} to be free`, () => waitingVolumes(controls, survivor)?.length === 0, RECOVERY_TIMEOUT_MS)
  await allWrite(controls, there, RECOVERY_TIMEOUT_MS)
}

/** Room B and a survivor fail together, before that survivor's replicas are known to be the newest. */
async function useReplicas(controls: Controls): Promise<void> {
  const lost = new Set(nodesIn(controls, B))
  const [survivor = ''] = nodesIn(controls, A)
  const gone = vmsOn(controls, lost)
  controls.show(`*** room B loses its power, and so does ${survivor}, which boots again`)
  controls.moments.set('power loss', monotonicMs())
  await switchHosts(controls.demo, [...lost, survivor], 'powerOff')
  await switchHosts(controls.demo, [survivor], 'powerOn')
  if (!(await untilFenced(controls, [...lost]))) return
  const held = controls.demo.rooms.volumes.filter(({ replicas }) => replicas.some(({ node }) => node === survivor))
  const areAsked = (): boolean => {
    const waiting = waitingVolumes(controls, survivor) ?? []
    return held.every(({ resource }) => waiting.some((text) => text.startsWith(`${resource}: `) && text.includes('roomfence use-replica')))
  }
  await controls.until(`the volumes of ${survivor} to wait, and to say for what`, areAsked, RECOVERY_TIMEOUT_MS)
  for (const { vm } of held)
    if (controls.writing().has(vm)) controls.wrong(`${vm} writes although nobody knows whether its replica is the newest`)
  for (const { resource } of held.slice(0, 1)) await controls.command(survivor, ['use-replica', '--resource', resource])
  await controls.command(survivor, ['use-replica', '--all'])
  await untilBack(controls, gone, lost)
  await allWrite(controls, returningVms(controls, gone), RECOVERY_TIMEOUT_MS)
}

/** One VM without a disk is lost with room B. The other one runs in room A, and only its far replica is lost. */
async function loseRoomOfDiskless(controls: Controls): Promise<void> {
  const lost = new Set(nodesIn(controls, B))
  const gone = vmsOn(controls, lost)
  const before = controls.instances()
  const placed = controls.demo.vms.filter(({ disklessNode }) => disklessNode !== undefined)
  for (const { name, disklessNode } of placed)
    if (controls.demo.rooms.observer.progress().get(name)?.node !== disklessNode) controls.wrong(`${name} does not run on ${disklessNode}`)
  const stays = placed.filter(({ name }) => !gone.has(name)).map(({ name }) => name)
  if (placed.length !== 2 || stays.length !== 1) return controls.wrong('one VM without a disk must run in each room')
  controls.show(`${placed.map(({ name, disklessNode }) => `${name} on ${disklessNode}`).join(' and ')} have no replica there`)
  await controls.powerOff(B)
  if (!(await untilFenced(controls, [...lost]))) return
  await untilBack(controls, gone, lost)
  await allWrite(controls, stays, RECOVERY_TIMEOUT_MS)
  for (const vm of stays) if (controls.instances().get(vm) !== before.get(vm)) controls.wrong(`${vm} was restarted although its node lives`)
}

/** A diskless VM in room A, and the node of that room that has its replica. */
function relayIn({ vms }: Demo): { readonly vm: string; readonly relay: string } | undefined {
  const vm = vms.find(({ disklessNode, preferredRoom }) => disklessNode !== undefined && preferredRoom === A)
  const relay = vm?.replicaNodes.find((node) => node.startsWith(vm.disklessNode?.slice(0, 1) ?? ''))
  return vm && relay !== undefined ? { vm: vm.name, relay } : undefined
}

async function loseRelay(controls: Controls): Promise<void> {
  const { vm, relay } = relayIn(controls.demo) ?? {}
  if (vm === undefined || relay === undefined) return controls.wrong('no VM without a disk runs in room A')
  const lost = new Set([relay])
  const gone = vmsOn(controls, lost)
  const before = controls.instances()
  controls.show(`*** ${relay} loses its power: it has the replica by which ${vm} writes, whose own node has none`)
  controls.moments.set('power loss', monotonicMs())
  await switchHosts(controls.demo, [relay], 'powerOff')
  if (!(await untilFenced(controls, [relay]))) return
  await untilBack(controls, gone, lost)
  await allWrite(controls, [vm], RECOVERY_TIMEOUT_MS)
  if (controls.instances().get(vm) !== before.get(vm)) controls.wrong(`${vm} was restarted although its node lives`)
}

export const storageScenarios: Readonly<Record<string, Scenario>> = {
  'storage-path-cut': {
    description:
      'the storage network between the rooms is cut, heartbeats go on: all writers freeze, and status, logs, Events and metrics report the cause',
    untouched: everyNode,
    run: cutStoragePath,
  },
  'survivor-restarts': {
    description: 'room B is lost, and later a node of room A restarts: its agent reopens the volumes from its saved state',
    minVms: 9,
    run: restartSurvivor,
  },
  'diskless-vms': {
    description:
      'room B is lost: a VM whose node there had no replica writes again in room A, and one in room A continues on the remaining replica',
    hasDiskless: true,
    untouched: roomA,
    run: loseRoomOfDiskless,
  },
  'diskless-relay-dies': {
    description: 'a node with the replica of a diskless VM fails: the VM continues on the replica in the other room',
    hasDiskless: true,
    untouched: (demo) => everyNode(demo).filter((node) => node !== relayIn(demo)?.relay),
    run: loseRelay,
  },
  'use-replica': {
    description:
      'without freeze mode, room B and a node of room A lose power together: the VMs wait until an operator accepts the replicas',
    hasFreezeMode: false,
    run: useReplicas,
  },
}
