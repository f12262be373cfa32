/** This node is b1. a1 is fenced and has missed writes, b2 is the third replica, and a2 is the diskless writer. */
import { expect, test } from 'vitest'
import { AWAY, volumeWith, WRITER } from '../../../../test/support/repair-readings.ts'
import { isKeptGeneration, planGenerationCheck } from './kept-generation.ts'

const OUT = { ...AWAY, connectionState: 'StandAlone', outOfSyncKib: 8 }

function commandFor({ ends = { a1: OUT, b2: {} }, own = {}, saved = {}, checked = [], isFenced = true } = {}) {
  const resource = volumeWith({ ...ends, a2: WRITER }, own)
  return planGenerationCheck(resource, { awaitingResync: new Set(['a1']), ...saved }, new Set(checked), () => isFenced)?.command
}

test('the agent reads the UUIDs for a fenced replica that has missed writes', () => {
  expect(commandFor()).toMatchObject({ kind: 'get-gi', peer: 'a1', volume: 0 })
})

test.each([
  ['there is no third replica', { ends: { a1: OUT } }],
  ['the replica may connect at any time', { ends: { a1: { ...OUT, connectionState: 'Connecting' }, b2: {} } }],
  ['the replica has no marks', { ends: { a1: { ...OUT, outOfSyncKib: 0 }, b2: {} } }],
  ['the replica is not fenced', { isFenced: false }],
  ['only another replica has missed writes', { saved: { awaitingResync: new Set(['b2']) } }],
  ['the replica is already accused', { saved: { accused: new Map([['a1', { need: 'full' }]]) } }],
  ['it has already read them', { checked: ['a1'] }],
  ['its own replica is suspect', { saved: { suspicion: { kind: 'full' } } }],
  ['its own disk is Inconsistent', { own: { disk: 'Inconsistent' } }],
])('it does not if %s', (_, change) => {
  expect(commandFor(change)).toBeUndefined()
})

test('only a bitmap UUID of zero shows a kept generation', () => {
  const outputs = [
    '3EA381BE3A0380BA:0000000000000000:C4D98F693424E4D6:A788346FD8B5384A',
    '99C2E7C09E0A147C:3D0FD007C1D9E7B2:0000000000000000:0000000000000000',
    'pvc-1: No such resource',
  ]
  expect(outputs.map(isKeptGeneration)).toEqual([true, false, false])
})
