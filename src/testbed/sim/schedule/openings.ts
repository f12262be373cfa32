/** What precedes a schedule's first fault. Some rules apply only to a healthy site, and the other faults come too soon and too often for those. */
import { type Random, randomFrom } from './random.ts'
import type { Planned, Schedule } from './schedule.ts'
import { LAST_WITHOUT } from './storage-worlds.ts'

/** By then, replicas are confirmed and grace periods are granted. */
const HEALTHY_MS = 8_000
const SHARE = 0.3

/** The times of its faults count from its beginning, and it ends with a heal after `forMs`. */
type Opening = (
  schedule: Schedule,
  rooms: readonly string[],
  random: Random,
) => { readonly faults: readonly Planned[]; readonly forMs: number }

const cutApart = (sites: readonly string[], atMs: number): readonly Planned[] =>
  sites.flatMap((from, index) => sites.slice(index + 1).map((to) => ({ atMs, fault: { kind: 'cut', from, to, isOneWay: false } })))

/** No node reaches another one for most of the grace period, so none may be reset for its open volumes. */
export const outageWithinGrace: Opening = ({ options: { array, timings } }, rooms, random) => ({
  faults: [...cutApart([...rooms, 'witness', 'api'], 0), ...rooms.flatMap((room) => cutApart([room, room], 0))],
  forMs: Math.round(random.between(0.7, 1) * (array?.longGraceMs ?? timings.unmountGraceMs)),
})

/** The rooms lose their link during a snapshot, whose end thaws the frozen writers. */
export const cutDuringSnapshot: Opening = ({ options: { timings } }, rooms, random) => {
  // Without a permit, the writers are paused anyway.
  const forMs = Math.round(random.between(0.4, 0.9) * timings.permitMs)
  const snapshots = rooms.map((target): Planned => ({ atMs: 0, fault: { kind: 'storage', target, how: 'snapshot', forMs } }))
  return { faults: [...snapshots, ...cutApart(rooms, random.integer(1, 200))], forMs: 3 * timings.detectNodeMs }
}

/** Gives some schedules the opening. The draws have their own random stream. */
export function withOpening(schedule: Schedule, opening: Opening): Schedule {
  const { seed, nodesOfRooms } = schedule.options
  const random = randomFrom(Math.imul(seed, 373_587_883) + 101)
  if (seed <= LAST_WITHOUT || !random.chance(SHARE)) return schedule
  const { faults, forMs } = opening(schedule, ['a', 'b', 'c'].slice(0, nodesOfRooms.length), random)
  const after = (delayMs: number, planned: readonly Planned[]) => planned.map(({ atMs, fault }) => ({ atMs: delayMs + atMs, fault }))
  const endMs = HEALTHY_MS + forMs
  return {
    ...schedule,
    planned: [...after(HEALTHY_MS, faults), { atMs: endMs, fault: { kind: 'heal' } }, ...after(endMs, schedule.planned)],
    untilMs: endMs + schedule.untilMs,
  }
}
