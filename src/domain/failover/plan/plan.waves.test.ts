import { expect, test } from 'vitest'
import {
  defaultFailoverConfig,
  exampleInput,
  exampleLauncher,
  exampleRecord,
  exampleVmi,
} from '../../../../test/support/failover-examples.ts'
import { virtualMachineInstanceView } from '../../../lib/kubernetes/kubevirt.ts'
import { emptyFenceStatus } from '../fence/fence.ts'
import type { PlanInput } from './plan-input.ts'
import { planFailover } from './plan.ts'

const config = { ...defaultFailoverConfig, waveReadinessGate: true }
const pods = [exampleLauncher('app'), exampleLauncher('db', { priority: 100 }), exampleLauncher('dns', { priority: 100 })]
const lost = exampleInput({ vms: ['app', 'db', 'dns'], config, snapshot: { pods } })

const deleted = (input: PlanInput): readonly string[] =>
  planFailover(input).stages.flatMap(({ steps }) => steps.flatMap((step) => (step.kind === 'delete-pod' ? [step.pod.name] : [])))

/** The same input again after the time limit, with the clocks that the first plan started. */
const afterLimit = (input: PlanInput): PlanInput => ({
  ...input,
  sinceMs: new Map([...planFailover(input).subjects].map((subject) => [subject, 0])),
  nowMs: config.waveReadyMs,
})

/** The first wave runs in the other room, and its instances have this Ready condition. */
function withFirstWave(ready: 'True' | 'False'): PlanInput {
  const { isUnready } = virtualMachineInstanceView({ status: { phase: 'Running', conditions: [{ type: 'Ready', status: ready }] } })
  const vmis = new Map(lost.snapshot.vmis)
  for (const name of ['db', 'dns'])
    vmis.set(`apps/${name}`, exampleVmi(name, { uid: `new-${name}`, nodeName: 'a1', ...(isUnready && { isUnready }) }))
  const recorded = { ...emptyFenceStatus, workloads: ['db', 'dns'].map((name) => exampleRecord(name, { state: 'running' })) }
  return { ...lost, snapshot: { ...lost.snapshot, pods: pods.slice(0, 1), vmis, recorded } }
}

test('with the readiness gate, a wave ends where the priority changes', () => {
  expect(deleted(lost)).toEqual(['launcher-db', 'launcher-dns'])
  expect(deleted({ ...lost, config: defaultFailoverConfig })).toHaveLength(3)
})

test('the next wave waits until the instances are Ready, and for one time limit in all', () => {
  expect(deleted(withFirstWave('False'))).toEqual([])
  expect(deleted(withFirstWave('True'))).toEqual(['launcher-app'])
  expect(deleted(afterLimit(withFirstWave('False')))).toEqual(['launcher-app'])
})

test('a VM whose proof comes first does not overtake those of higher priority before the time limit', () => {
  const workload: PlanInput['proofs']['workload'] = (_, resources) =>
    resources.includes('drbd-app') ? { isProved: true, proof: { kind: 'storage' } } : { isProved: false, reason: 'not yet' }
  const input = { ...lost, proofs: { ...lost.proofs, workload } }
  expect([deleted(input), deleted(afterLimit(input))]).toEqual([[], ['launcher-app']])
})

test('a VM whose proof is late does not delay those of higher priority', () => {
  const workload: PlanInput['proofs']['workload'] = (_, resources) =>
    resources.includes('drbd-app') ? { isProved: false, reason: 'not yet' } : { isProved: true, proof: { kind: 'storage' } }
  expect(deleted({ ...lost, proofs: { ...lost.proofs, workload } })).toEqual(['launcher-db', 'launcher-dns'])
})
