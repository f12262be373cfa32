import { expect, it } from 'vitest'
import { agent, fencing, first, heartbeat, unfencing } from '../../../test/support/protocol-states.ts'
import { contactOf } from './contact.ts'
import { nodeId } from './ids.ts'
import { awaitedReturns } from './shutdown.ts'

const NOW_MS = 10_000
const membership = unfencing(fencing(first, 'b1'), 'b1')

it.each([
  ['the last voter of a room waits', 'b2', {}, ['b1']],
  ['a node with a DRBD connection to it waits', 'a1', { isConnected: true }, ['b1']],
  ['any other node does not wait', 'a1', {}, []],
  ['no node waits if b1 is leaving again', 'b2', { isLeaving: true }, []],
])(
  'before its shutdown, while b1 is about to vote again, %s',
  (_, self, facts: { isConnected?: boolean; isLeaving?: boolean }, awaited) => {
    const made = agent(self, { durable: { membership } })
    made.hear('b1', heartbeat(membership, 1, { isLeaving: facts.isLeaving === true }), NOW_MS)
    if (facts.isConnected === true) contactOf(made.state, nodeId('b1')).storageAtMs = NOW_MS
    expect(awaitedReturns(made.state, NOW_MS)).toEqual(awaited)
  },
)
