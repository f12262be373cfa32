/** Makes a schedule from a seed: its world, its faults, and the adversary's strikes. The same seed gives the same schedule. */
import { defaultTimings, type Timings } from '../../../consensus/protocol/timings.ts'
import { absencesOf } from './absences.ts'
import { withArray } from './array-worlds.ts'
import { datastoreOf, withDatastore } from './datastore-worlds.ts'
import { faultOf } from './draw-fault.ts'
import { withEnding } from './endings.ts'
import { addEpisodes, strikeOf } from './episodes.ts'
import { mayChangeMembers, memberChangesOf, updatesOf, versionOf, withCopy } from './members.ts'
import { cutDuringSnapshot, outageWithinGrace, withOpening } from './openings.ts'
import { type Random, randomFrom } from './random.ts'
import { rollOutsOf } from './roll-outs.ts'
import {
  hostileTimings,
  HOSTILE_WATCHDOG_MS,
  type Moment,
  shippedBrakes,
  ORDINARY_WATCHDOG_MS,
  type Planned,
  type Profile,
  shippedRejoin,
  type Schedule,
  type Strike,
  type WorldOptions,
} from './schedule.ts'
import {
  drbdVersionOf,
  isFullSite,
  isRecommended,
  LAST_WITHOUT,
  linstorWorldOf,
  manyVolumesOf,
  racesOf,
  shortCutsOf,
  siteEventsOf,
  storageFaultsOf,
  storageWorldOf,
} from './storage-worlds.ts'
import { addOrdinaryTrouble } from './year.ts'

type Drawn = Exclude<Profile, 'array' | 'steady' | 'linstor'>

/** Each moment with its usual number of occurrences, from which a strike picks one. */
const moments: readonly (readonly [Moment, number])[] = [
  ['proposing', 6],
  ['finishing', 4],
  ['promise', 20],
  ['accept', 20],
  ['accepted', 20],
  ['swap', 10],
  ['swapped', 10],
  ['chosen', 3],
  ['decided', 6],
  ['decided', 6],
  ['learned', 20],
  ['persist', 40],
  ['persisted', 40],
  ['permit-lost', 8],
  ['permit-ending', 4],
  ['pausing', 8],
  ['killing', 6],
  ['thawing', 6],
  ['petting', 300],
  ['last-pet', 3],
  ['tainting', 6],
  ['ordering', 6],
  ['starting', 10],
  ['installed', 20],
  ['half-paused', 6],
]

export function generate(seed: number, profile: Profile): Schedule {
  if (profile === 'array') return withOpening(withKindsOfVms(withArray(generate(seed, 'steady'))), outageWithinGrace)
  if (profile === 'steady') return draw(seed, 'hostile', true)
  if (profile === 'linstor') return withOpening(draw(seed, 'hostile', false, linstorWorldOf), cutDuringSnapshot)
  const datastore = datastoreOf(seed)
  const schedule = draw(seed, profile, datastore !== undefined)
  if (datastore) return withDatastore(schedule, datastore)
  return seed > LAST_WITHOUT && seed % 3 === 0 ? withKindsOfVms(schedule) : schedule
}

/** Makes some VMs Manual, and some disks ReadWriteOnce. The draws have their own random stream. */
function withKindsOfVms(schedule: Schedule): Schedule {
  const { options } = schedule
  const random = randomFrom(Math.imul(options.seed, 198_491_317) + 61)
  const someVms = (): readonly number[] => Array.from({ length: options.vms }, (_, vm) => vm).filter(() => random.chance(0.5))
  return { ...schedule, options: { ...options, manualVms: someVms(), singleNodeVms: someVms() } }
}

