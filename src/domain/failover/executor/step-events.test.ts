import { expect, test } from 'vitest'
import { exampleInput } from '../../../../test/support/failover-examples.ts'
import type { Fence } from '../fence/fence.ts'
import { planFailover } from '../plan/plan.ts'
import type { FailoverEvent } from './progress.ts'
import { createStepEvents } from './step-events.ts'

test('VMs whose names differ only in digits are each reported, and a countdown is reported once', () => {
  const input = exampleInput({})
  const plan = planFailover(input)
  const reported: FailoverEvent[] = []
  const stepEvents = createStepEvents({
    committed: input.committed,
    clock: { nowMs: () => 0, isoTime: () => '', sleep: async () => {} },
    onProgress: (event) => reported.push(event),
    events: { write: () => {} },
  })
  for (const reason of ['retry in 10 s', 'retry in 9 s']) {
    const unplaced = ['apps/vm-1', 'apps/vm-2'].map((workload) => ({ workload, reason }))
    stepEvents.planned({ ...plan, unplaced }, { status: plan.status } as Fence, input.snapshot.vms)
  }
  expect(reported).toMatchObject([
    { kind: 'vm-unplaced', vm: 'apps/vm-1' },
    { kind: 'vm-unplaced', vm: 'apps/vm-2' },
  ])
})
