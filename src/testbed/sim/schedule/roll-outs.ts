/** Rollouts of new timings and addresses during faults. */
import type { Timings } from '../../../consensus/protocol/timings.ts'
import { randomFrom } from './random.ts'
import type { Planned } from './schedule.ts'

/** Seeds up to this one stay unchanged, because mutations refer to them. */
const LAST_WITHOUT = 2_000
const BACK_MS = 100

/** Applies to a fifth of the schedules, with its own random stream. */
export function rollOutsOf(seed: number, nodes: readonly string[], timings: Timings, fromMs: number, untilMs: number): readonly Planned[] {
  const random = randomFrom(Math.imul(seed, 32_452_843) + 17)
  if (seed <= LAST_WITHOUT || !random.chance(0.2)) return []
  const planned: Planned[] = []
  for (let left = random.integer(1, 3); left > 0; left--) {
    const wanted = {
      permitMs: timings.permitMs * random.pick([0.8, 1, 1.5, 3]),
      killMs: timings.killMs * random.pick([1, 2]),
      apiCallMs: timings.apiCallMs * random.pick([0.5, 1]),
    }
    const isWhole = random.chance(0.8)
    let atMs = random.between(fromMs, untilMs)
    for (const target of nodes) {
      atMs += random.between(50, 400)
      if (isWhole || random.chance(0.5))
        planned.push({ atMs: Math.round(atMs), fault: { kind: 'install', target, timings: wanted, backMs: BACK_MS } })
    }
  }
  for (let left = random.integer(0, 3); left > 0; left--)
    planned.push({
      atMs: Math.round(random.between(fromMs, untilMs)),
      fault: { kind: 'renumber', target: random.pick(nodes), backMs: BACK_MS },
    })
  return planned.filter(({ atMs }) => atMs < untilMs)
}
