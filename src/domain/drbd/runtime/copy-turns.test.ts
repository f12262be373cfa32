import { expect, test } from 'vitest'
import { volumesOf } from '../../../../test/support/drbd-node.ts'
import { volumeWith } from '../../../../test/support/repair-readings.ts'
import { storageEntry } from '../../../../test/support/storage-entry.ts'
import { hasTurnForKeptMarks, takeTurnToCopy, takeTurnToReconnect } from './copy-turns.ts'
import type { UpVolume } from './volume.ts'

/** The replica of each on b1 needs a full copy. */
function suspected(...priorities: readonly (number | undefined)[]): readonly UpVolume[] {
  const volumes = volumesOf()
  return priorities.map((priority, index) =>
    Object.assign(volumes.named(`pvc-${index}`), { resource: volumeWith({ b1: {} }), suspects: new Map([['b1', 'full']]), priority }),
  )
}

const turnsAt = (nowMs: number, all: readonly UpVolume[], asking = all): readonly boolean[] =>
  asking.map((volume) => takeTurnToCopy(volume, all, [], nowMs))

test('the VM with the highest priority goes first, although it asks last', () => {
  const all = suspected(undefined, -5, 100)
  expect([0, 4_000, 8_000].map((nowMs) => turnsAt(nowMs, all))).toEqual(Array.from({ length: 3 }, () => [false, false, true]))
})

test('a volume that cannot be copied yet delays the others for five seconds', () => {
  const all = suspected(0, 100)
  expect([0, 4_999, 5_000].flatMap((nowMs) => turnsAt(nowMs, all, all.slice(0, 1)))).toEqual([false, false, true])
})

test('no copy begins while this node or the target takes part in another one', () => {
  const [volume, other] = suspected(100, 0) as readonly [UpVolume, UpVolume]
  const copied = storageEntry('a2', { repair: { suspicion: 'copying' }, resync: { leftKib: 4 } })
  expect(takeTurnToCopy(volume, [volume], [copied], 0)).toBe(false)
  other.suspects = new Map([['b1', 'copying']])
  for (const replicationState of ['StartingSyncS', 'WFBitMapS', 'SyncSource', 'PausedSyncS']) {
    Object.assign(other, { resource: volumeWith({ b1: { replicationState, peerDiskState: 'Inconsistent' } }) })
    expect(turnsAt(0, [volume, other], [volume])).toEqual([false])
  }
  const resource = volumeWith({ b1: { replicationState: 'SyncTarget' } }, { disk: 'Inconsistent' })
  Object.assign(other, { resource, suspects: new Map(), saved: { suspicion: { kind: 'copying' } } })
  expect(turnsAt(0, [volume, other], [volume])).toEqual([false])
})

test('a replica that stays Inconsistent after its full copy holds up no other volume', () => {
  const [volume, onSource, onTarget] = suspected(0, 0, 0) as readonly [UpVolume, UpVolume, UpVolume]
  Object.assign(onSource, { resource: volumeWith({ b1: { peerDiskState: 'Inconsistent' } }), suspects: new Map([['b1', 'copying']]) })
  Object.assign(onTarget, { resource: volumeWith({ b1: {} }, { disk: 'Inconsistent' }), saved: { suspicion: { kind: 'copying' } } })
  const ofTarget = [storageEntry('a2', { repair: { suspicion: 'copying', isIncomplete: true } })]
  expect(takeTurnToCopy(volume, [volume, onSource, onTarget], ofTarget, 0)).toBe(true)
})

test('a volume whose copy keeps failing holds up no other', () => {
  const all = suspected(100, 0)
  Object.assign(all[0] ?? {}, { failure: 'refused' })
  expect(turnsAt(0, all)[1]).toBe(true)
})

test('kept marks wait for any resync of this node or the target, even a paused one', () => {
  const [volume, other] = suspected(0, 0) as readonly [UpVolume, UpVolume]
  const hasTurn = (ofTarget = []) => hasTurnForKeptMarks(volume, [volume, other], ofTarget, 0)
  expect([hasTurn(), hasTurn([storageEntry('a2', { repair: { isIncomplete: true } })])]).toEqual([true, false])
  Object.assign(other, { resource: volumeWith({ b1: { replicationState: 'PausedSyncS', peerDiskState: 'Inconsistent' } }) })
  expect(hasTurn()).toBe(false)
})

test('one volume is reconnected at a time, and the next one waits until that has ended', () => {
  const turnsOf = (...kinds: readonly string[]): readonly boolean[] => {
    const all = suspected(0, 0).map((volume, index) =>
      Object.assign(volume, { bitmapUuids: new Map([['b1', { kind: kinds[index], sinceMs: 0 }]]) }),
    )
    return all.map((volume) => takeTurnToReconnect(volume, all, 10_000) !== undefined)
  }
  expect(turnsOf('unchecked', 'stale')).toEqual([true, false])
  expect(turnsOf('stale', 'reconnecting')).toEqual([false, false])
})
