import { expect, test } from 'vitest'
import { watchSleep } from './host.ts'

test('each growth of the gap between the clocks is reported once, and an earlier gap never', () => {
  let gapMs = 3_600_000
  const slept = watchSleep(
    () => 5,
    () => gapMs,
  )
  expect(slept()).toBe(0)
  gapMs += 60_000
  expect([slept(), slept()]).toEqual([60_000, 0])
})

test('a process that stalls between two readings has not slept', () => {
  const stalls = [0, 0, 5_000, 0, 5_000, 0, 5_000]
  let atMs = 0
  const read = () => (atMs += stalls.shift() ?? 0)
  const slept = watchSleep(read, read)
  expect([slept(), slept(), slept()]).toEqual([0, 0, 0])
})
