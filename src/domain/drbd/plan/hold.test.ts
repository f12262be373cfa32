/** b1 has lost the other replica a1 and the diskless writer a2 at one second. */
import { describe, expect, test } from 'vitest'
import { rebooted, snapshotOf } from '../../../../test/support/drbd-node.ts'
import { AWAY, type End, volumeWith, WRITER } from '../../../../test/support/repair-readings.ts'
import { storageEntry } from '../../../../test/support/storage-entry.ts'
import { remembered } from '../../../../test/support/survivor-views.ts'
import type { StorageEntry } from '../../../consensus/wire/storage-report.ts'
import { HOLD_SETTLE_MS, MAX_HOLD_MS, MAX_WRITER_WAIT_MS, SILENT_BEFORE_LOSS_MS } from '../times.ts'
import { NEW_VOLUME } from '../volume/saved-volume.ts'
import { afterCut, heldPeers, type HoldFacts, planHold, unattendedReplicas, unreadyReplicas, waitingWriters } from './hold.ts'

const cutOff = (own: Parameters<typeof volumeWith>[1] = {}, ends: Readonly<Record<string, End>> = {}) =>
  volumeWith({ a1: AWAY, a2: { ...WRITER, ...AWAY }, ...ends }, own)
const memoryAt = (lostAtMs: number) =>
  new Map([...remembered(['a1'], { lostAtMs }), ...remembered(['a2'], { lostAtMs, primaryInEpoch: 3 })])
const facts: HoldFacts = {
  self: 'b1',
  resource: cutOff(),
  shown: snapshotOf(cutOff()).shown[0],
  memory: memoryAt(1_000),
  isUnfenced: () => true,
  lastFence: 3,
  reportOf: () => undefined,
  hasFirewall: false,
  firstReadAtMs: 0,
  nowMs: 1_000,
}

test.each(['UpToDate', 'Consistent'] as const)('a replica that is %s keeps the other replica disconnected', (disk) => {
  const held = heldPeers({ ...facts, resource: cutOff({ disk }) })
  expect(planHold(cutOff(), held, facts)?.command).toMatchObject({ kind: 'disconnect-force', peer: 'a1' })
  expect(planHold(cutOff({}, { a1: { ...AWAY, connectionState: 'StandAlone' } }), held, facts)).toBeUndefined()
})

test.each([
  ['has not read the loss yet', 'UpToDate', { memory: remembered(['a2'], { primaryInEpoch: 3, lostAtMs: undefined }) }, ['a2']],
  ['is UpToDate again', 'UpToDate', {}, []],
  ['stays Consistent', 'Consistent', {}, ['a2']],
  ['is about to disconnect a new target', 'Consistent', { nowMs: 11_500 }, ['a2']],
  ['has been Consistent for too long', 'Consistent', { nowMs: 13_000 }, []],
] as const)('a resync source that %s decides whether to keep the writer out', (_, disk, change, held) => {
  const resource = cutOff({ disk }, { a1: { peerDiskState: 'Inconsistent', replicationState: 'SyncSource' } })
  expect([...heldPeers({ ...facts, resource, ...change })]).toEqual(held)
})

test('a source that is still Consistent keeps the writer out after it has disconnected its target', () => {
  const held = (disk) => heldPeers({ ...facts, resource: cutOff({ disk }, { a1: { ...AWAY, peerDiskState: 'Inconsistent' } }) }).has('a2')
  expect(['Consistent', 'UpToDate'].map(held)).toEqual([true, false])
})

