import { expect, test } from 'vitest'
import { agent, fencing, first, heartbeat, lifeOf } from '../../../../test/support/protocol-states.ts'
import { storageEntry } from '../../../../test/support/storage-entry.ts'
import { nodeId } from '../../../consensus/protocol/ids.ts'
import { type Membership, nextEpoch, withMaintenance, withStanding } from '../../../consensus/protocol/membership.ts'
import { leavingNodes, peerStatements } from './reports.ts'

const AT_MS = 1_000

test('a node in maintenance counts as leaving only when it announces it', () => {
  const members = withMaintenance(first, [nodeId('b1')], true)
  const asked: Membership = nextEpoch(first, { members, cause: { kind: 'maintenance', nodes: [nodeId('b1')], isOn: true, by: 'ada' } })
  const fenced = nextEpoch(asked, { members: withStanding(asked, [nodeId('b1')], 'fenced'), cause: { kind: 'no-op' } })
  const made = agent('a1', { durable: { membership: fenced } })
  const leaving = (isLeaving: boolean): readonly string[] => {
    made.hear('b1', heartbeat(fenced, 1, { killedEpoch: fenced.epoch, isLeaving }), AT_MS)
    return [...leavingNodes(made.state, AT_MS)]
  }
  expect(leaving(false)).toEqual([])
  expect(leaving(true)).toEqual(['b1'])
})

test('a node’s report that it lacks a volume is trusted once it votes, or earlier if it never had a disk', () => {
  const b1 = nodeId('b1')
  const observing = nextEpoch(first, { members: withStanding(first, [b1], 'observing'), cause: { kind: 'no-op' } })
  const hasGivenUp = (membership: Membership, isClient: boolean, resource = 'pvc-1', { epoch } = membership): boolean => {
    const report = {
      incarnation: lifeOf(b1),
      epoch,
      entries: [storageEntry('a1', { resource: 'pvc-2' })],
      receivedAtMs: AT_MS,
    }
    return peerStatements(new Map([[b1, report]]), membership, nodeId('a1'), resource, AT_MS).hasGivenUp(b1, isClient)
  }
  expect([hasGivenUp(first, false), hasGivenUp(first, true)]).toEqual([true, true])
  // Its DRBD may not be up yet.
  expect([hasGivenUp(observing, false), hasGivenUp(observing, true)]).toEqual([false, true])
  // It may have used the volume after its last report, unless it knew of its fence.
  const fenced = fencing(first, 'b1')
  expect([hasGivenUp(fenced, false), hasGivenUp(fenced, true), hasGivenUp(fenced, true, 'pvc-1', first)]).toEqual([false, true, false])
  expect(hasGivenUp(observing, true, 'pvc-2')).toBe(false)
})

test('a peer’s report names the fenced replicas that it has lost', () => {
  const membership = fencing(first, 'b1')
  const verdict = { isCurrent: true, survivesLoss: true, isPeerClient: false }
  const entries = ['b1', 'b2'].map((peer) => storageEntry(peer, { isConnected: false, verdict }))
  const a2 = nodeId('a2')
  const reports = new Map([[a2, { incarnation: lifeOf(a2), epoch: membership.epoch, entries, receivedAtMs: AT_MS }]])
  expect(peerStatements(reports, membership, nodeId('a1'), 'pvc-1', AT_MS).lostBy?.(a2)).toEqual(['b1'])
})
