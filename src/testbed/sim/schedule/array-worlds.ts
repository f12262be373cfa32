/** Adds an array, faulty hosts and, to a third of the schedules, an upgrade from format 2. The draws have their own random stream. */
import { randomFrom } from './random.ts'
import type { Fault, Planned, Schedule } from './schedule.ts'

export function withArray(schedule: Schedule): Schedule {
  const { options, untilMs } = schedule
  const random = randomFrom(Math.imul(options.seed, 160_481_183) + 59)
  const nodes = options.nodesOfRooms.flatMap((count, room) =>
    Array.from({ length: count }, (_, index) => `${'abc'[room] ?? ''}${index + 1}`),
  )
  const planned: Planned[] = [...schedule.planned]
  const add = (fault: Fault, latestMs = untilMs): void => void planned.push({ atMs: random.integer(2_000, latestMs), fault })
  for (let left = random.integer(0, 4); left > 0; left--) {
    const how = random.pick(['lose-array', 'lose-array', 'suspend', 'soft-reboot'] as const)
    add({ kind: 'host', target: random.pick(nodes), how, forMs: random.integer(300, how === 'soft-reboot' ? 3_000 : 15_000) })
  }
  const isMixed = random.chance(1 / 3)
  if (isMixed) {
    for (const target of nodes) add({ kind: 'install', target, newestFormat: 3, backMs: 100 }, Math.round(untilMs * 0.7))
    if (random.chance(0.3)) add({ kind: 'install', target: random.pick(nodes), newestFormat: 2, backMs: 100 })
    for (let left = 3; left > 0; left--) add({ kind: 'raise-format' })
  }
  // Released agents do not check their watchdogs.
  const fault = isMixed || random.chance(0.5) ? undefined : random.pick(['late', 'dead'] as const)
  const array = {
    homes: Array.from({ length: random.integer(2, 4) }, () => random.pick(nodes)),
    ...(options.isFreezeMode && { longGraceMs: 2 * options.timings.unmountGraceMs }),
    ...(fault && { watchdogs: { [random.pick(nodes)]: fault } }),
  }
  return {
    ...schedule,
    options: { ...options, array, ...(isMixed && { newestFormat: 2 }) },
    planned: planned.toSorted((one, other) => one.atMs - other.atMs),
    // The loss of a node without a watchdog waits for an operator.
    finale: fault === 'dead' ? undefined : schedule.finale,
  }
}
