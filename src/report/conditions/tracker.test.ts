import { expect, test } from 'vitest'
import { healthy, testTracker } from '../../../test/support/known.ts'
import { agent, type Agent, first, heartbeat } from '../../../test/support/protocol-states.ts'
import type { Finding } from '../check.ts'
import type { ConditionType } from './condition.ts'
import { WitnessRoute } from './witness-route.ts'
import { ClockSteps } from './clock-steps.ts'

const plain: Finding = { level: 'fail', subject: ['b1'], reason: 'room a is gone', next: 'inspect it' }
const votes: Finding = { ...plain, wait: 'votes' }

function scene(type: Partial<ConditionType> = {}, isCoordinator = false) {
  let current: readonly Finding[] = []
  const made = testTracker([{ id: 'Example', summary: 'is an example', findings: () => current, ...type }], isCoordinator)
  const at = (nowMs: number, findings: readonly Finding[], isReachable = true) => {
    current = findings
    return made.review({ ...healthy().known, nowMs, api: { isReachable, failure: '' } })
  }
  const labels = async (gauge: 'operatorNeeded' | 'condition' | 'conditionAlert') =>
    (await made.metrics[gauge].get()).values.map((one) => one.labels)
  return { ...made, at, labels }
}

test('a short interruption calls no operator', async () => {
  const { at, logged, labels } = scene()
  at(0, [votes])
  at(14_000, [votes])
  at(15_000, [])
  expect(at(16_000, [votes])).toMatchObject([{ id: 'Example', isUrgent: false, since: '1970-01-01T00:00:16.000Z' }])
  expect([logged, await labels('operatorNeeded')]).toEqual([[], []])
})

test('a lasting wait is logged once, and gets one Event when the API server is reachable', async () => {
  const { at, logged, events, labels } = scene()
  at(0, [votes], false)
  expect(at(15_000, [votes], false)).toMatchObject([{ isUrgent: true, wait: 'votes' }])
  expect(events).toEqual([])
  for (const nowMs of [16_000, 17_000]) at(nowMs, [votes])
  expect(logged).toEqual(['an operator is needed: room a is gone. inspect it'])
  expect(events).toMatchObject([{ subject: { kind: 'Node', name: 'b1' }, type: 'Warning', note: 'room a is gone. inspect it' }])
  expect(await labels('operatorNeeded')).toEqual([{ wait: 'votes', next: 'inspect it' }])
  at(18_000, [])
  expect([await labels('operatorNeeded'), await labels('condition')]).toEqual([[], []])
})

test.each([false, true])('only the coordinator writes Events about silent nodes (coordinator: %s)', (isCoordinator) => {
  const { at, events } = scene({}, isCoordinator)
  for (const nowMs of [0, 15_000])
    at(nowMs, [
      { ...plain, wait: 'silence' },
      { ...plain, wait: 'fence', next: 'confirm' },
    ])
  expect(events).toHaveLength(isCoordinator ? 1 : 0)
})

test('an alert begins after its delay, even if the reason changes meanwhile', async () => {
  const { at, labels } = scene({ alert: { severity: 'warning', afterMs: 60_000 } })
  at(0, [plain])
  at(59_000, [plain])
  expect(await labels('condition')).toEqual([{ id: 'Example', severity: 'fail', subject: 'b1' }])
  expect(await labels('conditionAlert')).toEqual([])
  at(60_000, [{ ...plain, reason: 'gone for 60 s' }])
  expect(await labels('conditionAlert')).toEqual([
    { id: 'Example', severity: 'warning', subject: 'b1', summary: 'is an example', next: 'inspect it' },
  ])
})

test('a wait keeps its age when its advice is reworded, and calls the operator once', () => {
  const { at, logged } = scene()
  at(0, [votes])
  expect(at(15_000, [{ ...votes, next: 'inspect it within 3 s' }])).toMatchObject([{ wait: 'votes', since: '1970-01-01T00:00:00.000Z' }])
  at(30_000, [{ ...votes, next: 'inspect it within 2 s' }])
  expect(logged).toHaveLength(1)
})

test('an error in a condition is reported and does not end the agent', () => {
  const { at } = scene({ findings: () => JSON.parse('{') as [] })
  expect(at(0, [])).toMatchObject([{ severity: 'fail', reason: expect.stringContaining('Example could not be evaluated') }])
})

test('detects a clock step, and ignores slewing', () => {
  const steps = new ClockSteps()
  for (const [wallMs, monotonicMs] of [
    [1_000_000, 0],
    [1_000_300, 300],
    [1_000_610, 600],
  ] as const)
    steps.review(wallMs, monotonicMs)
  expect(steps.last).toBeUndefined()
  steps.review(998_000, 900)
  steps.review(998_300, 1_200)
  expect(steps.last).toEqual({ atMs: 900, byMs: -2_910 })
})

/** a1 hears these, second by second, and the witness until then. */
function after(heard: readonly string[], witnessUntilMs: number, made: Agent = agent('a1')) {
  const way = new WitnessRoute()
  for (const node of ['a2', 'b1', 'b2']) made.hear(node, heartbeat(first), 1_000)
  for (let atMs = 1_000; atMs <= 40_000; atMs += 1_000) {
    for (const node of heard) made.hear(node, heartbeat(first), atMs)
    made.state.process.witness.answeredAtMs = Math.min(atMs, witnessUntilMs)
    way.review(made.state, atMs)
  }
  return way.lostWith
}

test('reports a room that falls silent together with the witness', () => {
  expect(after(['a2'], 1_000)).toMatchObject({ room: 'b' })
})

test.each([
  ['the witness goes on answering', ['a2'], Infinity],
  ['nobody is heard: this node is cut off itself', [], 1_000],
  ['the witness alone is away', ['a2', 'b1'], 1_000],
  ['the witness was away long before', ['a2'], -60_000],
  ['the witness fails long after the room', ['a2'], 20_000],
])('does not blame the route to the witness if %s', (_, heard, witnessUntilMs) => {
  expect(after(heard, witnessUntilMs)).toBeUndefined()
})
