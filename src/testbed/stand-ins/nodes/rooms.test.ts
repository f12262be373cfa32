/** Two rooms of two nodes: one loses its power, and what it wrote comes back in the other. */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, expect, test, vi } from 'vitest'
import { createOwnPod, OWN_POD_UID } from '../../../../test/support/own-pod.ts'
import { quietView, readingOf } from '../../../../test/support/survivor-views.ts'
import { Containment } from '../../../domain/containment/containment.ts'
import { openWatchdog } from '../../../domain/containment/watchdog.ts'
import { LocalDrbd, type Drbd } from '../../../domain/drbd/adapter/drbdsetup.ts'
import { judgeFreezeMode } from '../../../domain/drbd/volume/freeze-mode.ts'
import { type ReplicaMemory, remember } from '../../../domain/drbd/volume/memory.ts'
import { type SurvivorView } from '../../../domain/drbd/plan/survivor-view.ts'
import { planSurvivor } from '../../../domain/drbd/plan/survivor.ts'
import { createNetwork, type Network } from '../link/network.ts'
import { type DemoNode } from './node.ts'
import { createRooms, type Rooms } from './rooms.ts'
import { realPodHost } from '../../../domain/containment/pod-host.ts'
import { realClock } from '../../../lib/time/clock.ts'

const closers: (() => unknown)[] = []
afterEach(async () => {
  for (const close of closers.splice(0).toReversed()) await close()
})

const until = (what: () => void | Promise<void>): Promise<void> => vi.waitFor(what, { timeout: 30_000, interval: 20 })

async function rooms(freeze: boolean): Promise<{ network: Network; made: Rooms }> {
  const directory = mkdtempSync(join(tmpdir(), 'rf-'))
  closers.push(() => rmSync(directory, { recursive: true, force: true }))
  const network = createNetwork()
  closers.push(() => network.close())
  const made = await createRooms({
    directory,
    network,
    rooms: { 'room-a': ['a1', 'a2'], 'room-b': ['b1', 'b2'] },
    volumes: [
      { resource: 'pvc-1', writer: 'vm-1', nodes: ['a1', 'b1'] },
      { resource: 'pvc-2', writer: 'shop/database-0', nodes: ['a2', 'b2'] },
    ],
    freeze,
    node: { bootDelayMs: 10, vmIntervalMs: 10, watchdogTimeoutSeconds: 'none' },
    storage: { pingIntMs: 200, pingTimeoutMs: 200, connectIntMs: 50, resyncMs: 10 },
  })
  closers.push(() => made.stop())
  await Promise.all(made.nodesOf().map((node) => node.powerOn()))
  return { network, made }
}

const startBoth = (made: Rooms, side: 'a' | 'b'): Promise<unknown> =>
  Promise.all([
    made.nodes.get(`${side}1`)?.startPod({
      uid: `one-${side}`,
      namespace: 'default',
      name: 'virt-launcher-vm-1',
      volumes: ['pvc-1'],
      vm: { name: 'vm-1', vmiUid: side },
    }),
    made.nodes.get(`${side}2`)?.startPod({ uid: `two-${side}`, namespace: 'shop', name: 'database-0', volumes: ['pvc-2'] }),
  ])

const reached = (made: Rooms): number[] =>
  ['vm-1', 'shop/database-0'].map((vm) => made.observer.progress().get(vm)?.acknowledgedNumber ?? 0)

const everyReplica = (made: Rooms, side: string, words: string): boolean =>
  ['1', '2'].every((number) => {
    const node = made.nodes.get(`${side}${number}`)
    return node !== undefined && execFileSync(node.paths.drbdsetup, ['status']).toString().includes(words)
  })

test('the data of VMs and stateful pods is available in the other room after a power loss', async () => {
  const { network, made } = await rooms(true)
  await until(() => expect(everyReplica(made, 'a', 'connection:Connected')).toBe(true))
  await startBoth(made, 'b')
  await until(() => expect(Math.min(...reached(made))).toBeGreaterThan(5))
  // The target of a migration has the volume, but not yet the guest.
  await made.nodes.get('a1')?.startPod({ uid: 'target', namespace: 'default', name: 'virt-launcher-vm-1-target', volumes: ['pvc-1'] })
  expect(made.nodes.get('a1')?.runningPods()).toEqual(new Set(['target']))
  await Promise.all(made.nodesOf('room-b').map((node) => node.powerOff()))
  expect(network.reaches({ site: 'room-b', node: 'b1' }, 'api')).toBe(false)
  expect(made.nodes.get('a1')?.reachesApi()).toBe(true)
  await until(() => expect(everyReplica(made, 'a', 'connection:Connecting')).toBe(true))
  for (const [node, resource] of [
    ['a1', 'pvc-1'],
    ['a2', 'pvc-2'],
  ] as const) {
    const program = made.nodes.get(node)?.paths.drbdsetup ?? ''
    execFileSync(program, ['disconnect', resource, '1', '--force'])
    execFileSync(program, ['net-options', resource, '1', '--fencing=dont-care'])
  }
  const before = reached(made)
  await startBoth(made, 'a')
  await until(() => expect(reached(made).every((number, index) => number > (before[index] ?? 0) + 3)).toBe(true))
  expect([...made.observer.progress().values()].map(({ node }) => node).toSorted()).toEqual(['a1', 'a2'])
  expect(made.observer.judge({ healthyNodes: new Set(['a1', 'a2']) })).toEqual([])
})

