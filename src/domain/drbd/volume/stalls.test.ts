import { describe, expect, test } from 'vitest'
import { AWAY, type End, repairReading, type Said, volumeWith, WRITER } from '../../../../test/support/repair-readings.ts'
import { storageEntry } from '../../../../test/support/storage-entry.ts'
import { drbdFixture } from '../../../../test/support/survivor-views.ts'
import { parseStatus } from '../adapter/status.ts'
import type { Resource } from '../model.ts'
import { planReconnect } from '../plan/repair.ts'
import { alarmsOf } from './alarms.ts'
import { nextDiffering } from './differing.ts'
import { nextProgress } from './resync-progress.ts'
import { isResyncHeldUp } from './stall-causes.ts'
import { isStuckForGood, nextStalls, type Stalls } from './stalls.ts'

const withB1 = (b1: End, own: Parameters<typeof volumeWith>[1] = {}) => volumeWith({ b1, a2: WRITER }, own)
const stuck = withB1({ replicationState: 'WFBitMapT' }, { disk: 'Outdated' })
const marked = withB1({ outOfSyncKib: 64 })
const after = (...readings: readonly (readonly [Resource, number])[]): Stalls =>
  readings.reduce<Stalls>((stalls, [resource, nowMs]) => nextStalls(stalls, repairReading('a1', resource, { nowMs })), new Map())
const reconnects = (resource: Resource, nowMs: number, stalls = after([resource, 0])) =>
  planReconnect({ resource, reportOf: () => [storageEntry('a1', { repair: {} })] }, stalls, nowMs) !== undefined

test.each([
  ['waits for a bitmap', stuck],
  ['waits to send its bitmap', withB1({ replicationState: 'WFBitMapS' })],
  ['shows its peer as Consistent', withB1({ peerDiskState: 'Consistent' })],
  ['shows its peer as Inconsistent without a resync', withB1({ peerDiskState: 'Inconsistent' })],
  ['is Inconsistent without a resync', withB1({}, { disk: 'Inconsistent' })],
])('a replica that %s reconnects after ten seconds', (_, resource) => {
  expect([reconnects(resource, 9_999), reconnects(resource, 10_000)]).toEqual([false, true])
})

test('the reason for a reconnect is the latest cause, and a new cause does not restart the wait', () => {
  const unsynced = withB1({ peerDiskState: 'Consistent' })
  const why = (resource: Resource, stalls: Stalls) => planReconnect({ resource, reportOf: () => [] }, stalls, 10_000)?.why
  expect([why(stuck, after([stuck, 0])), why(unsynced, after([stuck, 0], [unsynced, 5_000]))]).toEqual([
    'the exchange of bitmaps with b1 does not end',
    'the replicas here and on b1 are not in sync, and no resync runs',
  ])
})

