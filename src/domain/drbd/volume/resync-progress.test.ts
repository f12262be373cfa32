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
    return nextProgress(first, volumeWith({ b1: { replicationState, outOfSyncKib } }), 90_000)?.moved.atMs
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
  ['running', 10_000],
  ['stalled', 0],
])('the marks of a %s resync shrink beside a busy writer, and it last moved at %i ms', (name, movedAtMs) => {
  const [first, second] = [1, 2].map((number) => parseStatus(drbdFixture(`${name}-resync-${number}.status`))[0])
  const before = nextProgress(undefined, first, 0)
  const after = nextProgress(before, second, 10_000)
  expect([after.leftKib < before.leftKib, after.moved.atMs]).toEqual([true, movedAtMs])
})

test.each([
  ['writes in flight lower the counter for a moment', [92, 100, 92], 4, 0],
  ['it has copied over 1 MiB', [100, 700, 1_300], 4, 20_000],
  ['DRBD throttles it for a VM that clears many marks', [100, 100, 100, 100], 32_768, 20_000],
])('the last progress of a resync is found if %s', (_, counters, stepKib, movedAtMs) => {
  const last = counters.reduce((before, copiedKib, index) => {
    const resource = volumeWith({ b1: { replicationState: 'SyncTarget', outOfSyncKib: 2 ** 20 - index * stepKib } }, { copiedKib })
    return nextProgress(before, resource, 10_000 * index)
  }, undefined)
  expect(last.moved.atMs).toBe(movedAtMs)
})
