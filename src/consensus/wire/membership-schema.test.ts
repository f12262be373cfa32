import { describe, expect, test } from 'vitest'
import { clusterId, incarnation, nodeId, room } from '../protocol/ids.ts'
import { genesis } from '../protocol/membership.ts'
import { parseMembership } from './membership-schema.ts'

const member = {
  node: nodeId('b1'),
  room: room('B'),
  incarnation: incarnation('b1-1'),
  addresses: [{ path: 'node', host: '10.0.0.1', port: 7000 }],
}
const membership = genesis(clusterId('cluster'), [member], room('B'), 'w-1')

describe('a membership from outside', () => {
  test('is taken as it is and not as a copy in another order', () => {
    const value: unknown = JSON.parse(JSON.stringify(membership))
    expect(parseMembership(value)).toBe(value)
  })

  test('names the first wrong field', () => {
    expect(() => parseMembership({ ...membership, witness: { incarnation: 'w' } })).toThrow('membership: witness.isVoting: invalid_type')
  })
})
