import { expect, test } from 'vitest'
import { volumeWith } from '../../../../test/support/repair-readings.ts'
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
