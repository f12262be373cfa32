/** Each directed schedule tests one rule. The shipped code passes it, and a mutant without the rule fails. */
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

  it.each(directed)('violates no property with the shipped code: $name', async ({ schedule, firstSeed = 1 }) => {
    expect((await runSchedule(schedule(firstSeed))).violations).toEqual([])
  })

  it.each(directed)('catches: $name', { tags: 'extended' }, async ({ edits, caughtBy, schedule, firstSeed = 1, seeds = SEEDS }) => {
    const mutant = await buildMutant([...edits, ...withoutInvariants])
    for (let seed = firstSeed; seed < firstSeed + seeds; seed++) {
      expect((await runSchedule(schedule(seed))).violations, `seed ${seed} of the shipped code`).toEqual([])
      if ((await mutant.runSchedule(schedule(seed))).violations[0]?.property === caughtBy) return
    }
    expect.fail('the mutation survived')
  })
})
