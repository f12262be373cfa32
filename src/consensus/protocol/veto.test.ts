import { describe, expect, it } from 'vitest'
import { agent, type Agent, fencing, first, heartbeat, unfencing } from '../../../test/support/protocol-states.ts'
import { incarnation, nodeId } from './ids.ts'
import { type Membership, memberOf, nextEpoch, withStanding } from './membership.ts'
import type { Register, Statement } from './messages.ts'
import { vetoOf } from './veto.ts'

const LATER = 10_000
const b1 = nodeId('b1')
const fenced = fencing(first, 'b1', 'b2')
const back = unfencing(fenced, 'b1')
const noVotes = unfencing(fenced, 'b1', 'b2')
const voting = (now: Membership, ...nodes: readonly string[]): Membership =>
  nextEpoch(now, { members: withStanding(now, nodes.map(nodeId), 'voting'), cause: { kind: 'votes-back', nodes: nodes.map(nodeId) } })

/** a2, which has listened to `heard` every half second up to now. */
function voter(now: Membership, heard: Readonly<Record<string, Partial<Statement>>> = {}, isDryRun = false): Agent {
  const made = agent('a2', { durable: { membership: now }, isDryRun })
  for (let nowMs = 100; nowMs <= LATER; nowMs += 100) {
    made.give({ kind: 'tick' }, nowMs)
    if (nowMs % 500 === 0) for (const [from, change] of Object.entries(heard)) made.hear(from, heartbeat(now, nowMs, change), nowMs)
  }
  return made
}
const veto = (made: Agent, now: Membership, next: Membership): string | undefined => vetoOf(made.state, now, next, LATER)

describe('a voter vetoes a fence', () => {
  it('if it heard one of the nodes or has a DRBD connection to one, but not if all are silent', () => {
    expect(veto(voter(first), first, fenced)).toBeUndefined()
    expect(veto(voter(first, { b2: {} }), first, fenced)).toBe('a2 heard b2 0 ms ago')
    const made = voter(first)
    made.give({ kind: 'storage', connected: [b1], isInSync: true }, LATER - 100)
    expect(veto(made, first, fenced)).toBe('a2 has a DRBD connection to b1 that is up')
  })

  it('of itself, in dry run, or just after it started', () => {
    expect(veto(voter(first), first, fencing(first, 'a2'))).toBe('a2 is alive and agrees to its own fence only once it has killed for it')
    expect(veto(voter(first, {}, true), first, fenced)).toMatch(/dry run/)
    expect(veto(voter(first), first, fencing(first, 'a1', 'b1', 'b2'))).toBeUndefined()
    const few = agent('a2')
    expect(vetoOf(few.state, first, fenced, 100)).toMatch(/has not listened for 3000 ms yet/)
  })
})

describe('a voter vetoes a change of votes while a room goes silent', () => {
  /** a2 heard b1 until `b1Ms` and b2 until `b2Ms`. */
  const falling = (b1Ms: number, b2Ms: number): Agent => {
    const made = agent('a2')
    for (let nowMs = 100; nowMs <= 30_000; nowMs += 100) {
      made.give({ kind: 'tick' }, nowMs)
      if (nowMs <= b1Ms) made.hear('b1', heartbeat(first, nowMs), nowMs)
      if (nowMs <= b2Ms) made.hear('b2', heartbeat(first, nowMs), nowMs)
    }
    return made
  }
  const one = fencing(first, 'b1')
  const at = (made: Agent, next: Membership, nowMs: number) => vetoOf(made.state, first, next, nowMs)

  it('so that the whole room is fenced first', () => {
    const made = falling(10_000, 28_500)
    expect(at(made, one, 30_000)).toBe('room b is falling silent: if it is lost, it is fenced first, and whole')
    expect(at(made, fenced, 31_500)).toBeUndefined()
    expect(at(made, nextEpoch(first, { cause: { kind: 'no-op' } }), 30_000)).toBeUndefined()
  })

  it('but not for one or two lost heartbeats, or for longer than a room’s fence takes', () => {
    expect(at(falling(10_000, 29_000), one, 30_000)).toBeUndefined()
    const made = falling(10_000, 24_000)
    expect(at(made, one, 30_500)).toMatch(/falling silent/)
    expect(at(made, one, 30_501)).toBeUndefined()
  })
})

