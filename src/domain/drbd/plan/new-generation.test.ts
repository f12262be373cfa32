/** a1 survives. b1 is fenced, and a2 is the diskless writer. */
import { expect, test } from 'vitest'
import { AWAY, volumeWith, WRITER } from '../../../../test/support/repair-readings.ts'
import { nextNewGeneration } from './new-generation.ts'

const STOPPED = { ...WRITER, peerRole: 'Secondary' } as const

function after(before, a2, { suspects = ['b1'], b1 = AWAY } = {}) {
  const facts = { self: 'a1', memory: new Map(), fenced: new Set(['b1']), suspects: new Set(suspects), reportOf: () => undefined }
  return nextNewGeneration(before, { ...facts, resource: volumeWith({ b1, a2 }) }, true, 1_000)
}

test('a generation is due when the writer stops while a fenced replica is suspect, although the writer has written', () => {
  const running = after(undefined, WRITER)
  const stopped = after(running, STOPPED)
  expect([running, stopped, after(stopped, STOPPED)].map(({ isDue }) => isDue)).toEqual([false, true, true])
})

test('it is tried once for each stop of the writer', () => {
  const tried = { ...after(undefined, STOPPED), isDue: false }
  expect([after(tried, STOPPED).isDue, after(after(tried, WRITER), STOPPED).isDue]).toEqual([false, true])
})

test('it is no longer due once the writer is back', () => {
  expect(after(after(undefined, { ...WRITER, ...AWAY }), WRITER).isDue).toBe(false)
})

test.each([
  ['is not suspect', { suspects: [] }],
  ['is connected', { b1: {} }],
])('none is due if the fenced replica %s', (_, change) => {
  expect(after(undefined, STOPPED, change).isDue).toBe(false)
})
