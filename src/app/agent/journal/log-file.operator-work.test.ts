import { expect, test } from 'vitest'
import { first } from '../../../../test/support/protocol-states.ts'
import { nodeId } from '../../../consensus/protocol/ids.ts'
import { OperatorWork } from './log-file.ts'

const [a2, b1, b2] = ['a2', 'b1', 'b2'].map(nodeId) as [ReturnType<typeof nodeId>, ReturnType<typeof nodeId>, ReturnType<typeof nodeId>]
const maintenance = (isOn: boolean, ...nodes: readonly (typeof a2)[]) => ({ kind: 'maintenance', nodes, isOn, by: 'ada' }) as const
const maintaining = (...nodes: readonly string[]) => ({
  ...first,
  members: first.members.map((member) => (nodes.includes(member.node) ? { ...member, isInMaintenance: true as const } : member)),
})

test('says who has been working on which nodes and since when, even from before the agent started', () => {
  const work = new OperatorWork([
    { time: 'monday', msg: 'epoch 3: maintenance', epoch: 3, cause: maintenance(true, b1, b2) },
    { time: 'tuesday', msg: 'epoch 4: maintenance', epoch: 4, cause: maintenance(false, b2) },
    { time: 'tuesday', msg: 'another line', cause: 'ETIMEDOUT' },
  ])
  work.onLearned(5, maintenance(true, a2), 'friday')
  expect(work.inForce(maintaining('a2', 'b1', 'b2'))).toEqual([
    { what: 'a2 in maintenance', by: 'ada', since: 'friday' },
    { what: 'b1 in maintenance', by: 'ada', since: 'monday' },
    // It missed who, and when.
    { what: 'b2 in maintenance' },
  ])
  expect(work.inForce(first)).toEqual([])
})

test('says who suspended fencing, and when, if it knows', () => {
  const work = new OperatorWork([])
  work.onLearned(1, { kind: 'pause-fencing', by: 'ada' }, 'friday')
  expect(work.inForce({ ...first, fencingPausedBy: 'ada' })).toEqual([{ what: 'fencing is suspended', by: 'ada', since: 'friday' }])
  expect(work.inForce({ ...first, fencingPausedBy: 'bob' })).toEqual([{ what: 'fencing is suspended', by: 'bob' }])
})

const learned = (epoch: number, kind: string) => ({ time: `day ${epoch}`, msg: '', epoch, cause: { kind, by: 'ada' } })

test('lists each suspension and resumption once, even from before the agent started', () => {
  const work = new OperatorWork([learned(3, 'pause-fencing'), learned(3, 'pause-fencing')])
  work.onLearned(4, { kind: 'resume-fencing', by: 'bob' }, 'friday')
  expect(work.actions()).toEqual([
    { kind: 'suspend', epoch: 3, by: 'ada', at: 'day 3' },
    { kind: 'resume', epoch: 4, by: 'bob', at: 'friday' },
  ])
})

test.each([
  ['keeps a suspension in the next epoch', 4, 1],
  ['forgets a suspension whose end it may have missed', 5, 0],
  ['forgets a suspension of an earlier installation', 0, 0],
])('%s', (_, epoch, count) => {
  expect(new OperatorWork([learned(3, 'pause-fencing'), learned(epoch, 'fence')]).actions()).toHaveLength(count)
})
