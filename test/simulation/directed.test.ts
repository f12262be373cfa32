/** A schedule written for one rule each, whether ordinary ones find it too or not: the shipped code survives the schedule that was written for each, and without the rule it does not. */
import { describe, expect, it } from 'vitest'
import { directed } from './directed.ts'
import { buildMutant, withoutInvariants } from './mutant.ts'
import { runSchedule } from './bundled.ts'

/** Orders of the same faults. The search ends at the first one that catches the mutation. */
const SEEDS = 40

describe('a directed schedule', () => {
  it('exists exactly once for each mutation', () => {
    const names = directed.map(({ name }) => name)
    expect(new Set(names).size).toBe(names.length)
  })

  it.each(directed)('catches: $name', async ({ edits, caughtBy, schedule, firstSeed = 1, seeds = SEEDS }) => {
    const mutant = await buildMutant([...edits, ...withoutInvariants])
    for (let seed = firstSeed; seed < firstSeed + seeds; seed++) {
      expect((await runSchedule(schedule(seed))).violations, `seed ${seed} of the shipped code`).toEqual([])
      if ((await mutant.runSchedule(schedule(seed))).violations[0]?.property === caughtBy) return
    }
    expect.fail('the mutation survived')
  })
})
