import { expect, it } from 'vitest'
import { agent, fencing, first, heartbeat, sent, unfencing } from '../../../test/support/protocol-states.ts'
import type { Durable } from './state.ts'

const fence = fencing(first, 'b1', 'b2')

/** What a1 states of the doors to room b, ms of a watchdog by node. */
const stated = (made: ReturnType<typeof agent>, atMs: number): unknown =>
  sent(made.hear('a2', { kind: 'ask-doors', epoch: fence.epoch }, atMs), 'doors').flatMap((message) =>
    message.kind === 'doors' ? message.doors.map(({ node, watchdogMs }) => [node, watchdogMs]) : [],
  )

/** a1 has learned the fence, and its agent is started anew. */
function restarted(change: (durable: Durable) => Durable = (durable) => durable): ReturnType<typeof agent> {
  const made = agent('a1')
  made.hear('b1', heartbeat(first, 1, { watchdogMs: 5_000 }), 100)
  made.hear('b2', heartbeat(first, 1, { watchdogMs: undefined }), 100)
  made.hear('a2', { kind: 'learn', membership: fence }, 4_000)
  expect(stated(made, 4_100)).toEqual([
    ['b1', 5_000],
    ['b2', undefined],
  ])
  return agent('a1', { durable: change(made.state.durable), nowMs: 6_000 })
}

it('the watchdogs of fenced nodes survive a voter’s restart', () => {
  expect(stated(restarted(), 6_100)).toEqual([
    ['b1', 5_000],
    ['b2', undefined],
  ])
})

it('a saved watchdog does not apply to the node’s next fence', () => {
  const made = restarted()
  const second = fencing(unfencing(fence, 'b1', 'b2'), 'b1', 'b2')
  made.hear('a2', { kind: 'learn', membership: second }, 7_000)
  expect(stated(made, 7_100)).toEqual([
    ['b1', undefined],
    ['b2', undefined],
  ])
})

it('a newer statement of the node overrides its saved watchdog', () => {
  const made = restarted()
  made.hear('b1', heartbeat(first, 1, { watchdogMs: undefined }), 6_050)
  expect(stated(made, 6_100)).toEqual([
    ['b1', undefined],
    ['b2', undefined],
  ])
})
