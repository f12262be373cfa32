import { expect, test } from 'vitest'
import { exampleFence, exampleInput } from '../../../../test/support/failover-examples.ts'
import type { EventRecorder } from '../../../lib/kubernetes/events.ts'
import type { Clock } from '../../../lib/time/clock.ts'
import { emptyFenceStatus, type Fence } from '../fence/fence.ts'
import type { DataGate } from '../fence/proofs.ts'
import { planFailover } from '../plan/plan.ts'
import { createStepEvents } from './step-events.ts'

type Gate = ReturnType<DataGate>
const unlocking: Gate = { isOpen: false, reason: 'not yet unlocked', isPending: true }

/** The Warning Events of one VM whose data gate gives these answers over time. */
function warningsOf(...answers: readonly (readonly [atMs: number, gate: Gate])[]): readonly string[] {
  const reasons: string[] = []
  let nowMs = 0
  const events = { write: ({ type, reason }) => void (type === 'Warning' && reasons.push(reason)) } as Pick<EventRecorder, 'write'>
  const stepEvents = createStepEvents({
    committed: exampleFence,
    clock: { nowMs: () => nowMs } as Clock,
    onProgress: () => {},
    events,
  })
  let recorded = emptyFenceStatus
  for (const [atMs, gate] of answers) {
    nowMs = atMs
    const plan = planFailover(exampleInput({ vms: ['db'], snapshot: { recorded }, dataGate: () => gate }))
    stepEvents.planned(plan, { status: recorded } as Fence, new Map())
    recorded = plan.status
  }
  return reasons
}

test('a VM that only waits for the unlock of its volume gets no Warning', () => {
  expect(warningsOf([0, unlocking], [1_500, { isOpen: true }], [20_000, { isOpen: true }])).toEqual([])
})

test('it gets one if the wait lasts, and at once if no survivor has its data', () => {
  expect(warningsOf([0, unlocking], [10_000, unlocking], [15_000, unlocking])).toEqual(['FenceBlocked'])
  expect(warningsOf([0, { isOpen: false, reason: 'no replica' }])).toEqual(['FenceBlocked'])
})
