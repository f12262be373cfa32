import { describe, expect, test } from 'vitest'
import { planFactsOf, snapshotOf } from '../../../../test/support/drbd-node.ts'
import { agent, fencing, first, heartbeat, lifeOf, unfencing } from '../../../../test/support/protocol-states.ts'
import { storageEntry } from '../../../../test/support/storage-entry.ts'
import { nodeId } from '../../../consensus/protocol/ids.ts'
import type { Membership } from '../../../consensus/protocol/membership.ts'
import { NO_REPORTS, type StorageEntry, withPage } from '../../../consensus/wire/storage-report.ts'
import { NEW_VOLUME } from '../volume/saved-volume.ts'
import { MAX_REPLICA_WAIT_MS } from '../times.ts'
import { connectionView, type PlanFacts, repairView, verdictOf } from './views.ts'
import { AWAY, type End, volumeWith } from '../../../../test/support/repair-readings.ts'
import { remembered } from '../../../../test/support/survivor-views.ts'

test.each([
  [1, false],
  [3, true],
])('a node that epoch 3 fenced and that killed in epoch %i may reconnect: %s', (killedEpoch, isAllowed) => {
  const membership = fencing(unfencing(fencing(first, 'b1'), 'b1'), 'b1')
  const made = agent('a1', { durable: { membership } })
  made.hear('b1', heartbeat(membership, 1, { killedEpoch }), 0)
  const node = nodeId('b1')
  const page = { kind: 'storage-report', epoch: membership.epoch, sequence: 1, page: 0, pages: 1, entries: [] } as const
  const reports = withPage(NO_REPORTS, { node, incarnation: lifeOf(node), life: 'one' }, page, 0)
  const facts = { state: made.state, saved: NEW_VOLUME, reports, tried: new Set(), ordered: new Set(), nowMs: 0 }
  const resource = { name: 'pvc-1', volumes: [{ diskState: 'UpToDate', isClient: false }], connections: [] }
  expect(connectionView(facts as never, membership, resource as never).rejoining.has(node)).toBe(isAllowed)
})

const connection = (peer: string, connectionState: string, peerDiskState = 'DUnknown') => ({
  peer,
  connectionState,
  volumes: [{ peerDiskState, replicationState: 'Established', isPeerClient: false }],
})

/** The view of a frozen diskless writer on a1. */
function writerView(facts: PlanFacts, membership: Membership, reported: Record<string, readonly StorageEntry[]>, change: object) {
  const reports = Object.entries(reported).reduce((known, [name, entries]) => {
    const page = { kind: 'storage-report', epoch: membership.epoch, sequence: 1, page: 0, pages: 1, entries } as const
    return withPage(known, { node: nodeId(name), incarnation: lifeOf(nodeId(name)), life: 'one' }, page, facts.nowMs)
  }, NO_REPORTS)
  const resource = { name: 'pvc-1', role: 'Primary', suspended: { fencing: true }, volumes: [{ diskState: 'Diskless', isClient: true }] }
  return connectionView({ ...facts, reports }, membership, { ...resource, ...change } as never)
}

test('a frozen diskless writer reconnects a replica that DRBD has closed, once that replica has met a current one', () => {
  const facts = { ...planFactsOf(first, NEW_VOLUME), currentReplicas: () => new Set(['b2']) }
  const connections = [connection('b1', 'StandAlone'), connection('b2', 'Connected', 'UpToDate')]
  const reconnects = (isConnected: boolean, change: object = {}): boolean => {
    const reported = { b1: [storageEntry('b2', { resource: 'pvc-1', isConnected })] }
    return writerView(facts, first, reported, { connections, ...change }).returning.has('b1')
  }
  const withDisk = { volumes: [{ diskState: 'UpToDate', isClient: false }] }
  const toClient = { connections: [{ ...connections[0], volumes: [{ peerDiskState: 'DUnknown', isPeerClient: true }] }] }
  expect([reconnects(true), reconnects(true, toClient), reconnects(true, { role: 'Secondary' })]).toEqual([true, false, false])
  expect([reconnects(false), reconnects(true, { suspended: { fencing: false } }), reconnects(true, withDisk)]).toEqual([
    false,
    false,
    false,
  ])
})

describe('a diskless writer without data, whose replicas on b1 and b2 have killed their workloads', () => {
  const membership = fencing(first, 'b1', 'b2')
  const away = [connection('b1', 'StandAlone'), connection('b2', 'StandAlone')]

  function admitsB1(reported: Record<string, readonly StorageEntry[]>, connections = away, ordered: readonly string[] = []): boolean {
    const facts = { ...planFactsOf(membership, NEW_VOLUME, 'b1', 'b2'), ordered: new Set(ordered) }
    return writerView(facts, membership, reported, { connections }).rejoining.has('b1')
  }

  test('does not admit a replica that its node has not brought up yet', () => {
    expect(admitsB1({ b1: [], b2: [] })).toBe(false)
  })

  test.each([
    ['lacks data', {}, { isOwnUpToDate: false }, true],
    ['was skipped by it', { isPeerSkipped: true }, {}, true],
    ['may be the newer one', {}, {}, false],
    ['lacks data, but has writes that it missed', {}, { isOwnUpToDate: false, isPeerSkipped: true }, false],
    ['lacks data, but has not met it', { isConnected: false }, { isOwnUpToDate: false, isConnected: false }, false],
  ] as const)('judges a replica by the report of another one that %s', (_, atB1, atB2, isAdmitted) => {
    expect(admitsB1({ b1: [storageEntry('b2', atB1)], b2: [storageEntry('b1', atB2)] })).toBe(isAdmitted)
  })

  test('admits a replica that has met the one that it writes to, once that one has reported too', () => {
    const writing = [connection('b1', 'StandAlone'), connection('b2', 'Connected', 'UpToDate')]
    const b1 = [storageEntry('b2')]
    expect([admitsB1({ b1 }, writing, ['b2']), admitsB1({ b1, b2: [storageEntry('b1')] }, writing, ['b2'])]).toEqual([false, true])
  })

  test('lets the handshake with an admitted replica continue in a new epoch, unless it can write without it', () => {
    const connecting = connection('b1', 'Connecting')
    expect([
      admitsB1({}, [connecting, connection('b2', 'StandAlone')], ['b1']),
      admitsB1({}, [connecting, connection('b2', 'StandAlone')]),
      admitsB1({}, [connecting, connection('b2', 'Connected', 'UpToDate')], ['b1']),
    ]).toEqual([true, false, false])
  })
})

