import * as fc from 'fast-check'
import { describe, expect, it, test } from 'vitest'
import { agent, type Agent, fenceOf, fencing, first, heartbeat, lifeOf, unfencing } from '../../../test/support/protocol-states.ts'
import { doorStatements } from './acceptor.ts'
import { bootId, incarnation, nodeId } from './ids.ts'
import { type Membership, nextEpoch, nodeVoter, withStanding } from './membership.ts'
import { type Message } from './messages.ts'
import { addDoors, nodeProof, saveConfirmedDeaths, standingDeaths, stopsAtMs, wantsDoors } from './proof.ts'
import { silentAfterMs } from './timings.ts'

const fence = fencing(first, 'b1')
const b1 = nodeId('b1')
const NOW = 100_000
const WATCHDOG = 5_000
const voter = (node: string) => nodeVoter(nodeId(node), lifeOf(nodeId(node)))

/** a1 after the fence of room b, with what a1 and a2 state, and since when the witness's door is closed. */
function judging(doors: Readonly<Record<string, { agoMs: number; watchdogMs?: number | 'none' }>>, witnessDoorMs: number | 'open' = 0) {
  const made = agent('a1', { durable: { membership: fence } })
  for (const [node, { agoMs, watchdogMs = WATCHDOG }] of Object.entries(doors))
    addDoors(
      made.state,
      voter(node),
      [
        {
          node: b1,
          ackedAgoMs: agoMs,
          installedAgoMs: agoMs,
          watchdogMs: watchdogMs === 'none' ? undefined : watchdogMs,
          isOfFormerVotes: false,
        },
      ],
      NOW,
    )
  if (witnessDoorMs !== 'open') fenceOf(made.state, b1).witnessDoorAtMs = witnessDoorMs
  return made
}
const readyAtMs = (made: ReturnType<typeof agent>): number | undefined => {
  const proof = nodeProof(made.state, b1, -Infinity)
  return proof.isProved ? undefined : proof.readyAtMs
}

