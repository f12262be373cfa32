import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { fencing, first, lifeOf, names, unfencing } from '../../../test/support/protocol-states.ts'
import { clusterId, incarnation, nodeId, room } from './ids.ts'
import {
  digestOf,
  genesis,
  isMajority,
  memberOf,
  type Membership,
  newlyFenced,
  nextEpoch,
  nodeVoter,
  votesOf,
  witnessVoter,
} from './membership.ts'

const made = (sizes: readonly number[], hasWitness: boolean): Membership =>
  genesis(
    clusterId('c'),
    sizes.flatMap((size, r) =>
      Array.from({ length: size }, (_, i) => {
        const name = `${'abc'[r] ?? 'z'}${i + 1}`
        return { node: nodeId(name), room: room('abc'[r] ?? 'z'), incarnation: incarnation(`${name}-1`), addresses: [] }
      }),
    ),
    room('a'),
    hasWitness ? 'w0' : undefined,
  )

const anyMembership = fc
  .tuple(fc.array(fc.integer({ min: 1, max: 7 }), { minLength: 1, maxLength: 3 }), fc.boolean())
  .map(([sizes, w]) => made(sizes, w))

describe('votes', () => {
  it('are equal for every room, whatever its size', () => {
    const votes = votesOf(made([1, 5], true))
    expect(votes.get(nodeVoter(nodeId('a1'), incarnation('a1-1')))).toBe(6000)
    expect([...votes].filter(([voter]) => voter.startsWith('b')).reduce((sum, [, weight]) => sum + weight, 0)).toBe(6000)
  })

  it('make either of two rooms a majority with the witness, and neither room alone', () => {
    const votes = votesOf(first)
    const startsWith = (name: string) => (voter: string) => voter.startsWith(name)
    for (const name of ['a', 'b']) {
      expect(isMajority(votes, startsWith(name))).toBe(false)
      expect(isMajority(votes, (voter) => startsWith(name)(voter) || voter.startsWith('witness'))).toBe(true)
    }
  })

  it('make only the preferred room a majority alone if there is no witness', () => {
    const votes = votesOf(made([3, 3], false))
    expect(isMajority(votes, (voter) => voter.startsWith('a'))).toBe(true)
    expect(isMajority(votes, (voter) => voter.startsWith('b'))).toBe(false)
  })

  it('make the witness an optional tie-breaker if one room is left', () => {
    const votes = votesOf(fencing(first, 'b1', 'b2'))
    expect(isMajority(votes, (voter) => voter.startsWith('a'))).toBe(true)
    expect(isMajority(votes, (voter) => voter.startsWith('a1') || voter.startsWith('witness'))).toBe(true)
    expect(isMajority(votes, (voter) => voter.startsWith('a2'))).toBe(false)
  })

  it('never give a majority to two disjoint groups', () => {
    fc.assert(
      fc.property(anyMembership, fc.infiniteStream(fc.boolean()), (membership, sides) => {
        const votes = votesOf(membership)
        const some = new Set([...votes.keys()].filter(() => sides.next().value === true))
        expect(isMajority(votes, (voter) => some.has(voter)) && isMajority(votes, (voter) => !some.has(voter))).toBe(false)
      }),
    )
  })

  it('give a majority to all voters and to one side of every cut, unless it halves both rooms without a witness', () => {
    fc.assert(
      fc.property(anyMembership, fc.infiniteStream(fc.boolean()), (membership, sides) => {
        // 3030 + 3000 on either side: the preferred room's hundredth is shared like the rest of its vote.
        fc.pre(membership.witness !== null || new Set(membership.members.map((member) => member.room)).size !== 2)
        const votes = votesOf(membership)
        const some = new Set([...votes.keys()].filter(() => sides.next().value === true))
        expect(isMajority(votes, () => true)).toBe(true)
        expect(isMajority(votes, (voter) => some.has(voter)) || isMajority(votes, (voter) => !some.has(voter))).toBe(true)
      }),
    )
  })
})

describe('the next epoch', () => {
  it('has the next number, and records the previous votes and each node’s last fence', () => {
    const next = fencing(first, 'b1', 'b2')
    expect(next.epoch).toBe(1)
    expect(next.votesBefore).toEqual([...votesOf(first)])
    expect(memberOf(next, nodeId('b1'))).toMatchObject({ standing: 'fenced', lastFence: 1 })
    expect(next.fenceVotes).toEqual([{ epoch: 1, votes: [...votesOf(first)] }])
    expect(newlyFenced(first, next)).toEqual(['b1', 'b2'])
  })

  it('of an un-fence lets the node run without a vote, and keeps its last fence', () => {
    const back = unfencing(fencing(first, 'b1', 'b2'), 'b1', 'b2')
    expect(memberOf(back, nodeId('b1'))).toMatchObject({ standing: 'observing', lastFence: 1 })
    expect([...votesOf(back).keys()].some((voter) => voter.startsWith('b'))).toBe(false)
    expect(back.fenceVotes).toEqual([])
  })

  it('has a digest that depends on its content but not on the order of members', () => {
    const reversed = nextEpoch(first, { members: first.members.toReversed(), cause: { kind: 'no-op' } })
    const straight = nextEpoch(first, { cause: { kind: 'no-op' } })
    expect(digestOf(reversed)).toBe(digestOf(straight))
    expect(digestOf(fencing(first, 'b1'))).not.toBe(digestOf(fencing(first, 'b2')))
  })

  it('identifies each voter by its incarnation', () => {
    expect(new Set(votesOf(first).keys())).toEqual(new Set([...names.map((node) => nodeVoter(node, lifeOf(node))), witnessVoter('w0')]))
  })
})
