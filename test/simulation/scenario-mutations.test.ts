/** Each of these rules has a scenario that fails without it. scenarios.test.ts shows that the scenario holds with the shipped code. */
import { expect, it } from 'vitest'
import { findScenario } from '../../src/testbed/sim/run/scenarios.ts'
import { buildMutant, withoutInvariants } from './mutant.ts'
import { scenarioMutations } from './scenario-mutations.ts'

it.each(scenarioMutations)('$scenario fails if $name', { tags: 'extended' }, async ({ edits, scenario, isFreezeMode }) => {
  const mutant = await buildMutant([...edits, ...withoutInvariants])
  const variants = findScenario(scenario).filter((one) => isFreezeMode === undefined || one.isFreezeMode === isFreezeMode)
  for (const { schedule, checkpoints } of variants) {
    const { violations, unmet } = await mutant.runSchedule(schedule, false, checkpoints)
    if (unmet.length + violations.length > 0) return
  }
  expect.fail('the mutation survived')
})
