/** a1 survives. b1 is fenced, and a2 is the diskless writer. */
import { expect, test } from 'vitest'
import { AWAY, volumeWith, WRITER } from '../../../../test/support/repair-readings.ts'
import { nextNewGeneration } from './new-generation.ts'

const STOPPED = { ...WRITER, peerRole: 'Secondary' } as const
const LOST = { ...WRITER, ...AWAY }
const HAD_WRITER = { suspects: [], written: [], memory: new Map([['a2', { primaryInEpoch: 0, lostAtMs: 0 }]]) }

function after(before, a2, { suspects = ['b1'], written = ['b1'], hung = [], memory = new Map(), ends = { b1: AWAY }, ...more } = {}) {
  const facts = { self: 'a1', memory, fenced: new Set(['b1']), suspects: new Set(suspects), reportOf: () => undefined, ...more }
  const missed = { awaitingResync: new Set(written), lackingUnshared: new Set(hung) }
  return nextNewGeneration(before, { ...facts, resource: volumeWith({ ...ends, a2 }) }, missed, 1_000)
}

test('a generation is due when the writer stops while a fenced replica is suspect, although the writer has written', () => {
  const running = after(undefined, WRITER)
  const stopped = after(running, STOPPED)
  expect([running, stopped?.isDue, after(stopped, STOPPED)?.isDue]).toEqual([undefined, true, true])
})

test('it is due after the loss of a writer that is not fenced, even if that node returns as Secondary', () => {
  const lost = after(undefined, LOST, HAD_WRITER)
  expect([lost?.isDue, after(lost, STOPPED, { ...HAD_WRITER, memory: new Map() })?.isDue]).toEqual([true, true])
})

test('it is due for a second replica, although the writer has written without the first', () => {
  expect(after(undefined, LOST, { ...HAD_WRITER, written: ['b1'], ends: { b1: AWAY, b2: AWAY } })?.isDue).toBe(true)
})

test('it is tried once for each stop of the writer', () => {
  const tried = { ...after(undefined, STOPPED), isDue: false }
  expect([after(tried, STOPPED)?.isDue, after(after(tried, WRITER), STOPPED)?.isDue]).toEqual([false, true])
})

test('it is tried again if the replica becomes suspect', () => {
  expect(after({ ...after(undefined, LOST, HAD_WRITER), isDue: false }, LOST)?.isDue).toBe(true)
})

test.each([
  ['the writer is back', WRITER, HAD_WRITER],
  ['the writer has written without a replica that is not suspect', STOPPED, { ...HAD_WRITER, written: ['b1'] }],
  ['the replica is back, and not fenced', LOST, { ...HAD_WRITER, ends: { b1: {} }, fenced: new Set() }],
])('it is no longer due if %s', (_, a2, change) => {
  expect(after(after(undefined, LOST, HAD_WRITER), a2, change)).toBeUndefined()
})

test('it stays due beside a new writer until that has written', () => {
  const opened = after(after(undefined, LOST, HAD_WRITER), WRITER, { ...HAD_WRITER, memory: new Map() })
  expect([opened?.isDue, after(opened, WRITER, { suspects: [] })]).toEqual([true, undefined])
})

test('it is due if the writer is demoted before the fenced replica is disconnected', () => {
  expect(after(undefined, STOPPED, { ...HAD_WRITER, ends: { b1: {} }, fenced: new Set(['b1', 'a2']) })?.isDue).toBe(true)
})

test('a second survivor waits until the first has taken over from every lost peer, and no longer relies on it once it is lost', () => {
  const beside = (before, a1, unlocked) => {
    const reportOf = () => unlocked.map((peer) => ({ peer, isUnlocked: true }))
    return after(before, LOST, { ...HAD_WRITER, self: 'b2', ends: { a1, b1: AWAY }, reportOf })
  }
  const takenOver = beside(undefined, {}, ['a2', 'b1'])
  expect([beside(undefined, {}, ['b1'])?.isDue, takenOver, beside(takenOver, AWAY, ['a2', 'b1'])?.isDue]).toEqual([true, undefined, true])
})

test('it is due for writes that hung at a demotion, but not for other marks', () => {
  const marked = { ...HAD_WRITER, memory: new Map(), ends: { b1: { ...AWAY, outOfSyncKib: 8 } } }
  expect([after(undefined, STOPPED, { ...marked, hung: ['b1'] })?.isDue, after(undefined, STOPPED, marked)]).toEqual([true, undefined])
})

test('none is due if the volume had no writer, or one that has stopped', () => {
  expect([after(undefined, LOST, { ...HAD_WRITER, memory: new Map() }), after(undefined, STOPPED, HAD_WRITER)]).toEqual([
    undefined,
    undefined,
  ])
})
