/** Generated schedules reach the grace period and the snapshot pause, so an error in either fails a small sweep. */
import { expect, it } from 'vitest'
import { generate } from '../../src/testbed/sim/schedule/generate.ts'
import { runSchedule } from './bundled.ts'
import { guardMutations } from './guard-mutations.ts'
import { buildMutant, firstFailure } from './mutant.ts'
import { scenarioMutations } from './scenario-mutations.ts'

const seeds = Array.from({ length: 40 }, (_, index) => 68_000_001 + index)

it.each([
  ['array', 'a site in freeze mode gets only the short grace period', 'killed unfenced'],
  ['linstor', 'the guard does not pause the pod of a thawed volume', 'P1 single writer'],
] as const)('a sweep of the %s profile fails if %s', { tags: 'extended' }, async (profile, name, property) => {
  const edits = [...guardMutations, ...scenarioMutations].flatMap((one) => (one.name === name ? one.edits : []))
  const caught = await firstFailure(await buildMutant(edits), profile, seeds)
  expect(caught?.property).toBe(property)
  expect((await runSchedule(generate(caught?.seed ?? 0, profile))).violations).toEqual([])
})
