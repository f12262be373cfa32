import { describe, expect, test } from 'vitest'
import { AWAY, type End, volumeWith, WRITER } from '../../../../test/support/repair-readings.ts'
import { storageEntry } from '../../../../test/support/storage-entry.ts'
import { commandLine } from '../commands.ts'
import type { Resource } from '../model.ts'
import { planPause } from './pauses.ts'
import type { RepairView } from './repair.ts'

function lineOf(
  resource: Resource,
  state: Parameters<typeof planPause>[1],
  change: Partial<RepairView>,
  returning: readonly string[] = [],
) {
  const view = { resource, paused: new Set(), suspects: new Map(), currentReplicas: () => new Set(['a1']), ...change } as RepairView
  const step = planPause(view, state, returning)
  return step && commandLine(step.command).join(' ')
}

describe('the suspect b1, beside the current a1 and the unproven b2', () => {
  const pause = (state: 'marks' | 'full' | 'copying', a1: End, b2: End, change: Partial<RepairView> = {}) => {
    const resource = volumeWith({ a1, b2, a2: WRITER }, { disk: state === 'copying' ? 'Inconsistent' : 'UpToDate' })
    return lineOf(resource, state, change)
  }
  const PAUSED = { resyncSuspended: 'user,dependency' }
  const paused = new Set(['b2'])

  test('b1 pauses resyncs once with each replica that is not shown to be current', () => {
    expect(pause('full', {}, {})).toBe('pause-sync pvc-1 3 0')
    expect([pause('full', {}, PAUSED, { paused }), pause('marks', {}, {})]).toEqual([undefined, undefined])
  })

  test('b1 keeps the pause while the copy runs, even without reports, and ends it although the disk stays Inconsistent', () => {
    const during = (a1: End) =>
      pause('copying', a1, { ...PAUSED, replicationState: 'PausedSyncT' }, { paused, currentReplicas: () => new Set() })
    expect([during({ replicationState: 'SyncTarget' }), during({})]).toEqual([undefined, 'resume-sync pvc-1 3 0'])
  })

  test('b1 keeps the pause if a reading shows the copy before its signal does', () => {
    const begun = volumeWith({ a1: { replicationState: 'SyncTarget' }, b2: PAUSED, a2: WRITER }, { disk: 'Inconsistent' })
    expect(lineOf(begun, 'full', { paused })).toBeUndefined()
  })

  test('b1 turns to a current b2 if its source has become suspect and has paused the copy', () => {
    const a1: End = { replicationState: 'PausedSyncT', resyncSuspended: 'user,peer' }
    const stopped = volumeWith({ a1, b2: { ...PAUSED, replicationState: 'PausedSyncT' }, a2: WRITER }, { disk: 'Inconsistent' })
    const change = { paused, currentReplicas: () => new Set(['b2']) }
    const suspects = new Map([['a1', 'full' as const]])
    expect(lineOf(stopped, 'full', { ...change, suspects })).toBe('resume-sync pvc-1 3 0')
    expect(lineOf(stopped, 'full', change)).toBeUndefined()
    expect(lineOf(stopped, 'full', { paused, suspects, currentReplicas: () => new Set() })).toBeUndefined()
  })

  test('b1 resumes a resync to b2 that copies nothing, if b2 reaches a1, needs nothing from it, and is not suspect', () => {
    const after = ({ outOfSyncKib = 0, source = 'b1', leftKib = 0, isConnected = true, suspects = new Map() }) => {
      const b2: End = { ...PAUSED, replicationState: 'PausedSyncS', peerDiskState: 'Inconsistent', outOfSyncKib }
      const ends = ['a1', 'b1'].map((peer) => storageEntry(peer, { isConnected, ...(peer === source && { resync: { leftKib } }) }))
      return pause('full', {}, b2, { paused, self: 'b1', suspects, reportOf: () => ends })
    }
    const others = [{ outOfSyncKib: 4 }, { leftKib: 4 }, { source: 'a1' }, { isConnected: false }, { suspects: new Map([['b2', 'full']]) }]
    expect([after({}), ...others.map(after)]).toEqual(['resume-sync pvc-1 3 0', ...others.map(() => undefined)])
  })

  test("b1 resumes after the copy or when it has no other source, but does not end an operator's pause", () => {
    expect([pause('marks', {}, PAUSED, { paused }), pause('full', AWAY, PAUSED, { paused })]).toEqual(
      Array(2).fill('resume-sync pvc-1 3 0'),
    )
    expect(pause('marks', {}, PAUSED)).toBeUndefined()
  })
})

