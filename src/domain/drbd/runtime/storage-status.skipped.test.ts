/** A real DRBD skips the replica on a1 while b1 writes, and calls it UpToDate after the next reconnect. */
import { expect, test } from 'vitest'
import { keptAfter, planFactsOf, planned, rebooted, snapshotOf } from '../../../../test/support/drbd-node.ts'
import { fencing, first } from '../../../../test/support/protocol-states.ts'
import { readingOf, recordedStatus } from '../../../../test/support/survivor-views.ts'
import { alarmsOf } from '../alarms.ts'
import { remember } from '../memory.ts'
import type { Resource } from '../model.ts'
import { approve } from '../replicas/saved-verdicts.ts'
import { marksAfter, marksOfApproval } from '../replicas/stored-changes.ts'
import { type KeptReplicas, NO_REPLICAS } from '../replicas/stored-replicas.ts'
import { rememberGap, skippedBy } from '../skipped.ts'
import { storageStatus } from './storage-status.ts'

const story = (node: string) =>
  ['1-writer-writes', '2-writer-closed', '3-after-reconnect'].map((step) => recordedStatus(`skipped-${step}.${node}`))
const outdated = recordedStatus('skipped-1-writer-writes.a1')
const hidden = recordedStatus('skipped-3-after-reconnect.a1')
const alone: Resource = { ...hidden, connections: hidden.connections.map((one) => ({ ...one, connectionState: 'StandAlone' })) }
const stale = rebooted(keptAfter(...story('a1')))
const sources = (kept: Partial<KeptReplicas> | undefined) => skippedBy({ ...stale, ...kept }.memory.get('vm-05'))

test.each([
  ['a1', { unconfirmedBy: ['b1'], lacksCurrentDisk: true }],
  ['b1', { currentPeers: [], hasSkippedPeer: true }],
])('%s still reports it after the reconnect and a reboot', (node, volume) => {
  const resource = recordedStatus(`skipped-3-after-reconnect.${node}`)
  const { memory } = rebooted(keptAfter(...story(node)))
  expect(alarmsOf(resource, new Set(), memory.get('vm-05'))).toMatchObject([{ kind: 'replica-skipped' }])
  expect(storageStatus(snapshotOf(resource), [], [], [], { ...NO_REPLICAS, memory }, false).volumes).toMatchObject([volume])
})

test('a node lacks a current disk unless its own is UpToDate', () => {
  const volumes = [outdated, hidden].flatMap((one) => storageStatus(snapshotOf(one), [], [], [], NO_REPLICAS, false).volumes)
  expect(volumes.map(({ lacksCurrentDisk }) => lacksCurrentDisk)).toEqual([true, false])
})

test('the stale replica is resynced from the named peer, and only while that peer is connected', () => {
  expect(planned(planFactsOf(first, stale), hidden)).toBe('invalidate 1004 --sync-from-peer-node-id=1')
  expect(planned(planFactsOf(first, stale), alone)).toBe('done')
  expect(planned(planFactsOf(first, keptAfter(...story('b1'))), recordedStatus('skipped-3-after-reconnect.b1'))).toBe('done')
})

test('it is not taken over', () => {
  const stated = new Map([['vm-05', new Map([['b1', 0]])]])
  const plan = (kept: KeptReplicas) => planned(planFactsOf(fencing(first, 'b1'), { ...kept, stated }), alone)
  expect([plan(stale), plan(keptAfter(hidden))]).toEqual(['blocked', 'net-options vm-05 1 --fencing=dont-care'])
})

test('the mark ends with a resync, an operator’s approval, or writes that the peer lacks', () => {
  expect(sources(keptAfter(outdated, { ...hidden, resyncs: 1 }))).toEqual([])
  expect(sources(marksAfter(stale, { kind: 'invalidate', resource: 'vm-05', peer: 'b1', peerNodeId: 1, minors: [1004] }))).toEqual([])
  expect(sources(marksOfApproval(stale, 'vm-05', { by: 'operator', fences: new Map() }))).toEqual([])
  expect(sources(keptAfter(outdated, { ...alone, role: 'Primary' }))).toEqual([])
})

test('a partial resync does not end it once DRBD has cleared its bitmap', () => {
  expect(sources(keptAfter(outdated, hidden, { ...hidden, resyncs: 1 }))).toEqual(['b1'])
})

const removed = { ...hidden, connections: [] }
const withoutSource = remember(stale.memory.get('vm-05') ?? new Map(), { ...readingOf(removed, 0), hasGivenUp: () => true })
const good = recordedStatus('skipped-3-after-reconnect.b1')

test.each([
  ['the stale replica was written alone', hidden, keptAfter(outdated, { ...alone, role: 'Primary' }, hidden)],
  ['the good replica was resynced from the stale one', good, keptAfter(...story('b1'), { ...good, resyncs: 1 })],
  ['the good replica was deleted', removed, { ...stale, memory: new Map([['vm-05', withoutSource]]) }],
])('only an operator ends the alarm after %s', (_, resource, before) => {
  const kept = rebooted(before)
  const memory = kept.memory.get('vm-05')
  expect(alarmsOf(resource, new Set(), memory)).toMatchObject([{ text: expect.stringContaining('cannot be repaired') }])
  expect(planned(planFactsOf(first, kept), resource)).toBe('done')
  const answer = approve(resource, memory, first, 'operator')
  const after = { ...kept, ...(answer.isApproved && marksOfApproval(kept, 'vm-05', answer.approval)) }
  expect([alarmsOf(resource, new Set(), after.memory.get('vm-05')), after.approved.size]).toEqual([[], 0])
})

test('it is not promoted for a peer that shuts down', () => {
  const plan = (kept: KeptReplicas) => planned(planFactsOf(first, kept, 'b1'), hidden)
  expect([plan(stale), plan(keptAfter(hidden))]).toEqual(['invalidate 1004 --sync-from-peer-node-id=1', 'primary vm-05'])
})

test('the peer’s report marks a Secondary, but not a running workload', () => {
  const gaps = (role: Resource['role']) =>
    hidden.connections.map((one) => rememberGap({}, { ...hidden, role }, one, { isReported: true, hasWriterReturned: false, nowMs: 0 }).gap)
  expect([gaps('Secondary'), gaps('Primary')]).toEqual([['hidden'], [undefined]])
})
