/** Without freeze mode, what was acknowledged after the rooms were parted may be lost; nothing else may. */
import { expect, test } from 'vitest'
import type { Finding } from '../../stand-ins/observer/judge.ts'
import type { VmEvent } from '../../stand-ins/vm/vm.ts'
import { isAfterParting } from './lost-writes.ts'

const PARTED = 1000
const acknowledged = (number: number, atMs: number): VmEvent => ({
  type: 'acknowledged',
  atMs,
  vm: 'one',
  instance: 'i',
  node: 'b1',
  number,
})
const events = [acknowledged(1, 900), acknowledged(2, 999), acknowledged(3, 1001)]
const missing = (acknowledgedAtMs: number): Finding => ({
  type: 'acknowledgedRecordMissing',
  vm: 'one',
  instance: 'i',
  number: 1,
  acknowledgedAtMs,
  survivor: 'a1',
})
const stale = (foundNumber: number): Finding => ({
  type: 'staleStart',
  vm: 'one',
  instance: 'j',
  node: 'a1',
  atMs: 5000,
  foundNumber,
  acknowledgedNumber: 3,
})

test('only a record that was acknowledged after the cut may be missing', () => {
  expect(isAfterParting(missing(1000), events, PARTED)).toBe(true)
  expect(isAfterParting(missing(999), events, PARTED)).toBe(false)
})

test('a restarted VM may lack only records from after the cut', () => {
  expect(isAfterParting(stale(2), events, PARTED)).toBe(true)
  expect(isAfterParting(stale(1), events, PARTED)).toBe(false)
})

test('two writers are never excused', () => {
  const first = { instance: 'i', node: 'b1', lastAcknowledgedAtMs: 3000, number: 9 }
  const second = { instance: 'j', node: 'a1', firstAcknowledgedAtMs: 2000 }
  expect(isAfterParting({ type: 'twoWriters', vm: 'one', first, second }, events, PARTED)).toBe(false)
})
