/** Each row of the table in suspicion.ts, as b1 sees it. */
import { describe, expect, test } from 'vitest'
import { AWAY, type End, repairReading, type Said, volumeWith, WRITER } from '../../../../test/support/repair-readings.ts'
import type { Resource } from '../model.ts'
import { SUSPICION_SETTLE_MS } from '../times.ts'
import { nextSuspicion, type Suspicion } from './suspicion.ts'

const healthy = volumeWith({ a1: {}, a2: WRITER })
const risen = (ends: Readonly<Record<string, End>> = { a1: {} }) =>
  volumeWith({ ...ends, a2: { ...WRITER, signals: { raisedOwnDisk: 2 } } }, { signals: { disturbed: 1, last: 2 } })
const marks: Suspicion = { kind: 'marks', signal: 2, sinceMs: 0 }
const full: Suspicion = { kind: 'full' }
const copying: Suspicion = { kind: 'copying', signal: 2, sinceMs: 0 }
const clean: Said = { a1: {}, a2: {} }

const next = (before: Suspicion | undefined, resource: Resource, change: Parameters<typeof repairReading>[2] = {}, suspects = ['']) =>
  nextSuspicion(before, repairReading('b1', resource, { previous: healthy, ...change }), (peer) => suspects.includes(peer))?.kind

describe('a replica becomes suspect', () => {
  test('if its disk rose as a diskless Primary connected', () => {
    expect([next(undefined, risen()), next(undefined, risen(), { previous: risen() })]).toEqual(['marks', undefined])
  })

  test('if DRBD outdated and raised its disk while a diskless writer stayed connected', () => {
    const signals = { disturbed: 1, last: 1 }
    const outdated = (a2: End) => volumeWith({ a1: AWAY, a2 }, { disk: 'Outdated', signals })
    const after = (own: Parameters<typeof volumeWith>[1], a2 = WRITER, change: Parameters<typeof repairReading>[2] = {}) =>
      next(undefined, volumeWith({ a1: {}, a2 }, { signals, ...own }), { previous: outdated(WRITER), lastUpToDate: healthy, ...change })
    expect([after({}), after({ signals: { disturbed: 2, last: 2 } }), after({}, { ...WRITER, ...AWAY })]).toEqual([
      'marks',
      'full',
      'marks',
    ])
    expect([
      after({ resyncs: 1 }),
      after({ connections: volumeWith({ a1: { signals: { resyncedFrom: 2 } }, a2: WRITER }).connections }),
      after({}, WRITER, { previous: outdated({ ...WRITER, losses: 1 }) }),
      after({}, WRITER, { previous: outdated({ ...WRITER, peerRole: 'Secondary' }) }),
      after({}, WRITER, { lastUpToDate: undefined }),
    ]).toEqual([undefined, undefined, undefined, undefined, undefined])
  })

  test('in full if a connection changed after the rise, before the agent read it', () => {
    expect(next(undefined, { ...risen(), signals: { disturbed: 3, last: 3 } })).toBe('full')
  })

  test.each([
    ['for marked blocks', { repair: { accusation: 'marks' } }, 'marks'],
    ['in full', { repair: { accusation: 'full' } }, 'full'],
    ['as 0.3.0 does', { repair: undefined, isPeerSkipped: true }, 'full'],
  ] as const)('if a peer accuses it %s', (_, a1, kind) => {
    expect(next(undefined, healthy, { said: { a1 } })).toBe(kind)
  })

  test('if DRBD resyncs it from a suspect replica', () => {
    const target = volumeWith({ a1: { signals: { resyncedFrom: 1 } }, a2: WRITER }, { disk: 'Inconsistent', signals: { last: 1 } })
    expect([next(undefined, target, {}, ['a1']), next(undefined, target)]).toEqual(['full', undefined])
  })

  test('in full if DRBD erased the marks of its resync, unless a full copy has begun since', () => {
    const after = (before: Suspicion | undefined, fullCopyBegan?: number) =>
      next(before, volumeWith({ a1: {}, b2: AWAY, a2: WRITER }, { signals: { resyncCutShort: 3, fullCopyBegan, last: 4 } }))
    expect([after(undefined), after(marks), after(copying, 2), after(undefined, 4)]).toEqual(['full', 'full', 'full', 'copying'])
  })

  test('for erased marks only if the volume has a third replica', () => {
    expect(next(undefined, { ...healthy, signals: { resyncCutShort: 3, last: 3 } })).toBeUndefined()
  })

  test('in full if it is resynced from an Outdated replica beside a diskless writer', () => {
    const after = (peerDiskState: 'Outdated' | 'UpToDate', a2: End) =>
      next(undefined, volumeWith({ a1: { replicationState: 'SyncTarget', peerDiskState }, a2 }, { disk: 'Inconsistent' }))
    const kinds = [after('Outdated', WRITER), after('UpToDate', WRITER), after('Outdated', { ...WRITER, ...AWAY })]
    expect(kinds).toEqual(['full', undefined, undefined])
  })

  test('in full if its disk is replaced, unless it had a source and the writer reports that it is not frozen', () => {
    const after = (said: Said, before?: Suspicion, signals: Resource['signals'] = { fullCopyBegan: 1, diskReplaced: 2, last: 2 }) =>
      next(before, volumeWith({ a1: { replicationState: 'SyncTarget' }, a2: WRITER }, { disk: 'Inconsistent', signals }), { said })
    const frozen = { a2: { isFrozen: true } }
    expect([after(frozen), after({}), after(frozen, full), after(clean)]).toEqual(['full', 'full', 'full', undefined])
    expect(after(frozen, undefined, { fullCopyBegan: 1, last: 1 })).toBeUndefined()
    expect(after(clean, undefined, { fullCopyBegan: 1, diskReplacedAlone: 2, last: 2 })).toBe('full')
  })

  test('if it is Outdated although it reaches the writer, and no resync begins', () => {
    const outdated = (a1: End, a2: End) => next(undefined, volumeWith({ a1, a2 }, { disk: 'Outdated' }))
    expect([outdated({}, WRITER), outdated({ replicationState: 'WFBitMapT' }, WRITER), outdated(AWAY, WRITER)]).toEqual([
      'marks',
      undefined,
      undefined,
    ])
  })

  test('if it is Outdated beside one Primary, unless a peer that is not fenced is away', () => {
    const outdated = volumeWith({ a1: { peerRole: 'Primary' }, a2: { ...WRITER, ...AWAY } }, { disk: 'Outdated' })
    expect([next(undefined, outdated, { isFenced: (node) => node === 'a2' }), next(undefined, outdated)]).toEqual(['marks', undefined])
  })

  test('if it is Outdated beside marks, unless the writer is out of its reach', () => {
    const outdated = (a2: End) => next(undefined, volumeWith({ a1: { outOfSyncKib: 4 }, a2 }, { disk: 'Outdated' }))
    expect([outdated({ ...WRITER, peerRole: 'Secondary' }), outdated({ ...WRITER, ...AWAY })]).toEqual(['marks', undefined])
  })
})