describe('a suspect replica', () => {
  const MARKED = { ...AWAY, outOfSyncKib: 8 }
  const THREE = cutOff({}, { a1: MARKED, b2: {} })
  const suspect = { ...facts, resource: cutOff({}, { a1: MARKED }), isSuspect: true, version: '9.3.5' }

  const reporting = (node: string, entry: StorageEntry) => (peer: string) =>
    peer === node ? { ends: [entry], receivedAtMs: 2_000 } : undefined

  test('that has marks keeps the writer out too, on newer DRBD', () => {
    expect([...heldPeers(suspect)]).toEqual(['a2', 'a1'])
    expect([...heldPeers({ ...suspect, isSuspect: false })]).toEqual(['a1'])
  })

  test('keeps it out for stale marks too, because DRBD cannot tell them from others', () => {
    expect([...heldPeers({ ...suspect, resource: cutOff(), staleMarks: new Map([['a1', 8]]) })]).toEqual(['a2', 'a1'])
  })

  test.each([
    ['a1', 'a2'],
    ['a2', 'a1'],
  ])('admits the other replica first, once %s reports its connection to %s', (node, other) => {
    const reportOf = reporting(node, storageEntry(other, { isConnected: true, isOwnUpToDate: node === 'a1', isPrimary: node === 'a2' }))
    expect([...heldPeers({ ...suspect, reportOf })]).toEqual(['a2'])
  })

  test.each([
    ['on DRBD 9.3.3', { version: '9.3.3' }],
    ['without marks', { resource: cutOff() }],
    ['if that one is Outdated', { resource: cutOff({}, { a1: { ...MARKED, peerDiskState: 'Outdated' } }) }],
    ['if the writer has a disk', { resource: cutOff({}, { a1: MARKED, a2: AWAY }) }],
    ['if that one is suspect too', { reportOf: reporting('a1', storageEntry('a2', { isOwnUpToDate: false })) }],
    ['if that one has rebooted', { reportOf: reporting('a1', storageEntry('a2', { isOwnUpToDate: true, repair: { isUnready: true } })) }],
    ['while it is connected to a third one', { resource: THREE, shown: snapshotOf(THREE).shown[0] }],
  ])('keeps only the other replica out %s', (_, change) => {
    expect([...heldPeers({ ...suspect, ...change })]).toEqual(['a1'])
  })

  test('keeps the writer out while it is connected only to an incomplete replica, and leaves that one connected', () => {
    const resource = cutOff({}, { a1: MARKED, b2: { peerDiskState: 'Inconsistent' } })
    const reportOf = reporting('a1', storageEntry('a2', { isConnected: true, isOwnUpToDate: true }))
    const held = (change) => [...heldPeers({ ...suspect, resource, shown: snapshotOf(resource).shown[0], nowMs: 60_000, ...change })]
    expect([held({}), held({ reportOf })]).toEqual([['a2', 'a1'], ['a2']])
  })

  test('keeps the writer out while it is Outdated, although the other replica has that writer', () => {
    const resource = cutOff({ disk: 'Outdated' }, { a1: MARKED })
    const reportOf = reporting('a1', storageEntry('a2', { isConnected: true, isOwnUpToDate: true }))
    expect([true, false].map((isSuspect) => [...heldPeers({ ...suspect, resource, reportOf, isSuspect })])).toEqual([['a2'], []])
  })

  test('keeps the writer out before a reading has shown the marks', () => {
    const cutAtMs = new Map(['a1', 'a2'].map((peer) => [peer, 1_000]))
    const resource = afterCut(volumeWith({ a1: {}, a2: WRITER }), undefined, cutAtMs, 900)
    expect([...heldPeers({ ...suspect, resource })]).toEqual(['a2', 'a1'])
  })
})

test('behind a firewall, the disconnect waits until a handshake from before the last loss would show', () => {
  const memory = new Map([...memoryAt(1_000), ...remembered(['a1'], { lostAtMs: 0 })])
  const commandAt = (nowMs: number) => planHold(cutOff(), heldPeers(facts), { ...facts, memory, hasFirewall: true, nowMs })?.command.kind
  expect([commandAt(999 + HOLD_SETTLE_MS), commandAt(1_000 + HOLD_SETTLE_MS)]).toEqual([undefined, 'disconnect-force'])
})

