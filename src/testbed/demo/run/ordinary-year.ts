/** Scenarios of planned shutdowns and staggered returns. VMs on healthy nodes must keep writing. */
import { standstills } from '../../stand-ins/observer/standstill.ts'
import { monotonicMs } from '../../stand-ins/storage/replica.ts'
import { type Controls, returningVms, runCommand, type Scenario, switchHosts } from './controls.ts'
import { A, allWrite, B, COMES_BACK_MS, everyNode, nodesIn, roomA, untilBack, untilFenced, untilReturned, vmsOn } from './outcomes.ts'
import type { Demo } from './setup.ts'

/** An orderly shutdown freezes no writer, so this only allows for a busy machine. */
const BUSY_MS = 4_000
/** A writer in freeze mode waits for the fence: 8 s of silence, the vote, and a margin for a busy machine. */
const UNTIL_FENCED_MS = 25_000
/** Just under the 8 s after which a single silent node is fenced. */
const NEXT_STAGE_MS = 7_000
const OFF_MS = 2_000
/** The delay between the boots of hosts after a blackout. */
const NEXT_BOOT_MS = 2_500

/** Checks that VMs outside `away` never stall for longer than `atMostMs`. */
async function whileOthersWrite(
  controls: Controls,
  { away, atMostMs }: { readonly away: readonly string[]; readonly atMostMs: number },
  happens: () => Promise<void>,
): Promise<void> {
  const gone = vmsOn(controls, new Set(away))
  const vms = [...controls.writing()].filter((vm) => !gone.has(vm))
  const fromMs = monotonicMs()
  await happens()
  const all = standstills(controls.demo.rooms.observer.events(), { vms, fromMs, toMs: monotonicMs() })
  const longestMs = Math.max(0, ...all.map(({ ms }) => ms))
  controls.show(`${vms.length} VMs on other nodes wrote on; the longest pause was ${Math.round(longestMs)} ms`)
  for (const { vm, ms } of all)
    if (ms > atMostMs) controls.wrong(`${vm} stood still for ${Math.round(ms)} ms, though nothing was done to its node`)
}

/** These nodes consented, so their VMs restart without a detection delay. */
function startedByConsent(controls: Controls): void {
  const waited = controls.progress.logged().filter(({ line }) => line['event'] === 'vm-ordered' && line['proof'] === 'timed')
  if (waited.length > 0) controls.wrong(`${waited.length} VMs waited for the timed proof, although their nodes had consented`)
}

/** Shuts the hosts down together, while the others keep writing. @returns the VMs that ran on them */
async function shutDown(controls: Controls, nodes: readonly string[]): Promise<ReadonlySet<string>> {
  const { rooms } = controls.demo
  const lost = vmsOn(controls, new Set(nodes))
  if (!controls.moments.has('power loss')) controls.moments.set('power loss', monotonicMs())
  const ignore = nodes.map((node) =>
    rooms.nodes.get(node)?.onEvent((event) => {
      if (event.type === 'down' && event.cause !== 'power')
        controls.wrong(`${node} was reset in the middle of its shutdown: ${event.cause}`)
    }),
  )
  await switchHosts(controls.demo, nodes, 'shutDown')
  for (const stop of ignore) stop?.()
  controls.show(`${nodes.join(', ')}: switched off`)
  return lost
}

async function boot(controls: Controls, nodes: readonly string[]): Promise<void> {
  controls.show(`*** ${nodes.join(', ')}: the power is back`)
  await switchHosts(controls.demo, nodes, 'powerOn')
}

/** Nodes of B are shut down in order, and their VMs write elsewhere; then the power is back, if at all, and they return by themselves. */
async function leaveInOrder(controls: Controls, nodes: readonly string[], isBack: boolean): Promise<void> {
  const running = controls.writing()
  const lost = await shutDown(controls, nodes)
  if (!(await untilFenced(controls, nodes))) return
  await untilBack(controls, lost, new Set(nodes))
  startedByConsent(controls)
  if (isBack) {
    await controls.sleep(OFF_MS)
    await boot(controls, nodes)
    await untilReturned(controls, nodes)
  }
  await allWrite(controls, returningVms(controls, running), COMES_BACK_MS)
}

async function workOnRoomB(controls: Controls): Promise<void> {
  const running = controls.writing()
  const nodes = nodesIn(controls, B)
  const [asked = ''] = nodesIn(controls, A)
  const away = new Set(nodes)
  const lost = vmsOn(controls, away)
  controls.show('*** an operator works on room B')
  await controls.command(asked, ['maintenance', '--node', nodes.join(',')])
  if (!(await untilFenced(controls, nodes))) return
  await untilBack(controls, lost, away)
  startedByConsent(controls)
  controls.show('*** the hosts of room B are shut down in order, and switched on again')
  await shutDown(controls, nodes)
  await controls.sleep(OFF_MS)
  await boot(controls, nodes)
  await controls.sleep(OFF_MS)
  if (!nodes.every((node) => controls.fenced().has(node))) controls.wrong('a node came back before its maintenance had ended')
  await controls.command(asked, ['end-maintenance', '--node', nodes.join(',')])
  await untilReturned(controls, nodes)
  await allWrite(controls, returningVms(controls, running), COMES_BACK_MS)
}

