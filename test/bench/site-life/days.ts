/** What happens to a site in an ordinary month, drawn with random orders and delays. */
import type { Random } from '../../../src/testbed/sim/schedule/random.ts'
import type { Fault, Planned, WorldOptions } from '../../../src/testbed/sim/schedule/schedule.ts'

export interface Day {
  readonly planned: readonly Planned[]
  readonly untilMs: number
  /** The nodes that the event itself takes out. Their VMs have to restart. */
  readonly struck?: readonly string[]
  /** How long the event itself keeps VMs from running. */
  readonly faultMs?: number
  readonly options?: Partial<WorldOptions>
}

/** Undefined if the event does not apply to these nodes. */
type Event = (random: Random, nodes: readonly string[]) => Day | undefined

const START_MS = 10_000
const at = (atMs: number, fault: Fault): Planned => ({ atMs: Math.round(atMs), fault })
const cut = (atMs: number, from: string, to: string, isOneWay = false): Planned => at(atMs, { kind: 'cut', from, to, isOneWay })
export const inRoom = (room: string, nodes: readonly string[]): readonly string[] => nodes.filter((node) => node.startsWith(room))
const withMates = (nodes: readonly string[]): readonly string[] => nodes.filter((node) => inRoom(node.slice(0, 1), nodes).length > 1)
export const shuffled = (random: Random, nodes: readonly string[]): readonly string[] =>
  nodes
    .map((node) => ({ node, rank: random.next() }))
    .toSorted((one, other) => one.rank - other.rank)
    .map(({ node }) => node)

/** All ports go down within 2 s, and return within 15 s of each other. */
function switchRestart(random: Random, nodes: readonly string[], options: Partial<WorldOptions> = {}, others = ['witness', 'api']): Day {
  const backMs = START_MS + random.between(30_000, 200_000)
  const ports = [...nodes, ...others].map((name) => ({
    name,
    downMs: START_MS + random.between(0, 2_000),
    upMs: backMs + random.between(0, 15_000),
  }))
  const planned = ports.flatMap((one, index) =>
    ports
      .slice(index + 1)
      .flatMap((other) => [
        cut(Math.min(one.downMs, other.downMs), one.name, other.name),
        at(Math.max(one.upMs, other.upMs), { kind: 'heal', between: [one.name, other.name] }),
      ]),
  )
  return { planned, untilMs: backMs + 60_000, faultMs: Math.max(...ports.map(({ upMs }) => upMs)) - START_MS, options }
}

const isolation =
  (isOneWay: boolean): Event =>
  (random, nodes) => {
    if (withMates(nodes).length === 0) return undefined
    const node = random.pick(withMates(nodes))
    const atMs = START_MS + random.between(0, 1_000)
    return { planned: ['a', 'b', 'api'].map((from) => cut(atMs, from, node, isOneWay)), untilMs: 120_000, struck: [node] }
  }

/** A reboot takes 40 s: 20 s until the power is back, and 20 s to boot. The next one follows within 20 s. */
const rollingReboot: Event = (random, nodes) => {
  const struck = shuffled(random, nodes).slice(0, nodes.length > 2 ? 3 : 2)
  let atMs = START_MS
  const planned = struck.map((target, index) => {
    const shutdown = at(atMs, { kind: 'shutdown', target, backMs: 20_000 })
    // From the second on, a shutdown may first wait for the previous node's vote.
    atMs += (index === 0 ? 45_000 : 55_000) + random.between(0, 15_000)
    return shutdown
  })
  return { planned, untilMs: atMs + 90_000, struck, options: { rebootMs: [20_000, 20_000] } }
}

export const days: Readonly<Record<string, Event>> = {
  'switch restart': (random, nodes) => switchRestart(random, nodes),
  // A single node in the preferred room would be a majority by itself.
  'switch restart, no witness': (random, nodes) =>
    inRoom('a', nodes).length > 1 ? switchRestart(random, nodes, { hasWitness: false }) : undefined,
  // A node that is alone in its room cannot tell this from a link cut.
  'switch restart, the witness stays reachable': (random, nodes) =>
    withMates(nodes).length === nodes.length ? switchRestart(random, nodes, {}, ['api']) : undefined,
  'switch restart, an NFS pod on each node': (random, nodes) => switchRestart(random, nodes, { array: { homes: nodes } }),
  'a node reaches only the witness': isolation(false),
  'a node sends but does not receive': isolation(true),
  'an agent stalls for 15 s': (random, nodes) => ({
    planned: [at(START_MS + random.between(0, 1_000), { kind: 'stop', target: random.pick(nodes), forMs: 15_000 })],
    untilMs: 60_000,
    faultMs: 15_000,
    options: { watchdogMs: 30_000 },
  }),
  'hosts reboot one by one': rollingReboot,
  'an upgrade during maintenance': (random, nodes) => {
    const node = random.pick(nodes)
    const upgrades = shuffled(random, nodes).map((target, index) => at(30_000 + index * 12_000, { kind: 'install', target, backMs: 1_000 }))
    const planned = [at(START_MS, { kind: 'maintenance', target: node, isOn: true }), ...upgrades]
    return { planned, untilMs: 60_000 + nodes.length * 12_000, struck: [node] }
  },
  'the link drops, then a room is lost': (random, nodes) => {
    const room = random.pick(['a', 'b'])
    const lostMs = START_MS + 2_000 + random.between(2_500, 5_000)
    const planned = [cut(START_MS, 'a', 'b'), at(START_MS + 2_000, { kind: 'heal' }), at(lostMs, { kind: 'power-off', target: room })]
    return { planned, untilMs: 70_000, struck: inRoom(room, nodes), faultMs: 2_000 }
  },
  'a UPS shuts a room down, saves take 1 s': (random, nodes) => {
    const struck = inRoom(random.pick(['a', 'b']), nodes)
    const [gapMs, saveMs] = [random.between(500, 4_000), random.between(900, 1_300)]
    const planned = [
      ...['a', 'b'].map((target) => at(8_000, { kind: 'slow-saves', target, saveMs })),
      ...shuffled(random, struck).map((target, index) => at(20_000 + index * gapMs, { kind: 'shutdown', target, backMs: 10_000_000 })),
    ]
    return { planned, untilMs: 150_000, struck }
  },
}