test('the hold for a writer that was lost while the agent was down begins at its first reading', () => {
  const after = (sinceMs: number) => {
    const late = { ...facts, memory: memoryAt(-Infinity), hasFirewall: true, firstReadAtMs: 5_000, nowMs: 5_000 + sinceMs }
    return [[...heldPeers(late)], planHold(cutOff(), heldPeers(late), late)?.command.kind]
  }
  expect([0, HOLD_SETTLE_MS, MAX_HOLD_MS].map(after)).toEqual([
    [['a1'], undefined],
    [['a1'], 'disconnect-force'],
    [[], undefined],
  ])
})

test('a writer with a disk also reconnects first, and an incomplete replica does not keep it out', () => {
  const held = (disk: 'UpToDate' | 'Inconsistent') => [...heldPeers({ ...facts, resource: cutOff({ disk }, { a2: AWAY }) })]
  expect([held('UpToDate'), held('Inconsistent')]).toEqual([['a1'], []])
})

test('the diskless one of two writers reconnects first', () => {
  expect([...heldPeers({ ...facts, memory: remembered(['a1', 'a2'], { lostAtMs: 1_000, primaryInEpoch: 3 }) })]).toEqual(['a1'])
})

test('an incomplete replica keeps out a writer whose disk has failed', () => {
  const ends = [storageEntry('a1', { isPrimary: true, isDetached: true, isPeerUpToDate: false })]
  const reportOf = (peer: string) => (peer === 'a2' ? { ends, receivedAtMs: 2_000 } : undefined)
  expect([...heldPeers({ ...facts, resource: cutOff({ disk: 'Inconsistent' }, { a2: AWAY }), reportOf })]).toEqual(['a2'])
})

test.each<[string, Partial<StorageEntry>, readonly string[]]>([
  ['UpToDate, and has lost the writer too', { isOwnUpToDate: true }, ['a2']],
  ['Consistent', { repair: { isUnready: true } }, ['a2']],
  ['UpToDate, and has the writer', { isOwnUpToDate: true, isConnected: true }, []],
  ['Outdated', {}, []],
  ['Inconsistent', { repair: { isUnready: true, isIncomplete: true } }, []],
])('the peers that an Outdated replica keeps out if the other replica is %s', (_, change, held) => {
  const verdict = { isCurrent: false, survivesLoss: false, isPeerClient: true }
  const ends = [storageEntry('a2', { isOwnUpToDate: false, isConnected: false, verdict, ...change })]
  const reportOf = (peer: string) => (peer === 'a1' ? { ends, receivedAtMs: 2_000 } : undefined)
  expect([...heldPeers({ ...facts, resource: cutOff({ disk: 'Outdated' }), reportOf })]).toEqual(held)
  expect(heldPeers({ ...facts, resource: cutOff({ disk: 'Outdated' }), reportOf, isUnfenced: (node) => node !== 'a1' }).size).toBe(0)
})

test.each<[string, Partial<HoldFacts>]>([
  ['the writer is back', { resource: cutOff({}, { a2: WRITER }) }],
  ['the other replica is still connected', { resource: cutOff({}, { a1: {} }) }],
  ['the disk is Outdated', { resource: cutOff({ disk: 'Outdated' }) }],
  ['the time limit has passed', { nowMs: 1_000 + MAX_HOLD_MS }],
  ['a node of the volume has been fenced since', { lastFence: 4 }],
  ['the peers are fenced', { isUnfenced: () => false }],
  ['the node has booted since', { memory: rebooted({ ...NEW_VOLUME, memory: memoryAt(1_000) }).memory }],
  ['the diskless node was not writing', { memory: remembered(['a1', 'a2'], { lostAtMs: 1_000 }) }],
  ['the volume has no freeze mode', { shown: snapshotOf(cutOff(), 'a1', 'a2').shown[0] }],
])('nothing is held if %s', (_, change) => {
  expect(heldPeers({ ...facts, ...change }).size).toBe(0)
})

