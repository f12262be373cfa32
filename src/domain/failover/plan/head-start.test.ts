import { expect, test } from 'vitest'
import { exampleInput, exampleVmi } from '../../../../test/support/failover-examples.ts'
import { planFailover } from './plan.ts'

const NAMES = Array.from({ length: 20 }, (_, index) => `vm-${index + 10}`)

function inputOf(priorities: readonly number[], states: readonly string[] = [], vms = NAMES) {
  const annotationsOf = (index: number) => ({ 'roomfence.io/priority': String(priorities[index] ?? 0) })
  const vmis = new Map(vms.map((name, index) => [`apps/${name}`, exampleVmi(name, { annotations: annotationsOf(index) })]))
  return exampleInput({ vms, snapshot: { vmis, newAttachments: states.map((state) => ({ state })) } })
}

/** How many pods the plan deletes, this long after the first plan. */
function deletedAfter(nowMs: number, input: ReturnType<typeof inputOf>): number {
  const sinceMs = new Map([...planFailover(input).subjects].map((subject) => [subject, 0]))
  return planFailover({ ...input, sinceMs, nowMs }).stages.flatMap(({ steps }) => steps.filter(({ kind }) => kind === 'delete-pod')).length
}

test.each([
  [[9, 8, 7, 6, 5, 4, 3], 5],
  [[9, 9], 2],
  [[9, 9, -5], 2],
  [[9, 9, 9, 9, 9, 9, 9], 7],
  [[-5], 20],
])('among 20 VMs with the priorities %j and otherwise 0, %i go first', (priorities, count) => {
  expect(deletedAfter(0, inputOf(priorities))).toBe(count)
})

test('no VM waits if all have one priority, or if there are at most ten', () => {
  expect([deletedAfter(0, inputOf([])), deletedAfter(0, inputOf([9], [], NAMES.slice(0, 10)))]).toEqual([20, 10])
})

test('the others follow as soon as those volumes are attached', () => {
  const states = [
    ['attached', 'requested'],
    ['attached', 'attached'],
  ]
  expect(states.map((both) => deletedAfter(0, inputOf([9, 9], both)))).toEqual([2, 20])
})

test('they wait for five seconds if no attach is under way, and for 30 s at most', () => {
  expect([4_999, 5_000].map((nowMs) => deletedAfter(nowMs, inputOf([9, 9], ['failed'])))).toEqual([2, 20])
  expect([29_999, 30_000].map((nowMs) => deletedAfter(nowMs, inputOf([9, 9], ['requested'])))).toEqual([2, 20])
})

test('they still wait after the first pods are gone', () => {
  const first = inputOf([9, 9], ['requested'])
  const pods = first.snapshot.pods.filter(({ name }) => !/vm-1[01]$/.test(name))
  const snapshot = { ...first.snapshot, pods, recorded: planFailover(first).status }
  expect([1_000, 30_000].map((nowMs) => deletedAfter(nowMs, { ...first, snapshot }))).toEqual([0, 18])
})
