import { setImmediate as settled } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { CachedRead, Poll } from './poll.ts'

function scene(afterErrorMs?: number) {
  let nowMs = 0
  const starts: number[] = []
  let current = Promise.withResolvers<void>()
  const task = async () => {
    starts.push(nowMs)
    current = Promise.withResolvers()
    return current.promise
  }
  const poll = new Poll(task, { nowMs: () => nowMs, everyMs: 100, onError: () => afterErrorMs })
  const offerAt = (...times: number[]) => {
    for (nowMs of times) poll.runIfDue()
  }
  const end = async (how: 'resolve' | 'reject' = 'resolve') => {
    current[how]()
    await settled()
  }
  return { poll, starts, offerAt, end }
}

test('runs never overlap, and the pause begins when a run ends', async () => {
  const { starts, offerAt, end } = scene()
  offerAt(0, 500)
  await end()
  offerAt(599, 600)
  expect(starts).toEqual([0, 600])
})

test.each([
  [undefined, 100],
  [10, 10],
])('after a failure with the pause %s, the next run starts at %s', async (afterErrorMs, atMs) => {
  const { starts, offerAt, end } = scene(afterErrorMs)
  offerAt(0)
  await end('reject')
  offerAt(atMs - 1, atMs)
  expect(starts).toEqual([0, atMs])
})

test('a wake-up during a run is not lost', async () => {
  const { poll, starts, offerAt, end } = scene()
  offerAt(0)
  poll.makeDue()
  offerAt(1)
  await end()
  offerAt(2)
  expect(starts).toEqual([0, 2])
})

test('a cached read is shared until it is too old', async () => {
  let nowMs = 0
  const cached = new CachedRead(
    100,
    () => nowMs,
    async () => nowMs,
  )
  const values = []
  for (nowMs of [0, 99, 100]) values.push(await cached.get())
  expect(values).toEqual([0, 0, 100])
})