describe('a timed proof', () => {
  it.each([
    [5_000, 30_000],
    [30_000, 5_000],
  ])('uses the longer watchdog if a voter states %i ms and then %i ms', (earlier, watchdogMs) => {
    const made = judging({ a1: { agoMs: 0, watchdogMs: earlier } })
    addDoors(made.state, voter('a1'), [{ node: b1, ackedAgoMs: 0, installedAgoMs: 0, watchdogMs, isOfFormerVotes: false }], NOW)
    expect(readyAtMs(made)).toBeCloseTo(NOW + silentAfterMs(made.state.timings, 30_000), 6)
  })

  it('counts from the latest ack among the earliest majority of doors, on the slowest clock', () => {
    const made = judging({ a1: { agoMs: 9_000 }, a2: { agoMs: 4_000 } }, 60_000)
    const { clockRateError: r } = made.state.timings
    expect(readyAtMs(made)).toBeCloseTo(NOW - 9_000 * ((1 - r) / (1 + r)) + silentAfterMs(made.state.timings, WATCHDOG), 6)
  })

  it('is never ready earlier after a later ack, a later door or a longer watchdog', () => {
    const agoMs = fc.integer({ min: 0, max: 60_000 })
    const lessMs = fc.integer({ min: 0, max: 60_000 })
    fc.assert(
      fc.property(agoMs, agoMs, agoMs, lessMs, lessMs, lessMs, lessMs, (a1, a2, w, a1Less, a2Less, wLater, longerMs) => {
        const before = readyAtMs(judging({ a1: { agoMs: a1 }, a2: { agoMs: a2 } }, NOW - w))
        const after = readyAtMs(
          judging(
            { a1: { agoMs: Math.max(0, a1 - a1Less) }, a2: { agoMs: Math.max(0, a2 - a2Less), watchdogMs: WATCHDOG + longerMs } },
            NOW - w + wLater,
          ),
        )
        expect(after ?? NaN).toBeGreaterThanOrEqual(before ?? NaN)
      }),
    )
  })

  it('never counts from before the previous epoch was known to be installed', () => {
    const made = judging({})
    fenceOf(made.state, b1).floorMs = 90_000
    for (const node of ['a1', 'a2'])
      addDoors(
        made.state,
        voter(node),
        [{ node: b1, ackedAgoMs: 80_000, installedAgoMs: 0, watchdogMs: WATCHDOG, isOfFormerVotes: false }],
        NOW,
      )
    expect(readyAtMs(made)).toBe(90_000 + silentAfterMs(made.state.timings, WATCHDOG))
  })

  it('keeps a voter’s earliest ack and its withdrawn watchdog despite later answers', () => {
    const made = judging({ a1: { agoMs: 9_000 }, a2: { agoMs: 9_000 } })
    const before = readyAtMs(made)
    addDoors(
      made.state,
      voter('a2'),
      [{ node: b1, ackedAgoMs: 0, installedAgoMs: 0, watchdogMs: WATCHDOG, isOfFormerVotes: false }],
      NOW + 5_000,
    )
    expect(readyAtMs(made)).toBe(before)
    addDoors(
      made.state,
      voter('a2'),
      [{ node: b1, ackedAgoMs: 9_000, installedAgoMs: 0, watchdogMs: undefined, isOfFormerVotes: false }],
      NOW,
    )
    addDoors(
      made.state,
      voter('a2'),
      [{ node: b1, ackedAgoMs: 9_000, installedAgoMs: 0, watchdogMs: WATCHDOG, isOfFormerVotes: false }],
      NOW,
    )
    expect(fenceOf(made.state, b1).doors.get(voter('a2'))?.watchdogMs).toBeUndefined()
  })

  it('is unavailable if no majority knows of a watchdog, and names the other proofs', () => {
    const made = judging({ a1: { agoMs: 9_000, watchdogMs: 'none' }, a2: { agoMs: 9_000, watchdogMs: 'none' } })
    expect(nodeProof(made.state, b1, NOW)).toMatchObject({ isProved: false, readyAtMs: undefined })
    expect(nodeProof(made.state, b1, NOW)).toMatchObject({ reason: expect.stringContaining('kubectl patch fence fence-1') })
  })

  it('keeps asking until a majority of the fence’s votes has answered', () => {
    expect(wantsDoors(judging({ a1: { agoMs: 1 } }, 'open').state)).toBe(true)
    expect(readyAtMs(judging({ a1: { agoMs: 1 }, a2: { agoMs: 1 } }, 'open'))).toBeUndefined()
    expect(wantsDoors(judging({ a1: { agoMs: 1 }, a2: { agoMs: 1 } }, 0).state)).toBe(false)
  })
})

describe("a node's own statement", () => {
  const proofAfterKill = (killedEpoch: number, life = lifeOf(b1), boot = 'boot1') => {
    const made = judging({})
    const message = heartbeat(first, 1, { killedEpoch, bootId: bootId(boot) })
    made.give({ kind: 'message', from: b1, incarnation: life, message }, NOW)
    return nodeProof(made.state, b1, NOW)
  }

  it('of a kill for this or a later fence is a proof, but only from its current incarnation', () => {
    expect(proofAfterKill(fence.epoch)).toMatchObject({ isProved: true, kind: 'killed' })
    expect(proofAfterKill(fence.epoch + 3)).toMatchObject({ isProved: true, kind: 'killed' })
    expect(proofAfterKill(fence.epoch - 1)).toMatchObject({ isProved: false })
    expect(proofAfterKill(fence.epoch, incarnation('b1-2'))).toMatchObject({ isProved: false })
  })

  it('of a new boot id is not a proof', () => {
    expect(proofAfterKill(-1, lifeOf(b1), 'boot2')).toMatchObject({ isProved: false })
  })
})

