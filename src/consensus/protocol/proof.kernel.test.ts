/** Which proofs cover the kernel's writes to shared storage other than DRBD. */
import { expect, it } from 'vitest'
import { type Agent, agent, fenceOf, fencing, first, heartbeat } from '../../../test/support/protocol-states.ts'
import { doorStatements } from './acceptor.ts'
import { nodeId } from './ids.ts'
import { nextEpoch, withStanding } from './membership.ts'
import { nodeProof } from './proof.ts'

const b1 = nodeId('b1')
const fence = fencing(first, 'b1')
const proofsOf = ({ state }: Agent) => (['workloads', 'kernel'] as const).map((scope) => nodeProof(state, b1, 0, scope))
const holding = (made: Agent) => proofsOf(made).map(({ isProved }) => isProved)

it.each([
  ['no open volumes', [0, 0, 0], [25, 25]],
  ['a grace period that only one voter heard', [0, 20_000, 0], [49, 49]],
  ['an earlier version', [undefined, undefined, undefined], [25, undefined]],
])('the timed proof of a node with %s takes the expected time after all voters restart', (_, graces, seconds) => {
  const survivor = agent('a1', { durable: { membership: fence } })
  fenceOf(survivor.state, b1).witnessDoorAtMs = 0
  for (const [index, name] of ['a1', 'a2', 'b2'].entries()) {
    const voter = agent(name)
    voter.hear('b1', heartbeat(first, 1, { graceMs: graces[index] }), 0)
    voter.hear('a1', { kind: 'learn', membership: fence }, 0)
    const doors = doorStatements(agent(name, { durable: voter.state.durable }).state, 0)
    survivor.hear(name, { kind: 'doors', epoch: fence.epoch, doors }, 0)
  }
  expect(proofsOf(survivor).map((proof) => !proof.isProved && proof.readyAtMs && Math.round(proof.readyAtMs / 1000))).toEqual(seconds)
})

it.each([
  [undefined, false],
  [0, true],
])('a kill that is stated with graceMs %s covers the kernel: %s', (graceMs, isCovered) => {
  const survivor = agent('a1', { durable: { membership: fence } })
  survivor.hear('b1', heartbeat(fence, 1, { killedEpoch: 1, graceMs }), 0)
  expect(holding(survivor)).toEqual([true, isCovered])
})

it.each([
  [2, false],
  [3, true],
])('a consent in format %s covers the kernel (%s), but never after a withdrawn kill or a rollback', (format, isCovered) => {
  const consented = nextEpoch({ ...first, format }, { members: withStanding(first, [b1], 'fenced'), consented: [b1], cause: fence.cause })
  const membership = nextEpoch(consented, { format: 3, cause: { kind: 'format', by: 'ada' } })
  const survivor = agent('a1', { durable: { membership } })
  expect(holding(survivor)).toEqual([true, isCovered])
  survivor.hear('b1', heartbeat(membership, 1, { killedEpoch: -1, graceMs: 0 }), 0)
  expect(holding(survivor)).toEqual([true, false])
  survivor.hear('b1', heartbeat(membership, 2, { killedEpoch: 1, graceMs: undefined }), 0)
  expect(holding(survivor)).toEqual([true, false])
})
