/** a1 has lost the writer on a2 while b1 was away. */
import { describe, expect, test } from 'vitest'
import { snapshotOf } from '../../../../test/support/drbd-node.ts'
import { AWAY, type End, repairReading, volumeWith, WRITER } from '../../../../test/support/repair-readings.ts'
import { nextLostMarks, nextUnsavedMarks } from './unsaved-marks.ts'

const B1 = new Set(['b1'])
const TARGET: End = { replicationState: 'SyncSource', peerDiskState: 'Inconsistent' }
const LOST_WRITER = { ...WRITER, ...AWAY }

describe('marks may be unsaved', () => {
  const unsaved = (b1: End, { isTakenOver = false, unlocked = [] as string[] } = {}) => {
    const resource = volumeWith({ b1, a2: LOST_WRITER })
    const reading = repairReading('a1', resource, { previous: volumeWith({ b1, a2: WRITER }), isTakenOver: () => isTakenOver })
    return nextUnsavedMarks({}, reading, snapshotOf(resource, ...unlocked).shown[0]).unsavedMarks
  }
  const marked = { ...AWAY, outOfSyncKib: 4 }

  test('if the writer could continue without the replica', () => {
    expect([
      unsaved(AWAY, { isTakenOver: true }),
      unsaved(marked, { unlocked: ['b1'] }),
      unsaved({ ...marked, peerDiskState: 'Outdated' }),
    ]).toEqual([B1, B1, B1])
  })

  test('but not if it was frozen or wrote nothing', () => {
    expect([unsaved(marked), unsaved(AWAY, { unlocked: ['b1'] })]).toEqual([undefined, undefined])
  })

  test('on the only source, if no third replica is complete or away without a fence', () => {
    const isOnlySource = (b2: End) => {
      const [previous, resource] = [volumeWith({ b1: AWAY, b2, a2: WRITER }), volumeWith({ b1: AWAY, b2, a2: LOST_WRITER })]
      return nextUnsavedMarks({}, repairReading('a1', resource, { previous, isTakenOver: (peer) => peer === 'b1' }), undefined).isOnlySource
    }
    expect([TARGET, {}, AWAY].map(isOnlySource)).toEqual([true, undefined, undefined])
  })

  test('for a resync target that is lost with the writer, which may become the newest', () => {
    const resource = volumeWith({ b1: { ...marked, peerDiskState: 'Inconsistent' }, a2: LOST_WRITER })
    const reading = repairReading('a1', resource, { previous: volumeWith({ b1: TARGET, a2: WRITER }) })
    expect(nextUnsavedMarks({}, reading, undefined)).toEqual({ unsavedMarks: B1, isOnlySource: undefined })
  })

  test('for such a target beside a fenced replica', () => {
    const resource = volumeWith({ b1: AWAY, b2: { ...marked, peerDiskState: 'Inconsistent' }, a2: LOST_WRITER })
    const previous = volumeWith({ b1: AWAY, b2: TARGET, a2: WRITER })
    const reading = repairReading('a1', resource, { previous, isTakenOver: (peer) => peer === 'b1' })
    expect(nextUnsavedMarks({}, reading, undefined)).toEqual({ unsavedMarks: new Set(['b1', 'b2']), isOnlySource: undefined })
  })

  test('if the writer was lost while the agent was down', () => {
    const atStart = (hadWriter: boolean) => {
      const change = { previous: undefined, isTakenOver: () => true, wasWriter: (peer: string) => hadWriter && peer === 'a2' }
      return nextUnsavedMarks({}, repairReading('a1', volumeWith({ b1: AWAY, a2: LOST_WRITER }), change), undefined).unsavedMarks
    }
    expect([atStart(true), atStart(false)]).toEqual([B1, undefined])
  })

  test('until the replica or a writer is back', () => {
    const after = (b1: End, a2: End) =>
      nextUnsavedMarks({ unsavedMarks: B1 }, repairReading('a1', volumeWith({ b1, a2 })), undefined).unsavedMarks
    expect([after(AWAY, LOST_WRITER), after({}, LOST_WRITER), after(AWAY, WRITER)]).toEqual([B1, undefined, undefined])
  })
})

describe('after a reboot has erased them', () => {
  const next = (ends: Record<string, End>, own: Parameters<typeof volumeWith>[1] = {}) =>
    nextLostMarks(B1, repairReading('a1', volumeWith(ends, own)))
  const [needsCopy, isOpen, needsNothing] = [{ lacking: ['b1'] }, { lostMarks: B1, lacking: [] }, { lacking: [] }]

  test('a replica needs a full copy when DRBD resyncs it from here, even between two readings', () => {
    expect([next({ b1: AWAY }), next({ b1: TARGET }), next({ b1: { signals: { resyncedTo: 1 } } })]).toEqual([isOpen, needsCopy, needsCopy])
  })

  test('it needs none if this replica is resynced instead, or if they meet without a resync', () => {
    expect([
      next({ b1: { replicationState: 'SyncTarget' } }, { disk: 'Inconsistent' }),
      next({ b1: { signals: { resyncedFrom: 1 } } }),
      next({ b1: {} }),
      next({ b1: {} }, { isAheadOfEvents: true }),
    ]).toEqual([needsNothing, needsNothing, needsNothing, isOpen])
  })
})
