import { describe, expect, test } from 'vitest'
import { nodeId } from '../protocol/ids.ts'
import { cut, Joiner } from './fragments.ts'

const from = nodeId('a1')
const LIFE = '0000000000000001'
const payload = Buffer.from(Array.from({ length: 2_500 }, (_, index) => index % 251))
const pieces = cut(7, 1, payload, 1_000)

describe('a fragmented message', () => {
  test('is complete with its last piece in any order, and has the age of its first piece', () => {
    const joiner = new Joiner()
    const [first, second, third] = pieces
    if (!first || !second || !third) throw new Error('three pieces')
    expect(joiner.add(from, LIFE, third, 10)).toBeUndefined()
    expect(joiner.add(from, LIFE, first, 20)).toBeUndefined()
    // The same on another path.
    expect(joiner.add(from, LIFE, first, 30)).toBeUndefined()
    expect(joiner.add(from, LIFE, second, 40)).toEqual({ payload, sinceMs: 10 })
  })

  test('is never completed by pieces from the sender’s next process', () => {
    const joiner = new Joiner()
    const next = '0000000000000002'
    pieces.slice(0, 2).forEach((piece) => joiner.add(from, LIFE, piece, 0))
    expect(pieces.slice(2).map((piece) => joiner.add(from, next, piece, 0))).toEqual([undefined])
  })

  test('is dropped, oldest first, if too many are incomplete', () => {
    const joiner = new Joiner()
    for (let id = 1; id <= 10; id += 1) for (const piece of cut(7, id, payload, 1_000).slice(0, 2)) joiner.add(from, LIFE, piece, 0)
    const ended = (id: number) =>
      cut(7, id, payload, 1_000)
        .slice(2)
        .map((piece) => joiner.add(from, LIFE, piece, 0) !== undefined)
    expect([ended(10), ended(1)]).toEqual([[true], [false]])
  })
})
