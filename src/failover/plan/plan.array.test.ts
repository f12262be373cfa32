import { expect, test } from 'vitest'
import { inputOnArray, planOnArray } from '../../../test/support/array-plan.ts'
import type { Proofs } from '../fence/proofs.ts'
import { fencedTaint, outOfServiceTaint } from '../fence/taints.ts'
import { planFailover } from './plan.ts'

const killed = { isProved: true, proof: { kind: 'killed' } } as const

test('a proof that does not cover the kernel neither deletes the pod nor detaches its volume', () => {
  const ofEarlierVersion: Proofs['node'] = (_, scope) => (scope === 'kernel' ? { isProved: false, reason: 'an earlier version' } : killed)
  expect(planOnArray(ofEarlierVersion, false)).toEqual({ isDeleted: false, isDetached: false })
  expect(planOnArray(ofEarlierVersion, false, { pods: [] }).isDetached).toBe(false)
})

test('a live kubelet releases the volume itself, and a dead one has it detached by force', () => {
  expect(planOnArray(() => killed, true)).toEqual({ isDeleted: true, isDetached: false })
  expect(planOnArray(() => killed, false)).toEqual({ isDeleted: true, isDetached: true })
  expect(planOnArray(() => ({ isProved: true, proof: { kind: 'power' } }), true).isDetached).toBe(true)
})

test('the fence stays open until a live kubelet has released the volume', () => {
  const input = inputOnArray(() => killed, true, { pods: [], vmis: new Map() })
  const taintsOf = (name: string) => [fencedTaint(input.committed.epoch), ...(name === 'b1' ? [] : [outOfServiceTaint])]
  const nodes = new Map([...input.snapshot.nodes].map(([name, node]) => [name, { ...node, taints: taintsOf(name) }]))
  const plan = planFailover({ ...input, nowMs: 60_000, sinceMs: new Map([['settled', 0]]), snapshot: { ...input.snapshot, nodes } })
  expect([plan.stages, plan.status.phase]).toEqual([[], 'Acting'])
})
