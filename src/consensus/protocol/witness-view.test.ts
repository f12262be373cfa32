import { describe, expect, it } from 'vitest'
import { agent, ballot, fenceOf, fencing, first, heartbeat, lifeOf } from '../../../test/support/protocol-states.ts'
import { incarnation, nodeId } from './ids.ts'
import { type Membership, nextEpoch, witnessVoter } from './membership.ts'
import type { Register, WitnessAnswer, WitnessRequest } from './messages.ts'
import type { Effect } from './state.ts'
import { defaultTimings } from './timings.ts'
import { isHalfOfNodes } from './witness-view.ts'

const noOp = nextEpoch(first, { cause: { kind: 'no-op' } })
const register = (version: number, change: Partial<Register> = {}): Register => ({
  incarnation: 'w0',
  version,
  membership: first,
  accepted: null,
  ...change,
})
const asked = (effects: readonly Effect[], kind: WitnessRequest['kind']) =>
  effects.flatMap((effect) => (effect.kind === 'witness' && effect.request.kind === kind ? [effect.request] : []))

/** An agent whose reads are answered by hand. */
function reading(node: string, membership: Membership = first) {
  const made = agent(node, { durable: { membership } })
  const tick = (nowMs: number) => made.give({ kind: 'tick' }, nowMs)
  const answer = (nowMs: number, give: (id: number) => WitnessAnswer) => {
    const [read] = asked(tick(nowMs), 'read')
    return made.give({ kind: 'witness', answer: give(read?.id ?? 0) }, nowMs + 10)
  }
  const read = (nowMs: number, now: Register, isCounted = true) =>
    answer(nowMs, (id) => ({ kind: 'register', id, register: now, isCounted }))
  const grant = () => made.state.epoch.grants.get(witnessVoter('w0'))
  return { made, tick, answer, read, grant }
}

describe("the witness's ack", () => {
  it('is a read that the register counted in the current epoch, and counts from the request', () => {
    const { made, read, grant } = reading('a1')
    read(1_000, register(3))
    expect(grant()).toBe(1_000 + made.state.timings.permitMs)
  })

  it.each([
    ['it was not counted', register(3), false],
    ['it comes from another incarnation', register(3, { incarnation: 'w1' }), true],
    [
      'the register accepted the reader’s fence',
      register(3, { accepted: { ballot: ballot(1, 'b1'), membership: fencing(first, 'a1') } }),
      true,
    ],
  ])('is ignored if %s', (_, now, isCounted) => {
    const { read, grant } = reading('a1')
    read(1_000, now, isCounted)
    expect(grant()).toBeUndefined()
  })

  it('is ignored from a rolled-back register, whichever node saw the newer version', () => {
    const alone = reading('a1')
    alone.read(1_000, register(3))
    alone.made.state.epoch.grants.clear()
    alone.read(3_000, register(2))
    expect(alone.grant()).toBeUndefined()
    const informed = reading('a1')
    informed.made.hear('a2', heartbeat(first, 1, { witnessVersion: 5 }), 500)
    informed.read(1_000, register(4))
    expect(informed.made.state.process.witness.isStale).toBe(true)
    expect(informed.grant()).toBeUndefined()
  })

  it('is ignored, without marking the witness stale, if the read was sent before a newer version was known', () => {
    const { made, tick, read, grant } = reading('a1')
    const [asking] = asked(tick(1_000), 'read')
    made.hear('a2', heartbeat(first, 1, { witnessVersion: 5 }), 1_005)
    const answer: WitnessAnswer = { kind: 'register', id: asking?.id ?? 0, register: register(4), isCounted: true }
    const effects = made.give({ kind: 'witness', answer }, 1_010)
    expect(effects.filter((effect) => effect.kind === 'note')).toEqual([])
    expect([made.state.process.witness.isStale, grant()]).toEqual([false, undefined])
    read(2_000, register(5))
    expect(grant()).toBe(2_000 + made.state.timings.permitMs)
  })
})

describe("the witness's door to a fenced node", () => {
  const b1 = nodeId('b1')
  const fence = fencing(first, 'b1')
  const r = defaultTimings.clockRateError
  /** The register says at 20 s when it acked b1 last, and a1 has known since 10 s that its door is closed. */
  const doorMs = (now: Register, memory: { readonly ackedAgoMs?: number; readonly startedAgoMs: number }): number | undefined => {
    const { made, answer } = reading('a1', fence)
    fenceOf(made.state, b1).witnessDoorAtMs = 10_000
    const { ackedAgoMs, startedAgoMs } = memory
    const acks = ackedAgoMs === undefined ? [] : [{ node: b1, incarnation: lifeOf(b1), epoch: first.epoch, agoMs: ackedAgoMs }]
    answer(19_990, (id) => ({ kind: 'register', id, register: now, isCounted: true, memory: { acks, startedAgoMs } }))
    return fenceOf(made.state, b1).witnessDoorAtMs
  }
  const after = register(3, { membership: fence })

  it('counts from its last ack on the slowest clock, or from its start if it remembers no ack', () => {
    expect(doorMs(after, { ackedAgoMs: 15_000, startedAgoMs: 90_000 })).toBeCloseTo(20_000 - 15_000 * ((1 - r) / (1 + r)), 6)
    expect(doorMs(after, { startedAgoMs: 14_000 })).toBeCloseTo(20_000 - 14_000 * ((1 - r) / (1 + r)), 6)
    expect(doorMs(after, { ackedAgoMs: 8_000, startedAgoMs: 90_000 })).toBe(10_000)
  })

  it('counts from its last ack if it holds the fence only as an accepted value', () => {
    const accepted = { ballot: ballot(1), membership: fence }
    expect(doorMs(register(3, { accepted }), { ackedAgoMs: 15_000, startedAgoMs: 90_000 })).toBeLessThan(10_000)
  })

  it('is unchanged by an answer without the fence', () => {
    expect(doorMs(register(3), { ackedAgoMs: 15_000, startedAgoMs: 90_000 })).toBe(10_000)
  })

  it('is unchanged by an answer from another witness that had no vote', () => {
    expect(doorMs({ ...after, incarnation: 'w1' }, { startedAgoMs: 90_000 })).toBe(10_000)
  })
})