it('an operator’s confirmation survives agent restarts, and ends with the fence', () => {
  const made = agent('a1', { durable: { membership: fence } })
  made.give({ kind: 'confirm-dead', nodes: [b1], by: 'ada' }, NOW)
  const restarted = agent('a1', { durable: made.state.durable })
  expect(nodeProof(restarted.state, b1, NOW)).toMatchObject({ kind: 'human', text: 'ada confirmed b1 dead' })
  restarted.hear('a2', { kind: 'learn', membership: unfencing(fence, 'b1') }, NOW)
  expect(restarted.state.durable.confirmedDeaths).toEqual([])
})

it('an unfenced node has no proof, even with an operator’s confirmation', () => {
  const made = agent('a1')
  made.give({ kind: 'confirm-dead', nodes: [b1], by: 'ada' }, NOW)
  expect(nodeProof(made.state, b1, NOW)).toMatchObject({ isProved: false, reason: 'b1 is not in a committed fence' })
})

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
    const acceptor = agent(name)
    acceptor.hear('b1', heartbeat(first, 1, { graceMs: graces[index] }), 0)
    acceptor.hear('a1', { kind: 'learn', membership: fence }, 0)
    const doors = doorStatements(agent(name, { durable: acceptor.state.durable }).state, 0)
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

const b2 = nodeId('b2')
const roomFence = fencing(first, 'b1', 'b2')
const witnessOut = nextEpoch(first, { witness: { incarnation: 'w0', isVoting: false }, cause: { kind: 'vote-shift', witness: 'out' } })
const doors = (membership: Membership, ackedAgoMs: number, installedAgoMs: number): Message => ({
  kind: 'doors',
  epoch: membership.epoch,
  doors: [b1, b2].map((node) => ({ node, ackedAgoMs, installedAgoMs, watchdogMs: 5_000, isOfFormerVotes: false })),
})
const doorsOfRegister = (made: ReturnType<typeof agent>, atMs: number) => {
  for (const node of [b1, b2]) fenceOf(made.state, node).witnessDoorAtMs = atMs
}
const proofDueMs = (made: ReturnType<typeof agent>, nowMs: number): number | undefined => {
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
  expect(reasonOf('a1', 'b1', [roomFence])).toMatch(/^collecting from the voters/)
  // Without the witness room a had the majority, and nobody of it can be asked any more.
  expect(reasonOf('b1', 'a1', [witnessOut, fencing(witnessOut, 'a1', 'a2')])).toMatch(/kubectl patch fence/)
})

