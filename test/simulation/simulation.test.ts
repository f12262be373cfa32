/** The simulation in CI: the same seed twice, the report of a failure, and a short sweep (docs/develop/simulation.md). */
import { describe, expect, it } from 'vitest'
import { timelineOf } from '../../src/testbed/sim/sweep/explain.ts'
import { generate } from '../../src/testbed/sim/schedule/generate.ts'
import type { Schedule } from '../../src/testbed/sim/schedule/schedule.ts'
import { buildMutant, firstFailure } from './mutant.ts'
import { editsOf } from './mutations.ts'
import { runSchedule, sweep } from './bundled.ts'

/** Always the same schedules. `npm run simulate` draws new ones. */
const FIRST_SEED = 9_999_999
const SEEDS = { hostile: 100, ordinary: 30 } as const

describe('a simulated schedule', () => {
  it.each([1, 4, 13, 154, 1004, 2813])('gives the same log when seed %i is run twice', async (seed) => {
    for (const profile of ['hostile', 'ordinary'] as const) {
      const once = await runSchedule(generate(seed, profile), true)
      const second = await runSchedule(generate(seed, profile), true)
      expect(once.log.length).toBeGreaterThan(10)
      expect(second.log).toEqual(once.log)
      expect(second.violations).toEqual(once.violations)
    }
  })

  it('is the same with and without its log', async () => {
    for (const seed of [7, 8, 9]) {
      const quiet = await runSchedule(generate(seed, 'hostile'))
      const traced = await runSchedule(generate(seed, 'hostile'), true)
      expect([...quiet.counts]).toEqual([...traced.counts])
      expect(quiet.virtualMs).toBe(traced.virtualMs)
    }
  })

  it('counts planned and adversarial faults, but not the operator’s actions after the repair', async () => {
    for (let seed = 1; seed <= 20; seed++) {
      const schedule = generate(seed, 'hostile')
      const faults = [...(await runSchedule(schedule)).counts].filter(([what]) => what.startsWith('fault ') && what !== 'fault repair')
      const planned = schedule.planned.length
      const total = faults.reduce((sum, [, times]) => sum + times, 0)
      expect(total, `seed ${seed}`).toBeGreaterThanOrEqual(planned)
      expect(total, `seed ${seed}`).toBeLessThanOrEqual(planned + schedule.strikes.length)
    }
  })

  it('is shrunk when it fails, and reports its seed, commit, command, faults and outcome', async () => {
    const mutant = await buildMutant(editsOf('a node is declared out of service before the proof'))
    const caught = await firstFailure(
      mutant,
      'hostile',
      Array.from({ length: 400 }, (_, i) => i + 8).filter((one) => generate(one, 'hostile').planned.length > 8),
    )
    expect(caught).toBeDefined()
    if (!caught) return
    const { seed, property, text } = caught
    const schedule = generate(seed, 'hostile')
    const small = await mutant.shrink(schedule, property)
    const size = ({ planned, strikes }: Schedule): number => planned.length + strikes.length
    expect(size(schedule)).toBeGreaterThan(8)
    expect(size(small)).toBeLessThanOrEqual(4)
    expect((await mutant.runSchedule(small)).violations.map((violation) => violation.property)).toContain(property)
    // Each fault that is left is needed, and the shipped code survives them.
    for (const left of small.planned) {
      const without = { ...small, planned: small.planned.filter((one) => one !== left) }
      expect((await mutant.runSchedule(without)).violations.map((violation) => violation.property)).not.toContain(property)
    }
    expect((await runSchedule(small)).violations).toEqual([])

    const [failed, replay, shrunk, ...rest] = await mutant.explain('hostile', { seed, property, text }, 'c0ffee')
    expect(failed).toBe(`FAILED seed ${seed} (${property}): ${text}`)
    expect(replay).toBe(`  commit c0ffee; replay: npm run simulate -- --profile hostile --seed ${seed} --trace`)
    expect(shrunk).toMatch(new RegExp(`shrunk to ${small.planned.length} faults and ${small.strikes.length} strikes, rooms of `))
    const then = rest.indexOf('  and what happens then, up to the violation:')
    expect(rest.slice(0, then)).toEqual(timelineOf(small).map((line) => `    ${line}`))
    const story = rest.slice(then + 1)
    expect(story.at(-1)).toMatch(new RegExp(`^ +\\d+\\.\\d{3} VIOLATION ${property}: `))
    expect(story.join('\n')).toContain('fence')
    const times = story.map((line) => Number(line.trim().split(' ')[0]))
    expect(times).toEqual(times.toSorted((a, b) => a - b))
  })
})

describe('a short sweep', () => {
  it.each(['hostile', 'ordinary'] as const)('of %s schedules violates no property', async (profile) => {
    const { failures, seeds } = await sweep(profile, FIRST_SEED, SEEDS[profile])
    expect(seeds).toBe(SEEDS[profile])
    const shown = failures.map(
      ({ seed, property, text }) => `npm run simulate -- --profile ${profile} --seed ${seed} --trace: ${property}: ${text}`,
    )
    expect(shown).toEqual([])
  })
})
