import { expect, test } from 'vitest'
import { volumeWith } from '../../../../test/support/repair-readings.ts'
import { drbdFixture } from '../../../../test/support/survivor-views.ts'
import { parseStatus } from '../adapter/status.ts'
import { nextProgress } from './resync-progress.ts'

test('the source of a resync is the peer that sends, and otherwise one that is paused', () => {
  const paused = { replicationState: 'PausedSyncT' } as const
  const sourceOf = (ends: Parameters<typeof volumeWith>[0]) => nextProgress(undefined, volumeWith(ends), 0)?.source
  expect(sourceOf({ b1: paused, b2: { replicationState: 'SyncTarget' } })).toBe('b2')
  expect([sourceOf({ b1: paused, b2: {} }), sourceOf({ b1: {} })]).toEqual(['b1', undefined])
})

test('a resync moves while its amount changes or it is paused', () => {
  const movedAtMs = (replicationState: 'SyncTarget' | 'PausedSyncT', outOfSyncKib: number) => {
    const first = nextProgress(undefined, volumeWith({ b1: { replicationState, outOfSyncKib: 64 } }), 0)
    return nextProgress(first, volumeWith({ b1: { replicationState, outOfSyncKib } }), 90_000)?.movedAtMs
  }
  expect([movedAtMs('SyncTarget', 64), movedAtMs('SyncTarget', 60), movedAtMs('PausedSyncT', 64)]).toEqual([0, 90_000, 90_000])
})

test('an empty resync from a third replica does not hide the progress of the other', () => {
  for (const replicationState of ['SyncTarget', 'PausedSyncT'] as const) {
    const ends = { b1: { replicationState }, b2: { replicationState, outOfSyncKib: 64 } }
    expect(nextProgress(undefined, volumeWith(ends), 0)?.source).toBe('b2')
  }
})

test.each([
  ['running', 10_000, true],
  ['stalled', 0, false],
])('the marks of a %s resync shrink beside a busy writer, and it last moved at %i ms', (name, movedAtMs, hasRate) => {
  const [first, second] = [1, 2].map((number) => parseStatus(drbdFixture(`${name}-resync-${number}.status`))[0])
  const before = nextProgress(undefined, first, 0)
  const after = nextProgress(before, second, 10_000)
  expect([after.leftKib < before.leftKib, after.movedAtMs, 'kibPerSecond' in after]).toEqual([true, movedAtMs, hasRate])
})

test.each([
  ['writes in flight have lowered the counter in between', [100, 92, 100], 0],
  ['the counter passes its highest value', [100, 92, 104], 20_000],
  ['the counter wraps', [2 ** 31 - 4, 8], 10_000],
])('the last progress is found if %s', (_, counters, movedAtMs) => {
  const last = counters.reduce((before, copiedKib, index) => {
    const resource = volumeWith({ b1: { replicationState: 'SyncTarget', outOfSyncKib: 64 - index } }, { copiedKib })
    return nextProgress(before, resource, 10_000 * index)
  }, undefined)
  expect(last.movedAtMs).toBe(movedAtMs)
})
