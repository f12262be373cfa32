import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { agent, type AgentOptions, ballot, fencing, first, heartbeat, sent } from '../../../test/support/protocol-states.ts'
import { compareBallots, doorStatements, isDoorOpen } from './acceptor.ts'
import { forcedEpoch } from './forced.ts'
import { nodeId } from './ids.ts'
import { type Membership, nextEpoch } from './membership.ts'
import { propose } from './proposer.ts'

const fence = fencing(first, 'b1', 'b2')
const noOp = nextEpoch(first, { cause: { kind: 'no-op' } })
/** Late enough after its start that an agent may agree to a fence of the silent. */
const LATER = 10_000

const listening = (options: AgentOptions = {}) => {
  const made = agent('a2', options)
  for (let nowMs = 100; nowMs <= LATER; nowMs += 100) made.give({ kind: 'tick' }, nowMs)
  return made
}

describe('a voter', () => {
  it('promises a ballot, and rejects a lower one with the promised ballot', () => {
    const made = listening()
    expect(
      sent(made.hear('a1', { kind: 'prepare', ballot: ballot(5), proposal: fence, isFinishing: false }, LATER), 'promise'),
    ).toHaveLength(1)
    const [refusal] = sent(made.hear('b1', { kind: 'prepare', ballot: ballot(4), proposal: noOp, isFinishing: true }, LATER), 'refusal')
    expect(refusal).toMatchObject({ reason: { code: 'ballot', promised: ballot(5) } })
    expect(sent(made.hear('b1', { kind: 'accept', ballot: ballot(4), membership: noOp }, LATER), 'accepted')).toEqual([])
  })

  it('reports its accepted value and ballot to a later proposer', () => {
    const made = listening()
    made.hear('a1', { kind: 'accept', ballot: ballot(3), membership: fence }, LATER)
    const [promise] = sent(made.hear('a1', { kind: 'prepare', ballot: ballot(7), proposal: noOp, isFinishing: true }, LATER), 'promise')
    expect(promise).toMatchObject({ accepted: { ballot: ballot(3), membership: fence } })
  })

  it.each([
    ['a1', true],
    ['b1', false],
  ])('that has accepted a fence of room b gives %s time to finish it: %s', (from, isWaiting) => {
    const made = listening()
    made.hear('a1', { kind: 'accept', ballot: ballot(3), membership: fence }, LATER)
    made.hear(from, { kind: 'prepare', ballot: ballot(7, from), proposal: noOp, isFinishing: true }, LATER)
    expect(made.state.process.nextAttemptAtMs > LATER).toBe(isWaiting)
  })

  it('does not wait for a proposer that the value in the witness fences', () => {
    const made = listening()
    made.state.process.witness.register = {
      incarnation: 'w1',
      version: 2,
      membership: first,
      accepted: { ballot: ballot(3), membership: fence },
    }
    const effects = made.hear('b1', { kind: 'prepare', ballot: ballot(7, 'b1'), proposal: noOp, isFinishing: true }, LATER)
    expect(sent(effects, 'promise')).toHaveLength(1)
    expect(made.state.process.nextAttemptAtMs).toBeLessThanOrEqual(LATER)
  })

  it('sends nothing before its state is saved', () => {
    const made = listening()
    made.isDiskStuck = true
    const effects = made.hear('a1', { kind: 'prepare', ballot: ballot(5), proposal: fence, isFinishing: false }, LATER)
    expect(sent(effects, 'promise')).toEqual([])
    const after = made.give({ kind: 'persisted', version: made.state.disk.version }, LATER)
    expect(sent(after, 'promise')).toHaveLength(1)
  })

  it('keeps its promise and accepted value across a restart', () => {
    const made = agent('a2', { durable: { promised: ballot(5), accepted: { ballot: ballot(5), membership: fence }, round: 5 } })
    expect(sent(made.hear('b1', { kind: 'prepare', ballot: ballot(4), proposal: noOp, isFinishing: true }, 10), 'refusal')).toHaveLength(1)
    expect(isDoorOpen(made.state, nodeId('b1'))).toBe(false)
  })

  it('vetoes the fence of a node that it heard, and names the node', () => {
    const made = listening()
    made.hear('b1', heartbeat(first), LATER)
    const [refusal] = sent(
      made.hear('a1', { kind: 'prepare', ballot: ballot(5), proposal: fence, isFinishing: false }, LATER + 500),
      'refusal',
    )
    expect(refusal).toMatchObject({ reason: { code: 'veto', text: 'a2 heard b1 500 ms ago' } })
  })

  it('proposes with a higher round than a ballot that it vetoed', () => {
    const made = listening()
    made.hear('b1', heartbeat(first), LATER)
    made.hear('a1', { kind: 'prepare', ballot: ballot(5), proposal: fence, isFinishing: false }, LATER + 500)
    propose(made.state, [], first, noOp, true, LATER + 500)
    expect(made.state.epoch.attempt?.ballot.round).toBe(6)
  })

  it('vetoes the fence of a node with a live DRBD connection', () => {
    const made = listening()
    made.give({ kind: 'storage', connected: [nodeId('b2')], isInSync: true }, LATER)
    const [refusal] = sent(
      made.hear('a1', { kind: 'prepare', ballot: ballot(5), proposal: fence, isFinishing: false }, LATER + 500),
      'refusal',
    )
    expect(refusal).toMatchObject({ reason: { text: 'a2 has a DRBD connection to b2 that is up' } })
  })
})

