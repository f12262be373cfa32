import { describe, expect, test } from 'vitest'
import { type End, volumeWith } from '../../../../test/support/repair-readings.ts'
import { drbdFixture } from '../../../../test/support/survivor-views.ts'
import { parseStatus } from '../adapter/status.ts'
import type { Resource, Transfer } from '../model.ts'
import { makesNoProgress, nextProgress, type ResyncProgress } from './resync-progress.ts'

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

test("DRBD's statistics show the rate of a resync, and the empty blocks that a paused one holds", () => {
  const transferOf = (name: string) => parseStatus(drbdFixture(`${name}.status`))[0].connections.find(({ transfer }) => transfer)?.transfer
  expect(['running-resync-2', 'stalled-resync-2', 'paused-thin-resync'].map(transferOf)).toEqual([
    { pending: 0, unacked: 0, kibPerSecond: 188 },
    { pending: 0, unacked: 0, kibPerSecond: 46 },
    { pending: 0, unacked: expect.toSatisfy((count) => count > 0) },
  ])
})

describe('a resync beside a VM that clears a few marks', () => {
  interface Case {
    readonly source?: End
    readonly transfer?: (sample: number) => Partial<Transfer>
    readonly own?: (sample: number) => Partial<Resource>
    readonly isHeldUp?: boolean
  }

  /** @returns after how many seconds it makes no progress, if that happens within 20 minutes */
  function secondsUntilStalled({ source, transfer, own, isHeldUp }: Case) {
    let progress: ResyncProgress | undefined
    for (let sample = 0; sample <= 120; sample++) {
      const requests = { pending: 0, unacked: 0, kibPerSecond: 10, ...transfer?.(sample) }
      const b1 = { replicationState: 'SyncTarget', outOfSyncKib: 2 ** 20 - 100 * sample, transfer: requests, ...source } as const
      progress = nextProgress(
        progress,
        volumeWith({ b1 }, { disk: 'Inconsistent', copiedKib: 0, ...own?.(sample) }),
        10_000 * sample,
        isHeldUp,
      )
      if (makesNoProgress(progress)) return 10 * sample
    }
    return undefined
  }
  const vmOnSource: Case = { source: { peerRole: 'Primary' }, own: (sample) => ({ copiedKib: 10_000 * sample }) }

  test.each<[string, Case, number]>([
    ['requests nothing', {}, 20],
    ['requests nothing, and the VM runs on its source', vmOnSource, 20],
    ['requests nothing, and the VM runs on its target', { own: (sample) => ({ role: 'Primary', copiedKib: 10_000 * sample }) }, 20],
    [
      'requests nothing, and some readings show a write',
      { ...vmOnSource, transfer: (sample) => ({ unacked: Number(sample % 3 === 0) }) },
      50,
    ],
    ['requests nothing, and holds empty blocks', { ...vmOnSource, transfer: () => ({ unacked: 29 }) }, 20],
    ['may wait for a frozen writer', { isHeldUp: true }, 600],
    ['is about to end', { source: { outOfSyncKib: 0 } }, 600],
    ['gets no answer', { transfer: () => ({ pending: 1 }) }, 600],
    ['waits for its disk', { transfer: () => ({ unacked: 16 }), own: () => ({ diskQueue: { requests: 16, writtenKib: 0 } }) }, 600],
    ['collects empty blocks now and then', { transfer: (sample) => ({ unacked: sample >> 1 }) }, 600],
    ['shows no rate', { transfer: () => ({ kibPerSecond: undefined }) }, 600],
  ])('is stalled after some time if it %s', (_, given, seconds) => {
    expect(secondsUntilStalled(given)).toBe(seconds)
  })

  test.each<[string, Case]>([
    ['it is paused', { source: { replicationState: 'PausedSyncT' } }],
    ['it copies a little between the readings', { own: (sample) => ({ copiedKib: 32 * sample }) }],
    ['it collects empty blocks', { ...vmOnSource, transfer: (sample) => ({ unacked: sample }) }],
    ['DRBD throttles it', { ...vmOnSource, transfer: () => ({ kibPerSecond: 250 }) }],
    ['the VM marks more than it copies', { ...vmOnSource, transfer: () => ({ kibPerSecond: -1 }) }],
  ])('is not stalled if %s', (_, given) => {
    expect(secondsUntilStalled(given)).toBeUndefined()
  })
})
