import { expect, test } from 'vitest'
import { at, instanceOf, liveOf, lostFence, vmOf } from '../../../../test/support/lost-vms.ts'
import { followSurvivors, type LiveVms, vmOutcomes } from './vm-outcome.ts'

const fence = lostFence([])
const running = liveOf(vmOf(), instanceOf())
const unschedulable = liveOf(
  vmOf(),
  instanceOf({ phase: 'Scheduling', conditions: [{ type: 'PodScheduled', status: 'False', reason: 'Unschedulable' }] }),
)

/** What is reported at each of these seconds, if the VM is like `first` at the fence and like `later` from second 20 on. */
function reasonsAt(first: LiveVms, later: LiveVms, ...seconds: readonly number[]): readonly string[] {
  const stopped = followSurvivors(followSurvivors(undefined, fence, first, Date.parse(at(10))), fence, later, Date.parse(at(20)))
  return seconds.map((second) => {
    const nowMs = Date.parse(at(second))
    const outcomes = vmOutcomes({ fence, live: later, nowMs, survivors: followSurvivors(stopped, fence, later, nowMs) })
    return outcomes.map(({ state, reason }) => `${state} ${reason?.code}`).join()
  })
}

test('a VM of the surviving room that was preempted needs an operator once the cause has lasted', () => {
  expect(reasonsAt(running, unschedulable, 25, 40)).toEqual(['', 'down Unschedulable'])
})

test('a VM of the surviving room that failed without a known cause needs an operator after two minutes', () => {
  expect(reasonsAt(running, liveOf(vmOf('Manual'), instanceOf({ phase: 'Failed' })), 100, 150)).toEqual(['', 'down Starting'])
})

test('a VM is not reported if it runs, was stopped or deleted, or did not run at the fence', () => {
  for (const later of [running, liveOf(vmOf('Halted')), liveOf(vmOf('Manual')), liveOf(), liveOf(instanceOf({ phase: 'Succeeded' }))])
    expect(reasonsAt(running, later, 500)).toEqual([''])
  expect(reasonsAt(unschedulable, unschedulable, 500)).toEqual([''])
})