test.each([
  ['ends if DRBD refuses a thawed writer that has a complete replica', {}, []],
  ['continues until DRBD has refused the writer', { isRefused: false }, ['a1']],
  ['continues if the refused writer is still frozen', { hasFreezeMode: true }, ['a1']],
  ['continues if the refused writer has a disk', { isClient: false }, ['a1']],
  ['continues if the refused writer has no complete replica', { isPeerUpToDate: false }, ['a1']],
])('the hold %s', (_, change, held) => {
  const given = { isRefused: true, isClient: true, hasFreezeMode: false, isPeerUpToDate: true }
  const { isRefused, isClient, hasFreezeMode, isPeerUpToDate } = { ...given, ...change }
  const refusals = new Map(isRefused ? [['a2', { count: 1, sinceMs: 1_500, closedAtMs: 1_500 }]] : [])
  const away = { isPrimary: true, isClient, isConnected: false, isPeerUpToDate: false }
  const ends = [
    storageEntry('a1', { isPrimary: true, isClient, isPeerUpToDate }),
    storageEntry('b1', { ...away, hasFreezeMode }),
    storageEntry('removed', { ...away, hasFreezeMode: false }),
  ]
  expect([...heldPeers({ ...facts, refusals, reportOf: () => ({ ends, receivedAtMs: 2_000 }) })]).toEqual(held)
})

test('the hold ends after 30 s if DRBD keeps declining a writer that a snapshot has thawed', () => {
  const heldAfter = (elapsedMs: number, hasFreezeMode = false, knowsOptions = true) => {
    const writer = { isPrimary: true, isClient: true }
    const ends = [
      storageEntry('a1', { ...writer, isPeerUpToDate: true, hasFreezeMode: knowsOptions }),
      storageEntry('b1', { ...writer, isConnected: false, hasFreezeMode }),
    ]
    const nowMs = facts.memory.get('a2').lostAtMs + elapsedMs
    return [...heldPeers({ ...facts, nowMs, reportOf: () => ({ ends, receivedAtMs: nowMs }) })]
  }
  expect([heldAfter(29_999), heldAfter(30_000), heldAfter(30_000, true)]).toEqual([['a1'], [], ['a1']])
  expect(heldAfter(30_000, false, false), 'the writer may still be frozen').toEqual(['a1'])
})

test.each<[string, readonly string[], Partial<HoldFacts>, boolean, number]>([
  ['the writer has reached a1', ['a1'], {}, true, 2_000],
  ['a1 lacks the writer too', [], {}, false, 2_000],
  ['the report of a1 is older than the loss', [], {}, true, 900],
  ['DRBD has not decided about this disk', [], { resource: cutOff({ disk: 'Consistent' }, { a1: {} }) }, true, 2_000],
  ['there is no firewall', [], { hasFirewall: false }, true, 2_000],
])('if %s, one of two connected replicas keeps out %j', (_, held, change, isConnected, receivedAtMs) => {
  const reportOf = () => ({ ends: [storageEntry('a2', { isPrimary: true, isConnected })], receivedAtMs })
  expect([...heldPeers({ ...facts, resource: cutOff({}, { a1: {} }), hasFirewall: true, reportOf, ...change })]).toEqual(held)
})