async function loseAllPower(controls: Controls): Promise<void> {
  const running = controls.writing()
  controls.show('*** a blackout: both rooms lose their power')
  const [a, b] = [nodesIn(controls, A), nodesIn(controls, B)]
  await Promise.all([controls.powerOff(A), controls.powerOff(B)])
  const booting: Promise<void>[] = []
  for (const node of a.flatMap((one, index) => [one, b[index] ?? one])) {
    booting.push(boot(controls, [node]))
    await controls.sleep(NEXT_BOOT_MS)
  }
  await Promise.all(booting)
  // Without a fence, nothing restarts a Manual VM.
  const isManual = (vm: string): boolean => controls.demo.vms.some(({ name, runStrategy }) => name === vm && runStrategy === 'Manual')
  const expected = returningVms(controls, running).filter((vm) => !isManual(vm))
  await allWrite(controls, expected, COMES_BACK_MS)
  const fences = controls.progress.logged().filter(({ line }) => line['note'] === 'fence-chosen')
  if (controls.fenced().size > 0 || fences.length > 0) controls.wrong('a node was fenced that only took its time to boot')
}

async function loseRoomInStages(controls: Controls): Promise<void> {
  const nodes = nodesIn(controls, B)
  const [first = '', ...others] = nodes
  const away = new Set(nodes)
  const lost = vmsOn(controls, away)
  const off = async (ones: readonly string[]): Promise<void> => {
    controls.show(`*** ${ones.join(', ')}: the power goes`)
    await switchHosts(controls.demo, ones, 'powerOff')
  }
  controls.moments.set('power loss', monotonicMs())
  await off([first])
  await controls.sleep(NEXT_STAGE_MS)
  await off(others)
  if (!(await untilFenced(controls, nodes))) return
  await untilBack(controls, lost, away)
  await allWrite(controls, returningVms(controls, vmsOn(controls, new Set(nodesIn(controls, A)))), COMES_BACK_MS)
}

/** A drill: a room consents to its fence. */
async function drillRoomB(controls: Controls): Promise<void> {
  const running = controls.writing()
  const nodes = nodesIn(controls, B)
  const [asked = ''] = nodesIn(controls, A)
  const lost = vmsOn(controls, new Set(nodes))
  controls.show('*** an operator drills the loss of room B')
  await controls.rejected(asked, ['drill', B, '--for-real'], 'Nothing was changed')
  await controls.command(asked, ['drill', B, '--for-real'], `${B}\nyes\n`)
  startedByConsent(controls)
  await untilBack(controls, lost, new Set(nodes))
  await untilReturned(controls, nodes)
  await allWrite(controls, returningVms(controls, running), COMES_BACK_MS)
  const { lines } = await runCommand(controls.demo, asked, ['rebalance', '--plan'])
  for (const line of lines) controls.show(line)
  // KubeVirt restarted the VMs that stopped before the fence, so no Fence records their home.
  const ordered = controls.progress.logged().filter(({ line }) => line['event'] === 'vm-ordered')
  const moved = new Set(ordered.map(({ line }) => String(line['vm']).split('/').at(-1)))
  const away = returningVms(controls, lost).filter((vm) => moved.has(vm))
  if (!away.every((vm) => lines.some((line) => line.includes(`/${vm} `))))
    controls.wrong(`the way home is not planned for ${away.join(', ')}`)
}

/** A node of room B with a replica of a volume that is written in room A. */
function mirrorOf({ vms, rooms }: Demo): string {
  const inB = new Set(rooms.nodesOf(B).map(({ name }) => name))
  const mirrored = vms.filter(({ preferredRoom }) => preferredRoom === A).flatMap(({ replicaNodes }) => replicaNodes)
  return mirrored.find((node) => inB.has(node)) ?? ''
}

export const ordinaryYear: Readonly<Record<string, Scenario>> = {
  'room-shut-down': {
    description: 'the UPS of room B shuts its hosts down in order: room A writes on, and the VMs of room B start there at once',
    untouched: roomA,
    run: async (controls) => {
      const away = nodesIn(controls, B)
      controls.show('*** the UPS of room B runs empty: all its hosts are shut down in order')
      await whileOthersWrite(controls, { away, atMostMs: BUSY_MS }, async () => leaveInOrder(controls, away, false))
    },
  },
  'node-reboot': {
    description: 'one node is rebooted in order: its VMs start elsewhere at once, nobody else stands still, and it comes back by itself',
    untouched: (demo) => everyNode(demo).filter((node) => node !== mirrorOf(demo)),
    run: async (controls) => {
      const away = [mirrorOf(controls.demo)]
      controls.show(`*** ${away.join()} is rebooted for its updates`)
      await whileOthersWrite(controls, { away, atMostMs: BUSY_MS }, async () => leaveInOrder(controls, away, true))
    },
  },
  'room-maintenance': {
    description: 'room B is put in maintenance, switched off and on again: its VMs write in room A until after the maintenance has ended',
    untouched: roomA,
    run: async (controls) =>
      whileOthersWrite(controls, { away: nodesIn(controls, B), atMostMs: BUSY_MS }, async () => workOnRoomB(controls)),
  },
  'room-drill': {
    description: 'an operator drills the loss of room B: it consents, its VMs run in room A, and it comes back by itself',
    untouched: roomA,
    run: async (controls) =>
      whileOthersWrite(controls, { away: nodesIn(controls, B), atMostMs: BUSY_MS }, async () => drillRoomB(controls)),
  },
  blackout: {
    description: 'both rooms lose their power, and the hosts boot one after the other: nobody is fenced, and every VM writes again',
    run: loseAllPower,
  },
  'room-in-stages': {
    description:
      'one node of room B dies, and the others just before it would be fenced: the room is fenced whole, and its VMs write in room A',
    untouched: roomA,
    run: async (controls) =>
      whileOthersWrite(controls, { away: nodesIn(controls, B), atMostMs: UNTIL_FENCED_MS }, async () => loseRoomInStages(controls)),
  },
}
