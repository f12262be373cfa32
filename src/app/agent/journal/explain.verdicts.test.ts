import { expect, test } from 'vitest'
import { agent, ballot, fencing, first } from '../../../../test/support/protocol-states.ts'
import { nodeId } from '../../../consensus/protocol/ids.ts'
import { Verdicts } from './explain.ts'

const AT_MS = 20_000

function verdicts() {
  const made = agent('a1', { durable: { membership: first } })
  const logged: string[] = []
  const env = {
    configuration: { paths: [{ name: 'node' }, { name: 'storage' }] },
    state: () => made.state,
    nowMs: () => AT_MS,
    isoTime: () => 'noon',
    log: { info: (_: object, text: string) => void logged.push(text) },
  }
  const one = new Verdicts(env as never, new Map([['b1 node', AT_MS - 5_100]]))
  return { one, logged }
}

test('lists the voters and the last contact on each path for a fence, but not for other epochs', () => {
  const { one } = verdicts()
  const fence = fencing(first, 'b1')
  one.onMessage(nodeId('a2'), { kind: 'accepted', ballot: ballot(1), epoch: fence.epoch })
  expect(one.about(fence, first)).toEqual({
    seenBy: 'a1',
    votes: ['a1', 'a2'],
    lastHeard: { b1: 'node 5.1 s ago, storage never, DRBD never' },
  })
  expect(one.about(first, first)).toBeUndefined()
})

test('a fence names the start of the maintenance that its node is in, but not of one that has ended', () => {
  const { one } = verdicts()
  const during = { ...first, members: first.members.map((member) => ({ ...member, isInMaintenance: member.node === 'b1' })) }
  one.about(during, first)
  expect(one.about(fencing(during, 'b1'), during)?.maintenanceAt).toBe('noon')
  expect(one.about(fencing(during, 'b1', 'b2'), during)?.maintenanceAt).toBeUndefined()
  expect(one.about(fencing(first, 'b1'), first)?.maintenanceAt).toBeUndefined()
})

test('records who vetoed what and when', () => {
  const { one, logged } = verdicts()
  const { epoch } = fencing(first, 'b1')
  one.onMessage(nodeId('b2'), { kind: 'refusal', ballot: ballot(1), epoch, reason: { code: 'veto', text: 'b1 was heard' } })
  expect(one.lastVeto).toEqual({ at: 'noon', text: `b2 vetoes epoch ${epoch}: b1 was heard` })
  expect(logged).toEqual([one.lastVeto?.text])
  one.about(fencing(first, 'b1'), first)
  expect(one.lastVeto).toBeUndefined()
})
