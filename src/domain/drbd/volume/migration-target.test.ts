import { describe, expect, test } from 'vitest'
import { fileOf, savedIn } from '../../../../test/support/drbd-node.ts'
import { AWAY, type End, volumeWith } from '../../../../test/support/repair-readings.ts'
import { NO_STATEMENTS } from '../site/reports.ts'
import { MAX_FROZEN_MIGRATION_MS, MIN_HANDOVER_MS } from '../times.ts'
import { remember, type ReplicaMemory } from './memory.ts'
import { type MigrationTarget, nextMigrationTarget, nextSavedMigration, restoredTarget } from './migration-target.ts'
import { NEW_VOLUME } from './saved-volume.ts'

type Ends = Readonly<Record<string, End>>

const CONNECTED: Ends = { a1: {}, b1: {} }
const CUT: Ends = { a1: {}, b1: AWAY }
const SECONDARY = { hasOldWrites: false }
const TARGET = { ...SECONDARY, source: 'b2', promotedAtMs: 0 }

const read = (memory: ReplicaMemory, ends: Ends): ReplicaMemory =>
  remember(memory, { resource: volumeWith(ends), readAtMs: 0, mayTrust: true, ...NO_STATEMENTS })

interface Change {
  readonly agesMs?: Readonly<Record<string, number>>
  readonly isSourceFrozen?: boolean
  readonly hasFrozenRequests?: boolean
  readonly isSuspect?: boolean
  readonly earlier?: Ends
  readonly awaited?: string
  readonly own?: Parameters<typeof volumeWith>[1]
}

const next = (
  before: MigrationTarget,
  ends: Ends,
  {
    agesMs = { b2: 1_000 },
    isSourceFrozen = false,
    hasFrozenRequests = true,
    isSuspect = false,
    earlier = CONNECTED,
    own,
    awaited,
  }: Change = {},
): MigrationTarget =>
  nextMigrationTarget(before, {
    resource: volumeWith(ends, { role: 'Primary', disk: 'Diskless', ...own }),
    memory: read(read(new Map(), CONNECTED), earlier),
    primaries: () =>
      new Map(Object.entries(agesMs).map(([node, ageMs]) => [node, { receivedAtMs: -ageMs, isFrozen: isSourceFrozen, hasFrozenRequests }])),
    isSuspect,
    isAwaited: (node) => node === awaited,
    readAtMs: -500,
    nowMs: 0,
  })

test('a node that becomes Primary beside another Primary is the target of a migration', () => {
  expect(next(SECONDARY, CONNECTED)).toEqual(TARGET)
  expect(next(SECONDARY, { a1: {}, b1: { peerRole: 'Primary' } }, { agesMs: {} })).toEqual({ ...TARGET, source: 'b1' })
  const others: readonly Change[] = [{ agesMs: {} }, { agesMs: { b2: 11_000 } }]
  expect(others.map((change) => next(SECONDARY, CONNECTED, change))).toEqual([undefined, undefined])
})

test('the migration is aborted if its target loses a replica', () => {
  expect([next(TARGET, CUT), next(SECONDARY, CUT)]).toEqual(['aborted', 'aborted'])
})

test('the migration is aborted if its source reports after the promotion that it is frozen', () => {
  const frozen = { isSourceFrozen: true }
  expect([next({ ...TARGET, promotedAtMs: -2_000 }, CONNECTED, frozen), next(SECONDARY, CONNECTED, frozen)]).toEqual(['aborted', TARGET])
})

describe('a target with a disk', () => {
  const own = { disk: 'UpToDate' } as const
  const frozenFor = (ms: number) => ({ ...TARGET, promotedAtMs: -100_000, frozenSinceMs: -1_000 - ms })

  test('aborts only when the reports of its source have called it frozen for long', () => {
    const after = (ms: number) => next(frozenFor(ms), CUT, { own, isSourceFrozen: true })
    expect([after(MAX_FROZEN_MIGRATION_MS - 1), after(MAX_FROZEN_MIGRATION_MS)]).toEqual([
      frozenFor(MAX_FROZEN_MIGRATION_MS - 1),
      'aborted',
    ])
  })

  test.each([{ writtenKib: 8 }, { hasFrozenRequests: true as const }])('counts anew if it shows I/O of its own: %o', (io) => {
    const before = { ...frozenFor(MAX_FROZEN_MIGRATION_MS), writtenKib: 4 }
    const after = (change) => next(before, CUT, { own: { ...own, writtenKib: 4, ...change }, isSourceFrozen: true })
    expect([after(io), after({})]).toMatchObject([{ frozenSinceMs: undefined }, 'aborted'])
  })

  test('aborts if its replica was suspect just before its promotion, and DRBD shows the source as Primary', () => {
    const beside = { a1: {}, b2: { peerRole: 'Primary' } } as const
    const [suspect, sound] = [true, false].map((isSuspect) => next(undefined, CONNECTED, { own: { ...own, role: 'Secondary' }, isSuspect }))
    const seenLongAgo = { ...SECONDARY, suspectAtMs: -MIN_HANDOVER_MS - 1 }
    const isAborted = (before: MigrationTarget, ends: Ends = beside) => next(before, ends, { own, isSuspect: true }) === 'aborted'
    expect(isAborted(suspect)).toBe(true)
    expect([isAborted(sound), isAborted(seenLongAgo), isAborted(suspect, CONNECTED)]).toEqual([false, false, false])
  })

  test.each<[string, Change]>([
    ['has resumed', {}],
    ['has no request in flight, as after the handover', { isSourceFrozen: true, hasFrozenRequests: false }],
    ['is silent, although DRBD still reaches it', { isSourceFrozen: true, agesMs: { b2: 11_000 } }],
  ])('counts anew if its source %s', (_, change) => {
    const after = next(frozenFor(2 * MAX_FROZEN_MIGRATION_MS), { ...CUT, b2: { peerRole: 'Primary' } }, { own, ...change })
    expect(after).toEqual({ ...TARGET, promotedAtMs: -100_000 })
  })
})

