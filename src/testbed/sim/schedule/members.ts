/** Membership and version changes during faults: moved, replaced, removed and copied nodes, upgrades and rollbacks. */
import { randomFrom } from './random.ts'
import type { Fault, Planned, Schedule, WorldOptions } from './schedule.ts'
import { LAST_WITHOUT } from './storage-worlds.ts'

/** Seeds up to this one do not combine membership changes with drawn storage layouts. */
const LAST_STEADY_STORAGE = 801_010_000

/** Whether members may change, or be copied, beside such volumes. */
export const mayChangeMembers = (seed: number, { storage }: WorldOptions): boolean => storage === undefined || seed > LAST_STEADY_STORAGE

const BACK_MS = 100

const roomOf = (node: string): string => node.slice(0, 1)

/** A fifth of the schedules move, replace or remove a node. The draws have their own random stream. */
export function memberChangesOf(seed: number, nodes: readonly string[], fromMs: number, untilMs: number): readonly Planned[] {
  const random = randomFrom(Math.imul(seed, 122_949_823) + 43)
  if (seed <= LAST_WITHOUT || !random.chance(0.2)) return []
  const target = random.pick(nodes)
  const others = nodes.filter((node) => node !== target && roomOf(node) === roomOf(target))
  const room = random.pick(nodes.filter((node) => roomOf(node) !== roomOf(target)).map(roomOf))
  const how = random.pick(others.length > 0 ? ['moved', 'replaced', 'gone'] : ['replaced', 'gone'])
  const work: Readonly<Record<string, readonly Fault[]>> = {
    moved: [{ kind: 'move', target, room, backMs: random.integer(100, 5_000) }],
    replaced: [
      { kind: 'power-off', target },
      { kind: 'disk', target, how: 'dead' },
      { kind: 'power-on', target },
    ],
    gone: [{ kind: 'power-off', target }],
  }
  const steps: readonly Fault[] = [
    { kind: 'maintenance', target, isOn: true },
    ...(work[how] ?? []),
    ...(how === 'gone' ? [] : [{ kind: 'maintenance', target, isOn: false } as const]),
  ]
  let atMs = random.between(fromMs, (fromMs + untilMs) / 2)
  return steps.map((fault) => {
    atMs += random.between(50, 5_000)
    return { atMs: Math.round(atMs), fault }
  })
}

/** A tenth of the schedules start in format 1, and another in format 3. Both are then upgraded by one format. */
export function versionOf(seed: number): Pick<WorldOptions, 'newestFormat'> {
  if (seed <= LAST_WITHOUT) return {}
  const random = randomFrom(Math.imul(seed, 141_650_939) + 47)
  if (random.chance(0.1)) return { newestFormat: 1 }
  return random.chance(0.1) ? { newestFormat: 3 } : {}
}

/** Upgrades node by node, with some rollbacks and with requests to raise the format. */
export function updatesOf(seed: number, format: number, nodes: readonly string[], fromMs: number, untilMs: number): readonly Planned[] {
  const random = randomFrom(Math.imul(seed, 86_028_121) + 37)
  const install = (target: string, newestFormat: number, atMs: number): Planned => ({
    atMs: Math.round(atMs),
    fault: { kind: 'install', target, newestFormat, backMs: BACK_MS },
  })
  const startMs = random.between(fromMs, (fromMs + untilMs) / 2)
  const planned = nodes.map((target, index) => install(target, format + 1, startMs + index * random.between(50, 1_500)))
  for (let left = random.integer(0, 2); left > 0; left--)
    planned.push(install(random.pick(nodes), format, random.between(startMs, untilMs)))
  for (let left = random.integer(1, 4); left > 0; left--)
    planned.push({ atMs: Math.round(random.between(startMs, untilMs)), fault: { kind: 'raise-format' } })
  return planned
}

const COPIED_AT_MS = 2_500
/** The time to detect the copy and for an operator to remove it. */
const COPIED_FOR_MS = 9_000

/**
 * Some schedules begin with a copied state directory. Other faults wait until it is removed, because an unheard copy cannot be detected
 * (docs/protocol/corner-cases.md).
 */
export function withCopy(seed: number, nodes: readonly string[], schedule: Schedule): Schedule {
  const random = randomFrom(Math.imul(seed, 104_395_301) + 41)
  const inLargeRooms = nodes.filter((node) => nodes.filter((other) => roomOf(other) === roomOf(node)).length >= 3)
  if (seed <= LAST_WITHOUT || inLargeRooms.length === 0 || !random.chance(0.1)) return schedule
  const target = random.pick(inLargeRooms)
  const at = random.pick(nodes.filter((node) => roomOf(node) !== roomOf(target)))
  const overMs = COPIED_AT_MS + COPIED_FOR_MS + 1_000
  const copied: readonly Planned[] = [
    { atMs: COPIED_AT_MS, fault: { kind: 'leave', target, backMs: 500 } },
    { atMs: COPIED_AT_MS + random.integer(100, 1_000), fault: { kind: 'copy', target, at, forMs: COPIED_FOR_MS } },
    { atMs: overMs, fault: { kind: 'disk', target, how: 'dead' } },
  ]
  return {
    ...schedule,
    planned: [...copied, ...schedule.planned.filter(({ atMs }) => atMs > overMs)],
    strikes: schedule.strikes.map((strike) => ({ ...strike, fromMs: Math.max(strike.fromMs ?? 0, overMs) })),
    untilMs: Math.max(schedule.untilMs, overMs + 5_000),
  }
}
