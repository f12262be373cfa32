import { expect, test } from 'vitest'
import type { VmEvent } from '../vm/vm.ts'
import { standstills } from './standstill.ts'

const write = (vm: string, atMs: number, instance = 'one'): VmEvent => ({ type: 'acknowledged', atMs, vm, instance, node: 'a1', number: 1 })

test('a standstill is the longest time without a write from any copy, including the start and the end', () => {
  const events = [write('vm', 90), write('vm', 110), write('vm', 150, 'two'), write('early', 160), write('late', 190), write('other', 120)]
  expect(standstills(events, { vms: ['vm', 'early', 'late', 'never'], fromMs: 100, toMs: 200 })).toEqual([
    { vm: 'vm', ms: 50, fromMs: 150 },
    { vm: 'early', ms: 60, fromMs: 100 },
    { vm: 'late', ms: 90, fromMs: 100 },
    { vm: 'never', ms: 100, fromMs: 100 },
  ])
})
