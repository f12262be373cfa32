/** The demo's scenarios: what happens, and what must come of it. */
import { API_SITE } from '../../stand-ins/nodes/rooms.ts'
import { monotonicMs } from '../../stand-ins/storage/replica.ts'
import { WITNESS_SITE } from './agent-configurations.ts'
import { compareLoss } from './compare.ts'
import { controlPlaneLost } from './control-plane-lost.ts'
import { returningVms, type Controls, type Scenario, switchHosts } from './controls.ts'
import { PARTED_MOMENT } from './excuse.ts'
import { mishaps } from './mishaps.ts'
import { ordinaryYear } from './ordinary-year.ts'
import {
  A,
  allWrite,
  B,
  bringBack,
  COMES_BACK_MS,
  everyNode,
  nodesIn,
  roomA,
  sameCopies,
  untilBack,
  untilFenced,
  untilReturned,
  vmsOn,
} from './outcomes.ts'
import { plannedMaintenance } from './planned-maintenance.ts'
import { storageScenarios } from './storage-scenarios.ts'
import { updates } from './updates.ts'

/** A panic, the firmware and the boot: longer than a single node may be silent. */
const PANIC_MS = 9_500

/** Without a watchdog and without freeze mode nothing proves that a silent room has stopped: the fence waits, and says for what. */
async function waitsForAnotherProof(controls: Controls): Promise<void> {
  const wasLogged = (): boolean =>
    controls.progress
      .logged()
      .some(({ line }) => line['event'] === 'waiting-for-proof' && String(line['reason']).includes('no working watchdog'))
  await controls.until('the fence to say that it waits for another proof', wasLogged, COMES_BACK_MS)
  const isCalling = (): boolean => controls.progress.logged().some(({ line }) => line['event'] === 'operator-needed')
  await controls.until('the fence to call an operator', isCalling, COMES_BACK_MS)
  // An operator needs time to inspect the room.
  await controls.sleep(4_000)
  const ordered = controls.progress.logged().filter(({ line }) => line['event'] === 'vm-ordered')
  if (ordered.length > 0) controls.wrong(`${ordered.length} VMs were ordered elsewhere without a proof`)
}

/** Nothing may happen: no fence, no pause, the same copies of the same VMs. */
async function untouched(controls: Controls, forMs: number, what: string): Promise<void> {
  const before = controls.instances()
  const untilMs = monotonicMs() + forMs
  while (monotonicMs() < untilMs) {
    await controls.sleep(200)
    if (controls.fenced().size > 0) return controls.wrong(`${[...controls.fenced()].join(', ')} fenced although only ${what}`)
  }
  const contained = [...controls.progress.statuses().values()]
    .filter(({ containment }) => containment.target !== 'none')
    .map(({ node }) => node)
  if (contained.length > 0) controls.wrong(`${contained.join(', ')} contained although only ${what}`)
  sameCopies(controls, before, what)
}

/** After a cut, all fenced nodes must return and all VMs must run. */
async function settle(controls: Controls, before: ReadonlySet<string>): Promise<void> {
  await controls.sleep(3_000)
  for (const room of [A, B]) if (nodesIn(controls, room).some((node) => controls.fenced().has(node))) await bringBack(controls, room)
  await allWrite(controls, returningVms(controls, before), COMES_BACK_MS)
}

/** The first node of room B alone; without a time it stays away until its VMs are back. Nobody un-fences it. */
async function loseOneNode(controls: Controls, how: string, awayMs: number | undefined): Promise<void> {
  const [first] = controls.demo.rooms.nodesOf(B)
  if (!first) return
  const running = controls.writing()
  const nodes = new Set([first.name])
  const lost = vmsOn(controls, nodes)
  controls.show(`*** ${first.name} ${how}`)
  controls.moments.set('power loss', monotonicMs())
  await switchHosts(controls.demo, [first.name], 'powerOff')
  const boot = async (): Promise<void> => {
    controls.show(`*** ${first.name} boots`)
    await switchHosts(controls.demo, [first.name], 'powerOn')
  }
  const booting = awayMs === undefined ? undefined : controls.sleep(awayMs).then(boot)
  if (!(await untilFenced(controls, [first.name]))) return
  if (controls.fenced().size !== 1) controls.wrong(`more than ${first.name} is fenced: ${[...controls.fenced()].join(', ')}`)
  await untilBack(controls, lost, nodes)
  await (booting ?? boot())
  await untilReturned(controls, [first.name])
  await allWrite(controls, returningVms(controls, running), COMES_BACK_MS)
}

