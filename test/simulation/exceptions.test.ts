/** The observer may accept only what operators are told about. */
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { exceptions } from '../../src/testbed/sim/observer/exceptions.ts'
import { runSchedule } from './bundled.ts'
import { cut, scheduleOf } from './directed-schedules.ts'

test('each exception of the observer names an entry of docs/limits.md', () => {
  const limits = readFileSync(new URL('../../docs/limits.md', import.meta.url), 'utf8')
  expect(Object.values(exceptions).filter(([, , limit]) => !limits.includes(` **${limit}`))).toEqual([])
})

test.each([
  [200_000, []],
  [260_000, ['P7 no stall']],
])('nodes that reach only the witness for %i ms break %j', async (untilMs, broken) => {
  const split = [...cut('a1', 'a2', 'b'), ...cut('a2', 'b'), ...cut('b1', 'b2')]
  const schedule = scheduleOf(1, { options: { isFreezeMode: true }, planned: [[5_000, ...split]], untilMs, isLeftUnrepaired: true })
  const { violations } = await runSchedule(schedule)
  expect([...new Set(violations.map(({ property }) => property))]).toEqual(broken)
})
