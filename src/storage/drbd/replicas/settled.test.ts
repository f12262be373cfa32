/** What a1 keeps of its replica while b1 is fenced, and what an operator may decide about it. */
import { expect, test } from 'vitest'
import { fencing, first } from '../../../../test/support/protocol-states.ts'
import { remembered } from '../../../../test/support/survivor-views.ts'
import type { Resource } from '../model.ts'
import { nodeId } from '../../../protocol/ids.ts'
import { afterTakeovers, approve, approvedBy } from './settled.ts'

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
