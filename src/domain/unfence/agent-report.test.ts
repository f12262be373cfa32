import { expect, test } from 'vitest'
import { agent, first, heartbeat } from '../../../test/support/protocol-states.ts'
import { storageEntry as end } from '../../../test/support/storage-entry.ts'
import { nodeId } from '../../consensus/protocol/ids.ts'
import type { StorageEntry } from '../../consensus/wire/storage-report.ts'
import { agentReport } from './agent-report.ts'

const b1 = nodeId('b1')

function reported(entries: readonly StorageEntry[] | undefined, nowMs = 1_000) {
  const made = agent('a1')
  made.hear('b1', heartbeat(first, 1, { killedEpoch: 4 }), 1_000)
  return agentReport(made.state, entries, b1, nowMs)
}

test('a node that reports nothing of its replicas is not one that has none', () => {
  expect(reported([])).toEqual({ killedUnderEpoch: 4, resources: [] })
  expect(reported(undefined)).toEqual({ killedUnderEpoch: 4, resources: undefined })
})

test('a node that is not heard any more reports nothing', () => {
  expect(reported([], 60_000)).toBeUndefined()
})

test('a replica is judged as a whole: it resyncs from one peer although another is dead', () => {
  const behind = { isOwnUpToDate: false }
  expect(reported([end('a1', behind), end('b2', { ...behind, isConnected: false })])?.resources).toEqual([
    { name: 'pvc-1', role: 'Secondary', disk: 'not UpToDate', isSyncTarget: true, isApart: false },
  ])
  expect(reported([end('a1', { ...behind, isConnected: false })])?.resources).toMatchObject([{ disk: 'not UpToDate', isSyncTarget: false }])
})

test('a tie-breaker has no data to be behind with', () => {
  const diskless = { isOwnUpToDate: false, isClient: true }
  expect(reported([end('a1', diskless), end('b2', { ...diskless, isConnected: false })])?.resources).toMatchObject([{ disk: 'Diskless' }])
})

test('a replica is apart while no survivor that has it is connected, whatever it calls itself', () => {
  const isApart = (...entries: readonly StorageEntry[]) => reported(entries)?.resources?.[0]?.isApart
  const tieBreaker = end('a2', { isPeerUpToDate: false })
  expect(isApart(end('a1', { isConnected: false, isPeerUpToDate: false }), tieBreaker)).toBe(true)
  expect(isApart(end('a1', { isConnected: false, isPeerUpToDate: false }), end('a2', { isPeerUpToDate: true }))).toBe(false)
  expect(isApart(tieBreaker)).toBe(false)
})

test('a disk that did not attach is not resyncing', () => {
  expect(reported([end('a1', { isOwnUpToDate: false, isDetached: true })])?.resources).toMatchObject([
    { disk: 'disk not attached', isSyncTarget: false },
  ])
})

test('a disconnected peer that has no member’s name counts as a survivor', () => {
  expect(reported([end('a1.example.com', { isConnected: false, isPeerUpToDate: false })])?.resources).toMatchObject([{ isApart: true }])
})
