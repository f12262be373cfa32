/** The simulation is able to fail: each rule that is taken out of the decision code is missed by a property, within the seeds that the list says. */
import { afterAll, describe, expect, it } from 'vitest'
import { generate } from '../../src/testbed/sim/schedule/generate.ts'
import type { Property } from '../../src/testbed/sim/world/observations.ts'
import { runSchedule } from './bundled.ts'
import { directed } from './directed.ts'
import { buildMutant, type Caught, catchReordered, firstFailure, withoutInvariants } from './mutant.ts'
import { mutations } from './mutations.ts'

/** `SEARCH_SEEDS=600`: which seed, from the first on, catches each mutation? Instead of from the one that is known. */
const searchSeeds = Number(process.env['SEARCH_SEEDS'] ?? 0)
/** A protocol that was changed on purpose may need another seed than the one that is known, but not many more. */
const MORE = 300
const ORDERS = 40
const seedsFrom = (from: number, count: number): readonly number[] => Array.from({ length: count }, (_, i) => from + i)

describe('ordinary hostile schedules', () => {
  const found: { readonly name: string; readonly caught: Caught | undefined }[] = []

  it('are tested against uniquely named mutations', () => {
    expect(new Set(mutations.map(({ name }) => name)).size).toBe(mutations.length)
  })

  it('can violate every property except lost-write, which another one precedes', () => {
    const byProperty: Readonly<Record<Property, boolean>> = {
      'P1 single writer': true,
      'P2 single survivor': true,
      'P3 no self-made outage': true,
      'P4 no stale start': true,
      'P5 nothing forgotten': true,
      'P6 it ends': true,
      'P7 no stall': true,
      // Whoever misses an erased write was seen to start without it before (docs/develop/simulation.md, "Able to fail").
      'lost-write': false,
      'reboot with permit': true,
      'killed unfenced': true,
      invariant: true,
    }
    const expected = Object.entries(byProperty).flatMap(([property, isFirst]) => (isFirst ? [property] : []))
    expect([...new Set(mutations.map(({ caughtBy }) => caughtBy))].toSorted()).toEqual(expected.toSorted())
  })

  it('leave a mutation out only if it has a directed schedule', () => {
    const rare = mutations.filter(({ firstSeed }) => firstSeed === undefined)
    expect(rare.filter(({ edits }) => !directed.some((one) => one.edits === edits)).map(({ name }) => name)).toEqual([])
  })

  it.each(mutations.filter((one) => searchSeeds > 0 || one.firstSeed !== undefined))(
    'catch: $name',
    { tags: 'extended', timeout: searchSeeds > 0 ? 1_200_000 : 120_000 },
    async ({ name, edits, caughtBy, firstSeed = 1 }) => {
      const mutant = await buildMutant(caughtBy === 'invariant' ? edits : [...edits, ...withoutInvariants])
      const seeds = searchSeeds > 0 ? seedsFrom(1, searchSeeds) : seedsFrom(1, MORE)
      const caught =
        (await catchReordered(mutant, firstSeed, caughtBy, searchSeeds > 0 ? 0 : ORDERS)) ?? (await firstFailure(mutant, 'hostile', seeds))
      found.push({ name, caught })
      expect(caught, `the mutation survived ${seeds.length} seeds`).toBeDefined()
      expect(caught?.property).toBe(caughtBy)
    },
  )

  it('violate no property with the shipped code, on the seeds that catch the mutations', async () => {
    for (const seed of new Set(mutations.flatMap(({ firstSeed }) => firstSeed ?? [])))
      expect((await runSchedule(generate(seed, 'hostile'))).violations, `seed ${seed}`).toEqual([])
  })

  afterAll(() => {
    const lines = found.map(({ name, caught }) =>
      caught ? `${caught.seed.toString().padStart(5)}  ${caught.property.padEnd(22)}  ${name}` : `    -  survived                ${name}`,
    )
    console.log(['hostile seed, property that is violated, rule that is missing:', ...lines].join('\n'))
  })
})
