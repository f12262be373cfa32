import { expect, test } from 'vitest'
import { keptAfter } from '../../../../test/support/drbd-node.ts'
import { storageEntry } from '../../../../test/support/storage-entry.ts'
import { recordedStatus } from '../../../../test/support/survivor-views.ts'
import type { Resource } from '../model.ts'
import { NEW_VOLUME } from '../volume/saved-volume.ts'
import { type StatusFacts, volumeStatus } from './storage-status.ts'

const judgement = {
  resource: 'pvc-1',
  isConfigured: true,
  isOn: true,
  reasons: [],
  warnings: [],
  unknownPeers: [],
  hidesResyncOption: false,
}
const statusOf = (resource: Resource, saved = NEW_VOLUME, change: Partial<StatusFacts> = {}) =>
  volumeStatus({ resource, saved }, { isCurrent: true, reportOf: () => [], judgement, note: undefined, isDryRun: false, ...change })
const idle = { ...recordedStatus('tie-breaker-1-healthy'), role: 'Secondary' as const }

test('a dry run warns of each volume that would freeze for a lost peer', () => {
  const warnings = (isOn: boolean, isDryRun: boolean) =>
    statusOf(idle, NEW_VOLUME, { judgement: { ...judgement, isOn }, isDryRun }).warnings
  expect(warnings(true, true)).toEqual([expect.stringContaining('dry run: roomfence will not thaw it')])
  expect([...warnings(true, false), ...warnings(false, true)]).toEqual([])
})

test('a replica is unconfirmed by a peer that has not connected yet', () => {
  expect(statusOf(recordedStatus('lost-peer')).unconfirmedBy).toEqual(['b1'])
})

test('a confirmation from before a restart of the agent does not count', () => {
  const known = keptAfter(idle).memory ?? new Map()
  const inherited = new Map([...known].map(([peer, one]) => [peer, peer === 'b1' ? { ...one, confirmation: 'restored' as const } : one]))
  expect([known, inherited].map((memory) => statusOf(idle, { ...NEW_VOLUME, memory }).unconfirmedBy)).toEqual([[], ['b1']])
})

test('a tie-breaker has no replica to confirm', () => {
  const tieBreaker = recordedStatus('tiebreaker-idle.b2')
  expect(statusOf(tieBreaker, keptAfter(tieBreaker)).unconfirmedBy).toEqual([])
})

test('an UpToDate disk is current only if its verdict says so', () => {
  expect([true, false].map((isCurrent) => statusOf(idle, NEW_VOLUME, { isCurrent }).lacksCurrentDisk)).toEqual([false, true])
})

test('without a membership, only the state of the disk is known', () => {
  const lacks = (resource: Resource) => statusOf(resource, NEW_VOLUME, { isCurrent: undefined }).lacksCurrentDisk
  expect([idle, recordedStatus('skipped-1-writer-writes.a1')].map(lacks)).toEqual([false, true])
})

test('an UpToDate peer is not current if its own verdict says otherwise', () => {
  const peersIf = (isCurrent: boolean) => {
    const reportOf = () => [storageEntry('a1', { verdict: { isCurrent, survivesLoss: true, isPeerClient: false } })]
    return statusOf(idle, NEW_VOLUME, { reportOf }).currentPeers
  }
  expect([peersIf(true), peersIf(false)]).toEqual([['b1'], []])
})

test('a device that was demoted while it was open is shown as failing', () => {
  expect([true, false].map((forceIoFailures) => statusOf({ ...idle, forceIoFailures }).failsIo)).toEqual([true, undefined])
})
