/** Each row of the table in accusations.ts, as a1 sees it. */
import { describe, expect, test } from 'vitest'
import { AWAY, type End, repairReading, volumeWith, WRITER } from '../../../../test/support/repair-readings.ts'
import type { StorageEntry } from '../../../consensus/wire/storage-report.ts'
import type { Resource } from '../model.ts'
import { type Accusations, accusedInFull, nextAccusations, nextKeepers, unseenTargets } from './accusations.ts'

const withB1 = (b1: End, own: Parameters<typeof volumeWith>[1] = {}, a2 = WRITER) => volumeWith({ b1, a2 }, own)
const healthy = withB1({})
const marked = withB1({ outOfSyncKib: 4 })
const next = (resource: Resource, change: Parameters<typeof repairReading>[2] = {}, before: Accusations = {}) =>
  nextAccusations(before, repairReading('a1', resource, { previous: healthy, ...change }))
const need = (...given: Parameters<typeof next>) => next(...given).accused?.get('b1')?.need

describe('a peer is accused', () => {
  const rose = withB1({ signals: { peerDiskRose: 1 } }, { signals: { last: 1 } })
  const said = { b1: {} }

  test('if its disk rose beside a diskless Primary, unless this replica is its resync target', () => {
    const target = withB1({ signals: { peerDiskRose: 1 } }, { disk: 'Inconsistent', signals: { last: 1 } })
    expect([need(rose, { said }), need(target, { said, previous: withB1({}, { disk: 'Inconsistent' }) })]).toEqual(['marks', undefined])
  })

  test('but not by a replica whose disk has failed', () => {
    const failed = (resource: Resource): Resource => ({
      ...resource,
      volumes: resource.volumes.map((one) => ({ ...one, diskState: 'Diskless' })),
    })
    expect([need(failed(rose), { said, previous: failed(healthy) }), need(failed(rose), { said })]).toEqual([undefined, 'marks'])
  })

  test('nor by an Outdated replica, unless that may have received writes that the peer lacks', () => {
    const afterRise = (now: End, was: End, disk: 'Outdated' | 'UpToDate' = 'Outdated', a2 = WRITER) =>
      need(withB1({ signals: { peerDiskRose: 1 }, ...now }, { disk: 'Outdated', signals: { last: 2 } }, a2), {
        said,
        previous: withB1({ peerDiskState: 'Outdated', ...was }, { disk }),
      })
    expect(afterRise({}, {})).toBeUndefined()
    expect([
      afterRise({}, {}, 'UpToDate'),
      afterRise({ outOfSyncKib: 4 }, {}),
      afterRise({}, { outOfSyncKib: 4 }),
      afterRise({ losses: 1 }, {}),
      afterRise({}, AWAY),
      afterRise({}, {}, 'Outdated', { ...WRITER, signals: { raisedOwnDisk: 2 } }),
    ]).toEqual(Array.from({ length: 6 }, () => 'marks'))
  })

  test('but by an Outdated replica beside a third one that may have served the writer', () => {
    const needBeside = (b2: End, change: Parameters<typeof next>[1] = {}) => {
      const at = (last: number, b1: End) => volumeWith({ b1, b2, a2: WRITER }, { disk: 'Outdated', signals: { last } })
      const previous = at(0, { peerDiskState: 'Outdated' })
      return need(at(2, { signals: { peerDiskRose: 2 } }), { said: { b1: {}, b2: {} }, previous, ...change })
    }
    const outdated: End = { peerDiskState: 'Outdated' }
    const mayHaveServed = [{}, { ...AWAY, ...outdated }, { ...outdated, signals: { peerDiskRose: 1 } }]
    expect(mayHaveServed.map((b2) => needBeside(b2))).toEqual(['marks', 'marks', 'marks'])
    expect([needBeside(AWAY, { isTakenOver: () => true }), needBeside(outdated)]).toEqual([undefined, undefined])
    // Only the agent of the third replica knows of earlier writes there.
    expect(needBeside(outdated, { said })).toBe('marks')
    // The report of a lost resync target can be older than the end of its resync.
    expect(needBeside({ ...AWAY, peerDiskState: 'Inconsistent' }, { said: { b1: {}, b2: { repair: { isIncomplete: true } } } })).toBe(
      'marks',
    )
  })

  test('if DRBD marks a write for it although both are UpToDate', () => {
    expect(need(marked)).toBe('marks')
  })

  describe('if this disk has risen since the previous reading, and so may have the only copy of that write', () => {
    const risen = { ...WRITER, signals: { raisedOwnDisk: 1 } }
    const behind = (disk: 'Outdated' | 'Inconsistent', last = 0) => withB1({}, { disk, signals: { last } }, { ...WRITER, ...AWAY })
    const now = (a2: End, b1: End = {}) => withB1({ outOfSyncKib: 4, ...b1 }, { signals: { last: 1 } }, a2)

    test('from Outdated, even if no event shows the rise yet', () => {
      expect(need(now(WRITER), { previous: behind('Outdated') })).toBe('marks')
    })

    test('from Inconsistent, even if the event came one reading earlier', () => {
      const change = { previous: behind('Inconsistent', 1), lastUpToDate: healthy }
      expect([need(now(risen), change), need(now(WRITER), change)]).toEqual(['marks', undefined])
    })

    test('but not if a resync has followed that rise', () => {
      const change = { previous: behind('Inconsistent', 2), lastUpToDate: healthy }
      expect(need(now(risen, { signals: { resyncedFrom: 2 } }), change)).toBeUndefined()
    })

    test('but not by a suspect whose marks grew while it was Outdated, if the writer reports that it writes to the peer', () => {
      const previous = withB1({ outOfSyncKib: 584 }, { disk: 'Outdated' }, { ...WRITER, ...AWAY })
      const writing = { peer: 'b1', isPeerUpToDate: true, isFrozen: false }
      const needIf = (change = {}) =>
        need(now(risen, { outOfSyncKib: 624 }), { previous, isSuspect: true, said: { a2: writing }, ...change })
      const reports = [{}, { a2: { ...writing, isFrozen: true } }, { a2: { ...writing, isPeerUpToDate: false } }]
      const others = [{ isSuspect: false }, { previous: behind('Outdated') }, ...reports.map((one) => ({ said: one }))]
      expect([needIf(), new Set(others.map(needIf))]).toEqual([undefined, new Set(['marks'])])
    })

    test('also by such a suspect if that report is old, the peer has reconnected, or a second Primary does not report', () => {
      const previous = withB1({ outOfSyncKib: 584 }, { disk: 'Outdated' }, { ...WRITER, ...AWAY })
      const reading = { previous, isSuspect: true, said: { a2: { peer: 'b1', isPeerUpToDate: true, isFrozen: false } } }
      const grown = { outOfSyncKib: 624 }
      const { reportOf } = repairReading('a1', previous, reading)
      const migrating = volumeWith({ b1: grown, a2: risen, b2: WRITER }, { signals: { last: 1 } })
      expect([
        need(now(risen, grown), { ...reading, reportOf, nowMs: 4_000 }),
        need(now(risen, { ...grown, losses: 1 }), reading),
        need(migrating, reading),
      ]).toEqual(['marks', 'marks', 'marks'])
    })

    test('but not if the peer is Primary, because an Outdated replica marks what it misses of that one', () => {
      expect(need(now(risen, { peerRole: 'Primary' }), { previous: behind('Outdated') })).toBeUndefined()
    })
  })

  test('also just after it has met this Consistent replica, but not after a resync or without a handshake', () => {
    const needAfter = (b1: End, disk: 'Consistent' | 'Inconsistent') =>
      need(marked, { previous: withB1(b1, { disk }, { ...WRITER, ...AWAY }) })
    expect([needAfter(AWAY, 'Consistent'), needAfter(AWAY, 'Inconsistent'), needAfter({}, 'Consistent')]).toEqual([
      'marks',
      undefined,
      undefined,
    ])
  })

  test('if it is Consistent and has marks, by a writer or by a new process', () => {
    const [idle, writing] = (['Secondary', 'Primary'] as const).map((role) =>
      volumeWith({ b1: { peerDiskState: 'Consistent', outOfSyncKib: 4 } }, { role }),
    )
    const needAfter = (previous: Resource | undefined) => need(idle as Resource, { previous })
    expect([writing, undefined, idle].map(needAfter)).toEqual(['marks', 'marks', undefined])
  })

  test('but not if it is the only writer', () => {
    const writing = (outOfSyncKib: number, a2: End) => withB1({ peerRole: 'Primary', outOfSyncKib }, {}, a2)
    expect([{}, WRITER].map((a2) => need(writing(4, a2), { previous: writing(0, a2) }))).toEqual([undefined, 'marks'])
  })

  test('if that mark shows only after the writer has closed the volume', () => {
    expect(need(withB1({ outOfSyncKib: 4 }, {}, { ...WRITER, peerRole: 'Secondary' }))).toBe('marks')
  })

  test('if a mark is left when its resync has ended', () => {
    expect(need(marked, { previous: withB1({ replicationState: 'SyncSource', peerDiskState: 'Inconsistent', outOfSyncKib: 32 }) })).toBe(
      'marks',
    )
  })

  test('if a mark is left when a third replica has resynced it', () => {
    expect(need(marked, { previous: withB1({ peerDiskState: 'Inconsistent', outOfSyncKib: 4 }) })).toBe('marks')
  })

  test('but not if marks were kept for both other replicas, and have not grown', () => {
    const previous = withB1({ peerDiskState: 'Inconsistent', outOfSyncKib: 4 })
    const needAfter = (outOfSyncKib: number, ...kept: string[]) => need(withB1({ outOfSyncKib }), { previous, keptMarks: new Set(kept) })
    expect([needAfter(4, 'b1', 'b2'), needAfter(8, 'b1', 'b2'), needAfter(4, 'b1')]).toEqual([undefined, 'marks', 'marks'])
  })

  test('in full if it missed the writes of a diskless writer without a fence, and returns without a resync', () => {
    const afterAbsence = (own: Parameters<typeof volumeWith>[1], a2: End) => {
      const away = withB1({ ...AWAY, outOfSyncKib: 4 }, own, a2)
      return need(withB1({}, own, a2), { previous: away }, next(away, { previous: withB1(AWAY, own, a2) }))
    }
    expect([afterAbsence({}, WRITER), afterAbsence({ role: 'Primary' }, { ...WRITER, peerRole: 'Secondary' })]).toEqual(['full', undefined])
  })

  test('in full by a writer with a disk that continued while it knew the peer as Outdated, if no resync follows', () => {
    const afterAbsence = (peerDiskState: 'Outdated' | 'DUnknown') => {
      const [before, away] = [0, 4].map((outOfSyncKib) => withB1({ ...AWAY, peerDiskState, outOfSyncKib }, { role: 'Primary' }, {}))
      return need(withB1({}, { role: 'Primary' }, {}), { previous: away }, next(away as Resource, { previous: before }))
    }
    expect([afterAbsence('Outdated'), afterAbsence('DUnknown')]).toEqual(['full', undefined])
  })

  test('in full beside a third replica only by a writer with a disk, which no resync can bypass', () => {
    const afterAbsence = (own: Parameters<typeof volumeWith>[1]) =>
      need(withB1({}, own, {}), { previous: withB1({ ...AWAY, outOfSyncKib: 4 }, own, {}) }, { awaitingResync: new Set(['b1']) })
    expect([afterAbsence({ role: 'Primary' }), afterAbsence({})]).toEqual(['full', undefined])
  })

  test('in full beside a third replica that is suspect, unless this one is suspect too', () => {
    const suspect = { repair: { suspicion: 'marks' } } as const
    const afterAbsence = (a2: Partial<StorageEntry>, isSuspect = false) => {
      const previous = withB1({ ...AWAY, outOfSyncKib: 4 }, {}, {})
      return need(withB1({}, {}, {}), { previous, said: { a2 }, isSuspect }, { awaitingResync: new Set(['b1']) })
    }
    expect([afterAbsence(suspect), afterAbsence({}), afterAbsence(suspect, true)]).toEqual(['full', undefined, undefined])
  })

  test('in full beside a third replica that is incomplete, unless that one is away and may have caught up', () => {
    const afterAbsence = (a2: End, before: Accusations = { awaitingResync: new Set(['b1']) }) => {
      const [resource, previous] = [{}, { ...AWAY, outOfSyncKib: 4 }].map((b1) => withB1(b1, {}, { ...a2, peerDiskState: 'Inconsistent' }))
      return need(resource as Resource, { previous }, before)
    }
    expect([afterAbsence({}), afterAbsence(AWAY)]).toEqual(['full', undefined])
    expect(afterAbsence({}, { lackingUnshared: new Set(['b1', 'a2']) })).toBeUndefined()
  })

  test('but not on that ground by a replica that is behind, or was just resynced', () => {
    const afterAbsence = (resource: Resource) => {
      const change = { previous: withB1({ ...AWAY, outOfSyncKib: 4 }, {}, {}), said: { a2: { repair: { suspicion: 'marks' } } } } as const
      return need(resource, change, { awaitingResync: new Set(['b1']) })
    }
    expect([withB1({}, { disk: 'Outdated' }, {}), { ...withB1({}, {}, {}), resyncs: 1 }].map(afterAbsence)).toEqual([undefined, undefined])
  })

  test('in full if a reconnect erases the marks of a Primary that waited to send its bitmap', () => {
    const own = { role: 'Primary' } as const
    const stuck = volumeWith({ b1: { replicationState: 'WFBitMapS', peerDiskState: 'Consistent', outOfSyncKib: 4 } }, own)
    const after = (b1: End) => need(volumeWith({ b1 }, own), { previous: stuck }, next(stuck, { previous: stuck }))
    expect([after({}), after({ resyncs: 1 })]).toEqual(['full', undefined])
  })

  describe('for marks from its absence', () => {
    const DEMOTED: End = { ...WRITER, peerRole: 'Secondary' }
    const needIf = (a2: End, fencedAtReturn: readonly string[], isJustDemoted = false) => {
      const away = withB1({ ...AWAY, outOfSyncKib: 4 }, {}, a2)
      const awaited = next(away, { previous: withB1(AWAY), isFenced: (node) => node !== 'b1', isJustDemoted })
      return need(healthy, { previous: away, isFenced: (node) => fencedAtReturn.includes(node), said }, awaited)
    }

    test('by a fenced node, only if their writer was still Primary, even a fenced one', () => {
      expect([needIf(DEMOTED, ['a1']), needIf(WRITER, ['a1'])]).toEqual([undefined, 'full'])
    })

    test('not by a fenced node just after a demotion beside a second Primary', () => {
      expect(needIf(WRITER, ['a1'], true)).toBeUndefined()
    })

    test('not for those of a demotion once this replica is suspect or resynced', () => {
      const before = { lackingUnshared: new Set(['b1']) }
      const previous = withB1({ ...AWAY, outOfSyncKib: 4 })
      const resynced = [withB1({}, { disk: 'Inconsistent' }), { ...healthy, resyncs: 1 }].map((one) => need(one, { previous }, before))
      const asItWas = [true, false].map((isSuspect) => need(healthy, { previous, isSuspect }, before))
      expect([...resynced, ...asItWas]).toEqual([undefined, undefined, undefined, 'full'])
    })

    test('for those of a demotion even beside a third replica, unless later writes may have caused a resync from that one', () => {
      const [previous, lackingUnshared] = [withB1({ ...AWAY, outOfSyncKib: 4 }, {}, {}), new Set(['b1'])]
      const states = [{ lackingUnshared }, { lackingUnshared, awaitingResync: lackingUnshared }]
      expect(states.map((before) => need(withB1({}, {}, {}), { previous }, before))).toEqual(['full', undefined])
    })

    test('not for those of a demotion if both other replicas lack them, even when they return one after the other', () => {
      const away = { ...AWAY, outOfSyncKib: 4 }
      const first = next(withB1(away, {}, {}), { previous: withB1(away, {}, away) }, { lackingUnshared: new Set(['a2', 'b1']) })
      expect([first.accused, need(withB1({}, {}, {}), { previous: withB1(away, {}, {}) }, first)]).toEqual([undefined, undefined])
    })

    test.each([
      ['after', ['a1', 'a2'], ['a1', 'a2'], new Set(['b1'])],
      ['before', [], ['a1', 'a2'], new Set(['b1'])],
      ['after', ['a1', 'a2'], ['a1', 'a2', 'b1'], undefined],
    ])('not by a fenced replica that met the third one %s its fence, with %j and then %j fenced', (_, early, late, givesWayTo) => {
      const away = { ...AWAY, outOfSyncKib: 4 }
      const fenced = (nodes: readonly string[]) => ({ isFenced: (node: string) => nodes.includes(node) })
      const before = { lackingUnshared: new Set(['a2', 'b1']) }
      const first = next(withB1(away, {}, {}), { previous: withB1(away, {}, away), ...fenced(early) }, before)
      const second = next(withB1({}, {}, {}), { previous: withB1(away, {}, {}), ...fenced(late) }, first)
      expect([second.accused, second.givesWayTo]).toEqual([undefined, givesWayTo])
    })

    test('also for those of a demotion, if this node is not fenced at the return, or the peer is too', () => {
      expect([[], ['b1'], ['a1', 'b1']].map((fenced) => needIf(DEMOTED, fenced))).toEqual(['full', 'full', 'full'])
    })
  })

  test('in full if a new agent found it Outdated beside marks, and it became UpToDate without a resync', () => {
    const outdated = withB1({ peerDiskState: 'Outdated', outOfSyncKib: 4 })
    const after = (previous: Resource | undefined) => need(healthy, { previous: outdated }, next(outdated, { previous }))
    expect([after(undefined), after(outdated)]).toEqual(['full', undefined])
  })

  test('in full if a new agent found marks for it that no loss of the writer explains, and it returns without a resync', () => {
    const away = withB1({ ...AWAY, outOfSyncKib: 4 })
    const after = (lost: string) => need(healthy, { previous: away }, next(away, { previous: undefined, wasLost: (node) => node === lost }))
    expect([after('b1'), after('a2')]).toEqual(['full', undefined])
  })

  test('if the local Primary sends it no writes', () => {
    const skipping = volumeWith({ b1: { peerDiskState: 'Outdated', outOfSyncKib: 4 } }, { role: 'Primary' })
    const first = next(skipping, { previous: volumeWith({ b1: { peerDiskState: 'Outdated' } }, { role: 'Primary' }) })
    expect([need(skipping, { previous: skipping }), need(skipping, { previous: skipping }, first)]).toEqual(['marks', 'marks'])
  })

  test('in full after a disturbance', () => {
    expect(need({ ...marked, signals: { disturbed: 2, last: 2 } }, { said }, next(rose, { said }))).toBe('full')
  })

  test('in full if this replica is suspect and resyncs it', () => {
    const source = withB1({ replicationState: 'SyncSource', peerDiskState: 'Inconsistent', outOfSyncKib: 4 })
    expect([need(source, { isSuspect: true }), need(source)]).toEqual(['full', undefined])
    const saying = (suspicion: 'full' | 'copying') => need(source, { isSuspect: true, said: { b1: { repair: { suspicion } } } })
    expect([saying('copying'), saying('full')]).toEqual(['full', undefined])
  })
})

