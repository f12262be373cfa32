import { expect, test } from 'vitest'
import { agent, first, heartbeat } from '../../../test/support/protocol-states.ts'
import { storageEntry as end } from '../../../test/support/storage-entry.ts'
import { nodeId } from '../../consensus/protocol/ids.ts'
import type { StorageEntry } from '../../consensus/wire/storage-report.ts'
import { agentReport } from './checks.ts'

const b1 = nodeId('b1')

function reported(entries: readonly StorageEntry[] | undefined, nowMs = 1_000, others: Record<string, readonly StorageEntry[]> = {}) {
  const made = agent('a1')
  made.hear('b1', heartbeat(first, 1, { killedEpoch: 4 }), 1_000)
  return agentReport(made.state, (node) => (node === b1 ? entries : others[node]), b1, nowMs)
}

test('a node that sends no storage report does not count as having no replicas', () => {
  expect(reported([])).toEqual({ killedUnderEpoch: 4, resources: [] })
  expect(reported(undefined)).toEqual({ killedUnderEpoch: 4, resources: undefined })
})

test('a node that has gone silent has no report', () => {
  expect(reported([], 60_000)).toBeUndefined()
})

const away = { isConnected: false, isPeerUpToDate: false }

test('a replica that resyncs from one peer is not apart, although another is dead', () => {
  const behind = { isOwnUpToDate: false }
  expect(reported([end('a1', behind), end('b2', { ...behind, ...away })])?.resources).toEqual([
    { name: 'pvc-1', isPrimary: false, isApart: false },
  ])
  expect(reported([end('a1', { ...behind, ...away })])?.resources).toMatchObject([{ isApart: true }])
})

test.each([
  ['has a replica', [end('b1', away)], true],
  ['is diskless', [end('b1', { ...away, isClient: true })], false],
  ['has lost its disk', [end('b1', { ...away, isDetached: true })], false],
  ['has deleted the volume', [], false],
])('a replica is apart from a disconnected survivor only if that one may have data: it %s', (_, a2, isApart) => {
  expect(reported([end('a2', away)], 1_000, { a2 })?.resources).toMatchObject([{ isApart }])
})

test('a replica is apart while no survivor that has it is connected, regardless of its own disk state', () => {
  const isApart = (...entries: readonly StorageEntry[]) => reported(entries)?.resources?.[0]?.isApart
  const tieBreaker = end('a2', { isPeerUpToDate: false })
  expect(isApart(end('a1', { isConnected: false, isPeerUpToDate: false }), tieBreaker)).toBe(true)
  expect(isApart(end('a1', { isConnected: false, isPeerUpToDate: false }), end('a2', { isPeerUpToDate: true }))).toBe(false)
  expect(isApart(tieBreaker)).toBe(false)
})

test.each([{ isClient: true }, { isDetached: true }])('a volume without a disk does not hold up the un-fence: %j', (noDisk) => {
  expect(reported([end('a1', { ...away, ...noDisk, isOwnUpToDate: false })])?.resources).toMatchObject([{ isApart: false }])
})

test('a disconnected peer that has no member’s name counts as a survivor', () => {
  expect(reported([end('a1.example.com', { isConnected: false, isPeerUpToDate: false })])?.resources).toMatchObject([{ isApart: true }])
})
