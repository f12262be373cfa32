/** b1 and b2 run without a vote after an un-fence; a1 and a2 vote. */
import { expect, test } from 'vitest'
import { fencing, first, unfencing } from '../../../../test/support/protocol-states.ts'
import { volumeWith } from '../../../../test/support/repair-readings.ts'
import { storageEntry } from '../../../../test/support/storage-entry.ts'
import { nodeId } from '../../../consensus/protocol/ids.ts'
import type { StorageEntry } from '../../../consensus/wire/storage-report.ts'
import type { Resource } from '../model.ts'
import { catchUp, isRoomBehind } from './in-sync.ts'

const membership = unfencing(fencing(first, 'b1', 'b2'), 'b1', 'b2')
const volume = (change: object = {}, name = 'pvc-1') =>
  ({
    name,
    volumes: [{ diskState: 'UpToDate', isClient: false, ...change }],
    connections: [{ peer: 'a1', volumes: [] }],
  }) as unknown as Resource
const pending = (resources: readonly Resource[], a1: readonly StorageEntry[] | undefined, isBootOver = false) =>
  catchUp({ resources, membership, self: nodeId('b1'), reported: (node) => (node === 'a1' ? a1 : []), isBootOver })
const behind = storageEntry('b1', { isPeerUpToDate: false })
const away = { ...behind, isConnected: false }

test('a vote waits for each volume that is not connected and UpToDate at both ends', () => {
  expect(pending([volume()], [storageEntry('b1')])).toEqual({ silent: [], volumes: [], unawaited: [] })
  expect(pending([volume()], [behind]).volumes).toEqual(['pvc-1'])
  expect(pending([volume()], [away]).volumes).toEqual(['pvc-1'])
  expect(pending([volume({ diskState: 'Inconsistent' })], [storageEntry('b1')]).volumes).toEqual(['pvc-1'])
})

test('a vote waits for the report of each voter', () => {
  expect(pending([volume()], undefined).silent).toEqual(['a1'])
})

test('a diskless volume only needs its connection', () => {
  const client = volume({ isClient: true, diskState: 'Diskless' })
  expect(pending([client], [behind]).volumes).toEqual([])
  expect(pending([client], [away]).volumes).toEqual(['pvc-1'])
})

test('a vote does not wait for a replica whose disk has failed, or that has no current source', () => {
  expect(pending([volume({ diskState: 'Diskless' })], [behind]).volumes).toEqual([])
  const stale = { ...behind, verdict: { isCurrent: false, survivesLoss: false, isPeerClient: false } }
  expect(pending([volume({ diskState: 'Inconsistent' })], [stale]).volumes).toEqual([])
})

test('a volume that does not come up is given up after the boot grace period, unless all of them are missing', () => {
  const [other, otherEnd] = [volume({}, 'pvc-2'), storageEntry('b1', { resource: 'pvc-2' })]
  expect(pending([other], [away, otherEnd]).volumes).toEqual(['pvc-1'])
  expect(pending([other], [away, otherEnd], true).volumes).toEqual([])
  expect(pending([], [away], true).volumes).toEqual(['pvc-1'])
})

test('a vote waits for a resync only without a voting witness or beside older agents, and never for a suspect replica', () => {
  const target = volumeWith({ a1: { replicationState: 'SyncTarget' } }, { disk: 'Inconsistent' })
  const awaited = (resource: Resource, isVoting: boolean, isSuspect = false, format = 6) =>
    catchUp({
      resources: [resource],
      membership: { ...membership, format, witness: { incarnation: 'w0', isVoting } },
      self: nodeId('b1'),
      reported: (node) => (node === 'a1' ? [behind] : []),
      isSuspect: () => isSuspect,
      isBootOver: false,
    }).volumes.length
  expect([awaited(target, true), awaited(target, false), awaited(volume(), false, true), awaited(target, true, false, 5)]).toEqual([
    0, 1, 0, 1,
  ])
})

test('a vote does not wait for a resync from this node to a voter, while the witness votes', () => {
  const awaited = (disk: 'UpToDate' | 'Outdated') =>
    catchUp({
      resources: [volumeWith({ a1: { peerDiskState: 'Inconsistent' } }, { disk })],
      membership: { ...membership, format: 6, witness: { incarnation: 'w0', isVoting: true } },
      self: nodeId('b1'),
      reported: (node) => (node === 'a1' ? [{ ...behind, repair: { isIncomplete: true } }] : node === 'a2' ? [storageEntry('a1')] : []),
      isBootOver: false,
    })
  expect([awaited('UpToDate').unawaited, awaited('Outdated').volumes]).toEqual([['pvc-1'], ['pvc-1']])
})

test.each([{ repair: { isIncomplete: true } }, { repair: { suspicion: 'marks' } }, { isDetached: true }] as const)(
  'a room is behind while its only replica of some volume reports %j',
  (fault) => {
    const faulty = storageEntry('a1', { isOwnUpToDate: false, ...fault })
    const isBehind = (b2: readonly StorageEntry[]) =>
      isRoomBehind(membership, nodeId('b1'), (node) => (node === 'b1' ? [faulty] : node === 'b2' ? b2 : []))
    expect([isBehind([]), isBehind([storageEntry('a1')])]).toEqual([true, false])
  },
)
