/**
 * Every short history of changed times, to the end: no proof comes before the node has stopped, whichever epoch it has learned last, and no quarantine ends
 * before what a survivor ordered that knows of no un-fence. Clocks are exact and nothing has slack, so that each millisecond too few is found.
 */
import { expect, test } from 'vitest'
import { agent, first } from '../../../test/support/protocol-states.ts'
import { timesProposal } from './agreement.ts'
import { type Membership, nextEpoch } from './membership.ts'
import { agreedOf, defaultTimings, quarantineMs, silentAfterMs, type Timings } from './timings.ts'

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

function proposed(now: Past, configured: Timings, nowMs: number): Membership | undefined {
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
      const membership = proposed(last, wish, atMs)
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
