/** Ordinary trouble that must stop no healthy node: agents that exit and do not return, and saves of 0.01 to 5 s. It has a random stream of its own. */
import { randomFrom } from './random.ts'
import type { Planned } from './schedule.ts'

/** Longer than any schedule. The repair starts the agent again. */
const FOR_GOOD_MS = 1e8

/** @param places rooms and nodes */
export function absencesOf(seed: number, places: readonly string[], startMs: number, untilMs: number): readonly Planned[] {
  const random = randomFrom(Math.imul(seed, 49_979_687) + 31)
  const early = (): number => Math.round(startMs + (untilMs - startMs) * random.next() ** 2)
  const planned: Planned[] = []
  if (random.chance(0.35)) {
    const [atMs, target] = [early(), random.pick(places)]
    planned.push({ atMs, fault: { kind: 'leave', target, backMs: FOR_GOOD_MS } })
    if (random.chance(0.3)) planned.push({ atMs: atMs + random.integer(2_000, 60_000), fault: { kind: 'inert', target } })
  }
  if (random.chance(0.5))
    planned.push({
      atMs: early(),
      fault: { kind: 'slow-saves', target: random.pick([...places, 'witness']), saveMs: random.integer(10, 5_000) },
    })
  return planned
}