describe('a voter', () => {
  it('vetoes every fence just after it starts or stalls', () => {
    const young = agent('a2')
    expect(
      sent(young.hear('a1', { kind: 'prepare', ballot: ballot(5), proposal: fence, isFinishing: false }, 500), 'refusal'),
    ).toHaveLength(1)
    const asleep = listening()
    asleep.give({ kind: 'tick' }, LATER + 30_000)
    expect(
      sent(asleep.hear('a1', { kind: 'prepare', ballot: ballot(5), proposal: fence, isFinishing: false }, LATER + 30_001), 'refusal'),
    ).toHaveLength(1)
  })

  it('never accepts its own fence', () => {
    const made = agent('b1')
    expect(sent(made.hear('a1', { kind: 'accept', ballot: ballot(5), membership: fence }, LATER), 'accepted')).toEqual([])
    expect(made.state.durable.accepted).toBeUndefined()
  })

  it('stops acking a node after it accepts its fence, and resumes if that value is replaced', () => {
    const made = listening()
    made.hear('a1', { kind: 'accept', ballot: ballot(3), membership: fence }, LATER)
    expect(sent(made.hear('b1', heartbeat(first), LATER), 'ack')).toEqual([])
    expect(sent(made.hear('a1', heartbeat(first), LATER), 'ack')).toHaveLength(1)
    made.hear('a1', { kind: 'learn', membership: noOp }, LATER)
    expect(sent(made.hear('b1', heartbeat(noOp, 2), LATER), 'ack')).toHaveLength(1)
  })

  it('does not vote in dry run', () => {
    const made = listening({ isDryRun: true })
    expect(sent(made.hear('a1', { kind: 'prepare', ballot: ballot(5), proposal: fence, isFinishing: true }, LATER), 'promise')).toEqual([])
    expect(sent(made.hear('a1', { kind: 'accept', ballot: ballot(5), membership: fence }, LATER), 'accepted')).toEqual([])
  })

  it('delays its own attempt after it promises to another proposer', () => {
    const made = listening()
    made.hear('a1', { kind: 'prepare', ballot: ballot(5), proposal: fence, isFinishing: false }, LATER)
    expect(made.state.process.nextAttemptAtMs).toBe(LATER + made.state.timings.attemptMs)
  })
})