describe('a replica does not become suspect', () => {
  test('after a boot, a restart of the agent or the loss of the Primary', () => {
    const lost = volumeWith({ a1: { outOfSyncKib: 4 }, a2: { ...WRITER, ...AWAY } }, { signals: { disturbed: 1, last: 1 } })
    expect([next(undefined, healthy, { previous: undefined }), next(undefined, lost)]).toEqual([undefined, undefined])
  })

  test('by a rise if no other replica could serve the writer', () => {
    const afterRise = (a1: End, isTakenOver = false, disk: 'Outdated' | 'Inconsistent' = 'Outdated') =>
      next(undefined, risen({ a1 }), { previous: volumeWith({ a1, a2: { ...WRITER, ...AWAY } }, { disk }), isTakenOver: () => isTakenOver })
    expect([afterRise({ peerDiskState: 'Inconsistent' }), afterRise(AWAY, true)]).toEqual([undefined, undefined])
    expect([afterRise(AWAY), afterRise(AWAY, true, 'Inconsistent')]).toEqual(['marks', 'marks'])
  })

  test('but by a rise after an incomplete replica had risen, or beside one with a complete volume', () => {
    const previous = (a1: End) => volumeWith({ a1, a2: { ...WRITER, ...AWAY } }, { disk: 'Outdated' })
    const incomplete: End = { peerDiskState: 'Inconsistent' }
    const said = { a1: { repair: { isIncomplete: true as const } } }
    expect(next(undefined, risen({ a1: { ...incomplete, signals: { peerDiskRose: 1 } } }), { previous: previous(incomplete), said })).toBe(
      'marks',
    )
    const withSecondVolume = ({ connections, ...rest }: Resource): Resource => ({
      ...rest,
      connections: connections.map((one, index) =>
        index > 0 ? one : { ...one, volumes: [...one.volumes, ...(healthy.connections[0]?.volumes ?? [])] },
      ),
    })
    expect(next(undefined, withSecondVolume(risen({ a1: incomplete })), { previous: withSecondVolume(previous(incomplete)) })).toBe('marks')
  })

  test('by a rise while the other replica stays Outdated, or rises later', () => {
    const outdated: End = { peerDiskState: 'Outdated' }
    const afterRise = (a1: End, before = outdated, said: Said = clean) =>
      next(undefined, risen({ a1 }), { previous: volumeWith({ a1: before, a2: { ...WRITER, ...AWAY } }, { disk: 'Outdated' }), said })
    const behind: End[] = [outdated, { peerDiskState: 'Inconsistent' }, { signals: { peerDiskRose: 3 } }]
    expect(behind.map((a1) => afterRise(a1))).toEqual([undefined, undefined, undefined])
    const mayHaveServed: End[] = [{}, { ...outdated, signals: { peerDiskRose: 1 } }, { ...outdated, losses: 1 }, { ...AWAY, ...outdated }]
    expect(mayHaveServed.map((a1) => afterRise(a1))).toEqual(['marks', 'marks', 'marks', 'marks'])
    expect(afterRise(outdated, outdated, {})).toBe('marks')
    const previous = volumeWith({ a1: outdated, a2: { ...WRITER, ...AWAY } }, { disk: 'Outdated' })
    const withoutVolume = { ends: [], receivedAtMs: 0 }
    expect(next(undefined, risen({ a1: outdated }), { previous, reportOf: () => withoutVolume })).toBe('marks')
    const marked = { ...outdated, outOfSyncKib: 4 }
    expect([afterRise(outdated, {}), afterRise(marked), afterRise(outdated, marked)]).toEqual(['marks', undefined, 'marks'])
  })

  test('by a rise while its resync target is away, if that reports an incomplete disk', () => {
    const a1: End = { ...AWAY, peerDiskState: 'Inconsistent' }
    const previous = volumeWith({ a1, a2: { ...WRITER, ...AWAY } }, { disk: 'Outdated' })
    const afterRise = (said: Said) => next(undefined, risen({ a1 }), { previous, said })
    expect([afterRise({ a1: { repair: { isIncomplete: true } } }), afterRise({ a1: {} }), afterRise({})]).toEqual([
      undefined,
      'marks',
      'marks',
    ])
  })

  test('by its marks for a survivor that is suspect itself', () => {
    const change = { previous: volumeWith({ a1: { ...AWAY, outOfSyncKib: 8 } }), isFenced: (node: string) => node === 'b1' }
    expect(next(undefined, volumeWith({ a1: {} }), change, ['a1'])).toBeUndefined()
  })

  test('by the accusation of a replica that an operator has given up', () => {
    expect(next(undefined, healthy, { said: { a1: { repair: { accusation: 'full' } } }, isChosenOver: () => true })).toBeUndefined()
  })
})

