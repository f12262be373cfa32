import { expect, test } from 'vitest'
import { exampleInput, examplePod, exampleVolumes } from '../../../../test/support/failover-examples.ts'
import type { DataGate } from '../fence/proofs.ts'
import { planFailover } from './plan.ts'

test('the Fence says which pod of its StatefulSet a deleted pod waits for, until that one is gone too', () => {
  const owner = { kind: 'StatefulSet', name: 'queue', uid: 'queue' }
  const names = ['queue-1', 'queue-2', 'queue-10']
  const pods = names.map((name) => examplePod(name, { owner, volumes: [{ kind: 'claim', claim: name, isReadOnly: false }] } as never))
  const dataGate: DataGate = (volumes) =>
    volumes.some(({ handle }) => handle.endsWith('queue-2')) ? { isOpen: false, reason: 'no current replica' } : { isOpen: true }
  const input = exampleInput({ snapshot: { pods, volumes: exampleVolumes(...names) }, dataGate })
  const first = planFailover(input).status
  const held = planFailover({ ...input, snapshot: { ...input.snapshot, pods: pods.slice(1, 2), recorded: first } }).status
  expect(Object.fromEntries(held.workloads.map(({ name, reason }) => [name, reason]))).toEqual({
    'queue-1': '',
    'queue-2': 'no current replica',
    'queue-10': expect.stringMatching(/replaces \S+\/queue-2 first/),
  })
  const released = planFailover({ ...input, snapshot: { ...input.snapshot, pods: [], recorded: held } }).status
  expect(released.workloads.map(({ reason }) => reason)).toEqual(['', '', ''])
})
