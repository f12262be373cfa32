import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { sleep } from '../../../lib/time/clock.ts'
import { Pace, recordEveryMs } from './failover.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

const clock = { nowMs: () => Date.now(), isoTime: () => '', sleep }
const newPace = () => new Pace(clock, new AbortController().signal)

async function restedMs(pace: Pace, ms: number, workloads: number): Promise<number> {
  const startedMs = Date.now()
  const rested = pace.rest(ms, workloads).then(() => Date.now() - startedMs)
  await vi.runAllTimersAsync()
  return rested
}

test.each([
  ['nothing', 200, 5_000, 0, 5_000],
  ['nothing', 200, 100, 0, 100],
  ['nothing', 200, 0, 0, 20],
  ['onWatchEvent', 4, 5_000, 1, 20],
  ['onWatchEvent', 200, 5_000, 1, 500],
  ['onWatchEvent', 20_000, 5_000, 1, 500],
  ['onWatchEvent', 200, 5_000, 700, 700],
  ['onWatchEvent', 200, 100, 1, 100],
  ['poke', 200, 5_000, 1, 20],
  ['poke', 200, 5_000, 100, 100],
  ['poke', 200, 5_000, 700, 700],
] as const)('%s: with %i workloads, a rest of %i ms with that at %i ms ends after %i ms', async (cause, workloads, ms, atMs, endsMs) => {
  const pace = newPace()
  if (cause !== 'nothing') setTimeout(() => pace[cause](), atMs)
  expect(await restedMs(pace, ms, workloads)).toBe(endsMs)
})

test.each(['poke', 'onWatchEvent'] as const)('%s during a plan ends only the next rest', async (cause) => {
  const pace = newPace()
  pace[cause]()
  expect([await restedMs(pace, 5_000, 1), await restedMs(pace, 5_000, 1)]).toEqual([20, 5_000])
})

test('a stopped failover does not wait', async () => {
  expect(await restedMs(new Pace(clock, AbortSignal.abort()), 5_000, 200)).toBe(0)
})

test('observations are recorded every second for a few workloads, and at least every five seconds', () => {
  expect([0, 20, 100, 200, 20_000].map(recordEveryMs)).toEqual([1_000, 1_000, 2_500, 5_000, 5_000])
})
