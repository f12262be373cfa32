import { expect, test } from 'vitest'
import { healthy, testTracker } from '../../../test/support/known.ts'
import type { ConditionFinding, ConditionType } from './condition.ts'

const plain: ConditionFinding = { level: 'fail', subject: ['b1'], reason: 'room a is gone', next: 'inspect it' }
const votes: ConditionFinding = { ...plain, wait: 'votes' }

function scene(type: Partial<ConditionType> = {}, isCoordinator = false) {
  let current: readonly ConditionFinding[] = []
  const made = testTracker([{ id: 'Example', summary: 'is an example', findings: () => current, ...type }], isCoordinator)
  const at = (nowMs: number, findings: readonly ConditionFinding[], isReachable = true) => {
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

test('an error in a condition is reported and does not end the agent', () => {
  const { at } = scene({ findings: () => JSON.parse('{') as [] })
  expect(at(0, [])).toMatchObject([{ severity: 'fail', reason: expect.stringContaining('Example could not be evaluated') }])
})
