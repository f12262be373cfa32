/** Upgrades from 0.3.0, and rollbacks to it. This node is b1. */
import { expect, test } from 'vitest'
import { fileOf, rebooted, restarted, savedIn } from '../../../../test/support/drbd-node.ts'
import { remembered } from '../../../../test/support/survivor-views.ts'
import { accusedInFull } from './accusations.ts'
import { NEW_VOLUME, type SavedVolume } from './saved-volume.ts'
import { repairAsJson } from './state-file-repair.ts'

interface File {
  readonly ends: Record<string, Record<string, object>>
  readonly repair?: object
}

const known: SavedVolume = { ...NEW_VOLUME, memory: remembered(['a1']) }
const summary = ({ suspicion, accused, awaitingResync }: SavedVolume) => [
  suspicion?.kind,
  [...(accused?.keys() ?? [])],
  [...(awaitingResync ?? [])],
]
const endsOf = (saved: SavedVolume) => (fileOf(saved) as File).ends['pvc-1']

test.each([
  [{ gap: 'here' }, ['full', [], []]],
  [{ gap: 'hidden' }, ['full', [], []]],
  [{ gap: 'peer' }, [undefined, ['a1'], []]],
  [{ gap: 'expected' }, [undefined, [], ['a1']]],
  [{ hasDiverged: true }, ['full', ['a1'], []]],
])('%j of 0.3.0 is held against the right replica', (fields, expected) => {
  const file = { ...(fileOf(known) as File), repair: undefined, ends: { 'pvc-1': { a1: { ...endsOf(known)?.['a1'], ...fields } } } }
  expect(summary(savedIn(file))).toEqual(expected)
})

test('0.3.0 distrusts a suspect replica, and overwrites it only from one that is not suspect', () => {
  const suspect = (rollbackSource: string) => endsOf({ ...known, suspicion: { kind: 'marks', signal: 1, sinceMs: 0 }, rollbackSource })
  expect(suspect('a1')).toMatchObject({ a1: { gap: 'hidden' } })
  expect(suspect('b1')).toEqual({ a1: endsOf(known)?.['a1'], b1: expect.objectContaining({ gap: 'hidden' }) as object })
})

test('0.3.0 does not offer a suspect replica as a source', () => {
  const accusing = { ...known, accused: accusedInFull(undefined, ['a1'], 0) }
  expect(endsOf(accusing)).toMatchObject({ a1: { gap: 'peer' } })
  expect(endsOf({ ...accusing, suspicion: { kind: 'full' }, rollbackSource: 'b1' })?.['a1']).not.toHaveProperty('gap')
})

test('a new process does not rely on marks, and a new boot not on a copy', () => {
  const marks: SavedVolume = { ...known, suspicion: { kind: 'marks', signal: 1, sinceMs: 0 }, rollbackSource: 'b1' }
  const copying: SavedVolume = { ...marks, suspicion: { kind: 'copying', signal: 1, sinceMs: 0 } }
  expect([restarted(marks), restarted(copying), rebooted(copying)].map(({ suspicion }) => suspicion?.kind)).toEqual([
    'full',
    'copying',
    'full',
  ])
  expect([...(restarted(marks).memory?.keys() ?? [])]).toEqual(['a1'])
})

test('unsaved marks are lost in a reboot, and stay so after a restart or a second reboot', () => {
  const peers = new Set(['a1'])
  const unsaved = { ...known, unsavedMarks: peers }
  const lost = rebooted(unsaved)
  expect([restarted(unsaved), lost, restarted(lost), rebooted(lost)].map((one) => [one.unsavedMarks, one.lostMarks])).toEqual([
    [peers, undefined],
    [undefined, peers],
    [undefined, peers],
    [undefined, peers],
  ])
})

test('the only source of a replica accuses it as soon as a reboot has erased the marks', () => {
  const unsaved: SavedVolume = { ...known, unsavedMarks: new Set(['a1']), isOnlySource: true }
  const { accused, lostMarks } = rebooted(restarted(unsaved))
  expect([restarted(unsaved).accused, accused?.get('a1')?.need, lostMarks]).toEqual([undefined, 'full', undefined])
})

test('the state directory that keeps a suspicion is remembered after a reboot', () => {
  const keepers = new Map([['a1', 'first']])
  expect(rebooted({ ...known, keepers }).keepers).toEqual(keepers)
})

test('the file names the awaited resyncs, and holds no empty list', () => {
  expect(JSON.stringify(repairAsJson({ ...known, suspicion: { kind: 'full' } }))).not.toContain('[]')
  expect(JSON.stringify(repairAsJson({ ...known, awaitingResync: new Set(['a1']) }))).toContain('["a1"]')
})

test('a diskless peer is still known as diskless after a restart', () => {
  expect(savedIn(fileOf({ ...NEW_VOLUME, memory: remembered(['a2'], { isClient: true }) })).memory?.get('a2')?.isClient).toBe(true)
})

test('changed options and a promotion are remembered after a hand-over to or from the host agent, but not after a reboot', () => {
  const options = { unread: new Set(['a1']), paused: new Set(['a1']), prefersRemote: true, isPromoteOff: true, isTaken: true } as const
  const file = fileOf({ ...known, ...options }) as File
  expect([savedIn(file, '1-host'), savedIn({ ...file, bootId: '1-host' })]).toMatchObject([options, options])
  expect(Object.entries(savedIn(file, '2-host')).filter(([key]) => key in options)).toEqual([])
})
