import { expect, test } from 'vitest'
import type { Input } from '../../../consensus/protocol/state.ts'
import { createDeafness } from './network.ts'

test('the protocol hears of packets that were dropped since the last look, and of those alone', () => {
  const counts = [0, 3, 3, 4]
  const fed: Input[] = []
  const { review } = createDeafness(
    () => counts.shift() ?? 0,
    (input) => void fed.push(input),
  )
  const seen = [0, 1, 2, 3].map(() => {
    review()
    return fed.length
  })
  expect(seen).toEqual([0, 1, 1, 2])
})
