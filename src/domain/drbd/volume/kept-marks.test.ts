import { expect, test } from 'vitest'
import { AWAY, type End, repairReading, volumeWith } from '../../../../test/support/repair-readings.ts'
import { nextKeptMarks } from './kept-marks.ts'

const KEPT = { keptMarks: new Set(['b1']) }
const MARKED: End = { outOfSyncKib: 400 }
const previous = volumeWith({ b1: MARKED })
const next = (before, b1: End, change = {}, own = {}) =>
  nextKeptMarks(before, repairReading('a1', volumeWith({ b1 }, own), { previous, ...change }))
const isKept = (...given: Parameters<typeof next>) => next(...given).keptMarks !== undefined

test('marks are kept marks only if they were there when the replicas connected', () => {
  expect(isKept({}, MARKED, { previous: undefined, wasLost: () => true })).toBe(true)
  expect(isKept({}, { ...MARKED, losses: 1 })).toBe(true)
  expect(isKept({}, MARKED)).toBe(false)
  expect(isKept({}, MARKED, { previous: undefined })).toBe(false)
})

test.each(['WFBitMapS', 'WFBitMapT', 'PausedSyncS', 'PausedSyncT'] as const)(
  'a handshake that leads to %s leaves no kept marks, but that state does not end earlier ones',
  (replicationState) => {
    const waiting: End = { ...MARKED, replicationState }
    expect([isKept({}, { ...waiting, losses: 1 }), isKept(KEPT, waiting)]).toEqual([false, true])
  },
)

test('kept marks outlast a restart of the agent, and end with the marks or the connection', () => {
  const ends = [MARKED, {}, { ...AWAY, ...MARKED }]
  expect(ends.map((b1) => isKept(KEPT, b1, { previous: undefined }))).toEqual([true, false, false])
})

test.each([
  ['a verify runs', {}, { replicationState: 'VerifyT' }, {}],
  ['a verify has just ended', {}, {}, { previous: volumeWith({ b1: { replicationState: 'VerifyS' } }) }],
  ['a verify has run since the previous reading', {}, { signals: { verified: 1 } }, {}],
  ['this replica is known to differ from another', { differing: new Set(['b2']) }, {}, {}],
  ['only another agent knows of a difference', {}, {}, { said: { b1: { repair: { isDiffering: true } } } }],
  ['a resync between the two runs', {}, { replicationState: 'SyncSource' }, {}],
  ['a resync to the peer has run since the previous reading', {}, { outOfSyncKib: 8, signals: { resyncedTo: 1 } }, {}],
  ['a resync from the peer has run since the previous reading', {}, { outOfSyncKib: 8, signals: { resyncedFrom: 1 } }, {}],
])('marks are not kept marks if %s', (_, before, b1, change) => {
  expect(isKept({ ...KEPT, ...before }, { ...MARKED, ...b1 }, change)).toBe(false)
})

test('a reading from just before their copy still shows kept marks, although the VM has overwritten some', () => {
  expect(isKept(KEPT, { outOfSyncKib: 396, signals: { resyncedTo: 1 } })).toBe(true)
})

test('the marks of a verify that a blackout interrupts are not kept marks', () => {
  const verifying = next({}, { ...MARKED, replicationState: 'VerifyS' })
  const booting = next(verifying, AWAY, { previous: undefined }, { disk: 'Diskless' })
  expect(isKept(booting, MARKED, { wasLost: () => true })).toBe(false)
  expect(isKept(next(booting, {}), MARKED, { wasLost: () => true })).toBe(true)
})