test('the migration continues without a diskless peer, or a replica that was away before it', () => {
  const earlier = { ...CONNECTED, a3: { isPeerClient: true } }
  expect(next(TARGET, { ...CONNECTED, a3: { ...AWAY, isPeerClient: true } }, { earlier })).toEqual(TARGET)
  expect([next(TARGET, CUT, { earlier: CUT }), next(TARGET, { ...CONNECTED, a3: AWAY })]).toEqual([TARGET, TARGET])
})

test('the source is never killed, nor is a Primary that was open before the agent started', () => {
  expect(next(undefined, CUT)).toBeUndefined()
})

test('the target is not killed once it has written', () => {
  expect(next(TARGET, CUT, { own: { hasWritten: true } })).toBeUndefined()
})

test('writes from before its promotion do not count', () => {
  const idle = next(undefined, CONNECTED, { own: { role: 'Secondary', hasWritten: true } })
  expect(next(idle, CUT, { own: { hasWritten: true } })).toBe('aborted')
})

test('the target is not killed once its source is Secondary, even if that report is late or the next migration has begun', () => {
  expect([next(TARGET, CUT, { agesMs: { a3: 0 } }), next({ ...TARGET, source: 'a1' }, CUT, { agesMs: { a1: 0 } })]).toEqual([
    undefined,
    undefined,
  ])
})

test('the target is not killed while its source is silent, but remains a target', () => {
  expect(next(TARGET, CUT, { agesMs: { b2: 11_000 } })).toEqual(TARGET)
})

describe('a restarted agent', () => {
  const saved = { source: 'b2', hasOldWrites: false }
  const record = { ...saved, atMs: 0 }
  const unheard = { agesMs: {}, awaited: 'b2' }

  test('finds a record of the target until the migration has ended', () => {
    const targets: readonly MigrationTarget[] = ['aborted', 'killed', SECONDARY, undefined]
    expect(nextSavedMigration(undefined, TARGET, 0)).toEqual(record)
    expect(targets.map((target) => nextSavedMigration(record, target, 0))).toEqual([record, record, undefined, undefined])
  })

  test('ignores a record that is over a minute old, which a running agent renews in time', () => {
    expect([60_000, 60_001].map((nowMs) => restoredTarget(record, nowMs))).toEqual([saved, undefined])
    expect([29_999, 30_000].map((nowMs) => nextSavedMigration(record, TARGET, nowMs)?.atMs)).toEqual([0, 30_000])
  })

  test('reads the time of the record on its own clock, and no record from another boot', () => {
    const file = fileOf({ ...NEW_VOLUME, migration: record }, 1_000)
    expect([savedIn(file, '1', 71_000).migration, savedIn(file, '2').migration]).toEqual([{ ...saved, atMs: -70_000 }, undefined])
  })

  test('waits for the first report of the source, and aborts at a later loss', () => {
    expect([next(saved, CUT, unheard), next(saved, CUT)]).toEqual([saved, 'aborted'])
  })

  test('does not wait if the VM has written here, or if DRBD shows the source as Secondary', () => {
    expect([next(saved, CUT, { ...unheard, own: { hasWritten: true } }), next(saved, { ...CUT, b2: {} }, unheard)]).toEqual([
      undefined,
      undefined,
    ])
  })
})

test('an abort lasts until the target is Secondary', () => {
  expect([next('aborted', CONNECTED, { agesMs: {} }), next('killed', CONNECTED)]).toEqual(['aborted', 'killed'])
  expect(next('killed', CUT, { own: { role: 'Secondary' } })).toEqual(SECONDARY)
})
