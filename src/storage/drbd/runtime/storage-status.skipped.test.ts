/** A real DRBD skips the replica on a1 while b1 writes, and calls it UpToDate after the next reconnect. */
import { expect, test } from 'vitest'
import { keptAfter, planFactsOf, planned, snapshotOf } from '../../../../test/support/drbd-node.ts'
import { fencing, first } from '../../../../test/support/protocol-states.ts'
import { recordedStatus } from '../../../../test/support/survivor-views.ts'
import { bootId } from '../../../protocol/ids.ts'
import { alarmsOf } from '../alarms.ts'
import type { Resource } from '../model.ts'
import { type KeptReplicas, parseKeptReplicas, replicasAsJson } from '../replicas/kept-replicas.ts'
import { marksAfter, marksOfApproval } from '../replicas/kept.ts'
import { skippedBy } from '../skipped.ts'
import { storageStatus } from './storage-status.ts'

const story = (node: string) =>
  ['1-writer-writes', '2-writer-closed', '3-after-reconnect'].map((step) => recordedStatus(`skipped-${step}.${node}`))
const outdated = recordedStatus('skipped-1-writer-writes.a1')
const hidden = recordedStatus('skipped-3-after-reconnect.a1')
const alone: Resource = { ...hidden, connections: hidden.connections.map((one) => ({ ...one, connectionState: 'StandAlone' })) }
const rebooted = (kept: KeptReplicas) =>
  parseKeptReplicas(JSON.parse(JSON.stringify(replicasAsJson(kept, { id: bootId('1'), zeroMs: 0 }))), { id: bootId('2'), zeroMs: 0 })
const stale = rebooted(keptAfter(...story('a1')))
const sources = (kept: Partial<KeptReplicas> | undefined) => skippedBy({ ...stale, ...kept }.memory.get('vm-05'))

test.each([
  ['a1', { unconfirmedBy: ['b1'] }],
  ['b1', { currentPeers: [], hasSkippedPeer: true }],
])('%s still reports it after the reconnect and a reboot', (node, volume) => {
  const resource = recordedStatus(`skipped-3-after-reconnect.${node}`)
  const { memory } = rebooted(keptAfter(...story(node)))
  expect(alarmsOf(resource, new Set(), memory.get('vm-05'))).toMatchObject([{ kind: 'replica-skipped' }])
  expect(storageStatus(snapshotOf(resource), [], [], [], memory, false).volumes).toMatchObject([volume])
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
