/** The seeded faults of one round. Times count from the round's start, and are not stretched yet. Pure. */
import { type Random, randomFrom } from '../../../src/testbed/sim/schedule/random.ts'
import { type NodeName, NODES, roomOf, ROOMS, VOLUMES } from './layout.ts'

/** Each end is a node, a room, the API server or the witness. With `isStorage`, only the storage network is cut. */
export interface Link {
  readonly from: string
  readonly to: readonly string[]
  readonly isStorage: boolean
}

interface Outage {
  readonly afterMs: number
  readonly forMs: number
}

export type Fault =
  | { readonly kind: 'short-cut' | 'long-cut' | 'flap'; readonly link: Link; readonly outages: readonly Outage[] }
  | { readonly kind: 'node-power' | 'room-power' | 'blackout' | 'reboot'; readonly nodes: readonly NodeName[]; readonly forMs: number }
  | { readonly kind: 'agent-restart' | 'agent-crash'; readonly node: NodeName; readonly forMs: number }
  | { readonly kind: 'flap-without-agent'; readonly node: NodeName; readonly link: Link; readonly outages: readonly Outage[] }
  | { readonly kind: 'snapshot' | 'vm-stop'; readonly volumes: readonly string[]; readonly forMs: number }
  | { readonly kind: 'adjust'; readonly node: NodeName }
  | { readonly kind: 'new-disk'; readonly node: NodeName; readonly volumes: readonly string[] }
  | { readonly kind: 'migration'; readonly volumes: readonly string[] }

export type FaultKind = Fault['kind']

export interface PlannedFault {
  readonly atMs: number
  readonly fault: Fault
}

const WEIGHTS: Readonly<Record<FaultKind, number>> = {
  'short-cut': 5,
  'long-cut': 3,
  flap: 3,
  'node-power': 2,
  'room-power': 2,
  reboot: 1,
  'agent-restart': 1,
  'agent-crash': 2,
  snapshot: 1,
  adjust: 1,
  'new-disk': 2,
  migration: 2,
  'vm-stop': 2,
  'flap-without-agent': 1,
  blackout: 1,
}
export const FAULT_KINDS = Object.keys(WEIGHTS) as readonly FaultKind[]
/** The other kinds take half a minute or more, in which no other fault has an effect. */
export const USUAL_FAULTS = FAULT_KINDS.filter((kind) => kind !== 'flap-without-agent' && kind !== 'blackout')

/** These end in a fence, and a fenced replica is safe from most other faults. So every other round has none of them. */
export const FENCING: ReadonlySet<FaultKind> = new Set(['long-cut', 'node-power', 'room-power', 'blackout', 'reboot'])
const FAULTS_A_ROUND = 8

/** Short times are as likely as long ones. */
const spread = (random: Random, least: number, most: number): number => Math.round(least * (most / least) ** random.next())

const some = (random: Random, names: readonly string[], count: number): readonly string[] =>
  names
    .map((name) => ({ name, rank: random.next() }))
    .toSorted((a, b) => a.rank - b.rank)
    .slice(0, count)
    .map(({ name }) => name)

function drawLink(random: Random): Link {
  const node = random.pick(NODES)
  const others = NODES.filter((other) => other !== node)
  const room = roomOf(node)
  const betweenRooms = { from: ROOMS[0], to: [ROOMS[1]], isStorage: false }
  return random.pick([
    betweenRooms,
    betweenRooms,
    { ...betweenRooms, isStorage: true },
    { from: room, to: [...ROOMS.filter((other) => other !== room), 'api', 'witness'], isStorage: false },
    { from: node, to: [...others, 'api', 'witness'], isStorage: false },
    { from: node, to: others, isStorage: true },
    { from: node, to: [random.pick(others)], isStorage: true },
  ])
}

function drawFlap(random: Random): readonly Outage[] {
  let afterMs = 0
  return Array.from({ length: random.integer(2, 4) }, () => {
    const outage = { afterMs, forMs: random.integer(1_000, 4_000) }
    afterMs += outage.forMs + spread(random, 500, 8_000)
    return outage
  })
}