test('a diskless writer keeps a resync target that it has admitted, if it can do without reading that one', () => {
  const membership = fencing(first, 'b1')
  const resource = volumeWith({ a2: {}, b1: { peerDiskState: 'Inconsistent' } }, { role: 'Primary', disk: 'Diskless' })
  const [shown] = snapshotOf(resource).shown
  const keeps = ({ quorum = 'off', ordered = ['b1'], a2 = {}, saved = {}, isClient = true }): boolean => {
    const options = { ...shown, quorum, connections: shown.connections.map((one) => ({ ...one, allowRemoteRead: true })) }
    const facts = {
      ...planFactsOf(membership, { ...NEW_VOLUME, ...saved }, 'b1'),
      shown: options,
      ordered: new Set(ordered),
      learnedAtMs: 0,
    }
    const { connections } = volumeWith({ a2, b1: { peerDiskState: 'Inconsistent' } })
    const reported = { b1: [storageEntry('a2')], a2: [storageEntry('b1', { isPeerSkipped: true })] }
    return writerView(facts, membership, reported, { connections, volumes: [{ diskState: 'Diskless', isClient }] }).rejoining.has('b1')
  }
  const besideSuspect = { saved: { accused: new Map([['a2', { need: 'marks', atMs: 0, signal: 0 }]]) } }
  expect(keeps({})).toBe(true)
  expect([{ quorum: 'majority' }, { ordered: [] }, { a2: AWAY }, besideSuspect, { isClient: false }].filter(keeps)).toEqual([])
})

test('a diskless writer keeps only those replicas closed that are away', () => {
  const facts = planFactsOf(first, { ...NEW_VOLUME, touched: new Set(['b1']) })
  const unreadable = (b1: string, b2: string) => [
    ...writerView(facts, first, {}, { connections: [connection('b1', b1), connection('b2', b2)] }).unreadable,
  ]
  expect([unreadable('StandAlone', 'Connecting'), unreadable('Connected', 'Connecting')]).toEqual([['b1'], []])
})

test('a peer that is back counts as returning only while its connection is closed', () => {
  const membership = unfencing(fencing(first, 'b1'), 'b1')
  const isReturning = (state: string): boolean =>
    writerView(planFactsOf(membership, NEW_VOLUME), membership, {}, { connections: [connection('b1', state)] }).returning.has('b1')
  expect([isReturning('StandAlone'), isReturning('Connecting')]).toEqual([true, false])
})

test('a saved verdict is kept without a new judgement only while the volume is healthy', () => {
  const verdict = { kind: 'current', epoch: 0, bases: new Map([['b1', 'connected']]) } as const
  const facts = planFactsOf(first, { ...NEW_VOLUME, memory: remembered(['b1'], { lostAtMs: undefined }), verdict })
  const kindOf = (own: Parameters<typeof volumeWith>[1]) => verdictOf(facts, first, volumeWith({ b1: {} }, own)).kind
  expect([kindOf({}), kindOf({ disk: 'Outdated' })]).toEqual(['current', 'behind'])
  expect(kindOf({ volumes: [] })).not.toBe('current')
})

test('a fenced replica stays out while it reaches a writer that has lost this replica as its last source', () => {
  const membership = fencing(first, 'b1')
  const made = agent('a1', { durable: { membership } })
  made.hear('b1', heartbeat(membership, 1, { killedEpoch: membership.epoch }), 0)
  const facts = { ...planFactsOf(membership, NEW_VOLUME), state: made.state, nowMs: 0 }
  const isAdmitted = (toWriter: End, isPrimary: boolean): boolean => {
    const a2 = [storageEntry('a1', { resource: 'pvc-1', isPrimary, isPeerUpToDate: false, repair: { isIncomplete: true } })]
    const b1 = [storageEntry('a2', { resource: 'pvc-1', isPrimary: false, isConnected: true })]
    return writerView(facts, membership, { a2, b1 }, { ...volumeWith({ a2: toWriter, b1: AWAY }), name: 'pvc-1' }).rejoining.has('b1')
  }
  expect([isAdmitted(AWAY, true), isAdmitted({}, true), isAdmitted(AWAY, false)]).toEqual([false, true, true])
})

test('a peer counts as just back for a limited time', () => {
  const isJustBack = (agoMs: number) => {
    const facts = planFactsOf(first, { ...NEW_VOLUME, memory: remembered(['b1'], { connectedAtMs: 60_000 - agoMs }) })
    return repairView(facts, first, volumeWith({ b1: {} })).isJustBack('b1')
  }
  expect([MAX_REPLICA_WAIT_MS - 1, MAX_REPLICA_WAIT_MS].map(isJustBack)).toEqual([true, false])
})