test.each([
  ['a verify', withB1({ outOfSyncKib: 4, signals: { verified: 1 } }, { signals: { last: 1 } })],
  ['the loss of the writer', withB1({ outOfSyncKib: 4 }, {}, { ...WRITER, losses: 1 })],
  ['a loss of the writer during the reading', withB1({ outOfSyncKib: 4 }, {}, { ...WRITER, mayHaveFlapped: true })],
  ['a resync to this replica', withB1({ outOfSyncKib: 4 }, { resyncs: 1 })],
])('the marks of %s accuse nobody', (_, resource) => {
  expect(need(resource)).toBeUndefined()
})

describe('a fenced peer that has missed writes', () => {
  const away = withB1({ ...AWAY, outOfSyncKib: 4 })
  const awaited = next(away, { previous: withB1(AWAY), isTakenOver: () => true })
  const back = (resource: Resource) => next(resource, { previous: away, nowMs: 1 }, awaited)

  test('is accused if it returns without a resync', () => {
    expect([awaited.accused, back(healthy).accused?.get('b1')?.need]).toEqual([undefined, 'full'])
  })

  test('is accused at the first reading after a boot only if the events show a handshake without a resync', () => {
    const needAfter = (signals: End['signals']) => need(withB1({ signals }, { signals: { last: 2 } }), { previous: undefined }, awaited)
    const events = [{ metWithoutResync: 1 }, { metWithoutResync: 1, resyncedTo: 2 }, {}]
    expect(events.map(needAfter)).toEqual(['full', undefined, undefined])
  })

  test('awaits no resync that the events show, even if the first reading is ahead of them', () => {
    const resource = { ...withB1({ signals: { resyncedTo: 1 } }, { signals: { last: 1 } }), isAheadOfEvents: true } as const
    expect(next(resource, { previous: undefined }, awaited).awaitingResync).toBeUndefined()
  })

  test('is accused if the handshake erases its marks, although it stays Outdated', () => {
    const outdated = (outOfSyncKib: number) => back(withB1({ peerDiskState: 'Outdated', outOfSyncKib })).accused?.get('b1')?.need
    expect([outdated(0), outdated(4)]).toEqual(['full', undefined])
  })

  test('is accused by a writer if a handshake began no resync, even if no reading saw that and a resync followed', () => {
    const after = (role: 'Primary' | 'Secondary', before = awaited) => {
      const resource = withB1({ resyncs: 1, signals: { metWithoutResync: 1 } }, { role, signals: { last: 1 } }, {})
      return need(resource, { previous: away, nowMs: 1 }, before)
    }
    expect([after('Primary'), after('Secondary'), after('Primary', {})]).toEqual(['full', undefined, undefined])
  })

  test('is not accused after a resync in either direction', () => {
    const asSource = withB1({ signals: { resyncedFrom: 1 } }, { signals: { last: 1 } })
    expect([back(withB1({ resyncs: 1 })), back(asSource)]).toEqual([{}, {}])
  })
})

