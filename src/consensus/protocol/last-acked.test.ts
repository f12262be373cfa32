import { expect, test } from 'vitest'
import { agent, type Agent, fencing, first, heartbeat, lifeOf } from '../../../test/support/protocol-states.ts'
import { onNodeRead } from './agentless.ts'
import { contactOf } from './contact.ts'
import { forcedEpoch } from './forced.ts'
import { nodeId } from './ids.ts'
import { agentlessUntilMs, lastAck } from './last-acked.ts'
import { nodeVoter } from './membership.ts'
import { addDoors } from './proof.ts'

const b1 = nodeId('b1')
const NOW = 100_000

/** Learned of its fence just now; then each voter says how long ago it acked b1, and the witness, where it said so, when. */
function after(made: Agent, agoMs: Readonly<Record<string, number>>, witnessAtMs?: number): ReturnType<typeof lastAck> {
  for (const [name, ackedAgoMs] of Object.entries(agoMs)) {
    const voter = nodeVoter(nodeId(name), lifeOf(nodeId(name)))
    const door = { node: b1, ackedAgoMs, installedAgoMs: 0, watchdogMs: undefined, isOfFormerVotes: false }
    addDoors(made.state, voter, [door], NOW)
  }
  const fence = made.state.epoch.fences.get(b1)
  if (fence && witnessAtMs !== undefined) fence.witnessAckedAtMs = witnessAtMs
  return lastAck(made.state, b1)
}
const survivorOf = (...fenced: readonly string[]): Agent => agent('a1', { durable: { membership: fencing(first, ...fenced) }, nowMs: NOW })

test('the last ack of a node that was fenced alone is the last one from a majority across all rooms', () => {
  expect(after(survivorOf('b1'), {})).toEqual({ atMs: NOW, isWhole: false })
  // Its own room heard it to the end, and the witness may have, too.
  expect(after(survivorOf('b1'), { a1: 60_000, a2: 60_000 })).toMatchObject({ isWhole: false })
  expect(after(survivorOf('b1'), { a1: 60_000, a2: 60_000, b2: 20_000 })).toMatchObject({ isWhole: false })
  expect(after(survivorOf('b1'), { a1: 60_000, a2: 60_000, b2: 20_000 }, 79_000)).toEqual({ atMs: 79_000, isWhole: true })
  expect(after(survivorOf('b1'), { a1: 60_000, a2: 60_000, b2: 20_000 }, 90_000)).toEqual({ atMs: 90_000, isWhole: true })
})

test('the last ack of an isolated room includes the witness’s ack', () => {
  const room = ['b1', 'b2'] as const
  expect(after(survivorOf(...room), { a1: 60_000, a2: 60_000 })).toEqual({ atMs: NOW, isWhole: false })
  expect(after(survivorOf(...room), { a1: 60_000, a2: 60_000 }, 41_000)).toEqual({ atMs: 41_000, isWhole: true })
  expect(after(survivorOf(...room), { a1: 60_000, a2: 60_000 }, 95_000)).toEqual({ atMs: 95_000, isWhole: true })
})

test('the last ack does not depend on a voter that has restarted', () => {
  expect(after(survivorOf('b1', 'b2'), { a1: 60_000, a2: 1_000 }, 41_000)).toEqual({ atMs: 41_000, isWhole: true })
})

test('a forced epoch implies that nothing was written after the cut', () => {
  const { state } = agent('a1', { durable: { membership: forcedEpoch(first, [b1, nodeId('b2')], 'ada') }, nowMs: NOW })
  expect(lastAck(state, b1)).toMatchObject({ isWhole: true })
  expect(lastAck(state, b1)?.atMs).toBeLessThan(0)
})

test('a node without an agent may write after its fence, until it is off or its agent returns', () => {
  const made = survivorOf('b1')
  const { state } = made
  const membership = fencing(first, 'b1')
  const untilMs = () => agentlessUntilMs(state, membership, b1)
  made.hear('b1', heartbeat(first, 1), NOW)
  expect(untilMs()).toBe(-Infinity)
  made.hear('b1', heartbeat(first, 2, { isRestarting: true }), NOW)
  state.process.lastTickMs = NOW + 60_000
  expect(untilMs()).toBe(NOW + 60_000)
  Object.assign(state.epoch.fences.get(b1) ?? {}, { offSeenAtMs: NOW + 5_000 })
  expect(untilMs()).toBe(NOW + 5_000)
  for (const hasExited of [true, false]) onNodeRead(contactOf(state, b1), { hasExited, renewTime: '' }, NOW + 70_000)
  expect(untilMs()).toBe(NOW + 70_000)
})

test.each([
  [undefined, NOW + 30_000],
  [5_000, -Infinity],
])('a node with a watchdog of %s ms that reports its kill may have written until %s', (watchdogMs, untilMs) => {
  const membership = fencing(first, 'b1')
  const made = survivorOf('b1')
  for (const name of ['a1', 'a2', 'b2'].map(nodeId))
    addDoors(
      made.state,
      nodeVoter(name, lifeOf(name)),
      [{ node: b1, ackedAgoMs: 0, installedAgoMs: 0, watchdogMs, isOfFormerVotes: false }],
      NOW,
    )
  Object.assign(made.state.epoch.fences.get(b1) ?? {}, { witnessDoorAtMs: NOW })
  made.hear('b1', heartbeat(membership, 1, { killedEpoch: 1 }), NOW + 30_000)
  made.hear('b1', heartbeat(membership, 2, { killedEpoch: 1 }), NOW + 40_000)
  expect(agentlessUntilMs(made.state, membership, b1)).toBe(untilMs)
})

test('a node that is not fenced has no last ack', () => {
  expect(lastAck(survivorOf('b1').state, nodeId('a2'))).toBeUndefined()
})

test('neither a missing record of the exit nor a later kill shortens the time without an agent', () => {
  const membership = fencing(first, 'b1')
  const survivor = agent('a1')
  const untilMs = () => agentlessUntilMs(survivor.state, membership, b1)
  survivor.hear('b1', heartbeat(first, 1, { isRestarting: true }), 0)
  survivor.give({ kind: 'node-read', node: b1, hasExited: false, renewTime: '' }, 15_000)
  survivor.hear('a2', { kind: 'learn', membership }, 60_000)
  survivor.give({ kind: 'tick' }, 61_000)
  expect(untilMs()).toBe(61_000)
  survivor.hear('b1', heartbeat(membership, 2, { killedEpoch: 1 }), 600_000)
  survivor.give({ kind: 'tick' }, 601_000)
  expect(untilMs()).toBe(600_000)
})
