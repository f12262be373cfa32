/** What a proof rests on where the fence was only learned (docs/protocol/proofs.md). */
import { describe, expect, it, test } from 'vitest'
import { agent, fenceOf, fencing, first, heartbeat, lifeOf, unfencing } from '../../../test/support/protocol-states.ts'
import { nodeId } from './ids.ts'
import { type Membership, nextEpoch } from './membership.ts'
import type { Message } from './messages.ts'
import { nodeProof } from './proof.ts'
import { silentAfterMs } from './timings.ts'

const [b1, b2] = [nodeId('b1'), nodeId('b2')]
const fence = fencing(first, 'b1', 'b2')
const witnessOut = nextEpoch(first, { witness: { incarnation: 'w0', isVoting: false }, cause: { kind: 'vote-shift', witness: 'out' } })
const doors = (membership: Membership, ackedAgoMs: number, installedAgoMs: number): Message => ({
  kind: 'doors',
  epoch: membership.epoch,
  doors: [b1, b2].map((node) => ({ node, ackedAgoMs, installedAgoMs, watchdogMs: 5_000, isOfFormerVotes: false })),
})
const doorsOfRegister = (made: ReturnType<typeof agent>, atMs: number) => {
  for (const node of [b1, b2]) fenceOf(made.state, node).witnessDoorAtMs = atMs
}
const readyAtMs = (made: ReturnType<typeof agent>, nowMs: number): number | undefined => {
  const proof = nodeProof(made.state, b1, nowMs)
  return proof.isProved ? -Infinity : proof.readyAtMs
}

describe('a watchdog that was stated before the votes changed', () => {
  const proved = (between: Membership, isOfFormerVotes: boolean, isWitnessClosed: boolean): boolean => {
    const made = agent('a1', { nowMs: 1_000 })
    const lost = fencing(between, 'b2')
    for (const membership of [between, lost]) made.hear('a2', { kind: 'learn', membership }, 1_100)
    if (isWitnessClosed) fenceOf(made.state, b2).witnessDoorAtMs = 1_100
    const door = { node: b2, ackedAgoMs: 0, installedAgoMs: 0, watchdogMs: 5_000, isOfFormerVotes }
    for (const from of ['a1', 'a2']) made.hear(from, { kind: 'doors', epoch: lost.epoch, doors: [door] }, 1_200)
    return nodeProof(made.state, b2, 60_000).isProved
  }

  it('still gives a proof for a room that failed node by node', () => {
    expect(proved(fencing(first, 'b1'), true, true)).toBe(true)
    expect(proved(fencing(first, 'b1'), true, false)).toBe(false)
  })

  it('gives no proof unless a majority of the previous votes reports it', () => {
    expect(proved(witnessOut, false, false)).toBe(true)
    expect(proved(witnessOut, true, false)).toBe(false)
  })
})

test('a proof that lacks voters names the operator’s next step', () => {
  const reasonOf = (self: string, node: string, memberships: readonly Membership[]): string => {
    const made = agent(self, { nowMs: 1_000 })
    for (const membership of memberships) made.hear(self === 'a1' ? 'a2' : 'b2', { kind: 'learn', membership }, 1_100)
    const proof = nodeProof(made.state, nodeId(node), 60_000)
    return proof.isProved ? 'proved' : proof.reason
  }
  expect(reasonOf('a1', 'b1', [fence])).toMatch(/^collecting from the voters/)
  // Without the witness room a had the majority, and nobody of it can be asked any more.
  expect(reasonOf('b1', 'a1', [witnessOut, fencing(witnessOut, 'a1', 'a2')])).toMatch(/kubectl patch fence/)
})

describe('an agent that learned a fence from a peer', () => {
  it('counts from the earliest time at which a voter knew the previous epoch was installed, corrected for drift', () => {
    const made = agent('a1', { nowMs: 100_000 })
    made.hear('a2', { kind: 'learn', membership: fence }, 103_000)
    doorsOfRegister(made, 10_000)
    made.hear('a1', doors(fence, 60_000, 0), 103_100)
    made.hear('a2', doors(fence, 60_000, 0), 103_100)
    const late = readyAtMs(made, 103_100)
    expect(late).toBe(103_000 + silentAfterMs(made.state.timings, 5_000))
    made.hear('a2', doors(fence, 60_000, 20_000), 103_200)
    const { clockRateError: r } = made.state.timings
    expect(readyAtMs(made, 103_200)).toBeCloseTo(103_200 - 20_000 * ((1 - r) / (1 + r)) + silentAfterMs(made.state.timings, 5_000), 6)
  })

  it('reports no earlier time than the one that it knows', () => {
    const made = agent('a2', { nowMs: 100_000 })
    made.hear('a1', { kind: 'learn', membership: fence }, 103_000)
    const [answer] = made
      .hear('a1', { kind: 'ask-doors', epoch: fence.epoch }, 104_000)
      .flatMap((effect) => (effect.kind === 'send' && effect.message.kind === 'doors' ? [effect.message] : []))
    expect(answer?.doors).toMatchObject([
      { node: 'b1', installedAgoMs: 1_000 },
      { node: 'b2', installedAgoMs: 1_000 },
    ])
  })

  it('does not reuse its evidence for the next fence if it missed the un-fence', () => {
    const made = agent('a1', { nowMs: 1_000 })
    made.hear('a2', { kind: 'learn', membership: fence }, 1_100)
    doorsOfRegister(made, 1_100)
    for (const from of ['a1', 'a2']) made.hear(from, doors(fence, 0, 0), 1_200)
    made.give({ kind: 'confirm-dead', nodes: [b2], by: 'ada' }, 1_300)
    expect(nodeProof(made.state, b1, 60_000).isProved).toBe(true)
    expect(nodeProof(made.state, b2, 8_000)).toMatchObject({ isProved: true, kind: 'human' })

    const again = fencing(unfencing(fence, 'b1', 'b2'), 'b1', 'b2')
    made.hear('a2', { kind: 'learn', membership: again }, 60_000)
    expect(nodeProof(made.state, b1, 61_000).isProved).toBe(false)
    expect(nodeProof(made.state, b2, 61_000).isProved).toBe(false)
    made.hear('b1', heartbeat(fence, 1, { killedEpoch: fence.epoch }), 61_000)
    expect(made.state.process.contacts.get(b1)?.incarnation).toBe(lifeOf(b1))
    expect(nodeProof(made.state, b1, 61_000).isProved).toBe(false)
  })
})
