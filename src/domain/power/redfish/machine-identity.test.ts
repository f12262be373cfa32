import { describe, expect, it } from 'vitest'
import { isMachineOf, isSameUuid, type NodeMachine, otherOwner, unknowable } from './machine-identity.ts'

const UUID = '4c4c4544-0042-3510-8058-b9c04f4b4e31'
const SWAPPED = '44454c4c-4200-1035-8058-b9c04f4b4e31'
const OTHER = '4c4c4544-0042-3510-8058-b9c04f4b4e32'
const ZEROS = '00000000-0000-0000-0000-000000000000'
const node = (name: string, systemUuid: string, serial?: string): NodeMachine => ({ node: name, systemUuid, serial })

describe('a machine is recognised', () => {
  it('by its UUID, in either byte order and any case', () => {
    for (const uuid of [UUID, UUID.toUpperCase(), SWAPPED]) expect(isSameUuid(UUID, uuid)).toBe(true)
    expect(isSameUuid(SWAPPED, UUID)).toBe(true)
    expect(isSameUuid(UUID, OTHER)).toBe(false)
  })

  it('neither by a placeholder UUID nor by other text', () => {
    for (const none of [ZEROS, ZEROS.replaceAll('0', 'F'), '', 'Not Settable']) expect(isSameUuid(none, none)).toBe(false)
  })

  it('only by its serial number, if one is configured', () => {
    expect(isMachineOf(node('b1', ZEROS, 'CZ1'), { uuid: UUID, serial: 'CZ1' })).toBe(true)
    expect(isMachineOf(node('b1', UUID, 'CZ1'), { uuid: UUID, serial: 'CZ2' })).toBe(false)
    expect(isMachineOf(node('b1', UUID, ''), { uuid: UUID, serial: '' })).toBe(false)
  })
})

it('an invalid or duplicate UUID identifies no node', () => {
  const all = [node('a1', OTHER), node('b1', UUID), node('b2', SWAPPED), node('b3', ZEROS), node('b4', UUID, 'CZ4')]
  expect(all.map((one) => unknowable(one, all) !== undefined)).toEqual([false, true, true, true, false])
})

it('a serial number that was configured for two nodes identifies neither', () => {
  const all = [node('b1', UUID, 'CZ1'), node('b2', OTHER, 'CZ1'), node('b3', ZEROS, 'CZ3')]
  expect(all.map((one) => unknowable(one, all))).toEqual([expect.stringContaining('b2'), expect.stringContaining('b1'), undefined])
})

it('a configured serial number does not match a machine that has another node’s UUID', () => {
  const machine = { uuid: SWAPPED, serial: 'CZ1' }
  expect(otherOwner(node('b1', OTHER, 'CZ1'), machine, [node('b1', OTHER, 'CZ1'), node('b2', UUID)])).toBe('b2')
  // Where firmware gave both the same, the serial number is what tells them apart.
  expect(otherOwner(node('b1', UUID, 'CZ1'), machine, [node('b1', UUID, 'CZ1'), node('b2', UUID)])).toBeUndefined()
})
