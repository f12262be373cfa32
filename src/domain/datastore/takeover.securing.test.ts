import { expect, test } from 'vitest'
import { agent, fencing, first, unfencing } from '../../../test/support/protocol-states.ts'
import { digestOf } from '../../consensus/protocol/membership.ts'
import { defaultTimings, quarantineMs } from '../../consensus/protocol/timings.ts'
import { securedUntilMs } from './takeover.ts'

test('a node that waits only for the API server is not reset for its instance, which may be needed to restore it', () => {
  const fenced = fencing(first, 'b1', 'b2')
  const back = unfencing(fenced, 'b1', 'b2')
  const made = agent('b1', { durable: { membership: fenced, killedEpoch: fenced.epoch } })
  made.isCutFromApi = true
  made.give({ kind: 'contained', level: 'kill', isVerified: true }, 50)
  made.hear('a1', { kind: 'learn', membership: back }, 100)
  const never = { securedAtMs: -Infinity, lookEveryMs: 500 }
  const untilMs = quarantineMs(defaultTimings) + 3_000
  for (let nowMs = 200; nowMs <= untilMs; nowMs += 100) {
    made.give({ kind: 'tick' }, nowMs)
    const ack = { kind: 'ack', sequence: made.state.process.sequence, epoch: back.epoch, digest: digestOf(back) } as const
    for (const from of ['a1', 'a2']) made.hear(from, ack, nowMs)
  }
  expect(securedUntilMs(made.state, never)).toBeGreaterThan(untilMs)
})