/** @param isSteady members, versions and the two replicas of each volume stay as they are. */
function draw(seed: number, profile: Drawn, isSteady: boolean, storageOf = storageWorldOf): Schedule {
  const random = randomFrom(Math.imul(seed, 7919) + (profile === 'hostile' ? 13 : 29))
  const world = worldOf(seed, profile, random)
  const drawn = {
    ...world,
    timings: withHostDetection(seed, world.timings),
    ...(isRecommended(seed) && { isFreezeMode: true }),
    ...(isSteady ? {} : versionOf(seed)),
    ...failuresOf(seed, profile),
  }
  const rooms = ['a', 'b', 'c'].slice(0, drawn.nodesOfRooms.length)
  const nodes = rooms.flatMap((room, r) => Array.from({ length: drawn.nodesOfRooms[r] ?? 0 }, (_, i) => `${room}${i + 1}`))
  const storage = isSteady ? undefined : storageOf(seed, nodes, drawn)
  const options: WorldOptions = storage
    ? { ...drawn, storage, ...racesOf(seed), ...drbdVersionOf(seed), ...manyVolumesOf(seed, nodes, drawn, storage) }
    : drawn
  const startMs = random.between(2_000, 5_000)
  let untilMs = startMs + (profile === 'hostile' ? random.between(12_000, 50_000) : random.between(60_000, 240_000))
  // Some bugs show only after a long healthy period.
  const isCalm = profile === 'hostile' && random.chance(0.15)
  const planned: Planned[] = []
  let atMs = startMs
  while (atMs < untilMs) {
    planned.push({ atMs: Math.round(atMs), fault: faultOf(random, options, rooms, nodes, profile) })
    const isBurst = random.chance(0.5)
    if (isCalm) atMs += random.between(2_000, 14_000)
    else if (profile === 'hostile') atMs += isBurst ? random.between(0, 600) : random.between(400, 5_000)
    else atMs += isBurst ? random.between(0, 2_000) : random.between(2_000, 40_000)
  }
  const strikes: Strike[] = Array.from({ length: random.integer(0, profile === 'hostile' ? 6 : 3) }, () => {
    const [moment, times] = random.pick(moments)
    return { moment, nth: nthOf(random, times), fault: strikeOf(random, options) }
  })
  if (profile === 'hostile') untilMs = addEpisodes({ random, options, rooms, nodes, planned, strikes, startMs, untilMs })
  const ordinary = random.chance(0.5)
    ? addOrdinaryTrouble({ random, options, rooms, nodes, planned, strikes, startMs, untilMs })
    : undefined
  untilMs = ordinary?.untilMs ?? untilMs
  if (random.chance(0.2)) declareDead(random, rooms, planned, startMs, untilMs)
  if (profile === 'hostile' && random.chance(0.25)) slowApi(random, planned, startMs, untilMs)
  // In format 1 all nodes must be configured with the same timings.
  const rollOuts =
    options.newestFormat === undefined
      ? rollOutsOf(seed, nodes, options.timings, startMs, untilMs)
      : updatesOf(seed, options.newestFormat, nodes, startMs, untilMs)
  planned.push(...rollOuts)
  const isChanging = !isSteady && mayChangeMembers(seed, options)
  if (isChanging) planned.push(...memberChangesOf(seed, nodes, startMs, untilMs))
  planned.push(...storageFaultsOf(seed, nodes, options, startMs, untilMs))
  const hasSiteEvents = storage !== undefined && isFullSite(seed)
  if (hasSiteEvents) planned.push(...siteEventsOf(seed, nodes, options, startMs, untilMs))
  if (options.hasReconnectRaces === true) planned.push(...shortCutsOf(seed, nodes, startMs, untilMs))
  if (profile === 'ordinary') planned.push(...absencesOf(seed, [...rooms, ...nodes], startMs, untilMs))
  if (profile === 'ordinary') planned.push(...earlyPortsOf(seed, nodes, planned))
  planned.sort((a, b) => a.atMs - b.atMs)
  const schedule: Schedule = {
    // A schedule packs the fences of years into a minute, so the back-off would only hide what follows.
    options: hasSiteEvents ? { ...options, unfenceBackoffMs: 0 } : options,
    planned,
    strikes,
    ...(ordinary && { trouble: ordinary.trouble }),
    untilMs: Math.round(untilMs),
    ...(hasSiteEvents && { isFullSite: true }),
    finale: finaleOf(random, rooms),
    finaleHow: profile === 'hostile' && random.chance(0.6) ? 'cut' : 'power',
  }
  return withEnding(isChanging ? withCopy(seed, nodes, schedule) : schedule, rooms, nodes, isSteady)
}

/** Some sites fence a dead host before `detectNodeMs`. The draws have their own random stream. */
function withHostDetection(seed: number, timings: Timings): Timings {
  const random = randomFrom(Math.imul(seed, 314_606_869) + 89)
  if (seed <= LAST_WITHOUT || !random.chance(0.15)) return timings
  return { ...timings, detectHostMs: random.chance(0.5) ? timings.permitMs : random.integer(timings.permitMs, timings.detectNodeMs) }
}

const failuresOf = (seed: number, profile: Drawn): Pick<WorldOptions, 'commandFailureRate'> =>
  profile === 'hostile' && seed % 7 === 3 ? { commandFailureRate: 0.1 } : {}

/** A switch does not heal all links at once. Before half of the heals, the ports return one by one within 15 s. */
function earlyPortsOf(seed: number, nodes: readonly string[], planned: readonly Planned[]): readonly Planned[] {
  const random = randomFrom(Math.imul(seed, 122_949_829) + 53)
  const heals = seed <= LAST_WITHOUT ? [] : planned.filter(({ fault }) => fault.kind === 'heal' && !fault.between && random.chance(0.5))
  return heals.flatMap(({ atMs }) => {
    const ports = [...nodes, 'witness'].map((name) => ({ name, upMs: Math.max(0, atMs - random.integer(0, 15_000)) }))
    return ports.flatMap((one, index) =>
      ports
        .slice(index + 1)
        .map((other): Planned => ({ atMs: Math.max(one.upMs, other.upMs), fault: { kind: 'heal', between: [one.name, other.name] } })),
    )
  })
}