describe('a diskless node that calls its replicas Consistent', () => {
  const CONSISTENT: End = { peerDiskState: 'Consistent' }
  const UP_TO_DATE = { isOwnUpToDate: true }
  const diskless = (a1: End, b1: End, own = {}) => volumeWith({ a1, b1 }, { disk: 'Diskless', ...own })
  const read = (resource: Resource, said: Said, nowMs = 0, before: Stalls = new Map()) =>
    nextStalls(before, repairReading('a2', resource, { said, nowMs }))
  const both = diskless(CONSISTENT, CONSISTENT)

  test('reconnects them after ten seconds if their agents report UpToDate disks', () => {
    const stalls = read(both, { a1: UP_TO_DATE, b1: UP_TO_DATE })
    expect([reconnects(both, 9_999, stalls), reconnects(both, 10_000, stalls)]).toEqual([false, true])
  })

  test('does not wait for the end of a resync', () => {
    const resource = diskless(CONSISTENT, { peerDiskState: 'Inconsistent' })
    expect(reconnects(resource, 10_000, read(resource, { a1: UP_TO_DATE }))).toBe(true)
  })

  test('reconnects none before all are due, because a VM would not write to the others', () => {
    const stalls = read(both, { a1: UP_TO_DATE, b1: UP_TO_DATE }, 8_000, read(both, { a1: UP_TO_DATE }))
    expect([reconnects(both, 17_999, stalls), reconnects(both, 18_000, stalls)]).toEqual([false, true])
  })

  test('waits twice as long and raises an alarm if the handshake does not help', () => {
    const said = { a1: UP_TO_DATE }
    const [first, again] = [0, 1].map((losses) => diskless({ ...CONSISTENT, losses }, AWAY)) as [Resource, Resource]
    const stalls = read(again, said, 12_000, read(diskless({ ...AWAY, losses: 1 }, AWAY), said, 10_000, read(first, said)))
    expect([reconnects(again, 31_999, stalls), reconnects(again, 32_000, stalls)]).toEqual([false, true])
    expect(isStuckForGood(stalls.get('a1'), 22_000)).toBe(true)
    expect(read(diskless({ losses: 1 }, AWAY), said, 13_000, stalls).size).toBe(0)
  })

  test('reconnects nothing once a VM has opened the volume', () => {
    const opened = diskless(CONSISTENT, {}, { role: 'Primary' })
    expect(reconnects(opened, 10_000, read(diskless(CONSISTENT, {}), { a1: UP_TO_DATE }))).toBe(false)
  })

  test('raises an alarm if the agent of another replica stays silent', () => {
    const stalls = read(both, { a1: UP_TO_DATE })
    const facts = { living: new Set<string>(), self: 'a2', mayRepair: true, nowMs: 30_000 }
    expect(reconnects(both, 30_000, stalls)).toBe(false)
    expect(alarmsOf({ resource: both, saved: {}, stalls }, facts)).toMatchObject([
      { kind: 'resync-stuck', peer: 'a1', text: expect.stringContaining('older data generation') },
    ])
  })

  test.each([
    ['the replica is Consistent', diskless(CONSISTENT, AWAY), { isOwnUpToDate: true, repair: { isUnready: true } }],
    ['the replica is suspect', diskless(CONSISTENT, AWAY), { isOwnUpToDate: false }],
    ['an older agent reports', diskless(CONSISTENT, AWAY), { isOwnUpToDate: true, repair: undefined }],
    ['a VM runs on a replica', diskless(CONSISTENT, { ...CONSISTENT, peerRole: 'Primary' }), UP_TO_DATE],
    ['a VM runs here', diskless(CONSISTENT, {}, { role: 'Primary' }), UP_TO_DATE],
  ])('is not stuck if %s', (_, resource, a1) => {
    expect(read(resource, { a1 }).size).toBe(0)
  })
})

test('a stall from before a reconnect causes no further one', () => {
  const connecting = withB1({ ...AWAY, losses: 1 }, { disk: 'Outdated' })
  expect(reconnects(connecting, 10_000, after([stuck, 0]))).toBe(false)
})

test('a peer that shows as resyncing from a third replica is stuck if its own agent reports a complete disk', () => {
  const resource = withB1({ peerDiskState: 'Inconsistent', resyncSuspended: 'peer' })
  const kindIf = (said) => nextStalls(new Map(), repairReading('a1', resource, { said })).get('b1')?.kind
  expect([{ b1: {} }, { b1: { repair: { isIncomplete: true } } }, {}].map(kindIf)).toEqual(['stuck', undefined, undefined])
})

test('a paused resync is reconnected if the one from another source waits without a reason', () => {
  const from = (a1: string, b1: string) => {
    const paused = (resyncSuspended: string): End => ({ replicationState: 'PausedSyncT', resyncSuspended })
    return volumeWith({ a1: paused(a1), b1: paused(b1) }, { disk: 'Inconsistent' })
  }
  const stuckIn = (resource: Resource, hasResyncLimit = false) => [
    ...nextStalls(new Map(), { ...repairReading('b2', resource), hasResyncLimit }).keys(),
  ]
  const blocked = [from('no', 'peer'), from('no', 'no'), from('user', 'peer')].map((one) => stuckIn(one))
  expect([...blocked, stuckIn(from('no', 'no'), true)]).toEqual([['b1'], ['a1', 'b1'], [], []])
})

test('an Outdated source is reconnected if the target has a diskless writer, and an UpToDate source waits for its turn', () => {
  const stuckIn = (change: Record<string, End> = {}) => {
    const ends = {
      a1: { replicationState: 'SyncTarget', peerDiskState: 'Outdated', ...change['a1'] },
      b1: { replicationState: 'PausedSyncT', resyncSuspended: 'dependency', ...change['b1'] },
      a2: change['a2'] ?? WRITER,
    } as const
    return [...nextStalls(new Map(), repairReading('b2', volumeWith(ends, { disk: 'Inconsistent' }))).keys()]
  }
  expect(stuckIn()).toEqual(['a1'])
  const others = [
    { a1: { peerDiskState: 'UpToDate' } },
    { b1: { peerDiskState: 'Outdated' } },
    { b1: { resyncSuspended: 'user' } },
    { b1: AWAY },
    { a2: AWAY },
  ]
  expect(others.flatMap(stuckIn)).toEqual([])
})

