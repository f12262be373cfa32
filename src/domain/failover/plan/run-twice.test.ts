/** Somebody deleted a Node whose proof was awaited: Kubernetes removed the pod, and KubeVirt started the machine elsewhere. */
import { expect, test } from 'vitest'
import { exampleInput, exampleRecord, exampleVmi } from '../../../../test/support/failover-examples.ts'
import type { ProofAnswer } from '../fence/proofs.ts'
import { planFailover } from './plan.ts'
import { mayRunTwice } from './run-twice.ts'

const never: ProofAnswer = { isProved: false, reason: 'no watchdog' }

function statusAfter(node: ProofAnswer, workload: ProofAnswer = never) {
  const input = exampleInput({ vms: ['one'], proofs: { node: () => node, workload: () => workload } })
  const elsewhere = exampleVmi('one', { uid: 'another', nodeName: 'a1' })
  const recorded = { ...input.snapshot.recorded, workloads: [exampleRecord('one', { state: 'waiting', proof: '' })] }
  return planFailover({ ...input, snapshot: { ...input.snapshot, pods: [], vmis: new Map([['apps/one', elsewhere]]), recorded } }).status
}

test('a VM that another controller started without a proof calls an operator at once', () => {
  const status = statusAfter(never)
  expect(status.workloads).toMatchObject([{ state: 'moved', newNode: 'a1', reason: expect.stringContaining('may run twice') }])
  expect(status).toMatchObject({
    phase: 'NeedsOperator',
    counts: { running: 1 },
    operator: { next: 'check immediately whether b1 is off; then: roomfence confirm-dead --node b1 --by NAME' },
  })
})

test('no operator is called if its storage is frozen, its node has stopped, or a proof is due', () => {
  const cut: ProofAnswer = { isProved: true, proof: { kind: 'storage' } }
  for (const status of [statusAfter(never, cut), statusAfter({ isProved: true, proof: { kind: 'killed' } })])
    expect(status).toMatchObject({ operator: { next: '' }, workloads: [{ state: 'running', newNode: 'a1' }] })
  expect(statusAfter({ ...never, readyInMs: 9_000 })).toMatchObject({ operator: { next: '' }, workloads: [{ state: 'moved' }] })
})

test('a VM cannot run twice if its proof was recorded, or its node is not in the fence', () => {
  const input = exampleInput({ vms: ['one'], proofs: { node: () => never, workload: () => never } })
  const records = [{ proof: '' }, { proof: 'storage' }, { proof: '', node: 'c1' }] as const
  expect(records.map((change) => mayRunTwice(input, exampleRecord('one', change)))).toEqual([true, false, false])
})
