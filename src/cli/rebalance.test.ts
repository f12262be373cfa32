import { expect, test } from 'vitest'
import { migrationsOf, rebalanceText } from './rebalance.ts'

test('only migrations that can go are given to kubectl, each to its own node', () => {
  const away = { namespace: 'shop', name: 'db', runsOn: 'a1', home: 'b1', waitsFor: '' }
  const plan = { vms: [away, { ...away, name: 'web', waitsFor: 'b1 is fenced' }] }
  expect(migrationsOf(plan)).toMatchObject({
    kind: 'List',
    items: [{ metadata: { namespace: 'shop' }, spec: { vmiName: 'db', addedNodeSelector: { 'kubernetes.io/hostname': 'b1' } } }],
  })
  expect(JSON.stringify(migrationsOf({ ...plan, hostnames: { b1: 'host-7' } }))).toContain('"kubernetes.io/hostname":"host-7"')
  expect(rebalanceText(plan)).toContain('1 of 2 can go home now')
  expect(rebalanceText({ vms: [] })).toContain('Every VM runs in the room')
})