export const scenarios: Readonly<Record<string, Scenario>> = {
  'control-plane-lost': controlPlaneLost,
  'room-power': {
    description: 'room B loses its power; its VMs come back in room A; room B returns and is un-fenced',
    untouched: roomA,
    run: async (controls) => {
      const nodes = new Set(nodesIn(controls, B))
      const lost = vmsOn(controls, nodes)
      const { hasWatchdog, freeze } = controls.demo.options
      const compare = hasWatchdog || freeze ? await compareLoss(controls, B, nodesIn(controls, A)[0] ?? '') : undefined
      await controls.powerOff(B)
      if (!(await untilFenced(controls, [...nodes]))) return
      if (compare) {
        await untilBack(controls, lost, nodes)
        await compare()
      } else {
        await waitsForAnotherProof(controls)
        controls.confirmDead([...nodes])
        await untilBack(controls, lost, nodes)
      }
      await controls.powerOn(B)
      await bringBack(controls, B)
    },
  },
  'link-cut': {
    description: 'the link between the rooms is cut, both live: one room goes on, the other stops; then the link heals',
    untouched: roomA,
    run: async (controls) => {
      const running = controls.writing()
      const nodes = new Set(nodesIn(controls, B))
      const lost = vmsOn(controls, nodes)
      controls.moments.set('power loss', monotonicMs())
      controls.show('*** the link between the rooms is cut; room B cannot reach the API server either')
      controls.moments.set(PARTED_MOMENT, monotonicMs())
      controls.demo.network.cut(A, B)
      controls.demo.network.cut(B, API_SITE)
      if (!(await untilFenced(controls, [...nodes]))) return
      await untilBack(controls, lost, nodes)
      controls.show('*** the link is back')
      controls.demo.network.healAll()
      await settle(controls, running)
    },
  },
  'one-way-cut': {
    description: 'only the direction from room A to room B is lost',
    run: async (controls) => {
      const running = controls.writing()
      controls.show('*** nothing arrives in room B from room A any more; the other direction works')
      controls.demo.network.cut(A, B, { direction: 'forward' })
      await controls.sleep(12_000)
      const rooms = [A, B].filter((room) => nodesIn(controls, room).some((node) => controls.fenced().has(node)))
      if (rooms.length > 1) controls.wrong('both rooms are fenced')
      controls.show('*** the link is whole again')
      controls.demo.network.healAll()
      await settle(controls, running)
    },
  },
  'link-and-witness-lost': {
    description: 'link and witness are lost together: nobody has a majority, everything pauses; then everything resumes where it stood',
    untouched: everyNode,
    run: async (controls) => {
      const running = controls.writing()
      const before = controls.instances()
      controls.show('*** the link between the rooms and the witness are lost at the same moment')
      controls.demo.network.cut(A, B)
      for (const room of [A, B]) controls.demo.network.cut(room, WITNESS_SITE)
      await controls.until('every VM to stand still', () => controls.writing().size === 0, COMES_BACK_MS)
      await controls.sleep(4_000)
      if (controls.writing().size > 0) controls.wrong(`${[...controls.writing()].join(', ')} writes although nobody holds a majority`)
      if (controls.fenced().size > 0) controls.wrong('a room was fenced without a majority')
      controls.show('*** link and witness are back')
      controls.demo.network.healAll()
      await allWrite(controls, running, COMES_BACK_MS)
      sameCopies(controls, before, 'everything was paused')
    },
  },
  'api-outage': {
    description: 'the API server is out of reach of all nodes: nothing is fenced, nothing pauses',
    untouched: everyNode,
    run: async (controls) => {
      controls.show('*** no node reaches the API server')
      for (const room of [A, B]) controls.demo.network.cut(room, API_SITE)
      await untouched(controls, 10_000, 'the API server was away')
      controls.show('*** the API server is back')
      controls.demo.network.healAll()
      await untouched(controls, 3_000, 'the API server came back')
    },
  },
  'single-node': {
    description:
      'one node of a healthy room loses its power: it alone is fenced, its VMs come back on the node with the other replica; it returns by itself',
    untouched: roomA,
    run: async (controls) => loseOneNode(controls, 'loses its power', undefined),
  },
  'node-panic': {
    description:
      'the kernel of one node panics, and its boot takes long: it is fenced, its VMs come back elsewhere, and nobody has to un-fence it',
    untouched: roomA,
    run: async (controls) => loseOneNode(controls, 'panics', PANIC_MS),
  },
  flapping: {
    description: 'the link between the rooms fails and recovers repeatedly',
    run: async (controls) => {
      const running = controls.writing()
      controls.show('*** the link flaps')
      for (const ms of [700, 1_500, 400, 2_600, 900, 3_200, 500, 1_200]) {
        controls.demo.network.cut(A, B)
        await controls.sleep(ms)
        controls.demo.network.heal(A, B)
        await controls.sleep(600)
      }
      controls.show('*** the link stays')
      // A VM whose surviving replica was resyncing when the link went is rightly blocked; it is back after the un-fence at the latest.
      await settle(controls, running)
    },
  },
  'planned-maintenance': plannedMaintenance,
  ...ordinaryYear,
  ...storageScenarios,
  ...updates,
  ...mishaps,
}
