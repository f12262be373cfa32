/** What follows a schedule's last fault: a slow repair, a switch restart, a recovery, or a false confirmation. */
import { type Random, randomFrom } from './random.ts'
import type { Fault, Planned, Schedule } from './schedule.ts'
import { LAST_WITHOUT } from './storage-worlds.ts'

interface Site {
  readonly random: Random
  readonly rooms: readonly string[]
  readonly nodes: readonly string[]
  /** `detectNodeMs`, to which all times are scaled. */
  readonly unitMs: number
}

const cut = (from: string, to: string): Fault => ({ kind: 'cut', from, to, isOneWay: false })

/** One fault for each pair of ports, at the time that `choose` takes from their two times. */
function portByPort(
  { random, nodes }: Site,
  [fromMs, toMs]: readonly [number, number],
  choose: (one: number, other: number) => number,
  faultOf: (one: string, other: string) => Fault,
): readonly Planned[] {
  const ports = [...nodes, 'witness', 'api'].map((name) => ({ name, atMs: Math.round(random.between(fromMs, toMs)) }))
  return ports.flatMap((one, index) =>
    ports.slice(index + 1).map((other) => ({ atMs: choose(one.atMs, other.atMs), fault: faultOf(one.name, other.name) })),
  )
}

/** Ports, services and hosts return in any order. */
function inStages(site: Site, fromMs: number): readonly Planned[] {
  const { random, nodes, unitMs } = site
  const toMs = fromMs + 0.75 * unitMs
  const services: readonly Fault[] = [
    { kind: 'witness', how: 'up' },
    { kind: 'api', how: 'up' },
    ...nodes.map((target): Fault => ({ kind: 'power-on', target })),
  ]
  return [
    ...portByPort(site, [fromMs, toMs], Math.max, (one, other) => ({ kind: 'heal', between: [one, other] })),
    ...services.map((fault) => ({ atMs: Math.round(random.between(fromMs, toMs)), fault })),
  ]
}

function extended(schedule: Schedule, { unitMs }: Site, added: readonly Planned[]): Schedule {
  const planned = [...schedule.planned, ...added].toSorted((one, other) => one.atMs - other.atMs)
  return { ...schedule, planned, untilMs: Math.max(...added.map(({ atMs }) => atMs)) + unitMs }
}

type Ending = (schedule: Schedule, site: Site) => Schedule

/** The faults stay for longer than any VM may stall. */
const slowRepair: Ending = (schedule, site) => {
  const heldMs = site.unitMs + Math.min(10 * site.unitMs, 90_000)
  return extended(schedule, site, inStages(site, schedule.untilMs + heldMs))
}

const switchRestart: Ending = (schedule, site) => {
  const { random, unitMs } = site
  const downMs = schedule.untilMs + unitMs
  return extended(schedule, site, [
    { atMs: schedule.untilMs, fault: { kind: 'heal' } },
    ...portByPort(site, [downMs, downMs + 0.1 * unitMs], Math.min, cut),
    ...inStages(site, downMs + random.between(1.5, 3) * unitMs),
  ])
}

/** A room and the witness are lost for good. An operator recovers the other room, even if that one is fenced. */
const recovery: Ending = (schedule, site) => {
  const { random, rooms, nodes, unitMs } = site
  const target = random.pick(rooms)
  const at = random.pick(nodes.filter((node) => !node.startsWith(target)))
  const lost: readonly Fault[] = [{ kind: 'power-off', target }, { kind: 'witness', how: 'down' }, { kind: 'heal' }]
  return extended(schedule, site, [
    ...lost.map((fault) => ({ atMs: schedule.untilMs, fault })),
    { atMs: Math.round(schedule.untilMs + random.between(1, 2) * unitMs), fault: { kind: 'type-confirm-dead', target, at } },
  ])
}

/** An operator in an isolated room confirms that the healthy one is dead. It replaces the other faults, because it excuses much. */
const falseConfirmation: Ending = (schedule, site) => {
  const { random, rooms, nodes, unitMs } = site
  const target = random.pick(rooms)
  const at = random.pick(nodes.filter((node) => !node.startsWith(target)))
  const typedAtMs = Math.round(random.between(2, 4) * unitMs)
  return extended({ ...schedule, planned: [], strikes: [] }, site, [
    ...[target, 'witness', 'api'].map((to) => ({ atMs: unitMs, fault: cut(at.slice(0, 1), to) })),
    { atMs: typedAtMs, fault: { kind: 'type-confirm-dead', target, at } },
    ...inStages(site, typedAtMs + random.between(0, 3) * unitMs),
  ])
}

/** The draws have their own random stream. @param isSteady such a schedule has no operator who forces an epoch. */
export function withEnding(schedule: Schedule, rooms: readonly string[], nodes: readonly string[], isSteady: boolean): Schedule {
  const { seed, timings } = schedule.options
  const random = randomFrom(Math.imul(seed, 198_491_317) + 61)
  const site = { random, rooms, nodes, unitMs: timings.detectNodeMs }
  const share = seed <= LAST_WITHOUT ? 1 : random.next()
  if (share < 0.25) return slowRepair(schedule, site)
  if (share < 0.35) return switchRestart(schedule, site)
  if (share >= 0.45 || isSteady || rooms.length > 2) return schedule
  return (share < 0.41 ? recovery : falseConfirmation)(schedule, site)
}
