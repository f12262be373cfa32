import { expect, test } from 'vitest'
import { exampleInput, examplePod } from '../../../../test/support/failover-examples.ts'
import type { ProofAnswer } from '../fence/proofs.ts'
import { planFailover } from './plan.ts'

test.each<[string, boolean, ProofAnswer, string]>([
  ['is Ready, and no proof will come', true, { isProved: false, reason: 'no watchdog' }, 'waiting'],
  ['is not Ready', false, { isProved: false, reason: 'no watchdog' }, 'ready'],
  ['is Ready, but its watchdog will reset it', true, { isProved: false, reason: 'timed', readyInMs: 9_000 }, 'ready'],
  ['is Ready, but proved to have stopped', true, { isProved: true, proof: { kind: 'power' } }, 'ready'],
])('a pod without storage on a fenced node that %s', (_, isReady, answer, kind) => {
  const input = exampleInput({ snapshot: { pods: [examplePod('web-1')] } })
  const nodes = new Map([...input.snapshot.nodes].map(([name, node]) => [name, { ...node, isReady }]))
  const plan = planFailover({ ...input, snapshot: { ...input.snapshot, nodes }, proofs: { node: () => answer, workload: () => answer } })
  expect(plan.verdicts).toMatchObject([{ kind }])
})
