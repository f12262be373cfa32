import { expect, test } from 'vitest'
import { migrationsOf, rebalanceText } from './rebalance.ts'

test('kubectl gets a migration for each VM that can go, which selects its home room', () => {
  const away = { namespace: 'shop', name: 'db', runsOn: 'a1', home: 'room-b', waitsFor: '' }
  const plan = { roomLabel: 'example.com/room', vms: [away, { ...away, name: 'web', waitsFor: 'b1 is fenced' }] }
  expect(migrationsOf(plan)).toMatchObject({
    kind: 'List',
    items: [{ metadata: { namespace: 'shop' }, spec: { vmiName: 'db', addedNodeSelector: { 'example.com/room': 'room-b' } } }],
  })
  expect(rebalanceText(plan)).toContain('1 of 2 can go home now')
  expect(rebalanceText({ ...plan, vms: [] })).toContain('Every VM runs in its home room')
})
