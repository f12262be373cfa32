/**
 * Each scenario holds in both storage modes, and gives exactly its `log.expect` in the first of them, in virtual time. To write the logs anew after a
 * change that is meant: `UPDATE_SCENARIOS=1`, and read the diff.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { scenarioNames } from '../../src/testbed/scenario/file.ts'
import { findScenario, type Scenario } from '../../src/testbed/sim/run/scenarios.ts'
import { runSchedule } from './bundled.ts'

const isUpdating = process.env['UPDATE_SCENARIOS'] === '1' && process.env['CI'] !== 'true'

const variants = scenarioNames().flatMap((name) =>
  findScenario(name).map((scenario, i) => ({
    name,
    mode: scenario.isFreezeMode ? 'in freeze mode' : 'without freeze mode',
    scenario,
    hasLog: i === 0,
  })),
)

const wrongsOf = async ({ schedule, checkpoints }: Scenario): Promise<{ readonly wrongs: readonly string[]; readonly log: string }> => {
  const { violations, unmet, log } = await runSchedule(schedule, true, checkpoints)
  return { wrongs: [...unmet, ...violations.map(({ property, text }) => `${property}: ${text}`)], log: `${log.join('\n')}\n` }
}

describe('scenario', () => {
  it.each(variants)('$name holds $mode', async ({ name, scenario, hasLog }) => {
    const { wrongs, log } = await wrongsOf(scenario)
    expect(wrongs).toEqual([])
    if (!hasLog) return
    const expected = new URL(`../scenarios/${name}/log.expect`, import.meta.url)
    if (isUpdating) writeFileSync(expected, log)
    expect(existsSync(expected), `${name} has no log.expect: UPDATE_SCENARIOS=1 writes it`).toBe(true)
    expect(log).toBe(readFileSync(expected, 'utf8'))
  })

  it.each(scenarioNames())('%s says what happens, what must happen and where it is from', (name) => {
    const page = readFileSync(new URL(`../scenarios/${name}/README.md`, import.meta.url), 'utf8')
    expect(page).toMatch(/\*\*Must happen\*\*: [^]*\*\*Re-enacts\*\*: /)
  })
})
