import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { agent, fenceOf, fencing, first, heartbeat, lifeOf, unfencing } from '../../../test/support/protocol-states.ts'
import { bootId, incarnation, nodeId } from './ids.ts'
import { nodeVoter } from './membership.ts'
import { addDoors, nodeProof, wantsDoors } from './proof.ts'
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
