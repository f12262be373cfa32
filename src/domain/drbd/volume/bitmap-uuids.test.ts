/** b1 has resynced a1, and a2 is the diskless writer. */
import { expect, test } from 'vitest'
import { AWAY, type End, repairReading, type Said, volumeWith, WRITER } from '../../../../test/support/repair-readings.ts'
import type { Resource } from '../model.ts'
import { afterCheck, type BitmapUuids, isDue, nextBitmapUuids, type UuidReading } from './bitmap-uuids.ts'

const AGREED: Said = { a1: {}, a2: {} }
const withA1 = (a1: End = {}, own: Partial<Resource> = {}, a2 = WRITER): Resource =>
  volumeWith({ a1: { signals: { resyncedTo: 1 }, ...a1 }, a2 }, { signals: { last: 1 }, ...own })
const allowed = { mayReconnect: () => true }
const resynced = nextBitmapUuids(new Map(), { ...repairReading('b1', withA1(), { previous: undefined, said: AGREED }), ...allowed })

const next = (before: BitmapUuids, resource: Resource, said = AGREED, change: Partial<UuidReading> = {}): BitmapUuids =>
  nextBitmapUuids(before, { ...repairReading('b1', resource, { previous: withA1(), said, nowMs: 9_000 }), ...allowed, ...change })
const isDueAt = (nowMs: number, uuids: BitmapUuids): boolean => [...uuids.values()].some((known) => isDue(known, nowMs))

test('the check is due once the volume has been quiet for ten seconds after a resync', () => {
  expect([9_999, 10_000].map((nowMs) => isDueAt(nowMs, next(resynced, withA1())))).toEqual([false, true])
  expect(next(new Map(), withA1()).size).toBe(0)
})

test.each<[string, Resource, Said?, Partial<UuidReading>?]>([
  ['this node is Primary', withA1({}, { role: 'Primary' })],
  ['the peer is Primary', withA1({ peerRole: 'Primary' })],
  ['a block is marked here', withA1({ outOfSyncKib: 4 })],
  ['a verify runs', withA1({ replicationState: 'VerifyS' })],
  ['the writer is away', withA1({}, {}, { ...WRITER, ...AWAY })],
  ['a write hangs', withA1(), { ...AGREED, a2: { repair: { hasMarks: true } } }],
  ['the writer is frozen', withA1(), { ...AGREED, a2: { isFrozen: true } }],
  ['an agent is silent', withA1(), { a2: {} }],
  ['a report is four seconds old', withA1(), AGREED, { reportOf: repairReading('b1', withA1(), { said: AGREED, nowMs: 5_000 }).reportOf }],
  ['no VM uses it', withA1({}, {}, { ...WRITER, peerRole: 'Secondary' })],
  ['a replica is in doubt', withA1(), AGREED, { mayReconnect: () => false }],
])('the ten seconds begin again if %s', (_, resource, said, change) => {
  const later = next(next(resynced, resource, said, change), withA1())
  expect([18_999, 19_000].map((nowMs) => isDueAt(nowMs, later))).toEqual([false, true])
})

test('a lost connection ends it, because the next handshake clears the UUID or uses it', () => {
  expect([withA1(AWAY), withA1({ losses: 1 })].map((resource) => next(resynced, resource).size)).toEqual([0, 0])
})

test('a reconnect lasts until the connection is back, or for four minutes', () => {
  const apart = next(new Map([['a1', { kind: 'stale', sinceMs: 0 }]]), withA1(AWAY))
  const later = [next(apart, withA1(AWAY)), next(apart, withA1()), next(apart, withA1(AWAY), AGREED, { nowMs: 249_000 })]
  expect(later.map((one) => one.get('a1')?.kind)).toEqual(['reconnecting', undefined, undefined])
  expect(isDueAt(60_000, apart)).toBe(false)
})

test('only a bitmap UUID other than zero needs a reconnect', () => {
  const rest = '09D9B7AFF7024F64:AEB70359CF3B2020:1:1:1:0:0:0:0:1:0:1:0:1'
  const outputs = [`7929927F9A1294C0:16121A61C9E784CF:${rest}`, `7929927F9A1294C0:0000000000000000:${rest}`, 'pvc-1: No such peer device']
  expect(outputs.map((output) => afterCheck(resynced, 'a1', output).get('a1')?.kind)).toEqual(['stale', undefined, undefined])
})