test('the source of an aborted resync is reconnected if the other one waits without a reason', () => {
  const reconnected = (resyncSuspended: string, b1: End = { peerDiskState: 'Inconsistent' }) => {
    const a1: End = { replicationState: 'PausedSyncT', resyncSuspended }
    const resource = volumeWith({ a1, b1 }, { disk: 'Inconsistent' })
    return [...nextStalls(new Map(), repairReading('b2', resource)).keys()]
  }
  expect([reconnected('no'), reconnected('peer'), reconnected('no', { peerRole: 'Primary' })]).toEqual([['b1'], [], []])
})

test('a resync is no progress while its target does not reach the writer', () => {
  const idle = withB1({ peerDiskState: 'Inconsistent' })
  const running = withB1({ peerDiskState: 'Inconsistent', replicationState: 'SyncSource' })
  const hasAlarm = (isConnected: boolean) => {
    const said = { b1: { peer: 'a2', isConnected } }
    const resynced = nextStalls(after([idle, 0], [withB1(AWAY), 10_000]), repairReading('a1', running, { said, nowMs: 11_000 }))
    return isStuckForGood(nextStalls(resynced, repairReading('a1', idle, { said, nowMs: 12_000 })).get('b1'), 22_000)
  }
  expect([hasAlarm(true), hasAlarm(false)]).toEqual([false, true])
})

test.each([
  ['copies nothing is reconnected, and then raises an alarm', 0, true],
  ['copies a little is left alone', 32, false],
])('a resync whose marks a VM clears, and that %s', (_, copiedPerSample, isStalled) => {
  let [stalls, progress, losses]: [Stalls, ReturnType<typeof nextProgress>, number] = [new Map(), undefined, 0]
  for (let sample = 0; sample <= 130; sample++) {
    const source = { replicationState: 'SyncTarget', outOfSyncKib: 4_096 - 8 * sample, losses } as const
    const resource = withB1(source, { disk: 'Inconsistent', copiedKib: sample * copiedPerSample })
    progress = nextProgress(progress, resource, 10_000 * sample)
    stalls = nextStalls(stalls, repairReading('a1', resource, { nowMs: 10_000 * sample }), progress)
    if (reconnects(resource, 10_000 * sample, stalls)) losses += 1
  }
  expect([losses, isStuckForGood(stalls.get('b1'), 1_300_000)]).toEqual([isStalled ? 2 : 0, isStalled])
})

describe('a paused resync that holds empty blocks', () => {
  const QUIET = { pending: 0, unacked: 0, kibPerSecond: 0 }
  const HOLDING = { pending: 0, unacked: 29 }
  const [idle, hanging] = ['', '-with-write'].map((name) => parseStatus(drbdFixture(`paused-thin-resync${name}.status`))[0])
  const stuckPeers = (resource: Resource, previous = resource) => [
    ...nextStalls(new Map(), repairReading('b2', resource, { previous })).keys(),
  ]

  test('is reconnected after ten seconds if a write waits for them', () => {
    expect([stuckPeers(idle), stuckPeers(hanging)]).toEqual([[], ['n0']])
    expect([reconnects(hanging, 9_999), reconnects(hanging, 10_000)]).toEqual([false, true])
  })

  test('is not assumed while another volume of the connection resyncs', () => {
    const [source, writer] = hanging.connections
    const volumes = [...source.volumes, { ...source.volumes[0], volume: 1, replicationState: 'SyncTarget' as const }]
    expect(stuckPeers({ ...hanging, connections: [{ ...source, volumes }, writer] })).toEqual([])
  })

  test.each([
    ['more requests than wait for the disk', 29, ['a1', 'b1']],
    ['only its own writes', 1, ['b1']],
  ])('does not hide the stall of another source if a paused Primary has %s', (_, unacked, peers) => {
    const a1: End = { replicationState: 'PausedSyncT', resyncSuspended: 'peer', peerRole: 'Primary', transfer: { pending: 0, unacked } }
    const b1: End = { replicationState: 'SyncTarget', outOfSyncKib: 64, transfer: QUIET }
    const resource = volumeWith({ a1, b1 }, { disk: 'Inconsistent', diskQueue: { requests: 1, writtenKib: 0 } })
    const progress = nextProgress(nextProgress(undefined, resource, 0), resource, 20_000)
    expect([...nextStalls(new Map(), repairReading('b2', resource), progress).keys()]).toEqual(peers)
  })

  test('stays connected while the disk completes writes', () => {
    expect(stuckPeers({ ...hanging, diskQueue: { requests: 1, writtenKib: hanging.diskQueue.writtenKib + 4 } }, hanging)).toEqual([])
  })

  test.each<[string, End, number, string[]]>([
    ['is reconnected instead of the source that waits for them', { transfer: HOLDING }, 20_000, ['a1']],
    ['stays connected while the other source makes progress', { transfer: HOLDING }, 0, []],
    ['is not assumed if everything is written', {}, 20_000, ['b1']],
    ['is not assumed if its source is Primary', { transfer: HOLDING, peerRole: 'Primary' }, 20_000, ['b1']],
  ])('%s', (_, paused, nowMs, peers) => {
    const a1: End = { replicationState: 'PausedSyncT', resyncSuspended: 'peer', ...paused }
    const resource = volumeWith({ a1, b1: { replicationState: 'SyncTarget', outOfSyncKib: 64, transfer: QUIET } }, { disk: 'Inconsistent' })
    const progress = nextProgress(nextProgress(undefined, resource, 0), resource, nowMs)
    expect([...nextStalls(new Map(), repairReading('b2', resource, { nowMs }), progress).keys()]).toEqual(peers)
  })
})

