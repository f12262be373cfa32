/**
 * The simulator gives the planners of storage all that the agent gives them: an input that never changed there would leave a rule untried, however many
 * schedules run. That the agent itself forgets none is `test/conventions/planner-inputs.test.ts`.
 */
import { expect, it } from 'vitest'
import { scenarioNames } from '../../src/testbed/scenario/file.ts'
import { findScenario } from '../../src/testbed/sim/run/scenarios.ts'
import { generate } from '../../src/testbed/sim/schedule/generate.ts'
import { type Edit, edit } from '../support/mutation.ts'
import { buildMutant } from './mutant.ts'

/** Planners with what they are given, as `note` hears it at their first line. */
const planners = [
  ['storage/drbd/survivor.ts', 'export function planSurvivor(view: SurvivorView): NextStep {\n', 'SurvivorView'],
  ['storage/drbd/loser.ts', 'export function planLoser(view: ConnectionView): NextStep<Demotion | ConnectionCommand> {\n', 'SurvivorView'],
  [
    'storage/drbd/leaving.ts',
    'export function planStayer({ resource, self, leaving, isTaken }: StayerView): NextStep | undefined {\n',
    'StayerView',
  ],
  [
    'storage/drbd/freeze-mode.ts',
    'export function judgeFreezeMode({ resource, shown, ownRoom, peerRoom, usermodeHelper }: FreezeJudgementInput): FreezeJudgement {\n',
    'FreezeJudgementInput',
  ],
] as const

const heard: readonly Edit[] = planners.map(([file, line, type]) =>
  edit(file, line, `${line}  ;(globalThis as any).notePlannerInput('${type}', arguments[0])\n`),
)

const textOf = (value: unknown): string =>
  JSON.stringify(value, (_, part: unknown) => (part instanceof Map || part instanceof Set ? [...part] : part)) ?? 'undefined'

const SEEDS = 20

it('every input of the planners of storage changes in the virtual world', async () => {
  const first = new Map<string, string>()
  const changing = new Set<string>()
  const note = (type: string, input: object): void => {
    for (const [field, value] of Object.entries(input)) {
      const name = `${type}.${field}`
      if (changing.has(name)) continue
      const text = typeof value === 'function' ? '' : textOf(value)
      if (typeof value === 'function' || (first.get(name) ?? text) !== text) changing.add(name)
      else first.set(name, text)
    }
  }
  Object.assign(globalThis, { notePlannerInput: note })
  const simulator = await buildMutant(heard)
  const scenarios = scenarioNames().flatMap(findScenario)
  for (const { schedule } of scenarios) if (schedule.options.storage) simulator.runSchedule(schedule)
  for (let seed = 14_000, left = SEEDS; left > 0; seed++) {
    const schedule = generate(seed, 'hostile')
    // The last schedule has a node with DRBD's helper, which few have.
    if (!schedule.options.storage || (left === 1 && !schedule.options.storage.withHelper)) continue
    simulator.runSchedule(schedule)
    left--
  }
  expect(first.size).toBeGreaterThan(20)
  // The simulator does not make DRBD commands fail. survivor.planning.test.ts covers that input.
  expect([...first.keys()].filter((name) => !changing.has(name))).toEqual(['SurvivorView.hasFailed'])
}, 120_000)
