/** What two replicas of the stand-in that meet may conclude from what they sent each other. */
import { describe, expect, test } from 'vitest'
import { type HandshakeSide, holdsHandshake } from './state.ts'

const replica: HandshakeSide = {
  generation: { current: 'first', bitmap: '', history: [] },
  role: 'Secondary',
  disk: 'UpToDate',
  suspended: false,
  crashedPrimary: false,
  outOfSyncWrites: 0,
  records: 3,
  digest: 'of three',
  discardMyData: false,
}
/** It went on alone, in a generation of its own. */
const writer: HandshakeSide = { ...replica, role: 'Primary', generation: { current: 'second', bitmap: 'first', history: [] } }
const oneMore = { records: 4, digest: 'of four', outOfSyncWrites: 1 }

describe('a handshake', () => {
  test('stays valid for the sync source, however many records it wrote meanwhile', () => {
    expect(holdsHandshake(writer, { ...writer, ...oneMore }, replica, false)).toBe(true)
  })

  test('is invalid if a record was written that would not be copied', () => {
    const primary: HandshakeSide = { ...replica, role: 'Primary' }
    expect(holdsHandshake(primary, primary, replica, false)).toBe(true)
    expect(holdsHandshake(primary, { ...primary, ...oneMore }, { ...replica, ...oneMore }, false)).toBe(false)
    expect(holdsHandshake(primary, { ...primary, ...oneMore }, replica, false)).toBe(false)
  })

  test('is invalid for the side that is overwritten', () => {
    expect(holdsHandshake(replica, replica, writer, false)).toBe(true)
    expect(holdsHandshake(replica, { ...replica, ...oneMore }, writer, false)).toBe(false)
  })

  test('is invalid if the other side would now win', () => {
    expect(holdsHandshake(writer, { ...writer, discardMyData: true }, replica, false)).toBe(false)
  })
})
