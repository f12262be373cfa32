import { expect, test } from 'vitest'
import { defaultTimings } from '../../../src/consensus/protocol/timings.ts'
import { alarmsIn } from './false-fences.ts'

const MINUTES = 1 / 60

test('a healthy cluster raises no alarm', async () => {
  expect(await alarmsIn('none', defaultTimings, 5 * MINUTES)).toEqual({ fences: 0, pauses: 0, vetoes: 0 })
})

test('a permit that is too short for the packet loss causes pauses', async () => {
  const pausesWith = async (permitMs: number): Promise<number> =>
    (await alarmsIn('50 % of all packets lost', { ...defaultTimings, permitMs }, 5 * MINUTES)).pauses
  expect(await pausesWith(2_000)).toBeGreaterThan(await pausesWith(5_000))
})

test('a detection time that is shorter than the agents’ stalls causes vetoes or fences', async () => {
  const { fences, vetoes } = await alarmsIn(
    'still for 1 to 4 s, twice a minute',
    { ...defaultTimings, detectMs: 1_000, detectNodeMs: 1_000 },
    5 * MINUTES,
  )
  expect(fences + vetoes).toBeGreaterThan(0)
})