describe('a1, the source of b1 and b2', () => {
  const running = (outOfSyncKib: number): End => ({ replicationState: 'SyncSource', peerDiskState: 'Inconsistent', outOfSyncKib })
  const waiting = (kib: number, resyncSuspended = 'user'): End => ({ ...running(kib), replicationState: 'PausedSyncS', resyncSuspended })
  const pause = (b1: End, b2: End, paused: readonly string[] = [], returning: readonly string[] = []) =>
    lineOf(volumeWith({ b1, b2, a2: WRITER }), undefined, { paused: new Set(paused) }, returning)
  const [PAUSE_B1, PAUSE_B2, RESUME_B2] = ['pause-sync pvc-1 1 0', 'pause-sync pvc-1 3 0', 'resume-sync pvc-1 3 0']

  test('pauses the longer of two resyncs, and never a single one', () => {
    expect([pause(running(8), running(4)), pause(running(4), running(8)), pause(running(4), {})]).toEqual([PAUSE_B1, PAUSE_B2, undefined])
    expect([pause(running(4), waiting(8), ['b2']), pause(waiting(4), running(4), ['b1'])]).toEqual([undefined, undefined])
  })

  test('pauses one before it resumes the other', () => {
    expect([pause(running(8), waiting(4), ['b2']), pause(waiting(8), waiting(4), ['b1', 'b2'])]).toEqual([PAUSE_B1, RESUME_B2])
  })

  test.each<[string, End]>([
    ['has ended', {}],
    ['has lost its connection', AWAY],
    ['was paused by an operator', waiting(4)],
  ])('resumes the second once the first %s', (_, b1) => {
    expect(pause(b1, waiting(8), ['b2'])).toBe(RESUME_B2)
  })

  test('runs the second while the target of the first has paused that one', () => {
    const steps = [pause(waiting(4, 'peer'), waiting(8), ['b2']), pause(waiting(4, 'user,peer'), waiting(8), ['b1', 'b2'])]
    expect(steps).toEqual([PAUSE_B1, RESUME_B2])
  })

  test('never prefers a target that still waits for its bitmap, and ignores a dependency of its own disk', () => {
    expect(pause({ replicationState: 'WFBitMapS', outOfSyncKib: 4 }, running(8))).toBe(PAUSE_B1)
    expect(pause(waiting(4, 'dependency'), waiting(8, 'dependency'))).toBe(PAUSE_B2)
  })

  test('pauses the second of two returning replicas before it connects', () => {
    const both = ['b1', 'b2']
    expect([pause(AWAY, AWAY, [], both), pause(running(8), AWAY, [], both)]).toEqual([PAUSE_B2, PAUSE_B2])
    expect([pause(AWAY, AWAY, [], ['b2']), pause(AWAY, AWAY)]).toEqual([undefined, undefined])
    expect(pause(AWAY, AWAY, [], ['b2', 'b1'])).toBe(PAUSE_B1)
  })

  test.each<[string, End]>([
    ['exchanges its bitmap', { replicationState: 'WFBitMapS', resyncSuspended: 'user' }],
    ['waits for this source', waiting(8)],
    ['has begun to resync from the other replica', waiting(8, 'user,peer')],
  ])('does not keep a target that %s paused for a replica that is still away', (_, b2) => {
    const steps = [pause(AWAY, b2, ['b2'], ['b1', 'b2']), pause({ ...AWAY, resyncSuspended: 'user' }, b2, ['b1', 'b2'], ['b1', 'b2'])]
    expect(steps).toEqual([PAUSE_B1, RESUME_B2])
  })
})
