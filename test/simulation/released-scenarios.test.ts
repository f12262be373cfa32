/** A released scenario file must keep passing. Most are unchanged, so scenarios.test.ts runs them. This file runs the others. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { parseScenario } from '../../src/testbed/scenario/file.ts'
import { type Scenario, scenariosOf } from '../../src/testbed/sim/run/scenarios.ts'
import { runSchedule } from './bundled.ts'

const RELEASED = new URL('../compatibility/released/', import.meta.url)

/**
 * This file expects b1 to return while its DRBD is still down. No released agent does that: the un-fence check of c864772f rejects b1 as
 * "not connected to the survivors" until 223 s. Only that release's simulator allowed it, because it skipped the storage check.
 */
const WRONG_EXPECTATIONS: Readonly<Record<string, readonly string[]>> = {
  'c864772f/scenarios/drbd-up-long-after-boot.yaml': [
    'at 210 s: fenced: none expected, b1 seen',
    'at 210 s: without a vote: b1 expected, none seen',
  ],
}

const files = readdirSync(RELEASED, { recursive: true, encoding: 'utf8' }).flatMap((path) => {
  const name = /\/scenarios\/(.+)\.yaml$/.exec(path)?.[1]
  if (name === undefined) return []
  const text = readFileSync(new URL(path, RELEASED), 'utf8')
  const current = new URL(`../scenarios/${name}/scenario.yaml`, import.meta.url)
  return existsSync(current) && readFileSync(current, 'utf8') === text ? [] : [{ path, name, text }]
})

test.each(files)('$path still holds', async ({ path, name, text }) => {
  const [{ schedule, checkpoints }] = scenariosOf(name, { ...parseScenario(text, path), name, title: name }) as [Scenario]
  const { violations, unmet } = await runSchedule(schedule, true, checkpoints)
  expect([violations, unmet]).toEqual([[], WRONG_EXPECTATIONS[path] ?? []])
})
