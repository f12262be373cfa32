import { expect, test } from 'vitest'
import { nodeId } from '../../consensus/protocol/ids.ts'
import { type NodeReturn, returnPolicy } from '../../consensus/protocol/rejoin.ts'
import { returnStep, waitingFor } from './rejoining.ts'

const waiting = (waitsFor: NodeReturn['waitsFor']) => ({ node: nodeId('b1'), waitsFor }) as NodeReturn

test.each([
  ['manual', 'an operator, because failover.rejoin is set to manual'],
  ['automatic', 'an operator, because its whole room was lost'],
] as const)('under the policy %s, the reason for waiting is the one that applies', (nodes, reason) => {
  expect(waitingFor(waiting('operator'), returnPolicy({ nodes, rooms: 'manual' }, undefined), undefined)).toBe(reason)
})

test('after a rejected un-fence, the next step is not to request it again', () => {
  expect(returnStep(waiting('operator'), false).step).toBe('unfence')
  expect(returnStep(waiting('operator'), true).step).toBe('wait')
})
