/** `npm run bench -- ordinary-days`: what everyday events do to VMs, judged by the simulated VMs and not by the agents. */
import { defaultTimings } from '../../../src/consensus/protocol/timings.ts'
import { runSchedule } from '../../../src/testbed/sim/run/run.ts'
import { randomFrom } from '../../../src/testbed/sim/schedule/random.ts'
import {
  ORDINARY_WATCHDOG_MS,
  type Schedule,
  shippedBrakes,
  shippedRejoin,
  type WorldOptions,
} from '../../../src/testbed/sim/schedule/schedule.ts'
import { pairsOn } from '../../../src/testbed/sim/schedule/storage-worlds.ts'
import { isLive, isWriting } from '../../../src/testbed/sim/world/copies.ts'
import type { Copy, World } from '../../../src/testbed/sim/world/world.ts'
import { type Day, events } from './events.ts'

export interface Harm {
  /** VMs that were ended on nodes that the event did not take out. */
  readonly killed: number
  readonly resets: number
  /** VMs that do not run in the end, and healthy nodes that are still fenced. */
  readonly operatorActions: number
  /** The longest downtime of a VM beyond the fault's own length: of those that had to restart, and of the others. */
  readonly struckDownMs: number
  readonly otherDownMs: number
  readonly violations: readonly string[]
}

const SIZES = [
  [2, 2],
  [1, 1],
  [3, 3],
  [1, 2],
  [2, 3],
  [5, 5],
  [3, 2],
  [4, 4],
] as const
const LOOK_EVERY_MS = 250
const FIRST_LOOK_MS = 8_000

function scheduleOf(seed: number, nodesOfRooms: readonly number[], nodes: readonly string[], day: Day): Schedule {
  const options: WorldOptions = {
    seed,
    nodesOfRooms,
    hasWitness: true,
    paths: 1,
    vms: nodes.length,
    isFreezeMode: true,
    timings: defaultTimings,
    watchdogMs: ORDINARY_WATCHDOG_MS,
    tickMs: 100,
    rebootMs: [120_000, 240_000],
    brakes: shippedBrakes,
    rejoin: shippedRejoin,
    storage: { volumes: pairsOn(nodes, nodes.length), hasQuorum: false, upMs: [0, 0] },
    ...day.options,
  }
  return { options, planned: day.planned, strikes: [], untilMs: day.untilMs, finale: undefined, isLeftUnrepaired: true }
}

/** The seed also chooses the sizes of the rooms. Undefined if the event does not apply to them. */
export async function harmOf(event: string, seed: number, onLog?: (line: string) => void): Promise<Harm | undefined> {
  const size = SIZES[seed % SIZES.length] ?? []
  const nodes = size.flatMap((count, room) => Array.from({ length: count }, (_, index) => `${'ab'[room]}${index + 1}`))
  const day = events[event]?.(randomFrom(Math.imul(seed, 15_485_863) + 3), nodes)
  if (!day) return undefined
  const { struck = [], faultMs = 0 } = day
  const downMs = nodes.map(() => 0)
  let spared: readonly Copy[] | undefined
  let end = { killed: 0, operatorActions: 0 }
  const look = ({ copies, timeline, observer }: World): readonly string[] => {
    spared ??= copies.filter(({ node }) => !struck.includes(nodes[node] ?? ''))
    const down = [...nodes.keys()].filter((vm) => !copies.some((copy) => copy.vm === vm && isWriting(copy, timeline.nowMs)))
    for (const vm of down) downMs[vm] = (downMs[vm] ?? 0) + LOOK_EVERY_MS
    const fenced = observer.latest?.members.filter(({ node, standing }) => standing === 'fenced' && !struck.includes(node)) ?? []
    end = { killed: spared.filter((copy) => !isLive(copy) || !copies.includes(copy)).length, operatorActions: down.length + fenced.length }
    return []
  }
  const looks = Array.from({ length: (day.untilMs - FIRST_LOOK_MS) / LOOK_EVERY_MS }, (_, index) => ({
    atMs: FIRST_LOOK_MS + index * LOOK_EVERY_MS,
    unmet: look,
  }))
  const { counts, violations, log } = await runSchedule(scheduleOf(seed, size, nodes, day), onLog !== undefined, looks)
  for (const line of log) onLog?.(line)
  // Each VM starts on the node with its own number.
  const longestMs = (isStruck: boolean): number =>
    Math.max(0, ...downMs.filter((_, vm) => struck.includes(nodes[vm] ?? '') === isStruck).map((ms) => ms - faultMs))
  return {
    ...end,
    resets: (counts.get('reboots') ?? 0) + (counts.get('watchdog resets') ?? 0),
    struckDownMs: longestMs(true),
    otherDownMs: longestMs(false),
    violations: violations.map(({ property, text }) => `${property}: ${text}`),
  }
}

export interface OrdinaryDaysOptions {
  readonly seeds: number
  /** Only events whose name contains this. */
  readonly only?: string
}

/** Prints a Markdown table, and then each run that did harm. @returns whether there was none. */
export async function benchOrdinaryDays({ seeds, only = '' }: OrdinaryDaysOptions, print: (line: string) => void): Promise<boolean> {
  print('| event | runs | VMs killed | nodes reset | operator actions | VMs of struck nodes | other VMs |')
  print('|---|---|---|---|---|---|---|')
  const harmful: string[] = []
  for (const event of Object.keys(events).filter((name) => name.includes(only))) {
    const runs: Harm[] = []
    for (let seed = 0; seed < seeds; seed++) {
      const harm = await harmOf(event, seed)
      if (!harm) continue
      runs.push(harm)
      if (harm.killed + harm.resets + harm.operatorActions + harm.violations.length > 0)
        harmful.push(`${event}, seed ${seed}: ${JSON.stringify(harm)}`)
    }
    const sums = (['killed', 'resets', 'operatorActions'] as const).map((name) => runs.reduce((sum, run) => sum + run[name], 0))
    const worst = (['struckDownMs', 'otherDownMs'] as const).map((name) => (Math.max(0, ...runs.map((run) => run[name])) / 1000).toFixed(1))
    print(`| ${[event, runs.length, ...sums, ...worst.map((seconds) => `${seconds} s`)].join(' | ')} |`)
  }
  for (const line of harmful) print(line)
  return harmful.length === 0
}
