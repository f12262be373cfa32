import { expect, test } from 'vitest'
import { AWAY, type End, volumeWith } from '../../../../test/support/repair-readings.ts'
import { planRetry } from '../plan/repair.ts'
import { alarmsOf } from './alarms.ts'
import { nextRefusals, type Refusals } from './refusals.ts'

const CLOSED: End = { ...AWAY, connectionState: 'StandAlone' }

/** One reading a second. */
const after = (ends: readonly End[], isWanted = true): Refusals =>
  ends.reduce<Refusals>((known, b1, second) => nextRefusals(known, volumeWith({ b1 }), () => isWanted, 1_000 * second), new Map())
const isRetried = (refusals: Refusals, nowMs: number, mayConnect = true): boolean =>
  planRetry(volumeWith({ b1: CLOSED }), refusals, () => mayConnect, nowMs)?.command.kind === 'connect'
const refused = (count: number): readonly End[] => Array.from({ length: count }, () => [AWAY, CLOSED]).flat()

test.each([
  [1, 6_000],
  [2, 13_000],
  [9, 77_000],
])('a connection that was refused %i times is tried again at %i ms', (count, atMs) => {
  const refusals = after([...refused(count), CLOSED])
  expect([isRetried(refusals, atMs - 1), isRetried(refusals, atMs)]).toEqual([false, true])
})

test.each([
  ['an operator closed it', after([{ ...CLOSED, signals: { closedWhileUp: 1 } }]), true],
  ['LINSTOR is setting it up', after([{ ...CLOSED, isBeingSetUp: true }]), true],
  ['an agent closed it', after([CLOSED], false), true],
  ['a hold or a fence has begun since', after([CLOSED]), false],
])('a connection stays closed if %s', (_, refusals, mayConnect) => {
  expect(isRetried(refusals, 600_000, mayConnect)).toBe(false)
})

test('the connection to a resync target is tried again although it was closed while it was up', () => {
  expect(isRetried(after([{ ...CLOSED, peerDiskState: 'Inconsistent', signals: { closedWhileUp: 1 } }]), 5_000)).toBe(true)
})

test('an alarm begins 30 s after the first refusal, and lasts until the connection is up', () => {
  const kinds = (nowMs: number, ...ends: readonly End[]) => {
    const facts = { living: new Set(['b1']), self: 'a1', mayRepair: true, nowMs }
    return alarmsOf({ resource: volumeWith({ b1: AWAY }), saved: {}, refusals: after(ends) }, facts).map(({ kind }) => kind)
  }
  expect([kinds(29_999, CLOSED), kinds(30_000, CLOSED, AWAY), kinds(30_000, CLOSED, {}, CLOSED)]).toEqual([[], ['connection-refused'], []])
})
