import { expect, test } from 'vitest'
import { clockRate, clockSample } from './probe.ts'

/** The other clock read 1000 when ours read 0, and runs so much faster; the way takes 4 ms there and 6 ms back. */
const sampleAt = (askedAtMs: number, rate: number, life = 'x') =>
  clockSample({ life, askedAtMs, theirMs: 1_000 + (askedAtMs + 4) * rate, atMs: askedAtMs + 10 })

test('two echoes give the peer’s clock rate and its error bound', () => {
  const { share = 0, error = 1 } = clockRate(sampleAt(0, 1.2), sampleAt(30_000, 1.2)) ?? {}
  expect(error).toBeCloseTo(10 / 30_000)
  expect(Math.abs(share - 0.2)).toBeLessThan(error)
})

test('no clock rate is computed across a peer’s restart or without elapsed time', () => {
  expect(clockRate(sampleAt(0, 1), sampleAt(30_000, 1, 'y'))).toBeUndefined()
  expect(clockRate(sampleAt(5, 1), sampleAt(5, 1))).toBeUndefined()
})
