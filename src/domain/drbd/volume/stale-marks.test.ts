/** b1 is resynced from a1, and a2 has a third replica. */
import { describe, expect, test } from 'vitest'
import { AWAY, type End, volumeWith } from '../../../../test/support/repair-readings.ts'
import { markedKib, type Resource } from '../model.ts'
import { nextStaleMarks, type StaleMarks, withoutStaleMarks } from './stale-marks.ts'

const SOURCE: End = { signals: { resyncedFrom: 1 } }
const copying = volumeWith({ a1: SOURCE, a2: { outOfSyncKib: 40 } }, { disk: 'Inconsistent' })
const copied = (a2: End, a1: End = {}): Resource => volumeWith({ a1: { ...SOURCE, ...a1 }, a2 })
const withMarks = copied({ outOfSyncKib: 80 })

/** The marks for a1 and for a2 that count in the last reading. */
function marksAfter(readings: readonly Resource[], suspect = '', saved?: StaleMarks) {
  const next = (stale: StaleMarks | undefined, reading: Resource, index: number) =>
    nextStaleMarks(stale, reading, readings[index - 1], (peer) => peer === suspect)
  return withoutStaleMarks(readings.at(-1) as Resource, readings.reduce(next, saved)).connections.map(markedKib)
}

test('marks for the third replica do not count after the resync, but those for the source do', () => {
  expect(marksAfter([copying, copied({ outOfSyncKib: 80 }, { outOfSyncKib: 4 })])).toEqual([4, 0])
})

test('all marks for a suspect replica count', () => {
  expect(marksAfter([copying, withMarks], 'a2')).toEqual([0, 80])
  expect(marksAfter([copying, copied({ outOfSyncKib: 80, peerRole: 'Primary' })], 'a2')).toEqual([0, 80])
})

test('a resync that fits between two readings leaves stale marks too', () => {
  expect(marksAfter([volumeWith({ a1: {}, a2: {} }), { ...withMarks, resyncs: 1 }])).toEqual([0, 0])
})

test('all marks count without a resync, after a resync from a suspect replica, and for a replica that was away', () => {
  expect(marksAfter([copied({}), withMarks])).toEqual([0, 80])
  expect(marksAfter([copying, withMarks], 'a1')).toEqual([0, 80])
  expect(marksAfter([copying, copied({ ...AWAY, outOfSyncKib: 80 })])).toEqual([0, 80])
})

test('a new mark counts, also after writes have cleared some stale ones', () => {
  expect(marksAfter([copying, withMarks, copied({ outOfSyncKib: 20 }), copied({ outOfSyncKib: 24 })])).toEqual([0, 4])
})

test('a lost connection does not turn stale marks into missed writes', () => {
  expect(marksAfter([copying, withMarks, copied({ ...AWAY, outOfSyncKib: 80 })])).toEqual([0, 0])
})

test('a mark counts after a reconnect, even if no reading showed that the stale ones were erased', () => {
  expect(marksAfter([copying, withMarks, copied({ outOfSyncKib: 4, losses: 1 })])).toEqual([0, 4])
  expect(marksAfter([copying, withMarks, copied({ ...AWAY, outOfSyncKib: 80 }), copied({ outOfSyncKib: 4 })])).toEqual([0, 4])
})

test('the marks of a following resync from this replica count', () => {
  expect(marksAfter([copying, copied({ replicationState: 'SyncSource', outOfSyncKib: 9_000 })])).toEqual([0, 9_000])
})

test('after a verify, only the differences that it found count', () => {
  expect(marksAfter([copying, withMarks, copied({ outOfSyncKib: 88, signals: { verified: 2 } })])).toEqual([0, 8])
})

test.each(['resyncedTo', 'resyncedFrom'])('all marks count again after the signal %s', (kind) => {
  expect(marksAfter([copying, withMarks, copied({ outOfSyncKib: 8, signals: { [kind]: 2 } })])).toEqual([0, 8])
})

test('a new process hides only the saved amount', () => {
  expect(marksAfter([volumeWith({ a1: {}, a2: { outOfSyncKib: 200 } })], '', new Map([['a2', 80]]))).toEqual([0, 120])
})

describe('the marks that a paused source keeps for a target that a1 has resynced', () => {
  const paused = volumeWith({ a1: {}, a2: { replicationState: 'PausedSyncS', peerDiskState: 'Inconsistent', outOfSyncKib: 900 } })
  const ended = (a1: End, a2: End = {}): Resource => volumeWith({ a1, a2: { outOfSyncKib: 80, ...a2 } })

  test.each(['Primary', 'Secondary'] as const)('do not count if the target is %s, and no other node writes', (peerRole) => {
    expect(marksAfter([paused, ended({}, { peerRole })])).toEqual([0, 0])
  })

  test('count for a suspect target, unless it is Primary', () => {
    const marksFor = (peerRole: 'Primary' | 'Secondary') => marksAfter([paused, ended({}, { peerRole }), ended({}, { peerRole })], 'a2')[1]
    expect([marksFor('Secondary'), marksFor('Primary')]).toEqual([80, 0])
  })

  test('count if another node was the writer a moment ago', () => {
    const written = volumeWith({ a1: { peerRole: 'Primary' }, a2: { replicationState: 'PausedSyncS' } })
    expect(marksAfter([written, ended({})])).toEqual([0, 80])
  })

  test.each([
    ['is away', ended(AWAY), ''],
    ['is suspect', ended({}), 'a1'],
    ['lacks writes of this replica', ended({ outOfSyncKib: 4 }), ''],
    ['is the writer', ended({ peerRole: 'Primary' }), ''],
    ['has no disk', ended({ isPeerClient: true }), ''],
    ['has left the end of the resync to this replica', ended({}, { signals: { resyncedTo: 1 } }), ''],
  ])('count if a1 %s', (_, reading, suspect) => {
    expect(marksAfter([paused, reading], suspect)[1]).toBe(80)
  })
})
