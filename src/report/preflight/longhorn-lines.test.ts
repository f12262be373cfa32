import { expect, it } from 'vitest'
import { judged } from '../conditions/report.ts'
import { type LonghornSettings, longhornLines } from './longhorn-lines.ts'

const good: LonghornSettings = {
  settings: { 'replica-zone-soft-anti-affinity': 'false', 'auto-salvage': 'false' },
  nodesByVolume: new Map([['pvc-1', ['a1', 'b1']]]),
  careless: [],
  shared: [],
  attachedTwice: new Map(),
}
const rooms = new Map([
  ['a1', 'a'],
  ['a2', 'a'],
  ['b1', 'b'],
])
const outcomes = (longhorn: LonghornSettings | undefined) => judged(longhornLines, { longhorn, rooms }).map(({ outcome }) => outcome)

it('Longhorn as it is installed is warned of, and what loses data fails', () => {
  expect(outcomes(undefined)).toEqual(['pass', 'pass', 'pass', 'pass'])
  expect(outcomes(good)).toEqual(['pass', 'pass', 'pass', 'pass'])
  expect(outcomes({ ...good, settings: {} })).toEqual(['warn', 'pass', 'pass', 'pass'])
  expect(outcomes({ ...good, settings: { ...good.settings, 'rwx-volume-fast-failover': 'true' } })).toEqual([
    'fail',
    'pass',
    'pass',
    'pass',
  ])
  expect(outcomes({ ...good, settings: { ...good.settings, 'auto-salvage': '{"v1":"true","v2":"false"}' } })[0]).toBe('warn')
  expect(outcomes({ ...good, attachedTwice: new Map([['pvc-1', ['a1', 'b1']]]) })).toEqual(['pass', 'pass', 'pass', 'warn'])
  expect(outcomes({ ...good, shared: ['pvc-1'] })).toEqual(['pass', 'pass', 'warn', 'pass'])
  expect(outcomes({ ...good, careless: ['pvc-1'] })).toEqual(['warn', 'pass', 'pass', 'pass'])
  // No node takes the second one, or it has failed.
  for (const nodes of [['a1', 'a2'], ['a1', ''], ['']])
    expect(outcomes({ ...good, nodesByVolume: new Map([['pvc-1', nodes]]) })).toEqual(['pass', 'fail', 'pass', 'pass'])
})