test('the observer reports an isolated room that keeps writing without freeze mode or containment', async () => {
  const { network, made } = await rooms(false)
  await until(() => expect(everyReplica(made, 'a', 'connection:Connected')).toBe(true))
  await startBoth(made, 'b')
  await until(() => expect(Math.min(...reached(made))).toBeGreaterThan(5))
  network.cut('room-a', 'room-b')
  await until(() => expect(everyReplica(made, 'a', 'connection:Connecting')).toBe(true))
  await startBoth(made, 'a')
  const seen = made.observer.events().length
  await until(() => expect(made.observer.events().length).toBeGreaterThan(seen + 40))
  const wrong = made.observer.judge()
  expect(new Set(wrong.filter((finding) => finding.type === 'twoWriters').map((finding) => finding.vm))).toEqual(
    new Set(['vm-1', 'shop/database-0']),
  )
})

test('a volume on an unknown node is rejected with its name', async () => {
  const network = createNetwork()
  closers.push(() => network.close())
  const directory = mkdtempSync(join(tmpdir(), 'rf-'))
  closers.push(() => rmSync(directory, { recursive: true, force: true }))
  const volumes = [{ resource: 'pvc-1', writer: 'vm-1', nodes: ['a1', 'c1'] as const }]
  await expect(createRooms({ directory, network, rooms: { 'room-a': ['a1'] }, volumes, freeze: true })).rejects.toThrow(
    'a volume names node c1, but the nodes are a1',
  )
})

const nowMs = (): number => performance.now()

function drbdOf(node: DemoNode): Drbd {
  const { drbdsetup, procDrbd, usermodeHelper } = node.paths
  const drbd = new LocalDrbd({ program: drbdsetup, procDrbd, usermodeHelperFile: usermodeHelper, readEveryMs: 500 }, { nowMs })
  closers.push(() => drbd.stop())
  return drbd
}

async function resourceOf(drbd: Drbd) {
  const snapshot = await drbd.refresh()
  if (snapshot.kind !== 'known') throw new Error(`DRBD is ${snapshot.kind}`)
  const [resource] = snapshot.resources
  if (resource === undefined) throw new Error('no resource')
  return { snapshot, resource }
}

/** Plans and runs until nothing is left to do, reading the state again after each command; what was run. */
async function execute(drbd: Drbd, view: (planned: Pick<SurvivorView, 'resource' | 'shown' | 'nowMs'>) => SurvivorView): Promise<string[]> {
  const ran: string[] = []
  for (;;) {
    const { snapshot, resource } = await resourceOf(drbd)
    // As in `marksAfter`, a relock ends the marks of the peer.
    const marks: Partial<SurvivorView> = ran.includes('relock') ? { touched: new Set(), unlocked: new Set() } : {}
    const step = planSurvivor({ ...view({ resource, shown: snapshot.shown[0], nowMs: nowMs() }), ...marks })
    if (step.kind === 'done') return ran
    if (step.kind === 'blocked') throw new Error(step.reason)
    if (step.kind === 'wait') await new Promise((resolve) => setTimeout(resolve, 30))
    else {
      ran.push(step.command.kind)
      await drbd.execute(step.command)
    }
  }
}

const acknowledged = (made: Rooms): number => made.observer.progress().get('vm-1')?.acknowledgedNumber ?? 0

