import { expect, test } from 'vitest'
import { createClockSteps } from './tracker.ts'

test('a clock that is set is noticed, one that is slewed is not', () => {
  const steps = createClockSteps()
  for (const [wallMs, monotonicMs] of [
    [1_000_000, 0],
    [1_000_300, 300],
    [1_000_610, 600],
  ] as const)
    steps.review(wallMs, monotonicMs)
  expect(steps.last()).toBeUndefined()
  steps.review(998_000, 900)
  steps.review(998_300, 1_200)
  expect(steps.last()).toEqual({ atMs: 900, byMs: -2_910 })
})