describe('an agent that learned a fence from a peer', () => {
  it('counts from the earliest time at which a voter knew the previous epoch was installed, corrected for drift', () => {
    const made = agent('a1', { nowMs: 100_000 })
    made.hear('a2', { kind: 'learn', membership: roomFence }, 103_000)
    doorsOfRegister(made, 10_000)
    made.hear('a1', doors(roomFence, 60_000, 0), 103_100)
    made.hear('a2', doors(roomFence, 60_000, 0), 103_100)
    const late = proofDueMs(made, 103_100)
    expect(late).toBe(103_000 + silentAfterMs(made.state.timings, 5_000))
    made.hear('a2', doors(roomFence, 60_000, 20_000), 103_200)
    const { clockRateError: r } = made.state.timings
    expect(proofDueMs(made, 103_200)).toBeCloseTo(103_200 - 20_000 * ((1 - r) / (1 + r)) + silentAfterMs(made.state.timings, 5_000), 6)
  })

  it('reports no earlier time than the one that it knows', () => {
    const made = agent('a2', { nowMs: 100_000 })
    made.hear('a1', { kind: 'learn', membership: roomFence }, 103_000)
    const [answer] = made
      .hear('a1', { kind: 'ask-doors', epoch: roomFence.epoch }, 104_000)
      .flatMap((effect) => (effect.kind === 'send' && effect.message.kind === 'doors' ? [effect.message] : []))
    expect(answer?.doors).toMatchObject([
      { node: 'b1', installedAgoMs: 1_000 },
      { node: 'b2', installedAgoMs: 1_000 },
    ])
  })

  it('does not reuse its evidence for the next fence if it missed the un-fence', () => {
    const made = agent('a1', { nowMs: 1_000 })
    made.hear('a2', { kind: 'learn', membership: roomFence }, 1_100)
    doorsOfRegister(made, 1_100)
    for (const from of ['a1', 'a2']) made.hear(from, doors(roomFence, 0, 0), 1_200)
    made.give({ kind: 'confirm-dead', nodes: [b2], by: 'ada' }, 1_300)
    expect(nodeProof(made.state, b1, 60_000).isProved).toBe(true)
    expect(nodeProof(made.state, b2, 8_000)).toMatchObject({ isProved: true, kind: 'human' })

    const second = fencing(unfencing(roomFence, 'b1', 'b2'), 'b1', 'b2')
    made.hear('a2', { kind: 'learn', membership: second }, 60_000)
    expect(nodeProof(made.state, b1, 61_000).isProved).toBe(false)
    expect(nodeProof(made.state, b2, 61_000).isProved).toBe(false)
    made.hear('b1', heartbeat(roomFence, 1, { killedEpoch: roomFence.epoch }), 61_000)
    expect(made.state.process.contacts.get(b1)?.incarnation).toBe(lifeOf(b1))
    expect(nodeProof(made.state, b1, 61_000).isProved).toBe(false)
  })
})

describe('a confirmation of a death', () => {
  const death = { node: b1, epoch: roomFence.epoch, by: 'ada' }

  it('stands only while that node is in that fence', () => {
    expect(standingDeaths([death], roomFence)).toEqual([death])
    expect(standingDeaths([death], fencing(first, 'b2'))).toEqual([])
  })

  it('is no proof for another node, nor for the agent’s own', () => {
    const durable = { membership: roomFence, confirmedDeaths: [death] }
    expect(nodeProof(agent('a1', { durable }).state, b2, NOW).isProved).toBe(false)
    expect(nodeProof(agent('b1', { durable }).state, b1, NOW).isProved).toBe(false)
  })

  it('is not saved again when the same operator repeats it', () => {
    const { state } = agent('a1', { durable: { membership: roomFence, confirmedDeaths: [death] } })
    const before = state.durable
    saveConfirmedDeaths(state, [], [b1], 'ada')
    expect(state.durable).toBe(before)
  })
})

describe('a consent in format 3', () => {
  const consentOf = (now: Membership) => nextEpoch(now, { members: withStanding(now, [b1], 'fenced'), consented: [b1], cause: fence.cause })

  it('still covers the kernel when a statement from before the fence arrives', () => {
    const before = { ...first, format: 3 }
    const survivor = agent('a1', { durable: { membership: consentOf(before) } })
    survivor.hear('b1', heartbeat(before, 1, { killedEpoch: -1, graceMs: 0 }), 0)
    expect(holding(survivor)).toEqual([true, true])
  })

  it('still covers the kernel while the node states its kill, even in another incarnation', () => {
    const membership = consentOf({ ...first, format: 3 })
    const survivor = agent('a1', { durable: { membership } })
    const message = heartbeat(membership, 1, { killedEpoch: 1, graceMs: 0 })
    survivor.give({ kind: 'message', from: b1, incarnation: incarnation('b1-2'), message }, 0)
    expect(holding(survivor)).toEqual([true, true])
  })

  it('covers the kernel beside an earlier fence of format 2', () => {
    const raised = nextEpoch(fencing({ ...first, format: 2 }, 'b2'), { format: 3, cause: { kind: 'format', by: 'ada' } })
    expect(holding(agent('a1', { durable: { membership: consentOf(raised) } }))).toEqual([true, true])
  })
})

