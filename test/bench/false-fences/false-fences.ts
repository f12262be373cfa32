/**
 * `npm run bench -- false-fences`: what lost packets and late agents cost a cluster in which nothing is broken, in the simulator. Whatever is fenced or paused
 * there is so by mistake.
 */
import { defaultTimings, type Timings } from '../../../src/consensus/protocol/timings.ts'
import { AWAY_FACTOR } from '../../../src/testbed/sim/node/leaving.ts'
import { runSchedule } from '../../../src/testbed/sim/run/run.ts'
import { type Random, randomFrom } from '../../../src/testbed/sim/schedule/random.ts'
import { type Planned, type Schedule, shippedBrakes, shippedRejoin } from '../../../src/testbed/sim/schedule/schedule.ts'
import { columns } from '../failover/bench-table.ts'

/** Times in seconds, but for the hours. */
export interface FalseFencesOptions {
  /** Simulated, of each disturbance. */
  readonly hours: number
  /** There is a table for each. */
  readonly permits: readonly number[]
  readonly heartbeat: number
  readonly detection: number
}

const HOUR_MS = 3_600_000
const ROOMS = ['a', 'b']
const NODES_A_ROOM = 3
const NODES = ROOMS.flatMap((room) => Array.from({ length: NODES_A_ROOM }, (_, index) => `${room}${index + 1}`))

/** Every link loses as many packets, those to the witness too. */
const loss = (share: number) => (): readonly Planned[] => {
  const sites = [...ROOMS, 'witness']
  return sites.flatMap((from) =>
    sites.map((to) => ({ atMs: 0, fault: { kind: 'degrade', from, to, loss: share, delayMs: 0.3, jitterMs: 0.5, duplicate: 0 } as const })),
  )
}

/** Each agent stalls repeatedly and independently. */
const stops =
  (forMs: readonly [number, number], pauseMs: readonly [number, number]) =>
  (random: Random, untilMs: number): readonly Planned[] =>
    NODES.flatMap((target) => {
      const planned: Planned[] = []
      let atMs = random.between(0, pauseMs[1])
      while (atMs < untilMs) {
        const lengthMs = random.between(...forMs)
        planned.push({ atMs, fault: { kind: 'stop', target, forMs: lengthMs } })
        atMs += lengthMs + random.between(...pauseMs)
      }
      return planned
    })

const MINUTE_MS = 60_000

/** One after the other, each minute another. */
const eachMinute =
  (faults: (target: string, random: Random) => readonly Planned[]) =>
  (random: Random, untilMs: number): readonly Planned[] =>
    Array.from({ length: Math.floor(untilMs / MINUTE_MS) }, (_, minute) =>
      faults(NODES[minute % NODES.length] ?? '', random).map(({ atMs, fault }) => ({ atMs: atMs + (minute + 0.5) * MINUTE_MS, fault })),
    ).flat()

/** Nothing is broken for long in any of them, and a majority is always in contact. */
export const disturbances = {
  none: () => [],
  '30 % of all packets lost': loss(0.3),
  '50 % of all packets lost': loss(0.5),
  'busy cores: late by up to 0.5 s, half of the time': stops([10, 500], [10, 500]),
  'still for 1 to 4 s, twice a minute': stops([1_000, 4_000], [15_000, 45_000]),
  'an agent crashes each minute, and is back after 20 to 28 s': eachMinute((target, random) => [
    { atMs: 0, fault: { kind: 'crash', target, backMs: random.between(20_000, 28_000) } },
  ]),
  'a rolling update, each agent away for 10 to 50 s': eachMinute((target, random) => [
    { atMs: 0, fault: { kind: 'leave', target, backMs: random.between(10_000, 50_000) / AWAY_FACTOR } },
  ]),
  'the link between the rooms is away for 2 to 4 s each minute': eachMinute((_, random) => [
    { atMs: 0, fault: { kind: 'cut', from: 'a', to: 'b', isOneWay: false } },
    { atMs: random.between(2_000, 4_000), fault: { kind: 'heal' } },
  ]),
} satisfies Readonly<Record<string, (random: Random, untilMs: number) => readonly Planned[]>>

export type Disturbance = keyof typeof disturbances

export interface Alarms {
  /** Epochs that fence somebody. */
  readonly fences: number
  /** A node had no permit and paused its workloads. */
  readonly pauses: number
  /** A fence was wanted, and a sign of life spoke against it. */
  readonly vetoes: number
}

/** Simulates one cluster, with one seed per hour. */
export async function alarmsIn(disturbance: Disturbance, timings: Timings, hours: number): Promise<Alarms> {
  const counts = new Map<string, number>()
  for (let seed = 1; seed <= Math.ceil(hours); seed++) {
    const untilMs = Math.min(1, hours + 1 - seed) * HOUR_MS
    for (const [what, times] of (await runSchedule(scheduleOf(disturbance, timings, seed, untilMs))).counts)
      counts.set(what, (counts.get(what) ?? 0) + times)
  }
  const countOf = (what: string): number => counts.get(what) ?? 0
  return {
    fences: countOf('epochs fence'),
    pauses: countOf('note permit-lost'),
    vetoes: countOf('note veto'),
  }
}

const scheduleOf = (disturbance: Disturbance, timings: Timings, seed: number, untilMs: number): Schedule => ({
  options: {
    seed,
    nodesOfRooms: ROOMS.map(() => NODES_A_ROOM),
    hasWitness: true,
    paths: 1,
    vms: NODES.length,
    isFreezeMode: false,
    timings,
    // A simulated stall stops all threads, whereas the real petting thread keeps running.
    watchdogMs: undefined,
    tickMs: 100,
    rebootMs: [5_000, 40_000],
    brakes: shippedBrakes,
    rejoin: shippedRejoin,
  },
  planned: disturbances[disturbance](randomFrom(seed), untilMs),
  strikes: [],
  untilMs,
  finale: undefined,
  isLeftUnrepaired: true,
})

/** The configuration allows no detection that is as long as the permit. */
const MAX_DETECTION = 0.8

export async function benchFalseFences(
  { hours, permits, heartbeat, detection }: FalseFencesOptions,
  print: (line: string) => void,
): Promise<void> {
  for (const permit of permits) {
    const detect = Math.min(detection, MAX_DETECTION * permit)
    const timings = { ...defaultTimings, permitMs: permit * 1_000, heartbeatMs: heartbeat * 1_000, detectMs: detect * 1_000 }
    const rows: string[][] = []
    for (const disturbance of Object.keys(disturbances) as readonly Disturbance[]) {
      const { fences, pauses, vetoes } = await alarmsIn(disturbance, timings, hours)
      rows.push([disturbance, ...[fences, pauses, vetoes].map(String)])
    }
    print(`permit ${permit} s, heartbeat ${heartbeat} s, detection ${detect.toFixed(1)} s; six nodes for ${hours} hours:`)
    for (const line of columns([['', 'fences', 'pauses', 'vetoes'], ...rows])) print(line)
  }
}
