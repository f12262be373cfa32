import { expect, test } from 'vitest'
import { volumeWith } from '../../../../test/support/repair-readings.ts'
import { drbdFixture } from '../../../../test/support/survivor-views.ts'
import { parseStatus } from '../adapter/status.ts'
import type { Resource } from '../model.ts'
import { nextHeldWrite, type HeldWrite } from './hanging-writes.ts'

/** One reading a second. */
const hangs = (...sent: readonly (number | undefined)[]) =>
  sent.reduce<HeldWrite | undefined>(
    (before, heldAtKib, second) => nextHeldWrite(before, volumeWith({}, heldAtKib === undefined ? {} : { heldAtKib }), 1_000 * second),
    undefined,
  )?.isHanging === true

test('a write hangs if DRBD holds it while nothing else is sent', () => {
  expect([hangs(8, 8, 8), hangs(8, 8), hangs(8, 12, 16), hangs(8, 8, 8, undefined)]).toEqual([true, false, false, false])
})

test('the recorded write hangs, although no request is pending at a peer', () => {
  const text = drbdFixture('hanging-write.a2.status')
  const [writer] = parseStatus(text) as [Resource]
  expect(text.match(/"pending":\d+/g)).toEqual(['"pending":0', '"pending":0'])
  expect(nextHeldWrite(nextHeldWrite(undefined, writer, 0), writer, 2_000)?.isHanging).toBe(true)
})

test('a writer with a disk has no such write', () => {
  const text = drbdFixture('hanging-write.a2.status').replace('"disk-state":"Diskless"', '"disk-state":"UpToDate"')
  expect(parseStatus(text)[0]?.heldAtKib).toBeUndefined()
})