describe('a voter vetoes the un-fence of a node', () => {
  it('that it does not hear, that has not reported its kill for this fence, or that would vote at once', () => {
    expect(veto(voter(fenced), fenced, back)).toMatch(/does not hear b1/)
    expect(veto(voter(fenced, { b1: { killedEpoch: fenced.epoch - 1 } }), fenced, back)).toMatch(/has not said that it killed/)
    const able = voter(fenced, { b1: { killedEpoch: fenced.epoch } })
    expect(veto(able, fenced, back)).toBeUndefined()
    expect(veto(able, fenced, voting(fenced, 'b1'))).toBe('b1 must first run without a vote')
  })

  it('whose statement came from another incarnation', () => {
    const made = voter(fenced)
    const message = heartbeat(fenced, 1, { killedEpoch: fenced.epoch })
    made.give({ kind: 'message', from: b1, incarnation: incarnation('b1-2'), message }, LATER - 100)
    expect(veto(made, fenced, back)).toMatch(/does not hear b1 in incarnation b1-1/)
  })
})

it('a voter vetoes the vote of a node that is not in sync', () => {
  const heard = { b1: {}, b2: {} }
  expect(veto(voter(noVotes, heard), noVotes, voting(noVotes, 'b1', 'b2'))).toBeUndefined()
  expect(veto(voter(noVotes, { ...heard, b2: { isInSync: false } }), noVotes, voting(noVotes, 'b1', 'b2'))).toMatch(/b2 is not in sync/)
})

it('a voter vetoes a room’s vote if only half of its nodes would carry it', () => {
  expect(veto(voter(back, { b1: {} }), back, voting(back, 'b1'))).toBe(
    'room b votes again when more than half of its nodes are back and in sync, not with 1',
  )
})

describe('a voter vetoes a change of the witness’s vote', () => {
  const seat = { incarnation: 'w0', isVoting: true }
  const out = nextEpoch(first, { witness: { ...seat, isVoting: false }, cause: { kind: 'vote-shift', witness: 'out' } })
  const into = nextEpoch(out, { witness: seat, cause: { kind: 'vote-shift', witness: 'in' } })

  it('to remove it if the witness acked recently and was not restored', () => {
    const made = voter(first)
    made.state.process.witness.ackedAtMs = LATER - 29_000
    expect(veto(made, first, out)).toBe('the witness acked a2 29000 ms ago')
    made.state.process.witness.isStale = true
    expect(veto(made, first, out)).toBeUndefined()
    made.state.process.witness.isStale = false
    made.state.process.witness.ackedAtMs = LATER - 31_000
    expect(veto(made, first, out)).toBeUndefined()
  })

  it('to add it if the witness does not answer', () => {
    const made = voter(out)
    expect(veto(made, out, into)).toBe('a2 does not reach the witness')
    const register: Register = { incarnation: 'w0', version: 2, membership: out, accepted: null }
    const [read] = made.give({ kind: 'tick' }, LATER + 2_000).flatMap((effect) => (effect.kind === 'witness' ? [effect.request.id] : []))
    made.give({ kind: 'witness', answer: { kind: 'register', id: read ?? 0, register, isCounted: true } }, LATER + 2_010)
    expect(vetoOf(made.state, out, into, LATER + 2_100)).toBeUndefined()
  })
})

describe('a voter vetoes a join', () => {
  const joining = (now: Membership, life: string, standing: 'observing' | 'voting'): Membership => {
    const member = memberOf(now, b1)
    const members = now.members.map((other) => (other === member ? { ...member, incarnation: incarnation(life), standing } : other))
    return nextEpoch(now, { members, cause: { kind: 'join', nodes: [b1] } })
  }

  it('of a node whose earlier incarnation is alive, or that would vote at once', () => {
    expect(veto(voter(back, { b1: {} }), back, joining(back, 'b1-2', 'observing'))).toBe('b1 is alive in incarnation b1-1')
    const made = voter(back)
    made.give({ kind: 'message', from: b1, incarnation: incarnation('b1-2'), message: heartbeat(back) }, LATER - 100)
    expect(veto(made, back, joining(back, 'b1-2', 'observing'))).toBeUndefined()
    const c1 = { ...first.members[0], node: nodeId('c1'), incarnation: incarnation('c1-1'), standing: 'voting' as const }
    const members = [...back.members, c1 as Membership['members'][number]]
    expect(veto(made, back, nextEpoch(back, { members, cause: { kind: 'join', nodes: [c1.node] } }))).toBe(
      'c1 is new and must first run without a vote',
    )
  })

  it('that would also un-fence the node', () => {
    const made = voter(fenced)
    made.give(
      { kind: 'message', from: b1, incarnation: incarnation('b1-2'), message: heartbeat(fenced, 1, { killedEpoch: -1 }) },
      LATER - 100,
    )
    expect(veto(made, fenced, joining(fenced, 'b1-2', 'observing'))).toMatch(/has not said that it killed/)
  })
})