test.each([
  ['is silent', undefined, 'full'],
  ['knows nothing of it', {}, 'full'],
  ['expects marks to cover it', { suspicion: 'marks' }, 'full'],
  ['has saved it', { suspicion: 'full' }, undefined],
  ['was chosen by an operator', { isChosen: true }, undefined],
] as const)('an accusation of a peer whose agent %s', (_, repair, left) => {
  expect(need(healthy, { said: repair ? { b1: { repair } } : {}, nowMs: 1 }, { accused: accusedInFull(undefined, ['b1'], 0) })).toBe(left)
})

describe('the suspicion that a peer keeps', () => {
  const after = (before, b1, incarnation = 'first') =>
    nextKeepers(before, repairReading('a1', healthy, { said: b1 && { b1 }, incarnationOf: () => incarnation }))
  const { keepers } = after(undefined, { isOwnUpToDate: false, repair: { suspicion: 'full' } })

  test('is remembered until that state directory reports a complete replica', () => {
    const notUp = { isOwnUpToDate: false, repair: { isUnready: true } }
    expect([undefined, notUp, {}].map((b1) => after(keepers, b1).keepers?.get('b1'))).toEqual(['first', 'first', undefined])
  })

  test('is reported as forgotten once, when a new state directory joins', () => {
    expect([after(keepers, {}, 'second'), after(undefined, {}, 'second')]).toEqual([{ forgotten: ['b1'] }, { forgotten: [] }])
  })

  test('is not remembered by a diskless node', () => {
    expect(nextKeepers(keepers, repairReading('a2', volumeWith({ b1: {} }, { disk: 'Diskless' }))).keepers).toBeUndefined()
  })
})

