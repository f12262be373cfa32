import { expect, test } from 'vitest'
import { exampleRecord } from '../../../../test/support/failover-examples.ts'
import { emptyFenceStatus, type FenceStatus } from '../fence/fence.ts'
import { isChanged, isUrgent } from './stored-fence.ts'

const status = { ...emptyFenceStatus, message: 'one', nodes: [{ name: 'b1', room: 'b' }], updatedAt: '2026-12-23T00:00:00Z' } as never
const changed = (change: object): boolean => isChanged(status, { ...(status as object), ...change } as never)

test('a status is unchanged if only its time or key order differs', () => {
  expect(changed({ updatedAt: 'later', nodes: [{ room: 'b', name: 'b1', proof: undefined }] })).toBe(false)
})

test('a status is changed if any nested field differs', () => {
  for (const nodes of [[], [{ name: 'b1' }], [{ name: 'b1', room: 'a' }], [{ name: 'b1', room: 'b' }, { name: 'b2' }]])
    expect(changed({ nodes }), JSON.stringify(nodes)).toBe(true)
  expect(changed({ nodes: [{ name: 'b1', room: 'b', proof: 'timed' }] })).toBe(true)
})

test.each<[string, Partial<FenceStatus>, boolean]>([
  ['a new phase', { phase: 'Finished' }, true],
  ['a new request to the operator', { operator: { waitingFor: 'b1', next: 'confirm b1', key: 'NoProof b1' } }, true],
  ['a requested start', { workloads: [exampleRecord('one', { startAsked: true })] }, true],
  ['a workload that others moved', { workloads: [exampleRecord('one', { state: 'moved' })] }, true],
  ['a VM that runs again', { workloads: [exampleRecord('one', { state: 'running' })], message: '1 of 1' }, false],
])('%s is written at once: %j, %s', (_what, change, expected) => {
  const before = { ...emptyFenceStatus, workloads: [exampleRecord('one')] }
  expect(isUrgent(before, { ...before, ...change })).toBe(expected)
})
