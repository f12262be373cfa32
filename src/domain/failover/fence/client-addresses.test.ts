import { expect, it } from 'vitest'
import { addressesOf, areOverlapping, type KnownClients, noteClients } from './client-addresses.ts'

const DRIVER = 'rbd.csi.example.com'
const knownOf = (...clients: readonly (readonly [node: string, ...cidrs: string[]])[]): KnownClients => {
  const known: KnownClients = new Map()
  noteClients(
    known,
    clients.map(([node, ...cidrs]) => ({ driver: DRIVER, node, cidrs })),
  )
  return known
}

it.each([
  ['192.0.2.7/32', '192.0.2.7/32', true],
  ['192.0.2.7/32', '192.0.2.8/32', false],
  ['192.0.2.7', '192.0.2.0/24', true],
  ['192.0.3.7/32', '192.0.2.0/24', false],
  ['2001:db8::7/128', '2001:db8:0:0:0:0:0:7/128', true],
  ['2001:db8::7/128', '2001:db8::/64', true],
  ['2001:db8::7/128', '2001:db8:0:1::/64', false],
  ['::/0', '0.0.0.0/0', false],
  // Nobody knows what the storage makes of it.
  ['192.0.2.7:0/32', '198.51.100.1/32', true],
  ['192.0.2.300/32', '198.51.100.1/32', true],
])('%s and %s have an address in common: %s', (one, other, isSo) => {
  expect(areOverlapping(one, other)).toBe(isSo)
  expect(areOverlapping(other, one)).toBe(isSo)
})

it('the addresses come from the driver, and are remembered after its objects are gone', () => {
  const known = knownOf(['b1', '192.0.2.1/32'], ['b1', '198.51.100.1/32'], ['b2'])
  noteClients(known, [])
  expect(addressesOf(known, DRIVER, 'b1')).toEqual({ isNamed: true, cidrs: ['192.0.2.1/32', '198.51.100.1/32'] })
  expect(addressesOf(known, DRIVER, 'b2')).toMatchObject({ isNamed: false, reason: `${DRIVER} has reported no address for b2` })
  expect(addressesOf(known, 'other', 'b1').isNamed).toBe(false)
  noteClients(known, [{ driver: DRIVER, node: 'b1', cidrs: ['192.0.2.9/32'] }])
  expect(addressesOf(known, DRIVER, 'b1')).toMatchObject({ cidrs: ['192.0.2.9/32'] })
})

it('an invalid address, or one that a survivor shares, is not fenced', () => {
  expect(addressesOf(knownOf(['a1', '192.0.2.0/24'], ['b1', '192.0.2.1/32']), DRIVER, 'b1')).toMatchObject({
    reason: `${DRIVER} reports the same address for b1 and a1`,
  })
  expect(addressesOf(knownOf(['b1', '192.0.2.1:0/32']), DRIVER, 'b1')).toMatchObject({
    reason: expect.stringContaining('not an address') as string,
  })
})
