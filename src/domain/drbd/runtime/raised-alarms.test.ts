import { expect, test } from 'vitest'
import type { Log } from '../../../lib/observe/log.ts'
import type { Alarm } from '../alarms.ts'
import { createRaisedAlarms } from './raised-alarms.ts'

test('an alarm is raised once, after a second, and ends with its cause', () => {
  const raised: string[] = []
  const lines: string[] = []
  const write = (level: string) => (_: unknown, text: string) => lines.push(`${level} ${text}`)
  const alarms = createRaisedAlarms({ error: write('error'), info: write('info') } as unknown as Log, ({ peer }) => raised.push(peer))
  const cut: Alarm = { kind: 'path-cut', resource: 'pvc-1', peer: 'b1', text: 'it stands still' }
  for (const nowMs of [0, 999]) alarms.review([cut], nowMs)
  expect([raised, alarms.raised()]).toEqual([[], []])
  for (const nowMs of [1_000, 2_000]) alarms.review([cut], nowMs)
  expect([raised, alarms.raised(), lines]).toEqual([['b1'], [cut], ['error it stands still']])
  alarms.review([], 3_000)
  alarms.review([cut], 4_000)
  expect([alarms.raised(), lines.at(-1)]).toEqual([[], 'info over: it stands still'])
})
