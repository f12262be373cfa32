import { describe, expect, test } from 'vitest'
import { ackedBy, type Agent, agent, first, heartbeat, names, sent } from '../../../test/support/protocol-states.ts'
import { timesProposal } from './agreement.ts'
import { SPOKEN } from './formats.ts'
import { nodeId } from './ids.ts'
import { type Membership, nextEpoch } from './membership.ts'
import type { Message } from './messages.ts'
import { agreedOf, defaultTimings, quarantineMs, silentAfterMs, type Timings } from './timings.ts'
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

const WATCHDOG_MS = 5_000
const short: Timings = { ...defaultTimings, clockRateError: 0, permitMs: 2_000, killMs: 6_000, ioResidueMs: 0, apiCallMs: 1_000 }
const configuredTimes: readonly Timings[] = [
  short,
  { ...short, permitMs: 30_000 },
  { ...short, killMs: 20_000, ioResidueMs: 3_000 },
  { ...short, permitMs: 9_000, apiCallMs: 40_000 },
]
const waits = [0, 30_000, 100_000]

/** An epoch, when it was installed, and whether it un-fences somebody. */
interface Past {
  readonly membership: Membership
  readonly atMs: number
  readonly isUnfence: boolean
}

/** This node alone has votes, so all configurations are its own. */
const [only] = first.members
const start: Membership = {
  ...first,
  times: agreedOf(short),
  proofTimes: agreedOf(short),
  format: 2,
  members: only ? [only] : [],
  witness: first.witness && { ...first.witness, isVoting: false },
}

function proposedTimes(now: Past, configured: Timings, nowMs: number): Membership | undefined {
  const { state } = agent('a1', { durable: { membership: now.membership } })
  Object.assign(state, { configured })
  Object.assign(state.epoch, { isInstalled: true, installedAtMs: now.atMs })
  state.process.watchdogMs = WATCHDOG_MS
  return timesProposal(state, now.membership, nowMs)
}

/** The last moment in which a node that has learned no more than this epoch may have had its acks. */
const ackedUntilMs = (past: readonly Past[], index: number, nowMs: number): number => past[index + 1]?.atMs ?? nowMs

function earlyProof(past: readonly Past[], nowMs: number): string | undefined {
  const last = past.at(-1)
  if (!last?.membership.proofTimes) return 'no times'
  for (const [index, { membership }] of past.entries()) {
    const times = membership.times ?? short
    const ackedMs = ackedUntilMs(past, index, nowMs)
    const stoppedMs = ackedMs + times.permitMs + Math.max(times.killMs, WATCHDOG_MS) + 2 * WATCHDOG_MS + times.ioResidueMs
    const provedMs = Math.max(ackedMs, last.atMs) + silentAfterMs(last.membership.proofTimes, WATCHDOG_MS)
    if (provedMs < stoppedMs) return `a proof ${stoppedMs - provedMs} ms too early for a node in epoch ${index} of ${past.length}`
  }
  return undefined
}

function earlyEnd(past: readonly Past[]): string | undefined {
  for (const [unfenced, { atMs, isUnfence }] of past.entries())
    for (const later of isUnfence ? past.slice(unfenced) : [])
      for (let index = 0; index < unfenced; index++) {
        const times = past[index]?.membership.times ?? short
        const orderedMs = ackedUntilMs(past, index, atMs) + times.permitMs + 2 * times.apiCallMs
        const endMs = Math.max(later.atMs, atMs + quarantineMs(later.membership.proofTimes ?? short))
        if (endMs < orderedMs) return `a quarantine ${orderedMs - endMs} ms too short`
      }
  return undefined
}

/** @returns the first wrong that any history of so many more steps leads to */
function search(past: readonly Past[], nowMs: number, steps: number): string | undefined {
  const wrong = earlyProof(past, nowMs) ?? earlyEnd(past)
  const last = past.at(-1)
  if (wrong !== undefined || steps === 0 || !last) return wrong
  for (const waitMs of waits) {
    const atMs = nowMs + waitMs
    for (const wish of configuredTimes) {
      const membership = proposedTimes(last, wish, atMs)
      const found = membership && search([...past, { membership, atMs, isUnfence: false }], atMs, steps - 1)
      if (found !== undefined) return found
    }
    const other = { membership: nextEpoch(last.membership, { cause: { kind: 'no-op' } }), atMs, isUnfence: true }
    const found = search([...past, other], atMs, steps - 1)
    if (found !== undefined) return found
  }
  return undefined
}

test('no sequence of timing changes makes a proof or the end of a quarantine come too early', () => {
  expect(search([{ membership: start, atMs: 0, isUnfence: false }], 0, 4)).toBeUndefined()
})
