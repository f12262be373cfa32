/**
 * Each scenario holds in its first storage mode, and gives exactly its `log.expect`, in virtual time. After an intended change, write the
 * logs again with `UPDATE_SCENARIOS=1`, and read the diff.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { scenarioNames } from '../../src/testbed/scenario/file.ts'
import { findScenario, type Scenario } from '../../src/testbed/sim/run/scenarios.ts'
import { expectToHold } from './scenario-holds.ts'

const isUpdating = process.env['UPDATE_SCENARIOS'] === '1' && process.env['CI'] !== 'true'
const names = scenarioNames().filter((_, index) => index % 2 === Number(process.env['SCENARIO_HALF']))

describe('scenario', () => {
  it.each(names)('%s holds', async (name) => {
    const [scenario] = findScenario(name)
    const log = await expectToHold(scenario as Scenario)
    const expected = new URL(`../scenarios/${name}/log.expect`, import.meta.url)
    if (isUpdating) writeFileSync(expected, log)
    expect(existsSync(expected), `${name} has no log.expect: UPDATE_SCENARIOS=1 writes it`).toBe(true)
    expect(log).toBe(readFileSync(expected, 'utf8'))
  })

  it.each(names)('%s describes its failure, its expected outcome and its source', (name) => {
    const page = readFileSync(new URL(`../scenarios/${name}/README.md`, import.meta.url), 'utf8')
    expect(page).toMatch(/\*\*Must happen\*\*: [^]*\*\*Re-enacts\*\*: /)
  })
})
