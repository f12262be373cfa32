import { expect, test } from 'vitest'
import { createPace } from './pace.ts'

const problemOf = (lateness: readonly number[]): string | undefined => {
  const pace = createPace()
  for (const lateMs of lateness) pace.add(lateMs)
  return pace.problem()
}

test('a machine is fast enough if only a few timers are late', () => {
  expect(problemOf([])).toBeUndefined()
  expect(problemOf([1, 2, 3, 2, 1, 4, 300, 2, 1, 1])).toBeUndefined()
})

test('a machine is too slow if one timer is very late, or many are late', () => {
  expect(problemOf([...Array.from({ length: 99 }, () => 1), 2_300])).toBe(
    'of timers that were set to 100 ms, 1 % came more than 100 ms too late, the worst after 2.4 s',
  )
  expect(problemOf([1, 150, 1, 150])).toContain('50 % came more than 100 ms too late')
})