describe('the target of a resync that no reading showed', () => {
  const targetsOf = (raisedOwnDisk: number, b2: End = {}, isSuspect = false, suspectPeer?: string) => {
    const ends = { b1: { signals: { resyncedTo: 2 } }, b2, a2: { ...WRITER, signals: { raisedOwnDisk } } }
    const reading = repairReading('a1', volumeWith(ends, { signals: { last: 3 } }), { previous: healthy, isSuspect })
    return unseenTargets(reading, (peer) => peer === suspectPeer)
  }

  test('is accused only if its resync began after this replica became suspect', () => {
    expect([targetsOf(1), targetsOf(3), targetsOf(0), targetsOf(0, {}, true)]).toEqual([['b1'], [], [], ['b1']])
  })

  test('is not accused if no third replica can repair it, or if it is suspect already', () => {
    const thirds: End[] = [AWAY, WRITER, { peerDiskState: 'Diskless' }, { signals: { resyncedTo: 3 } }]
    expect([...thirds.flatMap((b2) => targetsOf(1, b2)), ...['b1', 'b2'].flatMap((peer) => targetsOf(1, {}, false, peer))]).toEqual([])
  })
})

describe('an accusation that the format cannot carry', () => {
  const target: End = { replicationState: 'SyncSource', peerDiskState: 'Inconsistent', outOfSyncKib: 4 }
  const after = (was: End, now: End, hasOldFormat = true) =>
    need(
      withB1(now),
      { previous: withB1(was), said: { b1: { repair: undefined } }, nowMs: 1, hasOldFormat },
      { accused: accusedInFull(undefined, ['b1'], 0) },
    )

  test('outlasts the resync that follows a handshake', () => {
    const kept = [after(AWAY, target), after(target, target), after(target, { resyncs: 1 }), after({}, { ...target, losses: 1 })]
    expect(kept).toEqual(['full', 'full', 'full', 'full'])
    expect([after({ peerDiskState: 'Outdated' }, target), after(AWAY, target, false)]).toEqual(['full', undefined])
  })

  test('ends when an operator starts a copy', () => {
    expect([after({}, {}), after({}, target), after({}, { resyncs: 1 })]).toEqual(['full', undefined, undefined])
    expect(after({}, { replicationState: 'StartingSyncS', peerDiskState: 'Consistent' })).toBeUndefined()
  })
})

test('the source of a resync that began during a reading is not accused for the marks that it has sent', () => {
  const away = withB1({ ...AWAY, signals: { metWithoutResync: 1 } }, { signals: { last: 1 } })
  // drbdsetup reads the disk and the connection before the handshake, and the marks after it.
  const signals = { metWithoutResync: 1, resyncedFrom: 3 }
  const during = withB1({ ...AWAY, replicationState: 'SyncTarget', outOfSyncKib: 100, signals }, { signals: { last: 3 } })
  const before = next(during, { previous: away })
  const after = (end: End, resyncs = 0) =>
    need({ ...withB1({ signals, ...end }, { signals: { last: 4 } }), resyncs }, { previous: during }, before)
  expect(after({}, 1)).toBeUndefined()
  expect([after({}), after({ signals: { ...signals, metWithoutResync: 4 } }, 1), after({ losses: 1 }, 1)]).toEqual(['full', 'full', 'full'])
})
