import { expect, test } from 'vitest'
import { timeFactorFor } from './time-factor.ts'

test.each([
  [350, 1],
  [900, 2],
  [2_500, 4],
  [60_000, 10],
])('probes that take %i ms stretch the timings by %i', (probeMs, factor) => {
  expect(timeFactorFor(probeMs)).toBe(factor)
})
