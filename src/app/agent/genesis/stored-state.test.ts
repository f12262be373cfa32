import { expect, test } from 'vitest'
import { mismatches, type StoredItem } from './stored-state.ts'

const found = (kind: StoredItem['kind'], clusterId: string, epoch: number) =>
  mismatches([{ kind, name: 'x', clusterId, epoch }], { clusterId: 'own', epoch: 5 }, 'ns')

test.each([
  ['genesis', 'fail', 'warn', 'kubectl -n ns delete configmap x'],
  ['Fence', 'fail', 'warn', 'kubectl delete fence x'],
  ['OperatorRequest', 'warn', 'warn', 'kubectl delete operatorrequest x'],
  ['register', 'fail', 'fail', 'empty state directory'],
  ['state directory', 'fail', 'fail', 'on x: rm -r'],
] as const)('a %s is fine if older, %s if newer, and %s if foreign', (kind, newer, foreign, next) => {
  expect([...found(kind, 'own', 4), ...found(kind, 'own', 5)]).toEqual([])
  expect(found(kind, 'own', 6)).toMatchObject([{ level: newer, reason: expect.stringContaining('later than epoch 5') }])
  expect(found(kind, 'other', 4)).toMatchObject([{ level: foreign, next: expect.stringContaining(next) }])
})