describe('one of three replicas that is still connected to a1', () => {
  const ofThree = (ends: Readonly<Record<string, End>> = {}) =>
    cutOff({}, { a1: {}, a3: { ...AWAY, connectionState: 'StandAlone' }, ...ends })
  const shown = snapshotOf(ofThree({ b2: WRITER }), 'a3').shown[0]
  const together = { ...facts, resource: ofThree(), shown, hasFirewall: true }
  const keptOut = (change: Partial<HoldFacts>) => [waitingWriters, heldPeers].map((rule) => [...rule({ ...together, ...change })].join())
  const heard = (isPrimary = true, receivedAtMs = 2_000) => ({
    reportOf: () => ({ ends: [storageEntry('b1', { isPrimary })], receivedAtMs }),
  })

  test('keeps the writer out, and leaves a1 only once the writer has reported again', () => {
    expect([keptOut({}), keptOut(heard(true, 900)), keptOut(heard())]).toEqual([
      ['a2', ''],
      ['a2', ''],
      ['a2', 'a2,a1'],
    ])
  })

  test('needs no third replica on DRBD 9.3.4', () => {
    expect(keptOut({ ...heard(), resource: cutOff({}, { a1: {} }), version: '9.3.4' })).toEqual(['a2', 'a2,a1'])
  })

  test('disconnects the writer first, so that it can connect it again at once', () => {
    const firstOf = (a2: End) => {
      const now = { ...together, ...heard(), resource: ofThree({ a2 }), nowMs: 5_000 }
      return planHold(now.resource, heldPeers(now), now)?.command
    }
    const writers = [AWAY, { ...AWAY, connectionState: 'StandAlone' } as const].map((end) => ({ ...WRITER, ...end }))
    expect(writers.map(firstOf)).toMatchObject([{ peer: 'a2' }, { peer: 'a1' }])
  })

  test('stays with a1 until that has confirmed this replica', () => {
    const memory = new Map([...memoryAt(1_000), ...remembered(['a1'], { confirmation: 'unconfirmed' })])
    expect(keptOut({ ...heard(), memory })).toEqual(['a2', 'a2'])
  })

  test('then admits the writer, and returns to a1 if the writer stops', () => {
    const apart = (isPrimary: boolean) => keptOut({ ...heard(isPrimary), resource: ofThree({ a1: AWAY }) })
    expect([apart(true), apart(false)]).toEqual([
      ['', 'a1'],
      ['', ''],
    ])
  })

  test.each<[string, Partial<HoldFacts>]>([
    ['the writer has stopped', heard(false)],
    ['the time limit has passed', { nowMs: 1_000 + MAX_WRITER_WAIT_MS }],
    ['there is no firewall', { hasFirewall: false }],
    ['there is no third replica', { resource: cutOff({}, { a1: {} }) }],
    ['there is no third replica on DRBD 9.3.3', { resource: cutOff({}, { a1: {} }), version: '9.3.3' }],
    ['a1 is being resynced', { resource: ofThree({ a1: { peerDiskState: 'Inconsistent' } }) }],
    ['a resync target is lost', { resource: ofThree({ a3: { ...AWAY, peerDiskState: 'Inconsistent' } }) }],
    ['a tie-breaker is connected', { resource: ofThree({ b2: { ...WRITER, peerRole: 'Secondary' } }) }],
    ['a1 is Primary', { resource: ofThree({ a1: { peerRole: 'Primary' } }) }],
    ['a1 is fenced', { isUnfenced: (node) => node !== 'a1' }],
    ['the writer has a disk', { resource: ofThree({ a2: AWAY }) }],
  ])('holds nothing if %s', (_, change) => {
    expect(keptOut({ ...heard(), ...change })).toEqual(['', ''])
  })
})

test('a half-finished copy keeps a running writer out until it has its source again', () => {
  const held = (a1: End, isFrozen: boolean, lacked = ['b1']) => {
    const ends = [storageEntry('a1', { isPrimary: true, isFrozen }), ...lacked.map((peer) => storageEntry(peer, { isConnected: false }))]
    const reportOf = (peer: string) => (peer === 'a2' ? { ends, receivedAtMs: 2_000 } : undefined)
    return [...heldPeers({ ...facts, resource: cutOff({ disk: 'Inconsistent' }, { a1 }), reportOf })]
  }
  expect([held(AWAY, false), held({ replicationState: 'SyncTarget' }, false), held(AWAY, true)]).toEqual([['a2'], [], []])
  expect([held(AWAY, true, ['b1', 'a1']), held(AWAY, true, ['a1'])]).toEqual([['a2'], ['a2']])
  // A resync that has ended leaves no marks. One that is stuck does.
  expect([0, 4].map((outOfSyncKib) => held({ outOfSyncKib }, false))).toEqual([[], ['a2']])
})

