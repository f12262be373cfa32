import { expect, test } from 'vitest'
import { AWAY, type End, repairReading, volumeWith } from '../../../../test/support/repair-readings.ts'
import { nextKeptMarks } from './kept-marks.ts'

const B1 = new Set(['b1'])
const MARKED: End = { outOfSyncKib: 4 }
const previous = volumeWith({ b1: MARKED })
const isKept = (before, b1: End, change = {}) =>
  nextKeptMarks(before, repairReading('a1', volumeWith({ b1 }), { previous, ...change })) !== undefined

test('marks are kept marks only if they were there when the replicas connected', () => {
  expect(isKept({}, MARKED, { previous: undefined, wasLost: () => true })).toBe(true)
  expect(isKept({}, { ...MARKED, losses: 1 })).toBe(true)
  expect(isKept({}, MARKED)).toBe(false)
  expect(isKept({}, MARKED, { previous: undefined })).toBe(false)
})

test('kept marks outlast a restart of the agent, and end with the marks or the connection', () => {
  const ends = [MARKED, {}, { ...AWAY, ...MARKED }]
  expect(ends.map((b1) => isKept({ keptMarks: B1 }, b1, { previous: undefined }))).toEqual([true, false, false])
})

test.each([
  ['a verify runs', {}, { replicationState: 'VerifyT' }, {}],
  ['a verify has run since the previous reading', {}, { signals: { verified: 1 } }, {}],
  ['the replicas are known to differ', { differing: B1 }, { losses: 1 }, {}],
  ['only the other agent knows that they differ', {}, { losses: 1 }, { said: { b1: { repair: { isDiffering: true } } } }],
])('marks are not kept marks if %s', (_, before, b1, change) => {
  expect(isKept({ keptMarks: B1, ...before }, { ...MARKED, ...b1 }, change)).toBe(false)
})
