import { describe, expect, test } from 'vitest'
import { ackedBy, type Agent, agent, first, heartbeat, names, sent } from '../../../test/support/protocol-states.ts'
import { SPOKEN } from './formats.ts'
import { nodeId } from './ids.ts'
import type { Message } from './messages.ts'
import { agreedOf, defaultTimings } from './timings.ts'
import { vetoOf } from './veto.ts'

const b2 = nodeId('b2')
const others = names.filter((node) => node !== 'a1')
const speaking = (most: number): Message => ({ kind: 'setup', formats: { least: 1, most }, times: agreedOf(defaultTimings) })

/** Everybody acks and is heard, each second until then; a witness that speaks as much answers. */
function runUntil(made: Agent, fromMs: number, untilMs: number, most = SPOKEN.most): void {
  const register = { incarnation: 'w0', version: 1, membership: first, accepted: null }
  for (let atMs = fromMs; atMs <= untilMs; atMs += 1_000) {
    for (const node of others) {
      made.hear(node, heartbeat(first, atMs), atMs)
      made.hear(node, speaking(most), atMs)
    }
    ackedBy(made, others, atMs)
    for (const id of made.state.process.witness.pending.keys())
      made.give({ kind: 'witness', answer: { kind: 'register', id, register, isCounted: true, formats: SPOKEN } }, atMs)
  }
}

const proposed = ({ effects }: Agent): readonly string[] =>
  sent(effects, 'prepare').flatMap((message) => (message.kind === 'prepare' ? [message.proposal.cause.kind] : []))

describe('a newer format', () => {
  test('is proposed on an operator’s request if all nodes support it', () => {
    const made = agent('a1')
    runUntil(made, 1_000, 5_000)
    expect(proposed(made)).toEqual([])
    made.give({ kind: 'raise-format', by: 'ada' }, 5_100)
    runUntil(made, 5_200, 7_200)
    expect(proposed(made)).toContain('format')
  })

  test('is proposed automatically after all nodes have supported it for formatRaiseMs', () => {
    const made = agent('a1')
    Object.assign(made.state, { timings: { ...defaultTimings, formatRaiseMs: 10_000 } })
    runUntil(made, 1_000, 9_000)
    expect(proposed(made)).toEqual([])
    runUntil(made, 10_000, 14_000)
    expect(proposed(made)).toContain('format')
  })

  test.each([
    ['a node that supports only an older format', (made: Agent, atMs: number) => void made.hear('b2', speaking(1), atMs)],
    // An earlier one says nothing: what the program before it said is forgotten.
    [
      'a node that has not announced its formats recently',
      (made: Agent) => void Object.assign(made.state.process.contacts.get(b2) ?? {}, { setupAtMs: -1e6 }),
    ],
  ])('is vetoed for %s, and the veto names it', (_what, change) => {
    const made = agent('a1')
    runUntil(made, 1_000, 5_000)
    const next = { ...first, epoch: first.epoch + 1, format: SPOKEN.most } as typeof first
    expect(vetoOf(made.state, first, next, 5_100)).toBeUndefined()
    change(made, 5_100)
    expect(vetoOf(made.state, first, next, 5_200)).toBe(`format ${SPOKEN.most} is not spoken by b2`)
  })

  test('is never replaced by an older format', () => {
    const made = agent('a1')
    expect(vetoOf(made.state, { ...first, format: 2 }, first, 5_100)).toBe('format 2 is in use, and no earlier one is used again')
  })
})

test('is announced with the first heartbeat, and periodically after that', () => {
  const made = agent('a1')
  for (let atMs = 1_000; atMs <= 9_000; atMs += 500) made.give({ kind: 'tick' }, atMs)
  expect(sent(made.effects, 'setup').length / others.length).toBe(3)
  expect(sent(made.effects, 'setup')[0]).toEqual({ kind: 'setup', formats: SPOKEN, times: agreedOf(defaultTimings) })
})