describe('the doors of a fence', () => {
  const door = { node: b1, ackedAgoMs: 0, installedAgoMs: 0, watchdogMs: 5_000, isOfFormerVotes: false }
  const reasonOf = ({ state }: Agent, scope?: 'kernel'): string => {
    const proof = nodeProof(state, b1, NOW, scope)
    return proof.isProved ? '' : proof.reason
  }

  it('ignore an answer about a node that is not fenced', () => {
    const { state } = agent('a1', { durable: { membership: fence } })
    addDoors(state, voter('a2'), [{ ...door, node: b2 }, door], NOW)
    expect([...fenceOf(state, b1).doors.keys()]).toEqual([voter('a2')])
  })

  it('remember that a watchdog was stated under the former votes', () => {
    const { state } = agent('a1', { durable: { membership: fence } })
    for (const isOfFormerVotes of [true, false]) addDoors(state, voter('a2'), [{ ...door, isOfFormerVotes }], NOW)
    expect(fenceOf(state, b1).doors.get(voter('a2'))?.isOfFormerVotes).toBe(true)
    // This process started after the fence, so it does not know those votes.
    expect(wantsDoors(state)).toBe(true)
  })

  it('are asked for until they are a majority of the former votes too', () => {
    const made = agent('a1', { nowMs: 1_000 })
    const lost = fencing(witnessOut, 'b2')
    for (const membership of [witnessOut, lost]) made.hear('a2', { kind: 'learn', membership }, 1_100)
    for (const name of ['a1', 'a2']) addDoors(made.state, voter(name), [{ ...door, node: b2, isOfFormerVotes: true }], 1_200)
    expect(wantsDoors(made.state)).toBe(true)
    fenceOf(made.state, b2).witnessDoorAtMs = 1_100
    expect(wantsDoors(made.state)).toBe(false)
  })

  it('are judged with the timings of their own fence', () => {
    const slow = { ...agent('a1').state.timings, permitMs: 60_000 }
    const earlier = fencing(first, 'b2')
    const membership = { ...fencing({ ...earlier, proofTimes: slow }, 'b1'), proofTimes: agent('a1').state.timings }
    const { state } = agent('a1', { durable: { membership } })
    for (const name of ['a1', 'a2']) addDoors(state, voter(name), [door], NOW)
    fenceOf(state, b1).witnessDoorAtMs = NOW
    expect(nodeProof(state, b1, NOW)).toMatchObject({ readyAtMs: NOW + silentAfterMs(slow, 5_000) })
  })

  it('give no proof and are not asked for if the votes of the fence are unknown', () => {
    const made = agent('a1', { durable: { membership: { ...fence, fenceVotes: [] } } })
    expect([reasonOf(made), wantsDoors(made.state)]).toEqual(['the votes before fence-1 are not known here', false])
  })

  it('are not asked for without a membership, and give no time for an unknown node', () => {
    expect(wantsDoors(agent('a1', { isDiskEmpty: true }).state)).toBe(false)
    expect(stopsAtMs(judging({}).state, nodeId('c1'), NOW)).toBe(Infinity)
  })

  it('name what is missing: answers, a newer version, or time', () => {
    expect(reasonOf(judging({ a1: { agoMs: 0 } }, 'open'))).toBe('collecting from the voters when they last acked b1')
    const made = judging({ a1: { agoMs: 0 }, a2: { agoMs: 0 } })
    expect(reasonOf(made, 'kernel')).toContain('runs an earlier version')
    expect(reasonOf(made)).toContain('the permit of b1 and its watchdog')
    const withGrace = judging({})
    for (const name of ['a1', 'a2']) addDoors(withGrace.state, voter(name), [{ ...door, graceMs: 20_000 }], NOW)
    expect(reasonOf(withGrace)).toContain('its grace period (20000 ms)')
  })
})
