import { expect, test } from 'vitest'
import { complaints, type Figures } from './soak.ts'

const steady: Figures = {
  memoryMb: 120,
  startedAt: 5,
  permitsLost: 0,
  late: 0,
  permitSeconds: 2.5,
  refused: 0,
  usedSeconds: 0,
  petWaitMs: 0,
}
const soaked = (change: (at: number) => Partial<Figures>) => Array.from({ length: 20 }, (_, at) => ({ ...steady, ...change(at) }))

test('an agent whose heap only grows at first is healthy', () => {
  expect(
    complaints(
      'a1',
      soaked((at) => (at < 4 ? { memoryMb: 60 + 10 * at } : {})),
      20,
    ),
  ).toEqual([])
})

test.each([
  ['a1 was started again: its watchdog fired, or it ended', (at: number) => ({ startedAt: at < 9 ? 5 : 6 })],
  ['a1 lost its permit', (at: number) => ({ permitsLost: at < 9 ? 0 : 1 })],
  ['a1 lost its permit', (at: number) => ({ permitSeconds: at === 9 ? 0 : 2 })],
  ['a1 petted its watchdog 2300 ms after the pet before', (at: number) => ({ petWaitMs: at < 9 ? 0 : 2_300 })],
  ['a1 grew from 210 to 290 MB', (at: number) => ({ memoryMb: 100 + 10 * at })],
])('%s', (complaint, change) => {
  expect(complaints('a1', soaked(change), 20)).toEqual([complaint])
})

test('an agent without samples is unhealthy', () => {
  expect(complaints('a1', [], 20)).toEqual(['a1 gave no metrics'])
  expect(
    complaints(
      'a1',
      soaked(() => ({})),
      60,
    ),
  ).toEqual(['a1 gave its metrics 20 times of 60'])
})
