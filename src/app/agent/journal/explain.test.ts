import { expect, test } from 'vitest'
import { linesAbout } from './explain.ts'

const at = (seconds: number, msg: string, more: object = {}) => ({ time: new Date(seconds * 1_000).toISOString(), msg, ...more })

test('a fence includes the events that led to it or name it, and none of another fence', () => {
  const lines = [
    at(0, 'a permit long before'),
    at(100, 'a2 vetoes epoch 7'),
    at(110, 'fence 6: finished', { fence: 'fence-6' }),
    at(120, 'epoch 7: fence', { epoch: 7, cause: { kind: 'fence' } }),
    at(900, 'fence 7: finished', { fence: 'fence-7' }),
    at(901, 'something else'),
  ]
  expect(linesAbout('fence-7', lines).map(({ msg }) => msg)).toEqual(['a2 vetoes epoch 7', 'epoch 7: fence', 'fence 7: finished'])
})
