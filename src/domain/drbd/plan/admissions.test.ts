import { describe, expect, test } from 'vitest'
import { rebooted, restarted, snapshotOf } from '../../../../test/support/drbd-node.ts'
import { AWAY, volumeWith, WRITER } from '../../../../test/support/repair-readings.ts'
import { storageEntry } from '../../../../test/support/storage-entry.ts'
import { remembered } from '../../../../test/support/survivor-views.ts'
import { NEW_VOLUME } from '../volume/saved-volume.ts'
import { keptPeers, nextAdmissions, type RestartFacts } from './admissions.ts'

const returned = volumeWith({ b1: {}, a2: WRITER })
const ADMITTED = new Map([['b1', { fence: 3, seen: { losses: 0, atMs: 0 } }]])

/** On a1, long after its start. The agent of the fenced b1 has been silent since the time 0. */
function isKept({ resource = returned, ...change }: Partial<RestartFacts> = {}): boolean {
  const [shown] = snapshotOf(resource).shown
  const facts = { self: 'a1', fenced: new Set(['b1']), admissions: ADMITTED, isHeard: () => false, reportOf: () => undefined }
  return keptPeers({ ...facts, resource, shown, memory: undefined, nowMs: 20_000, ...change }).includes('b1')
}

test('an admitted peer stays connected for a minute without its agent', () => {
  const onWriter = { resource: volumeWith({ b1: {} }, { role: 'Primary' }) }
  expect([isKept(onWriter), isKept({ nowMs: 59_999 }), isKept({ nowMs: 60_000 })]).toEqual([true, true, false])
})

test('a writer keeps no replica that has lost the surviving one', () => {
  const resource = volumeWith({ b1: {}, a2: {} }, { role: 'Primary', disk: 'Diskless' })
  const beside = (isConnected: boolean) =>
    isKept({ resource, reportOf: (peer) => (peer === 'a2' ? [storageEntry('b1', { isConnected })] : undefined) })
  expect([beside(true), beside(false)]).toEqual([true, false])
})

test('a writer that is lost counts until its fence', () => {
  const lost = { resource: volumeWith({ b1: {}, a2: AWAY }), memory: remembered(['a2'], { primaryInEpoch: 1 }) }
  expect([isKept(lost), isKept({ ...lost, memory: remembered(['a2']) }), isKept({ ...lost, fenced: new Set(['b1', 'a2']) })]).toEqual([
    true,
    false,
    false,
  ])
})

describe('an admitted peer without an agent stays connected for good', () => {
  test.each([
    ['an Outdated replica', {}, { disk: 'Outdated' }, true],
    ['a resync target', {}, { disk: 'Inconsistent' }, true],
    ['a diskless writer', { a2: AWAY }, { disk: 'Diskless', role: 'Primary' }, true],
    ['a diskless writer with another replica', { a2: {} }, { disk: 'Diskless', role: 'Primary' }, false],
    ['a diskless Secondary', {}, { disk: 'Diskless' }, false],
    ['an Outdated replica, and Outdated too', { b1: { peerDiskState: 'Outdated' } }, { disk: 'Outdated' }, false],
  ] as const)('if it is the last source of %s', (_, ends, own, expected) => {
    const resource = volumeWith({ b1: {}, ...ends }, own)
    expect([isKept({ resource, nowMs: 600_000 }), isKept({ resource, admissions: undefined })]).toEqual([expected, false])
  })
})

const [options] = snapshotOf(returned).shown
const migrating = { ...options, connections: options.connections.map((one) => ({ ...one, allowTwoPrimaries: true })) }

test.each([
  ['it was never admitted', { admissions: undefined }],
  ['its reports decide', { isHeard: () => true }],
  ['it has reconnected since', { resource: volumeWith({ b1: { losses: 1 }, a2: WRITER }) }],
  ['it is Primary', { resource: volumeWith({ b1: { peerRole: 'Primary' }, a2: WRITER }) }],
  ['the volume is unused', { resource: volumeWith({ b1: {} }) }],
  ['the writer is fenced', { fenced: new Set(['b1', 'a2']) }],
  ['this writer is fenced', { resource: volumeWith({ b1: {} }, { role: 'Primary' }), fenced: new Set(['a1', 'b1']) }],
  ['two Primaries are allowed', { shown: migrating }],
  ['the options are unknown', { shown: undefined }],
])('a peer is not kept if %s', (_, change) => {
  expect(isKept(change)).toBe(false)
})

const atMsAfter = (before, resource, { fence = 3, isAdmissible = false } = {}) =>
  nextAdmissions(
    before,
    resource,
    (peer) => (peer === 'b1' && fence > 0 ? fence : undefined),
    () => isAdmissible,
    7,
  )?.get('b1')?.seen?.atMs

test('an admission is renewed by the reports, and ends with its connection or its fence', () => {
  expect([atMsAfter(ADMITTED, returned, { isAdmissible: true }), atMsAfter(ADMITTED, returned)]).toEqual([7, 0])
  expect([
    atMsAfter(undefined, returned),
    atMsAfter(ADMITTED, volumeWith({ b1: AWAY }), { isAdmissible: true }),
    atMsAfter(ADMITTED, volumeWith({ b1: { losses: 1 } })),
    atMsAfter(ADMITTED, returned, { fence: 0 }),
    atMsAfter(ADMITTED, returned, { fence: 5 }),
  ]).toEqual([undefined, undefined, undefined, undefined, undefined])
})

test('an admission outlives its agent, but not a boot or its fence', () => {
  const saved = { ...NEW_VOLUME, admissions: ADMITTED }
  const { admissions } = restarted(saved)
  expect([atMsAfter(admissions, returned), atMsAfter(admissions, returned, { fence: 5 }), rebooted(saved).admissions]).toEqual([
    7,
    undefined,
    undefined,
  ])
})