test('a resync is held up by a writer that is frozen, silent or out of reach', () => {
  const isHeldUp = (resource: Resource, said: Said) => isResyncHeldUp(repairReading('a1', resource, { said }))
  const running = { a2: { isFrozen: false } }
  expect([isHeldUp(withB1({}), running), isHeldUp(volumeWith({ b1: {} }), {})]).toEqual([false, false])
  expect([isHeldUp(withB1({}), { a2: { isFrozen: true } }), isHeldUp(withB1({}), {})]).toEqual([true, true])
  expect([isHeldUp(volumeWith({ b1: {}, a2: AWAY }), running), isHeldUp(volumeWith({ b1: {} }, { isFrozen: true }), {})]).toEqual([
    true,
    true,
  ])
})

test('a Primary reconnects after ten seconds if only its peer is connected', () => {
  const frozen = withB1(AWAY, { role: 'Primary', isFrozen: true })
  const beside = (isConnected: boolean) => nextStalls(new Map(), repairReading('a1', frozen, { said: { b1: { isConnected } } }))
  expect([reconnects(frozen, 9_999, beside(true)), reconnects(frozen, 10_000, beside(true))]).toEqual([false, true])
  expect(reconnects(frozen, 10_000, beside(false))).toBe(false)
  expect(nextStalls(beside(true), repairReading('a1', withB1(WRITER, { role: 'Primary' }))).size).toBe(0)
})

test('a half-open connection waits ten seconds whatever the role, and keeps the patience of a stuck resync', () => {
  const said = { b1: { isConnected: true } }
  const halfOpen = nextStalls(after([stuck, 0]), repairReading('a1', withB1(AWAY), { said, nowMs: 600_000 }))
  expect(reconnects(withB1(AWAY), 610_000, halfOpen)).toBe(true)
  expect(nextStalls(halfOpen, repairReading('a1', withB1(AWAY))).get('b1')).toMatchObject({ kind: 'retrying', waitedMs: 600_000 })
})

test.each([
  ['a paused resync', withB1({ replicationState: 'PausedSyncT' }, { disk: 'Inconsistent' })],
  ['a resync from a third replica', volumeWith({ b1: {}, b2: { replicationState: 'SyncTarget' } }, { disk: 'Inconsistent' })],
  ['marks between two UpToDate replicas, which a reconnect would erase', marked],
  ['a Primary that depends on its peer', withB1({ replicationState: 'WFBitMapT' }, { role: 'Primary', disk: 'Outdated' })],
  ['two Primaries', withB1({ replicationState: 'WFBitMapS', peerRole: 'Primary' }, { role: 'Primary' })],
])('nothing is reconnected for %s', (_, resource) => {
  expect(reconnects(resource, 600_000)).toBe(false)
})

test.each([
  ['this node', withB1({ replicationState: 'WFBitMapS' }, { role: 'Primary' })],
  ['the peer', withB1({ replicationState: 'WFBitMapS', peerRole: 'Primary', peerDiskState: 'Consistent' })],
])('stuck replicas are reconnected only once if %s is Primary', (_, resource) => {
  const again = after([resource, 0], [withB1(AWAY), 10_000], [resource, 11_000])
  expect([reconnects(resource, 10_000), reconnects(resource, 600_000, again)]).toEqual([true, false])
})

