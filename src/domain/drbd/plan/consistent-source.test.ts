/** b1 resyncs a1, and has lost the diskless writer a2 at one second. */
import { expect, test } from 'vitest'
import { AWAY, type End, volumeWith, WRITER } from '../../../../test/support/repair-readings.ts'
import { remembered } from '../../../../test/support/survivor-views.ts'
import { MAX_CONSISTENT_SOURCE_MS, STALLED_AFTER_MS } from '../times.ts'
import type { PeerMemory } from '../volume/memory.ts'
import { planConsistentSource, planPromotedSource } from './consistent-source.ts'

interface Case {
  readonly disk?: 'UpToDate' | 'Consistent'
  readonly a1?: End
  readonly connectedAtMs?: number
  readonly writer?: Partial<PeerMemory>
  readonly nowMs?: number
  readonly reportedAtMs?: number
}

const TARGET: End = { peerDiskState: 'Inconsistent', replicationState: 'SyncSource' }
const RECONCILED: End = { ...TARGET, signals: { resyncedTo: 3 } }

function commandFor({ disk = 'Consistent', a1 = TARGET, connectedAtMs = 0, writer, ...times }: Case) {
  const { nowMs = 1_000 + MAX_CONSISTENT_SOURCE_MS, reportedAtMs = 900 } = times
  const memory = new Map([
    ...remembered(['a1'], { lostAtMs: undefined, connectedAtMs }),
    ...remembered(['a2'], { lostAtMs: 1_000, primaryInEpoch: 3, ...writer }),
    ...remembered(['b2'], { lostAtMs: -Infinity }),
  ])
  return planConsistentSource(
    volumeWith({ a1, a2: { ...WRITER, ...AWAY } }, { disk, signals: { disturbed: 2 } }),
    memory,
    nowMs,
    () => reportedAtMs,
  )?.command
}

test.each<[string, Case]>([
  ['its resync runs', {}],
  ['its resync is paused', { a1: { ...TARGET, replicationState: 'PausedSyncS' } }],
  [
    'the writer was lost before this agent started',
    { connectedAtMs: -Infinity, writer: { lostAtMs: -Infinity, primaryInEpoch: undefined } },
  ],
  ['a resync that began after the loss lasts', { a1: RECONCILED, nowMs: 1_000 + STALLED_AFTER_MS }],
  ['the writer has waited for half a second', { reportedAtMs: 1_100, nowMs: 1_500 }],
  ['the writer has waited for two seconds for a new resync', { a1: RECONCILED, reportedAtMs: 1_100 }],
])('a Consistent source disconnects the target if %s', (_, given) => {
  expect(commandFor(given)).toMatchObject({ kind: 'disconnect-force', peer: 'a1' })
})

test.each<[string, Case]>([
  ['DRBD has decided', { disk: 'UpToDate' }],
  ['its resync began after the loss', { a1: RECONCILED }],
  ['the writer waits, but that resync has just begun', { a1: RECONCILED, reportedAtMs: 1_100, nowMs: 1_500 }],
  ['the target may be lost too', { nowMs: 999 + MAX_CONSISTENT_SOURCE_MS }],
  ['the target has connected since the loss', { connectedAtMs: 1_001 }],
  ['the other replica is complete', { a1: {} }],
  ['the lost node was not writing', { writer: { primaryInEpoch: undefined } }],
])('nothing is disconnected if %s', (_, given) => {
  expect(commandFor(given)).toBeUndefined()
})

test('a promoted source reconnects its former target, unless a VM uses that one', () => {
  const kindFor = (targets: readonly string[], a1 = TARGET) => planPromotedSource(volumeWith({ a1 }), targets)?.command.kind
  const kinds = [kindFor(['a1']), kindFor([]), kindFor(['a1'], { ...TARGET, peerRole: 'Primary' })]
  expect(kinds).toEqual(['disconnect-force', undefined, undefined])
})
