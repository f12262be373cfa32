import { expect, test } from 'vitest'
import { fencing, first, unfencing } from '../../../../test/support/protocol-states.ts'
import { nodeId } from '../../../consensus/protocol/ids.ts'
import { type Membership, nextEpoch, withStanding } from '../../../consensus/protocol/membership.ts'
import { fencingEpochs } from './committed-fence.ts'

const b1 = nodeId('b1')
const alone = fencing(first, 'b1')
/** With single nodes left to others. */
const executed = (membership: Membership): readonly number[] => [...fencingEpochs(membership, 'off')]

test('with singleNodes off, a single lost node is not executed', () => {
  expect(executed(alone)).toEqual([])
  expect([...fencingEpochs(alone, 'on')]).toEqual([alone.epoch])
})

test('a lost room is executed, whether it was fenced at once or node by node', () => {
  const whole = fencing(first, 'b1', 'b2')
  expect(executed(whole)).toEqual([whole.epoch])
  const after = fencing(alone, 'b2')
  expect(executed(after)).toEqual([alone.epoch, after.epoch])
  expect(executed(unfencing(after, 'b2'))).toEqual([])
})

test('a node that consented to its fence is executed', () => {
  const consenting = nextEpoch(first, {
    members: withStanding(first, [b1], 'fenced'),
    consented: [b1],
    cause: { kind: 'fence', nodes: [b1], by: nodeId('a1'), reason: 'stopped in order' },
  })
  expect(executed(consenting)).toEqual([consenting.epoch])
})

test('the fence of a room is still executed after some of its nodes have returned', () => {
  const lost = fencing(first, 'b1', 'b2')
  for (const membership of [lost, unfencing(lost, 'b2')]) expect([...fencingEpochs(membership, 'off')]).toEqual([lost.epoch])
})