describe('a register that is behind', () => {
  it('gets the learned epoch, and keeps an accepted value that may still follow it', () => {
    const after = nextEpoch(noOp, { cause: { kind: 'no-op' } })
    const { made, read, tick } = reading('a1', noOp)
    made.hear('a2', heartbeat(noOp), 900)
    read(1_000, register(3, { accepted: { ballot: ballot(1), membership: after } }), false)
    const [swap] = asked(tick(1_100), 'swap')
    expect(swap).toMatchObject({ expectedVersion: 3, register: { membership: noOp, accepted: { membership: after } } })
  })

  it('is not updated by a non-member, or before half of the node votes have reported their version', () => {
    const { made, read, tick } = reading('a1', noOp)
    read(1_000, register(3), false)
    expect(asked(tick(1_100), 'swap')).toEqual([])
    made.hear('a2', heartbeat(noOp), 1_200)
    expect(asked(tick(1_300), 'swap')).toHaveLength(1)
    const a1 = nodeId('a1')
    const members = noOp.members.map((member) => (member.node === a1 ? { ...member, incarnation: incarnation('a1-0') } : member))
    const stranger = reading('a1', { ...noOp, members })
    stranger.made.hear('a2', heartbeat({ ...noOp, members }), 900)
    stranger.made.hear('b1', heartbeat({ ...noOp, members }), 900)
    stranger.read(1_000, register(3), false)
    expect(asked(stranger.tick(1_100), 'swap')).toEqual([])
  })

  it('is not updated from a read that is older than a version that peers have seen', () => {
    const { made, read, tick } = reading('a2', noOp)
    made.hear('a1', heartbeat(noOp), 900)
    read(1_000, register(3), false)
    made.hear('a1', heartbeat(noOp, 2, { witnessVersion: 4 }), 1_050)
    expect([1_100, 1_500, 1_900].flatMap((nowMs) => asked(tick(nowMs), 'swap'))).toEqual([])
    read(2_000, register(4), false)
    expect(asked(tick(2_100), 'swap')).toMatchObject([{ expectedVersion: 4 }])
  })

  it('counts as rolled back if its incarnation precedes one that was already seen', () => {
    const out = nextEpoch(first, { witness: { incarnation: 'w0', isVoting: false }, cause: { kind: 'vote-shift', witness: 'out' } })
    const seated = nextEpoch(out, { witness: { incarnation: 'w2', isVoting: true }, cause: { kind: 'vote-shift', witness: 'in' } })
    const unseen = reading('a1', seated)
    unseen.made.hear('a2', heartbeat(seated), 900)
    unseen.read(1_000, register(9), false)
    expect(asked(unseen.tick(1_100), 'swap')).toMatchObject([{ register: { incarnation: 'w2', membership: seated } }])
    const { made, read, tick } = reading('a1', seated)
    read(1_000, register(3, { incarnation: 'w2', membership: seated }))
    read(3_000, register(9), false)
    expect(made.state.process.witness.isStale).toBe(true)
    expect(made.state.durable.witnessSeen).toEqual({ incarnation: 'w2', version: 3 })
    expect([3_100, 3_600, 4_100].flatMap((nowMs) => asked(tick(nowMs), 'swap'))).toEqual([])
  })

  it('is trusted for a higher epoch, even after a rollback', () => {
    const { made, read } = reading('a1')
    read(1_000, register(9))
    read(3_000, register(4, { membership: noOp }), false)
    expect(made.state.durable.membership).toEqual(noOp)
  })
})

it('the witness is read at once after a new epoch, because the permit may need its ack', () => {
  const made = agent('a2')
  made.give({ kind: 'tick' }, 10_000)
  const next = nextEpoch(first, { cause: { kind: 'no-op' } })
  made.hear('a1', { kind: 'learn', membership: next }, 10_100)
  const requests = made.give({ kind: 'tick' }, 10_200).flatMap((effect) => (effect.kind === 'witness' ? [effect.request] : []))
  expect(requests).toMatchObject([{ kind: 'read', epoch: next.epoch }])
})

it('half of the nodes may update the witness, but a third may not', () => {
  const third = first.members.filter(({ node }) => node.endsWith('2')).map((member) => ({ ...member, node: nodeId(`${member.room}3`) }))
  const six = { ...first, members: [...first.members, ...third] }
  expect(isHalfOfNodes(six, ({ room }) => room === 'a')).toBe(true)
  expect(isHalfOfNodes(six, ({ node }) => node === 'a1' || node === 'a2')).toBe(false)
})