describe('a suspicion that marks cover', () => {
  const later = (said: Said, resource = risen(), nowMs = SUSPICION_SETTLE_MS) => next(marks, resource, { previous: risen(), said, nowMs })

  test('ends when no end has shown a mark for some seconds', () => {
    expect([later(clean, risen(), SUSPICION_SETTLE_MS - 1), later(clean)]).toEqual(['marks', undefined])
  })

  test.each([
    ['the other replica has marks for it', { ...clean, a1: { repair: { hasMarks: true } } }, risen()],
    ['the other replica is silent', { a2: {} }, risen()],
    ['the writer is silent', { a1: {} }, risen()],
    ['the writer does not see it as UpToDate', { ...clean, a2: { isPeerUpToDate: false } }, risen()],
    ['it has marks for the other replica', clean, risen({ a1: { outOfSyncKib: 4 } })],
    ['a third replica is away', clean, risen({ a1: {}, b2: AWAY })],
  ] as const)('stays while %s', (_, said, resource) => {
    expect(later(said, resource)).toBe('marks')
  })

  test('ends at once if the writer was frozen for as long as it did not reach the replica, and the other replica reports no mark', () => {
    const a2 = { repair: { hasMissedNothing: true } } as const
    const said = [{ a2, a1: {} }, { a2, a1: { repair: { hasMarks: true } } }, { a2 }] as const
    expect(said.map((one) => later(one, risen(), 1))).toEqual([undefined, 'marks', 'marks'])
  })

  test('stays beside kept marks, which can hide a write that it missed in an earlier outage', () => {
    const said: Said = { a2: { repair: { hasMissedNothing: true } }, a1: { repair: { hasMarks: true } } }
    const after = (signal: number) => next({ ...marks, signal }, risen(), { said, previous: risen(), keptMarks: new Set(['a1']), nowMs: 1 })
    expect([after(2), after(3)]).toEqual(['marks', 'marks'])
  })

  test('needs a full copy after a disturbance, which may have erased the marks', () => {
    expect(later(clean, { ...risen(), signals: { disturbed: 3, last: 3 } })).toBe('full')
  })
})

