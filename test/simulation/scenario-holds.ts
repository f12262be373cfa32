import { expect } from 'vitest'
import type { Scenario } from '../../src/testbed/sim/run/scenarios.ts'
import { runSchedule } from './bundled.ts'

/** @returns the scenario's log */
export async function expectToHold({ schedule, checkpoints }: Scenario): Promise<string> {
  const { violations, unmet, log } = await runSchedule(schedule, true, checkpoints)
  expect([...unmet, ...violations.map(({ property, text }) => `${property}: ${text}`)]).toEqual([])
  return `${log.join('\n')}\n`
}
