/** Most scenarios must hold both with and without freeze mode. scenarios.test.ts runs the first of the two. */
import { test } from 'vitest'
import { scenarioNames } from '../../src/testbed/scenario/file.ts'
import { findScenario } from '../../src/testbed/sim/run/scenarios.ts'
import { expectToHold } from './scenario-holds.ts'

const others = scenarioNames().flatMap((name) =>
  findScenario(name)
    .slice(1)
    .map((scenario) => ({ name, scenario })),
)

test.each(others)('$name holds in the other storage mode', async ({ scenario }) => void (await expectToHold(scenario)))
