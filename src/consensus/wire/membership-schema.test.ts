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

describe('a received membership', () => {
  test('is returned unchanged, with its fields in their original order', () => {
    const value: unknown = JSON.parse(JSON.stringify(membership))
    expect(parseMembership(value)).toBe(value)
  })

  test('is rejected with the name of the first invalid field', () => {
    expect(() => parseMembership({ ...membership, witness: { incarnation: 'w' } })).toThrow('membership: witness.isVoting: invalid_type')
  })
})
