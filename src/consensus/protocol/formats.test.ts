import { describe, expect, test } from 'vitest'
import { ackedBy, agent, ballot, fencing, first, heartbeat, sent } from '../../../test/support/protocol-states.ts'
import { isUnderstood, SPOKEN } from './formats.ts'
import { digestOf, type Membership, nextEpoch } from './membership.ts'
import { hasPermit } from './running.ts'

const later = (change: object): Membership => ({ ...nextEpoch(first, { cause: { kind: 'no-op' } }), ...change })
const beyond = later({ format: SPOKEN.most + 1 })

describe('an agent understands', () => {
  test.each<readonly [string, object, boolean]>([
    ['the formats that it supports', { format: SPOKEN.most }, true],
    ['no newer format', { format: SPOKEN.most + 1 }, false],
    ['no unknown cause', { cause: { kind: 'moved-to-the-moon' } }, false],
    ['no cause that is named like a built-in property', { cause: { kind: 'toString' } }, false],
    ['no unknown standing', { members: first.members.map((member) => ({ ...member, standing: 'removed' })) }, false],
  ])('%s', (_what, change, is) => {
    expect(isUnderstood(later(change), SPOKEN)).toBe(is)
  })

  test('no format that it no longer supports', () => {
    expect(isUnderstood(first, { least: 2, most: 3 })).toBe(false)
  })
})

describe('an agent that does not understand an epoch', () => {
  test('learns it, contains its workloads, and logs the reason', () => {
    const known = agent('a1', { durable: { membership: beyond } })
    ackedBy(known, ['a2', 'b1', 'b2'], 100)
    expect(hasPermit(known.state, 200)).toBe(false)
    const running = agent('a1')
    ackedBy(running, ['a2', 'b1', 'b2'], 100)
    expect(hasPermit(running.state, 200)).toBe(true)
    const out = running.hear('b1', { kind: 'learn', membership: beyond }, 300)
    expect(running.state.durable.membership).toBe(beyond)
    expect(out).toContainEqual({ kind: 'contain', level: 'pause' })
    expect(out).toContainEqual(expect.objectContaining({ kind: 'note', code: 'not-understood' }))
  })

  test('sends no acks, promises or accepts in it', () => {
    const made = agent('a1', { durable: { membership: beyond } })
    expect(sent(made.hear('b1', heartbeat(beyond), 100), 'ack')).toEqual([])
    const next = nextEpoch(beyond, { cause: { kind: 'no-op' } })
    expect(made.hear('b1', { kind: 'prepare', ballot: ballot(1, 'b1'), proposal: next, isFinishing: true }, 100)).toEqual([])
    expect(made.hear('b1', { kind: 'accept', ballot: ballot(1, 'b1'), membership: next }, 100)).toEqual([])
  })

  test('does not vote for it', () => {
    const made = agent('a1')
    expect(made.hear('b1', { kind: 'accept', ballot: ballot(1, 'b1'), membership: beyond }, 100)).toEqual([])
    expect(sent(made.hear('b1', { kind: 'accept', ballot: ballot(1, 'b1'), membership: later({}) }, 100), 'accepted')).toHaveLength(1)
  })

  test('still kills its workloads for its own fence, and reports the kill', () => {
    const own = { ...fencing(first, 'a1'), format: SPOKEN.most + 1 }
    const made = agent('a1')
    expect(made.hear('b1', { kind: 'learn', membership: own }, 300)).toContainEqual({ kind: 'contain', level: 'kill' })
    made.give({ kind: 'contained', level: 'kill', isVerified: true }, 400)
    expect(made.state.durable.killedEpoch).toBe(own.epoch)
  })
})

test('the digest covers unknown fields at every level', () => {
  const known = digestOf(first)
  const withField = (change: object): string => digestOf({ ...first, ...change })
  const digests = [
    known,
    withField({ more: 1 }),
    withField({ members: first.members.map((member) => ({ ...member, more: 1 })) }),
    withField({ witness: { ...first.witness, more: 1 } }),
  ]
  expect(new Set(digests).size).toBe(digests.length)
})
