import { expect, test } from 'vitest'
import { SleepDetector } from './sleep-detector.ts'

test('each suspend is reported once, and one from before the start is ignored', () => {
  let gapMs = 3_600_000
  const detector = new SleepDetector(
    () => 5,
    () => gapMs,
  )
  expect(detector.sleptMs()).toBe(0)
  gapMs += 60_000
  expect([detector.sleptMs(), detector.sleptMs()]).toEqual([60_000, 0])
})

test('a stall between two clock readings is not reported as a suspend', () => {
  const stalls = [0, 0, 5_000, 0, 5_000, 0, 5_000]
  let atMs = 0
  const read = () => (atMs += stalls.shift() ?? 0)
  const detector = new SleepDetector(read, read)
  expect([detector.sleptMs(), detector.sleptMs(), detector.sleptMs()]).toEqual([0, 0, 0])
})