/** Adds periods of slow API writes, often around an un-fence. */
function slowApi(random: Random, planned: Planned[], startMs: number, untilMs: number): void {
  const unfences = planned.filter(({ fault }) => fault.kind === 'unfence')
  for (let left = random.integer(1, 3); left > 0; left--) {
    const fromMs =
      unfences.length > 0 && random.chance(0.6) ? random.pick(unfences).atMs - random.between(0, 2_500) : random.between(startMs, untilMs)
    planned.push(
      { atMs: Math.round(Math.max(0, fromMs)), fault: { kind: 'api', how: 'slow' } },
      { atMs: Math.round(fromMs + random.between(500, 8_000)), fault: { kind: 'api', how: 'quick' } },
    )
  }
}

function worldOf(seed: number, profile: Drawn, random: Random): WorldOptions {
  const isHostile = profile === 'hostile'
  const rooms = random.chance(0.85) ? 2 : 3
  const most = random.chance(0.15) ? 5 : 3
  return {
    seed,
    nodesOfRooms: Array.from({ length: rooms }, () => random.integer(1, rooms === 3 ? random.pick([2, 2, 3]) : most)),
    hasWitness: random.chance(0.8),
    paths: random.chance(0.7) ? 1 : 2,
    vms: 4,
    isFreezeMode: random.chance(0.4),
    ...(isHostile
      ? hostileWorld(random)
      : { timings: defaultTimings, watchdogMs: ORDINARY_WATCHDOG_MS, rebootMs: random.chance(0.05) ? [5_000, 600_000] : [5_000, 40_000] }),
    ...(random.chance(0.04) ? { watchdogMs: undefined } : {}),
    tickMs: isHostile ? 50 : 100,
    brakes: shippedBrakes,
    ...(random.chance(0.3) ? { waveSize: random.integer(1, 3) } : {}),
    preferredRoom: random.chance(0.35) ? 'b' : 'a',
    ...rejoinOf(seed, isHostile),
  }
}

/** Draws the policy for automatic returns from its own random stream. */
function rejoinOf(seed: number, isHostile: boolean): Pick<WorldOptions, 'rejoin'> {
  const random = randomFrom(Math.imul(seed, 15_485_863) + 11)
  if (random.chance(0.4)) return {}
  const rejoinAfterMs = isHostile ? random.integer(300, 4_000) : shippedRejoin.rejoinAfterMs
  return { rejoin: { ...shippedRejoin, rooms: random.chance(0.4) ? 'automatic' : 'manual', rejoinAfterMs } }
}

/** Uses tight and varying margins, so that no slack hides a mistake. */
function hostileWorld(random: Random): Pick<WorldOptions, 'timings' | 'watchdogMs' | 'rebootMs' | 'petsAPeriod' | 'areClocksAtEdge'> {
  const killMs = random.pick([500, 500, 150])
  const ioResidueMs = random.pick([400, 400, 800])
  return {
    timings: { ...hostileTimings, killMs, ioResidueMs },
    watchdogMs: random.pick([HOSTILE_WATCHDOG_MS, HOSTILE_WATCHDOG_MS, HOSTILE_WATCHDOG_MS, 700, 2_600]),
    rebootMs: [1_500, random.chance(0.15) ? 40_000 : 8_000],
    petsAPeriod: random.pick([5, 12]),
    areClocksAtEdge: true,
  }
}

/** Prefers early occurrences, which are sure to happen. */
const nthOf = (random: Random, times: number): number => 1 + Math.floor(times * random.next() ** 2)

/** A room that is lost in the end. */
const finaleOf = (random: Random, rooms: readonly string[]): string | undefined => (random.chance(0.6) ? random.pick(rooms) : undefined)

/** A room loses power, and an operator confirms it dead several times. */
function declareDead(random: Random, rooms: readonly string[], planned: Planned[], startMs: number, untilMs: number): void {
  const target = random.pick(rooms)
  let atMs = Math.round(random.between(startMs, untilMs))
  planned.push({ atMs, fault: { kind: 'power-off', target } })
  if (random.chance(0.5)) planned.push({ atMs: Math.max(0, atMs - random.integer(0, 3_000)), fault: { kind: 'witness', how: 'down' } })
  for (let left = random.integer(1, 4); left > 0; left--) {
    atMs += random.integer(300, 3_000)
    if (atMs < untilMs) planned.push({ atMs, fault: { kind: 'confirm-dead', target } })
  }
}
