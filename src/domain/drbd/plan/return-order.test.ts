import { expect, test } from 'vitest'
import { AWAY, type End, volumeWith } from '../../../../test/support/repair-readings.ts'
import { storageEntry } from '../../../../test/support/storage-entry.ts'
import type { StorageEntry } from '../../../consensus/wire/storage-report.ts'
import { awaitsSource } from './return-order.ts'

const verdict = { isCurrent: false, survivesLoss: false, isPeerClient: false }
const up = (peer: string, isConnected: boolean, repair: StorageEntry['repair'] = {}) => [
  storageEntry(peer, { verdict, isConnected, repair }),
]
const notUp = (peer: string) => [storageEntry(peer, { isConnected: false, repair: { isUnready: true } })]
const INCOMPLETE = { isIncomplete: true } as const
const LOST_TARGET: End = { ...AWAY, peerDiskState: 'Inconsistent' }

interface Case {
  readonly b1?: readonly StorageEntry[]
  readonly b2?: readonly StorageEntry[]
  readonly ends?: Readonly<Record<string, End>>
  readonly fences?: Readonly<Record<string, number>>
  readonly disk?: 'Diskless'
  readonly heardForMs?: number
  readonly tried?: readonly string[]
}

/** The nodes that report, and that the survivor a1 keeps out. */
function waiting({ b1, b2, ends, fences = { b1: 3, b2: 3 }, disk, heardForMs = 0, tried }: Case): readonly string[] {
  const resource = volumeWith({ b1: AWAY, b2: AWAY, ...ends }, disk && { disk })
  const reportOf = (node: string) => ({ b1, b2 })[node]
  const facts = { resource, fenceOf: (node: string) => fences[node], reportOf, heardForMs: () => heardForMs, tried: new Set(tried) }
  return resource.connections.filter((one) => reportOf(one.peer) && awaitsSource(facts, one)).map(({ peer }) => peer)
}

const RESYNCING = { b1: up('b2', true, INCOMPLETE), b2: up('b1', true) }
const UNSERVED = { ...RESYNCING.b1[0], isPeerUpToDate: false }
const EARLIER = { b1: 1, b2: 3 }

test.each<[string, Case]>([
  ['it resyncs from b2, even if the agent of b2 is silent', { b1: RESYNCING.b1, heardForMs: Infinity }],
  ['it resyncs from b2, which is Outdated', { b1: [{ ...UNSERVED, resync: { leftKib: 8 } }] }],
  ['b2 has not received the bitmap of the survivor', { ...RESYNCING, ends: { b2: { replicationState: 'WFBitMapS' } } }],
  ['it is incomplete, and could meet b2 at any moment', { b1: up('b2', false, INCOMPLETE), b2: up('b1', false) }],
  ['it has not brought the volume up', { b1: notUp('b2') }],
  ['the survivor is connecting b2', { b1: up('b2', false), b2: up('b1', false), tried: ['b2'] }],
  ['it was fenced earlier, and has just met b2', { b1: up('b2', true), b2: up('b1', true), fences: EARLIER }],
  [
    'its agent is of 0.3.0, and DRBD knows it as incomplete',
    { b1: [storageEntry('b2', { verdict, isOwnUpToDate: false })], ends: { b1: LOST_TARGET } },
  ],
])('b1 waits for b2 if %s', (_, given) => {
  expect(waiting(given)).toEqual(['b1'])
})

test.each<[string, Case]>([
  ['b2 has met the survivor', { ...RESYNCING, ends: { b2: {} } }],
  ['the survivor has just connected b2', { b1: up('b2', false), ends: { b2: {} }, tried: ['b2'] }],
  ['DRBD has refused b2', { b1: up('b2', false), ends: { b2: { ...AWAY, connectionState: 'StandAlone' } }, tried: ['b2'] }],
  ['b2 stays away', { b1: up('b2', false, INCOMPLETE) }],
  ['b2 has no agent, and no disk to resync from', { b1: [UNSERVED] }],
  ['b2 has reached nobody for four minutes', { b1: up('b2', false, INCOMPLETE), b2: up('b1', false), heardForMs: 240_000 }],
  ['the disk of b2 has failed', { b1: up('b2', false, INCOMPLETE), b2: [storageEntry('b1', { verdict, isDetached: true })] }],
  ['both are incomplete', { ...RESYNCING, b2: up('b1', true, INCOMPLETE) }],
  ['both were complete at one fence', { b1: up('b2', true), b2: up('b1', true) }],
  ['the resync from b2 has ended', { b1: up('b2', true), ends: { b1: LOST_TARGET }, fences: EARLIER }],
  ['b2 is not fenced', { ...RESYNCING, fences: { b1: 3 } }],
  ['the survivor has no disk', { ...RESYNCING, disk: 'Diskless' }],
])('no replica waits if %s', (_, given) => {
  expect(waiting(given)).toEqual([])
})