function drawFault(random: Random, kind: FaultKind): Fault {
  const node = random.pick(NODES)
  const names = VOLUMES.map(({ name }) => name)
  switch (kind) {
    case 'short-cut':
      return { kind, link: drawLink(random), outages: [{ afterMs: 0, forMs: random.integer(1_000, 4_000) }] }
    case 'long-cut':
      return { kind, link: drawLink(random), outages: [{ afterMs: 0, forMs: spread(random, 4_000, 60_000) }] }
    case 'flap':
      return { kind, link: drawLink(random), outages: drawFlap(random) }
    case 'node-power':
    case 'reboot':
      return { kind, nodes: [node], forMs: spread(random, 1_000, 60_000) }
    case 'room-power':
      return { kind, nodes: NODES.filter((other) => roomOf(other) === roomOf(node)), forMs: spread(random, 5_000, 60_000) }
    case 'blackout':
      return { kind, nodes: NODES, forMs: spread(random, 2_000, 10_000) }
    case 'agent-restart':
    case 'agent-crash':
      return { kind, node, forMs: spread(random, 500, 8_000) }
    case 'flap-without-agent':
      return { kind, node, link: { from: ROOMS[0], to: [ROOMS[1]], isStorage: false }, outages: drawFlap(random) }
    case 'snapshot':
      return { kind, volumes: some(random, names, 3), forMs: random.integer(500, 3_000) }
    case 'vm-stop':
      return { kind, volumes: some(random, names, 6), forMs: spread(random, 5_000, 60_000) }
    case 'adjust':
      return { kind, node }
    case 'new-disk': {
      const onNode = VOLUMES.filter(({ replicas }) => replicas.includes(node)).map(({ name }) => name)
      return { kind, node, volumes: some(random, onNode, 3) }
    }
    case 'migration':
    default:
      return { kind, volumes: some(random, names, 4) }
  }
}

/** From the agent's exit to the first cut, and from the last one to its start. */
export const WITHOUT_AGENT_MS = 4_000
const RECOVERY_MS = 10_000

export const agentDownMs = ({ outages }: { readonly outages: readonly Outage[] }): number =>
  Math.max(...outages.map(({ afterMs, forMs }) => afterMs + forMs)) + 2 * WITHOUT_AGENT_MS

/** A round does not depend on earlier ones, so it can be repeated alone. */
export function planRound(seed: number, round: number, kinds: readonly FaultKind[] = USUAL_FAULTS): readonly PlannedFault[] {
  const random = randomFrom(seed * 10_000 + round)
  const mild = kinds.filter((kind) => !FENCING.has(kind))
  const urn = (round % 2 === 1 && mild.length > 0 ? mild : kinds).flatMap((kind) => Array.from({ length: WEIGHTS[kind] }, () => kind))
  let atMs = 0
  return Array.from({ length: FAULTS_A_ROUND }, () => {
    const planned = { atMs, fault: drawFault(random, random.pick(urn)) }
    atMs += planned.fault.kind === 'flap-without-agent' ? agentDownMs(planned.fault) + RECOVERY_MS : spread(random, 1_000, 20_000)
    return planned
  })
}

const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`

export function describeFault(fault: Fault): string {
  const link = 'link' in fault && `${fault.link.isStorage ? 'storage of ' : ''}${fault.link.from} from ${fault.link.to.join(',')}`
  return [
    fault.kind,
    link,
    'node' in fault && fault.node,
    'nodes' in fault && fault.nodes.join(','),
    'volumes' in fault && fault.volumes.join(','),
    'forMs' in fault && `for ${seconds(fault.forMs)}`,
    'outages' in fault && `for ${fault.outages.map(({ forMs }) => seconds(forMs)).join(', ')}`,
  ]
    .filter((part) => part !== false)
    .join(' ')
}