describe('a voter’s statement about a fenced node', () => {
  const out = nextEpoch(first, { witness: { incarnation: 'w0', isVoting: false }, cause: { kind: 'vote-shift', witness: 'out' } })
  const fencedAfter = (between: Membership, statedIn: readonly Membership[], isMissed = false) => {
    const made = agent('a2', { durable: { membership: first } })
    for (const membership of [first, between]) {
      if (membership === between && !isMissed) made.hear('a1', { kind: 'learn', membership }, 1_100)
      if (statedIn.includes(membership)) made.hear('b1', heartbeat(membership, 1, { watchdogMs: 5_000 }), 1_200)
    }
    made.hear('a1', { kind: 'learn', membership: fencing(between, 'b1') }, 1_300)
    return doorStatements(made.state, 9_000).map(({ watchdogMs, isOfFormerVotes }) => [watchdogMs, isOfFormerVotes])
  }

  it('reports the watchdog stated under the votes of the fence, and marks one stated under the previous votes', () => {
    expect(fencedAfter(out, [first])).toEqual([[5_000, true]])
    expect(fencedAfter(out, [out])).toEqual([[5_000, false]])
    expect(fencedAfter(noOp, [first])).toEqual([[5_000, false]])
  })

  it('omits a watchdog that was stated two vote changes ago', () => {
    const votesBack = nextEpoch(out, { witness: { incarnation: 'w0', isVoting: true }, cause: { kind: 'vote-shift', witness: 'in' } })
    const made = agent('a2', { durable: { membership: first } })
    made.hear('b1', heartbeat(first, 1, { watchdogMs: 5_000 }), 1_000)
    for (const membership of [out, votesBack, fencing(votesBack, 'b1')]) made.hear('a1', { kind: 'learn', membership }, 1_100)
    expect(doorStatements(made.state, 9_000).map(({ watchdogMs }) => watchdogMs)).toEqual([undefined])
  })

  it('omits a watchdog that was stated before an epoch that the voter missed', () => {
    const votesBack = nextEpoch(out, { witness: { incarnation: 'w0', isVoting: true }, cause: { kind: 'vote-shift', witness: 'in' } })
    const later = nextEpoch(votesBack, { cause: { kind: 'no-op' } })
    const made = agent('a2', { durable: { membership: first } })
    made.hear('b1', heartbeat(first, 1, { watchdogMs: 5_000 }), 1_000)
    made.hear('a1', { kind: 'learn', membership: later }, 1_100)
    made.hear('a1', { kind: 'learn', membership: fencing(later, 'b1') }, 1_300)
    expect(doorStatements(made.state, 9_000).map(({ watchdogMs }) => watchdogMs)).toEqual([undefined])
    expect(fencedAfter(noOp, [first], true)).toEqual([[undefined, false]])
  })

  it('reports the watchdog that was stated in the epoch before a forced fence', () => {
    const made = agent('a2', { durable: { membership: first } })
    made.hear('b1', heartbeat(first, 1, { watchdogMs: 5_000 }), 1_000)
    made.hear('a1', { kind: 'learn', membership: forcedEpoch(first, [nodeId('b1')], 'ada') }, 1_300)
    expect(doorStatements(made.state, 9_000).map(({ watchdogMs }) => watchdogMs)).toEqual([5_000])
  })
})

describe('ballots', () => {
  it('are totally ordered by round, then by proposer', () => {
    const any = fc.tuple(fc.integer({ min: 0, max: 3 }), fc.constantFrom('a1', 'a2', 'b1')).map(([round, node]) => ballot(round, node))
    fc.assert(
      fc.property(any, any, any, (a, b, c) => {
        expect(Math.sign(compareBallots(a, b))).toBe(0 - Math.sign(compareBallots(b, a)))
        if (compareBallots(a, b) <= 0 && compareBallots(b, c) <= 0) expect(compareBallots(a, c)).toBeLessThanOrEqual(0)
        if (compareBallots(a, b) === 0) expect(a).toEqual(b)
      }),
    )
  })
})
