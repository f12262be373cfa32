/** Schedules with a datastore instance in each of two rooms. */
import { type Random, randomFrom } from './random.ts'
import type { DatastoreWorld, Planned, Schedule } from './schedule.ts'
import { LAST_WITHOUT } from './storage-worlds.ts'

const SHARE = 0.12

/** Seeds up to this one have no release of the primary. */
const LAST_UNRELEASED = 850_299_999

/** Uses its own random stream, so other schedules stay unchanged. */
export function datastoreOf(seed: number): DatastoreWorld | undefined {
  const random = randomFrom(Math.imul(seed, 15_487_469) + 53)
  if (seed <= LAST_WITHOUT || !random.chance(SHARE)) return undefined
  const nodes = random.chance(0.5) ? (['a1', 'b1'] as const) : (['b1', 'a1'] as const)
  const isSynchronous = random.chance(0.75)
  return { nodes, isSynchronous, ...(!isSynchronous && random.chance(0.6) && { mayGiveUpMs: random.integer(1_000, 10_000) }) }
}

/** The release ends before the finale, which needs an automatic takeover. */
const release = ({ nodes }: DatastoreWorld, random: Random, untilMs: number): Planned => {
  const atMs = Math.round(random.between(2_000, untilMs / 2))
  return { atMs, fault: { kind: 'release-datastore', target: random.pick(nodes), forMs: random.integer(500, untilMs / 3) } }
}

/** Adds restarts of instances. With asynchronous replication, the loss of a room needs an operator. */
export function withDatastore(schedule: Schedule, datastore: DatastoreWorld): Schedule {
  const { options, planned, untilMs, finale } = schedule
  const random = randomFrom(Math.imul(options.seed, 32_452_843) + 59)
  const ends = Array.from(
    { length: random.integer(0, 3) },
    (): Planned => ({
      atMs: Math.round(random.between(2_000, untilMs)),
      fault: { kind: 'datastore', target: random.pick(datastore.nodes), forMs: random.integer(200, 8_000) },
    }),
  )
  const releases =
    options.seed > LAST_UNRELEASED && datastore.isSynchronous && random.chance(0.3) ? [release(datastore, random, untilMs)] : []
  return {
    ...schedule,
    options: { ...options, datastore },
    planned: [...planned, ...ends, ...releases].toSorted((a, b) => a.atMs - b.atMs),
    finale: datastore.isSynchronous ? finale : undefined,
  }
}
