/** An operator confirmation that one agent was given reaches the others by the agents' own messages. */
import { expect, test } from 'vitest'
import { agent, fencing, first, heartbeat } from '../../../../test/support/protocol-states.ts'
import { type NodeId, nodeId } from '../../../consensus/protocol/ids.ts'
import { confirmerOf } from '../../../consensus/protocol/proof.ts'
import type { Confirmations } from '../../../consensus/wire/statements.ts'
import { createLog } from '../../../lib/observe/log.ts'
import { ConfirmationRelay } from './confirmations.ts'

const LATER = 20_000

function survivor(node: string, membership = fencing(first, 'b1', 'b2')) {
  const made = agent(node, { durable: { membership } })
  const sent: { readonly to: NodeId; readonly message: Confirmations }[] = []
  const clock = { nowMs: LATER }
  const passing = new ConfirmationRelay(
    {
      nowMs: () => clock.nowMs,
      state: () => made.state,
      feed: (input) => void made.give(input, clock.nowMs),
      log: createLog('fatal', 'test'),
    },
    (to, message) => void sent.push({ to, message }),
  )
  const by = (whom: string): string | undefined => confirmerOf(made.state, nodeId(whom))
  return { made, sent, clock, passing, by }
}

const deaths = [{ node: nodeId('b1'), epoch: fencing(first, 'b1', 'b2').epoch, by: 'ada' }]

test('a confirmation is sent only to the survivors, and is repeated while the fence lasts', () => {
  const { made, sent, clock, passing } = survivor('a2')
  passing.review()
  expect(sent).toEqual([])
  made.give({ kind: 'confirm-dead', nodes: [nodeId('b1')], by: 'ada' }, LATER)
  passing.review()
  passing.review()
  expect(sent).toEqual([{ to: 'a1', message: { kind: 'confirmations', deaths } }])
  clock.nowMs += 5_000
  passing.review()
  expect(sent).toHaveLength(2)
})

test('an agent that receives a confirmation has the proof, and forwards it', () => {
  const { sent, passing, by } = survivor('a2')
  passing.onMessage(nodeId('a9'), { kind: 'confirmations', deaths })
  expect([by('b1'), by('b2')]).toEqual(['ada', undefined])
  passing.review()
  expect(sent).toEqual([{ to: 'a1', message: { kind: 'confirmations', deaths } }])
})

test('a confirmation is ignored for a node that is alive, is not fenced, or has a later fence', () => {
  const alive = survivor('a1')
  alive.made.hear('b1', heartbeat(first), LATER - 100)
  const free = survivor('a1', first)
  const renewed = survivor('a1', fencing(fencing(first, 'b2'), 'b1'))
  for (const { passing, by } of [alive, free, renewed]) {
    passing.onMessage(nodeId('a2'), { kind: 'confirmations', deaths })
    expect(by('b1')).toBeUndefined()
  }
  expect(free.made.state.requests.confirmedDead.size).toBe(0)
})