describe('a suspicion that needs a full copy', () => {
  const target = volumeWith(
    { a1: { replicationState: 'SyncTarget', outOfSyncKib: 64 }, a2: WRITER },
    { disk: 'Inconsistent', signals: { fullCopyBegan: 2, last: 2 } },
  )
  const done = { ...healthy, signals: target.signals }

  test('does not end with time, or with a resync of marked blocks', () => {
    expect(next(full, healthy, { said: clean, previous: { ...target, signals: {} }, nowMs: 1e9 })).toBe('full')
  })

  test('follows a full copy, whoever ordered it, and then waits for late marks', () => {
    expect([next(full, target), next(copying, done, { previous: target })]).toEqual(['copying', 'marks'])
  })

  test('notices the end of a copy that leaves the disk Outdated or Consistent, but not its start', () => {
    const after = (disk: 'Outdated' | 'Consistent', a1: End = {}) => next(copying, volumeWith({ a1, a2: WRITER }, { disk }))
    expect([after('Outdated'), after('Consistent')]).toEqual(['marks', 'marks'])
    const begun = (['StartingSyncT', 'SyncTarget'] as const).map((replicationState) => after('Outdated', { replicationState }))
    expect(begun).toEqual(['copying', 'copying'])
  })

  test('also follows a copy that began and ended between two readings', () => {
    expect([4_999, 5_000].map((nowMs) => next(copying, done, { previous: done, nowMs }))).toEqual(['copying', 'marks'])
  })

  test('needs another copy if a connection was lost during the first', () => {
    expect(next(copying, { ...done, signals: { fullCopyBegan: 2, disturbed: 3, last: 3 } }, { previous: target })).toBe('full')
  })

  test('needs another copy if its source becomes suspect meanwhile', () => {
    expect([next(copying, target, { previous: target }), next(copying, target, { previous: target }, ['a1'])]).toEqual(['copying', 'full'])
  })

  const afterPause = (before: Suspicion, a1: End, b2: End = {}, suspects = ['a1']) => {
    const stopped: End = { replicationState: 'PausedSyncT', resyncSuspended: 'peer', outOfSyncKib: 4, ...a1 }
    const paused = volumeWith({ a1: stopped, b2, a2: WRITER }, { disk: 'Inconsistent', signals: { fullCopyBegan: 2, last: 3 } })
    return next(before, paused, { previous: paused }, suspects)
  }

  test('needs another copy if a replica that sent a part of this one has become suspect', () => {
    const source = { signals: { resyncedFrom: 3 } }
    const continued: End = { replicationState: 'SyncTarget', outOfSyncKib: 4 }
    expect([afterPause(copying, source), afterPause(copying, source, continued)]).toEqual(['full', 'full'])
    expect([afterPause(copying, source, {}, []), afterPause(copying, { signals: { resyncedFrom: 1 } })]).toEqual(['copying', 'copying'])
  })

  test('needs another copy after a restart of the agent if a suspect replica may have sent a part', () => {
    const restored: Suspicion = { kind: 'copying', signal: 3, sinceMs: -Infinity }
    expect([afterPause(restored, {}), afterPause(restored, { resyncSuspended: 'user,peer' })]).toEqual(['full', 'copying'])
  })

  test('is not disturbed by a paused resync from another suspect replica', () => {
    const beside = {
      ...target,
      connections: [...target.connections, ...volumeWith({ b2: { replicationState: 'PausedSyncT', outOfSyncKib: 4 } }).connections],
    }
    expect(next(copying, beside, { previous: beside }, ['b2'])).toBe('copying')
  })

  test('is followed by a new process only while the copy still runs', () => {
    const unseen = [target, healthy].map((one) => next(copying, { ...one, signals: {} }, { previous: undefined }))
    expect(unseen).toEqual(['copying', 'full'])
  })

  test('outlasts a resync of the old disk, and follows the full one of a new disk', () => {
    const back = (signals: NonNullable<Resource['signals']>) =>
      next(full, volumeWith({ a1: { replicationState: 'SyncTarget' } }, { disk: 'Inconsistent', signals }), { previous: undefined })
    expect([back({}), back({ fullCopyBegan: 1, last: 1 })]).toEqual(['full', 'copying'])
  })
})

test('a running resync from a suspect replica spoils only a copy that still has blocks to fetch', () => {
  const target = (outOfSyncKib: number) =>
    volumeWith({ a1: { replicationState: 'SyncTarget', outOfSyncKib }, a2: WRITER }, { disk: 'Inconsistent' })
  const after = (before: Suspicion | undefined, kib: number) => next(before, target(kib), { previous: target(kib) }, ['a1'])
  expect([after(copying, 4), after(copying, 0), after(undefined, 4)]).toEqual(['full', 'copying', undefined])
})

test('the only replica of a writer stays free of suspicion only if an earlier reading shows that it was not resynced', () => {
  const alone = volumeWith({ a2: WRITER })
  const kinds = [alone, { ...alone, resyncs: 1 }, undefined].map((previous) => next(undefined, risen({}), { previous }))
  expect(kinds.map((kind) => kind !== undefined)).toEqual([false, true, true])
})
