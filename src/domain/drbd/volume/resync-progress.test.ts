import { describe, expect, test } from 'vitest'
import { type End, volumeWith } from '../../../../test/support/repair-readings.ts'
import { drbdFixture } from '../../../../test/support/survivor-views.ts'
import { parseStatus } from '../adapter/status.ts'
import type { Resource } from '../model.ts'
import { makesNoProgress, nextProgress, type ResyncProgress } from './resync-progress.ts'

const progressAt = (before: ResyncProgress | undefined, resource: Resource, nowMs: number) =>
  nextProgress(before, { resource, previous: resource, isHeldUp: false, nowMs })

test('the source of a resync is the peer that sends, and otherwise one that is paused', () => {
  const paused = { replicationState: 'PausedSyncT' } as const
  const sourceOf = (ends: Parameters<typeof volumeWith>[0]) => progressAt(undefined, volumeWith(ends), 0)?.source
  expect(sourceOf({ b1: paused, b2: { replicationState: 'SyncTarget' } })).toBe('b2')
  expect([sourceOf({ b1: paused, b2: {} }), sourceOf({ b1: {} })]).toEqual(['b1', undefined])
})

test('a resync moves while its amount changes or it is paused', () => {
  const movedAtMs = (replicationState: 'SyncTarget' | 'PausedSyncT', outOfSyncKib: number) => {
    const first = progressAt(undefined, volumeWith({ b1: { replicationState, outOfSyncKib: 64 } }), 0)
    return progressAt(first, volumeWith({ b1: { replicationState, outOfSyncKib } }), 90_000)?.moved.atMs
  }
  expect([movedAtMs('SyncTarget', 64), movedAtMs('SyncTarget', 60), movedAtMs('PausedSyncT', 64)]).toEqual([0, 90_000, 90_000])
})

test('an empty resync from a third replica does not hide the progress of the other', () => {
  for (const replicationState of ['SyncTarget', 'PausedSyncT'] as const) {
    const ends = { b1: { replicationState }, b2: { replicationState, outOfSyncKib: 64 } }
    expect(progressAt(undefined, volumeWith(ends), 0)?.source).toBe('b2')
  }
})

test.each([
  ['running', 10_000],
  ['stalled', 0],
])('the marks of a %s resync shrink beside a busy writer, and it last moved at %i ms', (name, movedAtMs) => {
  const [first, second] = [1, 2].map((number) => parseStatus(drbdFixture(`${name}-resync-${number}.status`))[0])
  const before = progressAt(undefined, first, 0)
  const after = progressAt(before, second, 10_000)
  expect([after.leftKib < before.leftKib, after.moved.atMs]).toEqual([true, movedAtMs])
})

test.each([
  ['writes in flight lower the counter for a moment', [92, 100, 92], 4, 0],
  ['it has copied over 1 MiB', [100, 700, 1_300], 4, 20_000],
  ['DRBD throttles it for a VM that clears many marks', [100, 100, 100, 100], 32_768, 20_000],
])('the last progress of a resync is found if %s', (_, counters, stepKib, movedAtMs) => {
  const last = counters.reduce((before, copiedKib, index) => {
    const resource = volumeWith({ b1: { replicationState: 'SyncTarget', outOfSyncKib: 2 ** 20 - index * stepKib } }, { copiedKib })
    return progressAt(before, resource, 10_000 * index)
  }, undefined)
  expect(last.moved.atMs).toBe(movedAtMs)
})

describe('a resync that requests nothing', () => {
  interface Case {
    readonly source?: End
    readonly leftKib?: (sample: number) => number
    readonly copiedKib?: (sample: number) => number
    readonly own?: Partial<Resource>
    readonly isHeldUp?: boolean
    readonly isNewProcess?: boolean
  }

  /** @returns after how many seconds it makes no progress, if that happens within 20 minutes */
  function secondsUntilStalled({ source, leftKib = () => 2 ** 20, copiedKib = () => 0, own, isHeldUp = false, isNewProcess }: Case) {
    let progress: ResyncProgress | undefined
    for (let sample = 0; sample <= 120; sample++) {
      const b1 = { replicationState: 'SyncTarget', outOfSyncKib: leftKib(sample), ...source } as const
      const resource = volumeWith({ b1 }, { disk: 'Inconsistent', copiedKib: copiedKib(sample), ...own })
      const previous = isNewProcess && sample === 0 ? undefined : resource
      progress = nextProgress(progress, { resource, previous, isHeldUp, nowMs: 10_000 * sample })
      if (makesNoProgress(progress)) return 10 * sample
    }
    return undefined
  }
  const busyVm = { leftKib: (sample: number) => 2 ** 20 - 100 * sample, copiedKib: (sample: number) => 10_000 * sample }

  test.each<[string, Case, number]>([
    ['from its start', {}, 20],
    ['beside a busy VM on its source', { ...busyVm, source: { peerRole: 'Primary' } }, 30],
    ['beside a busy VM on its target', { ...busyVm, own: { role: 'Primary' } }, 30],
    ['after 32 MiB at once, for which the throttle waits', { leftKib: (sample) => 2 ** 20 - (sample > 0 ? 32_768 : 0) }, 320],
    ['when the agent starts, which has not seen what was cleared', { isNewProcess: true }, 600],
    ['while its writer is frozen', { isHeldUp: true }, 600],
    ['because it is about to end', { leftKib: () => 0 }, 600],
    ['because its last requests are not answered', { source: { hasOpenRequests: true } }, 600],
  ])('%s is stalled after some time', (_, given, seconds) => {
    expect(secondsUntilStalled(given)).toBe(seconds)
  })

  test.each<[string, Case]>([
    ['it is paused', { source: { replicationState: 'PausedSyncT' } }],
    ['it copies a little between the readings', { leftKib: (sample) => 2 ** 20 - 32 * sample, copiedKib: (sample) => 32 * sample }],
    [
      'it runs at the least rate beside a VM',
      { ...busyVm, leftKib: (sample) => 2 ** 20 - 2_500 * sample, source: { peerRole: 'Primary' } },
    ],
    ['a VM marks more than it copies', { ...busyVm, leftKib: (sample) => 2 ** 20 + sample, source: { peerRole: 'Primary' } }],
  ])('is not stalled if %s', (_, given) => {
    expect(secondsUntilStalled(given)).toBeUndefined()
  })
})