describe.each(['Inconsistent', 'Attaching'] as const)('a replica that is %s', (disk) => {
  const held = (node: string, end: Partial<StorageEntry>, receivedAtMs = 2_000, a1 = AWAY) => {
    const ends = [storageEntry(node === 'a1' ? 'a2' : 'a1', { isPrimary: node === 'a2', isFrozen: node === 'a2', ...end })]
    const reportOf = (peer: string) => (peer === node ? { ends, receivedAtMs } : undefined)
    return [...heldPeers({ ...facts, resource: cutOff({ disk }, { a1 }), reportOf })]
  }

  test.each([
    ['the writer has no complete replica', held('a2', { isPeerUpToDate: false })],
    ['the other replica has lost the writer too', held('a1', { isConnected: false })],
    ['the writer has only a replica that is not UpToDate', held('a1', { isOwnUpToDate: false })],
    ['all reports are older than the loss', held('a2', {}, 900)],
  ])('keeps the writer out while %s', (_, peers) => {
    expect(peers).toEqual(['a2'])
  })

  test('keeps it out until it has the complete replica that is connected here, although it has a third one', () => {
    const heldIf = (toA1: boolean, a1: End) => {
      const ends = [storageEntry('a3', { isPrimary: true, isFrozen: true }), storageEntry('a1', { isPrimary: true, isConnected: toA1 })]
      const reportOf = (peer: string) => (peer === 'a2' ? { ends, receivedAtMs: 2_000 } : undefined)
      return [...heldPeers({ ...facts, resource: cutOff({ disk }, { a1 }), reportOf })]
    }
    expect([heldIf(false, {}), heldIf(false, { peerDiskState: 'Consistent' })]).toEqual([['a2'], ['a2']])
    // A half-finished copy also needs its source.
    const withoutSource = disk === 'Inconsistent' ? ['a2'] : []
    expect([heldIf(true, {}), heldIf(false, AWAY), heldIf(false, { peerDiskState: 'Outdated' })]).toEqual([
      [],
      withoutSource,
      withoutSource,
    ])
  })

  test('admits it if it has a suspect replica, which DRBD calls UpToDate', () => {
    expect(held('a1', { isOwnUpToDate: false }, 2_000, {})).toEqual([])
  })

  test('admits it once either agent reports that it has a complete replica, or no longer writes', () => {
    expect([held('a1', {}, 2_000, {}), held('a2', {}), held('a2', { isPeerUpToDate: false, isPrimary: false })]).toEqual([[], [], []])
  })
})

