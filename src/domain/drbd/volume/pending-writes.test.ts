import { expect, test } from 'vitest'
import { AWAY, type End, repairReading, volumeWith } from '../../../../test/support/repair-readings.ts'
import type { Resource } from '../model.ts'
import { type Kill, nextKill } from './pending-writes.ts'

const after = (before: Kill, resource: Resource, { said = {}, mirrors = undefined as string[] | undefined, nowMs = 0 } = {}) =>
  nextKill(before, { ...repairReading('a2', resource, { said, nowMs }), mirrors: mirrors && { peers: mirrors, hasLostAll: true } })

test('a resync target that loses its source with pending requests is killed once, also after the reconnect', () => {
  const stranded = volumeWith({ b1: AWAY }, { role: 'Primary', disk: 'Inconsistent', hasStrandedRequests: true })
  const connected = volumeWith({ b1: {} }, { role: 'Primary', disk: 'Inconsistent' })
  expect([after(undefined, stranded), after('due', connected)]).toEqual(['due', 'due'])
  expect([after('done', stranded), after('done', connected)]).toEqual(['done', undefined])
})

test('an idle writer is not killed', () => {
  const idle = volumeWith({ b1: AWAY }, { role: 'Primary', disk: 'Inconsistent' })
  const diskless = volumeWith({ a1: AWAY }, { role: 'Primary', disk: 'Diskless', isFrozen: true })
  expect([after(undefined, idle), after(undefined, diskless)]).toEqual([undefined, undefined])
})

test('pending requests count only once DRBD has set the reads aside, and also on an Outdated disk', () => {
  const own = { role: 'Primary', disk: 'Outdated', hasStrandedRequests: true } as const
  const killAt = (connectionState: 'NetworkFailure' | 'Unconnected') =>
    after(undefined, volumeWith({ b1: { ...AWAY, connectionState } }, own))
  expect([killAt('NetworkFailure'), killAt('Unconnected')]).toEqual([undefined, 'due'])
  const client = { ...AWAY, connectionState: 'NetworkFailure', isPeerClient: true } as const
  expect(after(undefined, volumeWith({ b1: AWAY, a2: client }, own))).toBe('due')
})

const frozen = (ends: Record<string, End>) => volumeWith(ends, { role: 'Primary', disk: 'Diskless', isFrozen: true })
const stranded = (ends: Record<string, End>): Resource => ({ ...frozen(ends), hasStrandedRequests: true })
const OUTDATED: End = { ...AWAY, peerDiskState: 'Outdated' }
const NEW_DISK = { repair: { isIncomplete: true } } as const
const atA1 = { peers: ['a1'], sinceMs: 0 }

test("a diskless writer's pending writes do not reach a replica that was Outdated or away", () => {
  expect(after(undefined, stranded({ a1: AWAY, b1: OUTDATED }), { mirrors: ['a1', 'b1'] })).toEqual(atA1)
  expect(after(undefined, stranded({ a1: AWAY, b1: AWAY }), { mirrors: ['a1'] })).toEqual(atA1)
  expect(after(undefined, stranded({ a1: AWAY, b1: AWAY }))).toEqual({ peers: ['a1', 'b1'], sinceMs: 0 })
  expect(after(undefined, stranded({ a1: OUTDATED }))).toBeUndefined()
})

test('a diskless writer is killed once if the only replica that it wrote to gets a new disk, even after another one has connected', () => {
  const [resource, said] = [frozen({ a1: AWAY, b1: {} }), { a1: NEW_DISK }]
  expect([after(atA1, resource, { said, nowMs: 1 }), after('done', resource, { said, nowMs: 1 })]).toEqual(['due', 'done'])
})

test('a diskless writer is not killed while one of those replicas may be complete', () => {
  const [resource, atBoth] = [stranded({ a1: AWAY, b1: AWAY }), { peers: ['a1', 'b1'], sinceMs: 0 }]
  expect(after(atBoth, resource, { said: { a1: NEW_DISK }, nowMs: 1 })).toBe(atBoth)
  expect(after(atBoth, resource, { said: { a1: NEW_DISK, b1: {} }, nowMs: 1 })).toBe(atBoth)
  expect(after(atA1, resource, { said: { a1: NEW_DISK }, nowMs: 0 })).toBe(atA1)
})

test('a diskless writer is not killed after its writes were sent again, or after a thaw', () => {
  const later = { said: { a1: NEW_DISK }, nowMs: 1 }
  const thawed = volumeWith({ a1: AWAY, b1: {} }, { role: 'Primary', disk: 'Diskless' })
  expect([after(atA1, frozen({ a1: {}, b1: AWAY }), later), after(atA1, thawed, later)]).toEqual([undefined, undefined])
})

const afterNoData = (before: Kill, resource: Resource) =>
  nextKill(before, { ...repairReading('a2', resource), mirrors: { peers: ['a1', 'b1'], hasLostAll: true, hadNoData: true } })
const thawedWith = (b1: End) => volumeWith({ a1: AWAY, b1 }, { role: 'Primary', disk: 'Diskless' })

test('a diskless writer is killed once if it is thawed without a complete replica', () => {
  const kills = [AWAY, { peerDiskState: 'Inconsistent' } as const, {}].map((b1) => afterNoData(undefined, thawedWith(b1)))
  expect([...kills, afterNoData('done', thawedWith(AWAY))]).toEqual(['due', 'due', undefined, 'done'])
})

test('a reading from during the loss of the last replica kills no writer', () => {
  const resource = thawedWith(AWAY)
  expect([afterNoData(undefined, { ...resource, mayBeFrozen: true }), after(undefined, resource, { mirrors: ['b1'] })]).toEqual([
    undefined,
    undefined,
  ])
})
