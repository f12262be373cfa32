/** What a1 keeps of its replica while b1 is fenced, and what an operator may decide about it. */
import { expect, test } from 'vitest'
import { agent, fencing, first, unfencing } from '../../../../test/support/protocol-states.ts'
import { remembered } from '../../../../test/support/survivor-views.ts'
import { nodeId } from '../../../consensus/protocol/ids.ts'
import type { Resource } from '../model.ts'
import { afterTakeovers, approve, approvedBy, lastAcks } from './settled.ts'

const replicaWith = (peer: string): Resource =>
  ({
    name: 'pvc-1',
    volumes: [{ volume: 0, diskState: 'UpToDate', isClient: false }],
    connections: [{ peer, connectionState: 'StandAlone', volumes: [] }],
  }) as unknown as Resource
const fence = fencing(first, 'b1')
const both = fencing(fence, 'a1')
const nothing = { settled: new Map(), memory: new Map() }

test('a survivor whose plan is done has the newest data; a fenced node, whose plan is another one, does not', () => {
  const settledBy = (membership: typeof first) =>
    afterTakeovers(nothing, [replicaWith('b1')], membership, nodeId('a1'), () => true).get('pvc-1')
  expect(settledBy(fence)).toEqual(new Map([['b1', fence.epoch]]))
  expect(settledBy(both)).toBeUndefined()
})

test('an operator may give up a peer that bears no node’s name, for as long as the present fences stand', () => {
  const approval = (membership: typeof first) => approve(replicaWith('storage-b1'), remembered(['storage-b1']), membership, 'ada')
  const answer = approval(fence)
  expect(answer).toMatchObject({ isApproved: true })
  if (!answer.isApproved) return
  expect([approvedBy(answer.approval, fence), approvedBy(answer.approval, first)]).toEqual(['ada', undefined])
  expect(approval(first)).toMatchObject({ isApproved: false })
})

test('the last ack that was kept for an earlier fence does not count for the present one', () => {
  const membership = fencing(unfencing(fence, 'b1'), 'b1')
  const { state } = agent('a1', { durable: { membership }, nowMs: 9_000 })
  const keptFor = (epoch: number) => lastAcks(new Map([['b1', { fence: epoch, atMs: 100 }]]), state, membership).get('b1')
  expect(keptFor(membership.epoch)).toEqual({ atMs: 100, isWhole: true })
  expect(keptFor(fence.epoch)).toEqual({ atMs: 9_000, isWhole: false })
})
