import { expect, test } from 'vitest'
import { AWAY, type End, repairReading, volumeWith } from '../../../../test/support/repair-readings.ts'
import { lateReplicas, type Mirrors, nextMirrors } from './old-generation.ts'

/** The replicas that the diskless writer a2 has left out after these readings. The last one is not frozen. */
function leftOut(...readings: readonly Readonly<Record<string, End>>[]): readonly string[] {
  let mirrors: Mirrors | undefined
  return readings.flatMap((ends, index) => {
    const isFrozen = index < readings.length - 1 && Object.values(ends).includes(AWAY)
    const next = nextMirrors(mirrors, repairReading('a2', volumeWith(ends, { role: 'Primary', disk: 'Diskless', isFrozen })), undefined)
    mirrors = next.mirrors
    return next.leftOut
  })
}

const [both, none, onlyA1] = [
  { a1: {}, b1: {} },
  { a1: AWAY, b1: AWAY },
  { a1: {}, b1: AWAY },
]

test('a writer that has lost all replicas leaves out those that are absent when it resumes', () => {
  expect([leftOut(both, none, onlyA1), leftOut(both, none, onlyA1, both)]).toEqual([['b1'], []])
})

test('a writer that has kept a replica starts a new generation, so DRBD resyncs the other', () => {
  expect(leftOut(both, onlyA1, onlyA1)).toEqual([])
})

test('a replica that was Consistent just before its loss is left out too', () => {
  expect(leftOut(both, { a1: {}, b1: { peerDiskState: 'Consistent' } }, none, onlyA1)).toEqual(['b1'])
})

test('a live replica that the writer had not been writing to is late, until three seconds after the thaw', () => {
  const unread = new Set(['b1'])
  const late = (mirrors: Mirrors, nowMs = 0, isAlive = true) => [
    ...lateReplicas({ mirrors, unread }, volumeWith(none), () => isAlive, nowMs),
  ]
  const frozen = { peers: ['a1'], hasLostAll: true }
  const writing = volumeWith(both, { role: 'Primary', disk: 'Diskless' })
  const resumed = nextMirrors(frozen, repairReading('a2', writing, { nowMs: 1_000 }), undefined).mirrors as Mirrors
  expect([late(frozen), late(frozen, 0, false), late(resumed, 3_999), late(resumed, 4_000)]).toEqual([['b1'], [], ['b1'], []])
})
