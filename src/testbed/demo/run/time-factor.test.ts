import { expect, test } from 'vitest'
import { timeFactorFor } from './time-factor.ts'

test.each([
  [1_000, 1],
  [2_000, 2],
  [5_000, 4],
  [60_000, 10],
])('probes that take %i ms stretch the timings by %i', (probeMs, factor) => {
  expect(timeFactorFor(probeMs)).toBe(factor)
})