test('the agent’s plans take over an isolated room and bring it back without losing an acknowledged write', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'rf-'))
  closers.push(() => rmSync(directory, { recursive: true, force: true }))
  const network = createNetwork()
  closers.push(() => network.close())
  const made = await createRooms({
    directory,
    network,
    rooms: { 'room-a': ['a1'], 'room-b': ['b1'] },
    volumes: [{ resource: 'pvc-1', writer: 'vm-1', nodes: ['a1', 'b1'] }],
    freeze: true,
    node: { bootDelayMs: 10, vmIntervalMs: 10 },
    storage: { connectIntMs: 50, resyncMs: 10 },
  })
  closers.push(() => made.stop())
  const [a, b] = [made.nodes.get('a1'), made.nodes.get('b1')]
  if (a === undefined || b === undefined) throw new Error('no nodes')
  await Promise.all([a.powerOn(), b.powerOn()])
  const [drbdA, drbdB] = [drbdOf(a), drbdOf(b)]
  await until(async () => expect((await resourceOf(drbdA)).resource.connections[0]?.connectionState).toBe('Connected'))
  const { snapshot, resource } = await resourceOf(drbdA)
  const judgement = judgeFreezeMode({
    resource,
    shown: snapshot.shown[0],
    ownRoom: 'room-a',
    peerRoom: () => 'room-b',
    usermodeHelper: snapshot.usermodeHelper,
  })
  expect(judgement).toMatchObject({ isOn: true, reasons: [], warnings: [] })
  let memory: ReplicaMemory = remember(new Map(), readingOf(resource, nowMs()))

  createOwnPod(b.paths.kubelet)
  const containment = new Containment(
    realPodHost({
      form: 'processGroup',
      kubeletDirectory: b.paths.kubelet,
      cgroupRoot: '/sys/fs/cgroup',
      podUid: OWN_POD_UID,
      localDrivers: [],
    }),
    { killTimeoutMs: 10_000, lookEveryMs: 1000, nowMs, drbd: drbdB, sleep: realClock.sleep, onBreach: () => undefined },
  )
  closers.push(() => containment.stop())
  const vm = { name: 'vm-1', vmiUid: 'vmi' }
  await b.startPod({ uid: 'one', namespace: 'default', name: 'virt-launcher-vm-1', volumes: ['pvc-1'], vm })
  await until(() => expect(acknowledged(made)).toBeGreaterThan(5))

  // A pause and its end: the machine goes on where it stood.
  expect(await containment.pause()).toMatchObject({ isVerified: true })
  const paused = acknowledged(made)
  expect((await containment.resume(() => true)).isResumed).toBe(true)
  await until(() => expect(acknowledged(made)).toBeGreaterThan(paused))

  network.cut('room-a', 'room-b')
  await until(async () => expect((await resourceOf(drbdB)).resource.suspended.fencing).toBe(true))
  memory = remember(memory, readingOf((await resourceOf(drbdA)).resource, nowMs()))
  const touched = new Set(['b1'])
  const fenced = (planned: Pick<SurvivorView, 'resource' | 'shown' | 'nowMs'>): SurvivorView => ({
    ...quietView(planned.resource, planned.shown),
    ...planned,
    statedFreezeMode: new Set(['b1']),
    touched,
    unlocked: touched,
    fenced: new Set(['b1']),
    memory,
  })
  expect(await execute(drbdA, fenced)).toEqual(['disconnect-force', 'unlock'])
  await a.startPod({ uid: 'two', namespace: 'default', name: 'virt-launcher-vm-1', volumes: ['pvc-1'], vm })
  await until(() => expect(made.observer.progress().get('vm-1')?.firstAcknowledgedAtMs).toBeDefined())

  // The fenced side learns of it: machines killed, disk demoted.
  expect(await containment.kill()).toMatchObject({ isVerified: true })
  expect((await resourceOf(drbdB)).resource.role).toBe('Secondary')
  expect(b.runningPods().size).toBe(0)
  network.healAll()
  const rejoined = await execute(drbdA, (planned) => ({
    ...fenced(planned),
    rejoining: new Set(['b1']),
    confirmedSecondary: new Set(['b1']),
  }))
  expect(rejoined).toEqual(expect.arrayContaining(['connect', 'relock']))
  await until(async () => expect((await resourceOf(drbdB)).resource.volumes[0]?.diskState).toBe('UpToDate'))
  await a.stopPod('two')
  expect(made.observer.judge({ survivingNode: () => 'a1' })).toEqual([])
  expect(made.observer.judge({ survivingNode: () => 'b1' })).toEqual([])
})

test('the watchdog adapter arms, pets and disarms a node’s watchdog, which resets the node if abandoned', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'rf-'))
  closers.push(() => rmSync(directory, { recursive: true, force: true }))
  const network = createNetwork()
  closers.push(() => network.close())
  const made = await createRooms({
    directory,
    network,
    rooms: { 'room-a': ['a1'] },
    volumes: [],
    freeze: true,
    node: { bootDelayMs: 10, watchdogTimeoutSeconds: 1 },
  })
  closers.push(() => made.stop())
  const node = made.nodes.get('a1')
  if (node === undefined) throw new Error('no node')
  await node.powerOn()
  const firstBoot = node.bootId
  const open = () => openWatchdog({ kind: 'device', device: node.paths.watchdog, timeoutFile: node.paths.watchdogTimeout })
  const disarmed = open()
  expect(disarmed?.pet()).toBeUndefined()
  expect(disarmed?.disarm()).toBeUndefined()
  await new Promise((resolve) => setTimeout(resolve, 1300))
  expect(node.bootId).toBe(firstBoot)
  const abandoned = open()
  expect(abandoned?.pet()).toBeUndefined()
  abandoned?.abandon()
  await until(() => expect(node.bootId).not.toBe(firstBoot))
})
