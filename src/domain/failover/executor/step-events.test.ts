import { expect, test } from 'vitest'
import { exampleFence, exampleInput } from '../../../../test/support/failover-examples.ts'
import { emptyFenceStatus, type Fence } from '../fence/fence.ts'
import type { DataGate } from '../fence/proofs.ts'
import { planFailover } from '../plan/plan.ts'
import { type FailoverEvent, StepEvents } from './step-events.ts'

type Gate = ReturnType<DataGate>
const unlocking: Gate = { isOpen: false, reason: 'not yet unlocked', isPending: true }

/** The Warning Events of one VM whose data gate gives these answers over time. */
function warningsOf(...answers: readonly (readonly [atMs: number, gate: Gate])[]): readonly string[] {
  const reasons: string[] = []
  const events = new StepEvents(
    exampleFence,
    () => {},
    ({ type, reason }) => void (type === 'Warning' && reasons.push(reason)),
  )
  let recorded = emptyFenceStatus
  for (const [atMs, gate] of answers) {
    const plan = planFailover(exampleInput({ vms: ['db'], snapshot: { recorded }, dataGate: () => gate }))
    events.onPlanned(plan, { status: recorded } as Fence, new Map(), atMs)
    recorded = plan.status
  }
  return reasons
}

test('a VM that only waits for the unlock of its volume gets no Warning', () => {
  expect(warningsOf([0, unlocking], [1_500, { isOpen: true }], [20_000, { isOpen: true }])).toEqual([])
})

test('a held VM gets a Warning if the wait lasts, and at once if no survivor has its data', () => {
  expect(warningsOf([0, unlocking], [10_000, unlocking], [15_000, unlocking])).toEqual(['FenceBlocked'])
  expect(warningsOf([0, { isOpen: false, reason: 'no replica' }])).toEqual(['FenceBlocked'])
})

test('each unplaced VM is reported once for each code, whatever the wording', () => {
  const plan = planFailover(exampleInput({}))
  const reported: FailoverEvent[] = []
  const events = new StepEvents(
    exampleFence,
    (event) => reported.push(event),
    () => {},
  )
  for (const [code, reason] of [
    ['Unschedulable', 'no memory'],
    ['Unschedulable', 'no CPU'],
    ['KubeVirtError', 'no quota'],
  ] as const) {
    const unplaced = ['apps/vm-1', 'apps/vm-2'].map((workload) => ({ workload, code, reason }))
    events.onPlanned({ ...plan, unplaced }, { status: plan.status } as Fence, new Map(), 0)
  }
  expect(reported).toMatchObject(['no memory', 'no quota'].flatMap((reason) => ['apps/vm-1', 'apps/vm-2'].map((vm) => ({ vm, reason }))))
})
