/** The agent gives each planner what it asks for: a field that is always the same there was forgotten (CONTRIBUTING.md, "Conventions"). */
import { expect, test } from 'vitest'
import { modulesIn, textOf } from './files.ts'
import { constantInputs, plannerInputs } from './planner-inputs.ts'

const textsIn = (folder: string): readonly string[] =>
  modulesIn(folder)
    .filter((file) => !file.endsWith('.test.ts'))
    .map(textOf)
const inputs = plannerInputs([...textsIn('src/storage/drbd'), ...textsIn('src/failover/plan')])

test('no input of a planner has one single constant caller in the agent', () => {
  expect(inputs.map(({ type }) => type)).toEqual(
    expect.arrayContaining(['SurvivorView', 'ConnectionView', 'FreezeJudgementInput', 'PlanInput']),
  )
  expect(constantInputs(inputs, textsIn('src/agent'))).toEqual([])
})

test('one that was forgotten is found', () => {
  const found = plannerInputs([
    'export function planIt(view: OneView): void {}\nexport interface OneView {\n  readonly good: Set<string>\n  readonly name: string\n}\n',
  ])
  const shell = (value: string) => [`const view = {\n    good: ${value},\n    name,\n}`]
  expect(constantInputs(found, shell('new Set()'))).toEqual(['OneView.good'])
  expect(constantInputs(found, shell('goodOnes(facts)'))).toEqual([])
  expect(constantInputs(found, [...shell('new Set()'), ...shell('goodOnes(facts)')])).toEqual([])
})
