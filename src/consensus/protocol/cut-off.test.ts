import { expect, it } from 'vitest'
import { agent, fencing, first, heartbeat, lifeOf } from '../../../test/support/protocol-states.ts'
import { contactOf } from './contact.ts'
import { isOutnumbered, isWitnessMissed, lateSignOfLife, mayBeOutnumbered } from './cut-off.ts'
import type { Attempt } from './epoch.ts'
import { nodeId } from './ids.ts'
import { nodeVoter } from './membership.ts'

const NOW_MS = 100_000

interface View {
  /** The peers that b2 hears. It lost the others 10 s ago. */
  readonly heard?: readonly string[]
  /** How long ago the witness heard each node. */
  readonly agoMs: Readonly<Record<string, number>>
  readonly startedAgoMs?: number
}

it.each<readonly [string, View, boolean]>([
  ['the witness hears all the others', { agoMs: { a1: 500, a2: 500, b1: 500 } }, true],
  ['they have missed a few reads since b2 lost them', { agoMs: { a1: 4_000, a2: 4_000, b1: 4_000 } }, true],
  ['the witness has just started and was not read yet', { agoMs: {}, startedAgoMs: 500 }, true],
  ['the witness lost them at the same time', { agoMs: { a1: 10_000, a2: 10_000, b1: 10_000 } }, false],
  ['the witness hears only one node of its weight', { agoMs: { b1: 500 } }, false],
  ['the rest of its room is dead, which makes it a link cut', { agoMs: { a1: 500, a2: 500 } }, false],
  ['it hears the other room', { heard: ['a1', 'a2'], agoMs: { b1: 500 } }, false],
])('decides whether b2 is outnumbered if %s', (_, { heard = [], agoMs, startedAgoMs = NOW_MS }, expected) => {
  const made = agent('b2')
  for (const { node } of first.members) contactOf(made.state, node).heardAtMs = NOW_MS - 10_000
  for (const node of heard) made.hear(node, heartbeat(first, 1), NOW_MS)
  const acks = Object.entries(agoMs).map(([node, ms]) => ({
    node: nodeId(node),
    incarnation: lifeOf(nodeId(node)),
    epoch: first.epoch,
    agoMs: ms,
  }))
  Object.assign(made.state.process.witness, { memory: { acks, startedAgoMs }, answeredAtMs: NOW_MS })
  expect(isOutnumbered(made.state, first, NOW_MS)).toBe(expected)
})

it.each([
  ['its room peer is heard, but has not answered', { heardAtMs: NOW_MS, statement: { isAcked: true } }, false, true],
  ['its room peer states that it has no majority', { heardAtMs: NOW_MS, statement: { isAcked: false } }, false, false],
  ['its room peer stated that only before the attempt', { heardAtMs: NOW_MS - 1_000, statement: { isAcked: false } }, false, true],
  ['its room peer has promised', { heardAtMs: NOW_MS - 1_000 }, true, false],
  ['its room peer has a slow disk and sends only signs of life', { heardAtMs: NOW_MS - 1_000, aliveAtMs: NOW_MS }, false, false],
])('decides whether b2 delays a fence of room a if %s', (_, contact, hasPromised, expected) => {
  const { state } = agent('b2')
  Object.assign(contactOf(state, nodeId('b1')), contact)
  const acks = first.members.map(({ node, incarnation }) => ({ node, incarnation, epoch: first.epoch, agoMs: 500 }))
  Object.assign(state.process.witness, { memory: { acks, startedAgoMs: NOW_MS }, answeredAtMs: NOW_MS })
  const promises = new Set(hasPromised ? [nodeVoter(nodeId('b1'), lifeOf(nodeId('b1')))] : [])
  const attempt = { value: fencing(first, 'a1', 'a2'), promises, startedAtMs: NOW_MS - 300 } as Attempt
  expect(isOutnumbered(state, first, NOW_MS)).toBe(false)
  expect(mayBeOutnumbered(state, first, attempt, NOW_MS)).toBe(expected)
})

it.each([
  ['both have acked', { acked: ['a1', 'a2'] }, true],
  ['only a1 has acked', { acked: ['a1'] }, false],
  ['they are only heard', {}, false],
  ['they are only heard, and room b has the older data', { isRoomBehind: true }, true],
  ['both have acked, but b2 has not acked them', { acked: ['a1', 'a2'], ackedAtMs: 0 }, false],
  ['both have acked, and b2 has no vote to ack with', { acked: ['a1', 'a2'], ackedAtMs: 0, isObserving: true }, true],
  ['both have acked, but the value was adopted', { acked: ['a1', 'a2'], hasAdopted: true }, false],
  ['both have acked, but the value was sent to the witness', { acked: ['a1', 'a2'], phase: 'witness-swap' }, false],
])(
  'decides whether b2 gives up its fence of a1 and a2 if %s',
  (_, { acked = [], isRoomBehind, isObserving, ackedAtMs = NOW_MS, ...change }, expected) => {
    const { state } = agent('b2')
    Object.assign(state.process, { isRoomBehind })
    if (isObserving) Object.assign(state.epoch, { ownVoter: undefined })
    for (const node of ['a1', 'a2']) Object.assign(contactOf(state, nodeId(node)), { heardAtMs: NOW_MS, ackedAtMs })
    for (const { node, incarnation } of first.members)
      state.epoch.grants.set(nodeVoter(node, incarnation), NOW_MS - (acked.includes(node) ? 100 : 3_100) + state.timings.permitMs)
    const attempt = { value: fencing(first, 'a1', 'a2'), phase: 'prepare', hasAdopted: false, ...change } as Attempt
    expect(lateSignOfLife(state, first, attempt, NOW_MS) !== undefined).toBe(expected)
  },
)

it('does not take the gap between two ticks for an outage of the witness, however often it is read', () => {
  const { state } = agent('b2')
  state.process.witness.heardAtMs = NOW_MS
  const eager = { ...state, timings: { ...state.timings, witnessReadMs: 50 } }
  expect([isWitnessMissed(eager, NOW_MS + 200), isWitnessMissed(state, NOW_MS + 2_100), isWitnessMissed(state, NOW_MS + 3_000)]).toEqual([
    false,
    false,
    true,
  ])
})
