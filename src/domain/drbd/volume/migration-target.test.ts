import { expect, test } from 'vitest'
import { AWAY, type End, volumeWith, WRITER } from '../../../../test/support/repair-readings.ts'
import { NO_STATEMENTS } from '../site/reports.ts'
import { remember, type ReplicaMemory } from './memory.ts'
import { type MigrationTarget, nextMigrationTarget } from './migration-target.ts'

type Ends = Readonly<Record<string, End>>

const CONNECTED: Ends = { a1: {}, b1: {} }
const CUT: Ends = { a1: {}, b1: AWAY }

const read = (memory: ReplicaMemory, ends: Ends): ReplicaMemory =>
  remember(memory, { resource: volumeWith(ends), readAtMs: 0, mayTrust: true, ...NO_STATEMENTS })

function next(before: MigrationTarget, ends: Ends, { reported = ['b2'], earlier = CONNECTED, isPrimary = true } = {}): MigrationTarget {
  const memory = read(read(new Map(), CONNECTED), earlier)
  const resource = volumeWith(ends, { role: isPrimary ? 'Primary' : 'Secondary', disk: 'Diskless' })
  return nextMigrationTarget(before, { resource, memory, reportedPrimaries: () => reported })
}

test('a node that becomes Primary beside another Primary is the target of a migration', () => {
  const shownByDrbd = next('secondary', { ...CONNECTED, b2: WRITER }, { reported: [] })
  expect([next('secondary', CONNECTED), shownByDrbd]).toEqual(['target', 'target'])
  expect(next('secondary', CONNECTED, { reported: [] })).toBeUndefined()
})

test('the migration is aborted if its target loses a replica', () => {
  expect([next('target', CUT), next('secondary', CUT)]).toEqual(['aborted', 'aborted'])
})

test('the migration continues without a diskless peer, or a replica that was away before it', () => {
  const withTieBreaker = { ...CONNECTED, a3: { isPeerClient: true } }
  expect(next('target', { ...CONNECTED, a3: { ...AWAY, isPeerClient: true } }, { earlier: withTieBreaker })).toBe('target')
  expect([next('target', CUT, { earlier: CUT }), next('target', { ...CONNECTED, a3: AWAY })]).toEqual(['target', 'target'])
})

test('the source is never killed, nor is a Primary that was open before the agent started', () => {
  expect(next(undefined, CUT)).toBeUndefined()
})

test('the target is not killed once the source is Secondary, even if its report is late', () => {
  expect([next('target', CUT, { reported: [] }), next('target', CUT, { reported: ['a1'] })]).toEqual([undefined, undefined])
})

test('an abort lasts until the target is Secondary', () => {
  expect([next('aborted', CONNECTED, { reported: [] }), next('killed', CONNECTED)]).toEqual(['aborted', 'killed'])
  expect(next('killed', CUT, { isPrimary: false })).toBe('secondary')
})
