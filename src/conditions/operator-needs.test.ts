import { expect, test } from 'vitest'
import { ackedBy, agent, first, heartbeat, lifeOf } from '../../test/support/protocol-states.ts'
import { incarnation, nodeId } from '../protocol/ids.ts'
import { nextEpoch } from '../protocol/membership.ts'
import { datastoreNeeds, operatorNeeds } from './operator-needs.ts'

const AT_MS = 60_000
const ofFence = { waitingFor: 'nothing proves that b1 stopped', next: 'roomfence confirm-dead --node b1 --by NAME' }

/** a1, where only a2 is heard. */
function lonely(hasPermit: boolean, membership = first): ReturnType<typeof agent>['state'] {
  const made = agent('a1', { durable: { membership } })
  made.hear('a2', heartbeat(membership), AT_MS - 500)
  if (!hasPermit) ackedBy(made, ['a2'], AT_MS)
  made.state.epoch.carriedUntilMs = hasPermit ? AT_MS + 3_000 : -Infinity
  return made.state
}

test('where the preferred room is lost and nobody has a permit, each node says who is gone, and what to type', () => {
  expect(operatorNeeds(lonely(false), [], AT_MS)).toMatchObject([
    {
      wait: 'votes',
      nodes: ['a1'],
      waitingFor: expect.stringContaining('room b is gone'),
      next: expect.stringContaining('roomfence confirm-dead --room b --by NAME'),
    },
  ])
})

test('where a majority goes on, an operator is needed for what it may not fence', () => {
  expect(operatorNeeds(lonely(true, nextEpoch(first, { fencingPausedBy: 'ada', cause: { kind: 'no-op' } })), [], AT_MS)).toMatchObject([
    { wait: 'silence', next: expect.stringContaining('roomfence resume') },
  ])
})

test('what a fence needs is said by whoever executes it', () => {
  expect(operatorNeeds(agent('a1', { isDiskEmpty: true }).state, [ofFence], AT_MS)).toEqual([{ ...ofFence, wait: 'fence', nodes: [] }])
})

test('where two agents run as one node an operator is needed until it begins anew', () => {
  const made = agent('a1')
  made.state.epoch.carriedUntilMs = Infinity
  for (const node of ['a2', 'b1', 'b2']) made.hear(node, heartbeat(first), AT_MS - 500)
  const needs = (): readonly string[] => operatorNeeds(made.state, [], AT_MS).map(({ waitingFor }) => waitingFor)
  expect(needs()).toEqual([])
  made.give({ kind: 'copied', node: nodeId('b1'), incarnation: lifeOf(nodeId('b1')) }, AT_MS)
  expect(needs()).toEqual([expect.stringContaining('two agents run as b1')])
  const members = first.members.map((member) => (member.node === 'b1' ? { ...member, incarnation: incarnation('b1-2') } : member))
  made.hear('a2', { kind: 'learn', membership: nextEpoch(first, { members, cause: { kind: 'join', nodes: [nodeId('b1')] } }) }, AT_MS)
  expect(needs()).toEqual([])
})

test('a datastore that stands still is the business of the node with its instance', () => {
  const waits = { reason: 'the datastore stands still since a1 is fenced', next: 'roomfence use-datastore --by NAME' }
  expect(datastoreNeeds('b1', { waits } as Parameters<typeof datastoreNeeds>[1])).toEqual([
    { wait: 'datastore', nodes: ['b1'], waitingFor: waits.reason, next: waits.next },
  ])
  expect(datastoreNeeds('b1', undefined)).toEqual([])
})
