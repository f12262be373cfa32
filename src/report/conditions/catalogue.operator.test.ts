import { expect, test } from 'vitest'
import { healthy, testTracker } from '../../../test/support/known.ts'
import { ackedBy, agent, fencing, first, heartbeat, lifeOf } from '../../../test/support/protocol-states.ts'
import { incarnation, nodeId } from '../../consensus/protocol/ids.ts'
import { nextEpoch } from '../../consensus/protocol/membership.ts'
import { findingsOf } from '../check.ts'
import type { AgentFacts } from './agent-facts.ts'
import { conditionTypes } from './catalogue.ts'

const AT_MS = 60_000

const needs = (known: Partial<AgentFacts>) =>
  conditionTypes.flatMap((type) =>
    findingsOf(type, { ...healthy().known, ...known }).flatMap((one) => (one.wait === undefined ? [] : [{ id: type.id, ...one }])),
  )

/** a1 when it hears only a2. */
function lonely(hasPermit: boolean, membership = first) {
  const made = agent('a1', { durable: { membership } })
  made.hear('a2', heartbeat(membership), AT_MS - 500)
  if (!hasPermit) ackedBy(made, ['a2'], AT_MS)
  made.state.epoch.carriedUntilMs = hasPermit ? AT_MS + 3_000 : -Infinity
  return { state: made.state, nowMs: AT_MS }
}

test('a node without a majority needs an operator', () => {
  expect(needs(lonely(false))).toMatchObject([{ id: 'NoPermit', wait: 'votes', next: expect.stringContaining('confirm-dead --room b') }])
})

test('a majority needs an operator for silent nodes that it may not fence', () => {
  expect(needs(lonely(true, nextEpoch(first, { fencingPausedBy: 'ada', cause: { kind: 'no-op' } })))).toMatchObject([
    { id: 'SilentNotFenced', wait: 'silence', next: expect.stringContaining('roomfence resume') },
  ])
})

test('a blocked failover needs an operator', () => {
  expect(needs({ blockedFailovers: [{ waitingFor: 'a proof', next: 'confirm' }] })).toMatchObject([
    { id: 'FailoverBlocked', next: 'confirm' },
  ])
})

test('two agents that run as one node need an operator until the node joins again', () => {
  const { made, known } = healthy()
  made.give({ kind: 'copied', node: nodeId('b1'), incarnation: lifeOf(nodeId('b1')) }, known.nowMs)
  expect(needs({ state: made.state })).toMatchObject([{ id: 'DuplicateAgent', subject: ['b1'] }])
  const members = first.members.map((member) => (member.node === 'b1' ? { ...member, incarnation: incarnation('b1-2') } : member))
  made.hear('a2', { kind: 'learn', membership: nextEpoch(first, { members, cause: { kind: 'join', nodes: [nodeId('b1')] } }) }, known.nowMs)
  expect(needs({ state: made.state })).toEqual([])
})

test('a datastore that cannot continue needs an operator', () => {
  const datastore = { waits: { reason: 'a1 is fenced', next: 'roomfence use-datastore --by NAME' } } as AgentFacts['datastore']
  expect(needs({ datastore })).toMatchObject([{ id: 'DatastoreNotReady', wait: 'datastore' }])
})

test.each(['a1', 'b1'])('no next step asks to confirm the death of %s while it answers', (node) => {
  const conditions = testTracker().review(healthy(fencing(first, node)).known)
  expect(conditions.map(({ id }) => id)).toContain(node === 'a1' ? 'NotInService' : 'ProofPending')
  expect(conditions.filter(({ next }) => next.includes(`confirm-dead --node ${node}`))).toEqual([])
})