test('a Primary keeps its attempt if a cut ends the connection before an agent does, but gets no second one', () => {
  const resource = withB1({ replicationState: 'WFBitMapS' }, { role: 'Primary' })
  const cutAt = (atMs: number) => [[withB1(AWAY), atMs] as const, [resource, atMs + 1_000] as const]
  const afterCuts = (...timesMs: number[]) => reconnects(resource, 600_000, after([resource, 0], ...timesMs.flatMap(cutAt)))
  // The peer's agent may have noticed the stall first, and so reconnects a little early.
  expect([afterCuts(100), afterCuts(2_000, 4_000), afterCuts(9_000), afterCuts(10_000, 11_100)]).toEqual([true, true, false, false])
})

test('a Primary keeps its attempt if the replicas only stop looking stuck for a moment, as at the end of a migration', () => {
  const beside = (peerRole: 'Primary' | 'Secondary') => volumeWith({ b1: { peerRole }, a2: AWAY }, { disk: 'Inconsistent' })
  const stalls = after([beside('Primary'), 0], [beside('Secondary'), 1_600], [beside('Primary'), 2_000])
  expect(reconnects(beside('Primary'), 12_000, stalls)).toBe(true)
})

test('nothing is reconnected while the agent of a Primary peer is silent', () => {
  const resource = withB1({ replicationState: 'WFBitMapT', peerRole: 'Primary' })
  expect(planReconnect({ resource, reportOf: () => undefined }, after([resource, 0]), 10_000)).toBeUndefined()
})

test('a replica that is stuck again gets twice the time, and raises an alarm', () => {
  const stalls = after([stuck, 0], [withB1(AWAY, { disk: 'Outdated' }), 10_000], [stuck, 11_000])
  expect([reconnects(stuck, 30_999, stalls), reconnects(stuck, 31_000, stalls)]).toEqual([false, true])
  expect([isStuckForGood(after([stuck, 0]).get('b1'), 10_000), isStuckForGood(stalls.get('b1'), 21_000)]).toEqual([false, true])
})

test('the alarm lasts across further reconnects, and ends if either end loses its disk', () => {
  const lasts = (then: Resource) => isStuckForGood(after([stuck, 0], [then, 20_000]).get('b1'), 20_000)
  const readings = [
    withB1(AWAY, { disk: 'Outdated' }),
    withB1({ peerDiskState: 'Diskless' }),
    withB1({ peerDiskState: 'Outdated' }, { disk: 'Diskless' }),
  ]
  expect(readings.map(lasts)).toEqual([true, false, false])
})

test('a reconnect that no review saw also doubles the time', () => {
  const again = withB1({ replicationState: 'WFBitMapT', losses: 1 }, { disk: 'Outdated' })
  const stalls = after([stuck, 0], [again, 10_000])
  expect([reconnects(again, 29_999, stalls), reconnects(again, 30_000, stalls)]).toEqual([false, true])
})

test('lasting marks show a difference, which a reconnect does not end and a copy does', () => {
  const differs = (before: boolean, resource: Resource, nowMs: number, isRepaired = false) =>
    nextDiffering(
      before ? new Set(['b1']) : undefined,
      after([resource, 0]),
      repairReading('a1', resource, { previous: marked, nowMs }),
      () => isRepaired,
    ) !== undefined
  expect([differs(false, marked, 9_999), differs(false, marked, 10_000), differs(false, marked, 10_000, true)]).toEqual([
    false,
    true,
    false,
  ])
  expect([differs(true, withB1({ losses: 1 }), 0), differs(true, withB1({ resyncs: 1 }), 0)]).toEqual([true, false])
})

test('a replica that waits for a resync is stuck although a third one is away', () => {
  expect(reconnects(volumeWith({ b1: {}, b2: AWAY, a2: WRITER }, { disk: 'Inconsistent' }), 10_000)).toBe(true)
})

test('while a third replica is away, a Consistent peer is reconnected only if that one is fenced, and no block is marked', () => {
  const kindOf = (isFenced: boolean, outOfSyncKib: number) => {
    const resource = volumeWith({ a2: { peerDiskState: 'Consistent', outOfSyncKib }, b1: AWAY })
    return nextStalls(new Map(), repairReading('a1', resource, { isFenced: () => isFenced })).get('a2')?.kind
  }
  expect([kindOf(true, 0), kindOf(false, 0), kindOf(true, 4)]).toEqual(['stuck', undefined, undefined])
})
