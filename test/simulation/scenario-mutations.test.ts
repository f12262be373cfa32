/** Rules of an ordinary year, each proved by the scenario that needs it: that the shipped code runs it well is `scenarios.test.ts`. */
import { expect, it } from 'vitest'
import { findScenario } from '../../src/testbed/sim/run/scenarios.ts'
import { buildMutant, withoutInvariants } from './mutant.ts'
import { scenarioMutations } from './scenario-mutations.ts'

it.each(scenarioMutations)('$scenario fails if $name', async ({ edits, scenario, isFreezeMode }) => {
  const mutant = await buildMutant([...edits, ...withoutInvariants])
  const variants = findScenario(scenario).filter((one) => isFreezeMode === undefined || one.isFreezeMode === isFreezeMode)
  const wrongs: string[] = []
  for (const { schedule, checkpoints } of variants) {
    const { violations, unmet } = await mutant.runSchedule(schedule, false, checkpoints)
    wrongs.push(...unmet, ...violations.map(({ text }) => text))
  }
  expect(wrongs).not.toEqual([])
})
