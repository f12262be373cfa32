import { expect, test } from 'vitest'
import { fencing, first } from '../../../test/support/protocol-states.ts'
import type { DatastoreStatement } from '../../consensus/wire/statements.ts'
import type { Inspection, InstanceReading } from './instance.ts'
import { unmetPreconditions } from './preconditions.ts'
import { LostWalDetector, readinessProblems } from './statements.ts'
import type { TakeoverFacts } from './takeover.ts'

const limits = [200, 8, 10, 0, 64]
const standby = { role: 'standby', position: 100, isFollowing: true, otherTools: [], limits } as unknown as InstanceReading
const stuck = { ...standby, isFollowing: false, inspection: { hasArchive: false } as Inspection }
const primary = { role: 'primary', isOpen: true, oldestPosition: 101, limits } as unknown as DatastoreStatement

const factsAt = (nowMs: number, reading: InstanceReading, change: Partial<DatastoreStatement> = {}): TakeoverFacts =>
  ({
    self: 'b1',
    other: 'a1',
    membership: first,
    reading,
    heard: { statement: { ...primary, ...change }, atMs: nowMs },
    nowMs,
  }) as TakeoverFacts

test('a standby is rebuilt after it has been stuck without WAL for ten seconds', () => {
  const detector = new LostWalDetector()
  expect([0, 9_999, 10_000].map((nowMs) => detector.mustRebuild(factsAt(nowMs, stuck)))).toEqual([false, false, true])
})

test.each<[string, TakeoverFacts]>([
  ['it still replays', factsAt(10_000, { ...stuck, position: 99 })],
  ['it follows', factsAt(10_000, { ...stuck, isFollowing: true })],
  ['it has an archive', factsAt(10_000, { ...stuck, inspection: { hasArchive: true } as Inspection })],
  ['another tool manages it', factsAt(10_000, { ...stuck, otherTools: ['patroni'] })],
  ['the primary has the WAL', factsAt(10_000, stuck, { oldestPosition: 100 })],
  ['the other agent is of an earlier release', factsAt(10_000, stuck, { oldestPosition: undefined })],
  ['the primary is closed', factsAt(10_000, stuck, { isOpen: false })],
  ['the primary is silent', { ...factsAt(0, stuck), nowMs: 10_000 }],
  ['the primary is fenced', { ...factsAt(10_000, stuck), membership: fencing(first, 'a1', 'a2') }],
])('a standby is not rebuilt if %s', (_, facts) => {
  const detector = new LostWalDetector()
  expect([detector.mustRebuild(factsAt(0, stuck)), detector.mustRebuild(facts)]).toEqual([false, false])
})

test('each of the five limits forbids a promotion if it is lower', () => {
  expect(unmetPreconditions(standby, primary)).toEqual([])
  for (const index of limits.keys())
    expect(unmetPreconditions(standby, { ...primary, limits: limits.with(index, 999) })).toMatchObject([
      { id: 'limits', effect: 'forbids' },
    ])
})

test('a paused replay forbids a promotion only if the limits of the primary are unknown', () => {
  const paused = { ...standby, isReplayPaused: true }
  expect(unmetPreconditions(paused, primary)).toMatchObject([{ effect: 'risks' }])
  expect(unmetPreconditions(paused, undefined)).toMatchObject([{ effect: 'forbids' }])
})

test('the problems of the other instance are reported while its node is heard', () => {
  const facts = factsAt(0, standby, { unmet: ['hold', 'of a later release'] })
  expect(readinessProblems(facts)).toMatchObject([{ node: 'a1', id: 'hold' }])
  expect(readinessProblems({ ...facts, nowMs: 60_000 })).toEqual([])
})
