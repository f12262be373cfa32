/** b1 and b2 run without a vote after an un-fence; a1 and a2 are the voters whose ends count. */
import { describe, expect, test } from 'vitest'
import { fencing, first, unfencing } from '../../../../test/support/protocol-states.ts'
import { storageEntry } from '../../../../test/support/storage-entry.ts'
import { nodeId } from '../../../consensus/protocol/ids.ts'
import type { StorageEntry } from '../../../consensus/wire/storage-report.ts'
import type { DrbdSnapshot } from '../drbdsetup.ts'
import type { Resource } from '../model.ts'
import { isInSync } from './in-sync.ts'

const membership = unfencing(fencing(first, 'b1', 'b2'), 'b1', 'b2')
const absent: DrbdSnapshot = { kind: 'absent', readAtMs: 0 }
const volumeOf = (change: object = {}): DrbdSnapshot =>
  ({
    kind: 'known',
    resources: [
      { name: 'pvc-1', volumes: [{ diskState: 'UpToDate', isClient: false, ...change }], connections: [] } as unknown as Resource,
    ],
  }) as unknown as DrbdSnapshot
const isInSyncBy = (snapshot: DrbdSnapshot, ofA1: readonly StorageEntry[] | 'nothing', ofA2: readonly StorageEntry[] | 'nothing' = []) =>
  isInSync({
    snapshot,
    membership,
    self: nodeId('b1'),
    reported: (node) => {
      const entries = node === 'a1' ? ofA1 : ofA2
      return entries === 'nothing' ? undefined : entries
    },
  })

describe('a node is in sync', () => {
  test('when each voter that shares a volume with it has it connected and UpToDate', () => {
    expect(isInSyncBy(volumeOf(), [storageEntry('b1')])).toBe(true)
    expect(isInSyncBy(volumeOf(), [storageEntry('b1', { isPeerUpToDate: false })])).toBe(false)
    expect(isInSyncBy(volumeOf(), [storageEntry('b1', { isConnected: false, isPeerUpToDate: false })])).toBe(false)
    expect(isInSyncBy(volumeOf({ diskState: 'Inconsistent' }), [storageEntry('b1')])).toBe(false)
  })

  test('not while its module, the resource or the device is missing that a voter shares with it', () => {
    const away = [storageEntry('b1', { isConnected: false, isPeerUpToDate: false })]
    expect(isInSyncBy(absent, away)).toBe(false)
    expect(isInSyncBy({ ...volumeOf(), resources: [] } as DrbdSnapshot, away)).toBe(false)
    expect(isInSyncBy({ kind: 'unknown', reason: 'x' }, [])).toBe(false)
  })

  test('not while a voter has not reported anything', () => {
    expect(isInSyncBy(volumeOf(), 'nothing')).toBe(false)
    expect(isInSyncBy(volumeOf(), [], 'nothing')).toBe(false)
  })

  test('where nobody shares a volume with it, or it has none of the disks', () => {
    expect(isInSyncBy(absent, [], [storageEntry('a1')])).toBe(true)
    const client = volumeOf({ isClient: true, diskState: 'Diskless' })
    expect(isInSyncBy(client, [storageEntry('b1', { isPeerUpToDate: false })])).toBe(true)
    expect(isInSyncBy(client, [storageEntry('b1', { isConnected: false, isPeerUpToDate: false })])).toBe(false)
  })
})