describe('a diskless writer that has lost the replica a1 after 20 s', () => {
  const says = (end: Partial<StorageEntry>) => [storageEntry('a2', end)]
  const CONSISTENT = says({ repair: { isUnready: true } })
  const INCOMPLETE = says({ repair: { isUnready: true, isIncomplete: true } })
  const DETACHED = says({ repair: { isUnready: true }, isDetached: true })
  const keptOut = (
    a1: readonly StorageEntry[] | undefined,
    { peers = ['a1', 'b1'], b1 = {}, fencing = true, heardAtMs = 19_000, firstReadAtMs = 0, nowMs = 30_000 } = {},
  ) => {
    const reports = { a1, b1: says({}) }
    const reportOf = (peer: string) => reports[peer] && { ends: reports[peer], receivedAtMs: 0 }
    const resource = volumeWith({ a1: AWAY, b1 })
    const saved = { mirrors: { peers, hasLostAll: false }, memory: remembered(['a1'], { lostAtMs: 20_000 }) }
    return [
      ...unreadyReplicas(
        { ...resource, suspended: { ...resource.suspended, fencing } },
        saved,
        reportOf,
        () => heardAtMs,
        firstReadAtMs,
        nowMs,
      ),
    ]
  }

  test('a restarted agent counts the silence from its own start', () => {
    const restarted = { heardAtMs: Infinity, firstReadAtMs: 500_000 }
    expect([510_000, 750_000].map((nowMs) => keptOut(undefined, { ...restarted, nowMs }))).toEqual([['a1'], []])
  })

  test.each([
    ['has been silent since', keptOut(undefined)],
    ['is still silent, and b1 is lost too', keptOut(undefined, { b1: AWAY, nowMs: 20_000 + MAX_HOLD_MS })],
    ['does not have the volume up', keptOut([])],
    ['is Consistent', keptOut(CONSISTENT)],
    ['is Inconsistent, and b1 is lost too', keptOut(INCOMPLETE, { b1: AWAY })],
    ['is Inconsistent, and its source was the only replica', keptOut(INCOMPLETE, { b1: AWAY, peers: ['b1'] })],
    ['is silent, and b1 was the only replica', keptOut(undefined, { b1: AWAY, peers: ['b1'], heardAtMs: 0 })],
    ['has no disk, and b1 is lost too', keptOut(DETACHED, { b1: AWAY })],
  ])('keeps it out while it %s', (_, peers) => {
    expect(peers).toEqual(['a1'])
  })

  test.each([
    ['it reports a usable disk', keptOut(says({ isOwnUpToDate: false, repair: {} }))],
    ['it is Inconsistent, and b1 is connected', keptOut(INCOMPLETE)],
    ['it is Inconsistent, and its source is back', keptOut(INCOMPLETE, { peers: ['b1'] })],
    ['it has no disk, and b1 is connected', keptOut(DETACHED)],
    ['its agent was already silent', keptOut(undefined, { heardAtMs: 9_000 })],
    ['it stays silent, and b1 is connected', keptOut(undefined, { nowMs: 20_000 + MAX_HOLD_MS })],
    ['the writer has resumed', keptOut(CONSISTENT, { fencing: false })],
    ['the writer had no other replica', keptOut(CONSISTENT, { peers: ['a1'] })],
  ])('admits it if %s', (_, peers) => {
    expect(peers).toEqual([])
  })
})

describe('a replica that still has the diskless writer', () => {
  const LOST_AT_MS = 20_000
  const held = (change: Partial<HoldFacts> = {}) => [
    ...unattendedReplicas({ ...facts, resource: cutOff({}, { a2: WRITER }), memory: memoryAt(LOST_AT_MS), nowMs: LOST_AT_MS, ...change }),
  ]
  const reportFrom = (node: string, receivedAtMs: number, end: Partial<StorageEntry> = {}): Partial<HoldFacts> => ({
    reportOf: (peer) => (peer === node ? { ends: [storageEntry('a1', end)], receivedAtMs } : undefined),
  })

  test('keeps out a replica whose agent was down before the cut', () => {
    const silentSinceMs = LOST_AT_MS - SILENT_BEFORE_LOSS_MS
    expect([held(), held(reportFrom('a1', silentSinceMs - 1)), held(reportFrom('a1', silentSinceMs))]).toEqual([['a1'], ['a1'], []])
  })

  test('admits it when the writer has it again, or runs without it', () => {
    const ends = [
      { isConnected: false, isFrozen: true },
      { isConnected: true, isFrozen: true },
      { isConnected: false, isFrozen: false },
    ]
    expect(ends.map((end) => held(reportFrom('a2', LOST_AT_MS + 1, end)))).toEqual([['a1'], [], []])
    expect(held(reportFrom('a2', LOST_AT_MS, { isConnected: true }))).toEqual(['a1'])
  })

  test('admits it at the time limit, at its fence, or if it must resync', () => {
    const outdated = cutOff({}, { a2: WRITER, a1: { ...AWAY, peerDiskState: 'Outdated' } })
    expect([held({ nowMs: LOST_AT_MS + MAX_WRITER_WAIT_MS }), held({ isUnfenced: () => false }), held({ resource: outdated })]).toEqual([
      [],
      [],
      [],
    ])
  })

  test('holds nothing once it has lost the writer, or is behind itself', () => {
    expect([held({ resource: cutOff() }), held({ resource: cutOff({ disk: 'Inconsistent' }, { a2: WRITER }) })]).toEqual([[], []])
  })
})
