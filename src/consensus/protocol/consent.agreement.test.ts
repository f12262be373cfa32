import { expect, it } from 'vitest'
import { agent, fencing, first } from '../../../test/support/protocol-states.ts'
import { agreesTo } from './consent.ts'
import { nodeId } from './ids.ts'
import { nextEpoch } from './membership.ts'

it('a node agrees to its own fence only after a kill for that epoch', () => {
  const { members, cause } = fencing(first, 'a1')
  const fence = nextEpoch(first, { members, cause, consented: [nodeId('a1')] })
  expect([0, 1].map((killedEpoch) => agreesTo(agent('a1', { durable: { killedEpoch } }).state, fence))).toEqual([false, true])
})
