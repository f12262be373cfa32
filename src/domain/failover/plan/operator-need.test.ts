import { expect, test } from 'vitest'
import { exampleInput, examplePod, exampleRecord, exampleVmi } from '../../../../test/support/failover-examples.ts'
import { emptyFenceStatus } from '../fence/fence.ts'
import type { ProofAnswer } from '../fence/proofs.ts'
import type { PlanInput } from './plan-input.ts'
import { planFailover } from './plan.ts'

const never: ProofAnswer = { isProved: false, reason: 'no watchdog' }
const LATER_MS = 10_000

/** The status of the plan that is made ten seconds after this one, from what this one recorded. */
function afterTenSeconds(input: PlanInput): ReturnType<typeof planFailover>['status'] {
  const first = planFailover(input)
  const sinceMs = new Map([...first.subjects].map((subject) => [subject, input.nowMs]))
  return planFailover({ ...input, nowMs: input.nowMs + LATER_MS, sinceMs, snapshot: { ...input.snapshot, recorded: first.status } }).status
}

test('a fence without an automatic proof calls an operator, with the command', () => {
  const input = exampleInput({ vms: ['one'], proofs: { node: () => never, workload: () => never } })
  expect(planFailover(input).status).toMatchObject({ phase: 'Acting', operator: { next: '' } })
  const later = afterTenSeconds(input)
  expect(later).toMatchObject({
    phase: 'NeedsOperator',
    operator: { next: 'check that they are off; then: roomfence confirm-dead --node b1 --by NAME' },
  })
  // The next executor begins to wait anew, and knows what was asked for.
  expect(planFailover({ ...input, snapshot: { ...input.snapshot, recorded: later } }).status.operator).toEqual(later.operator)
})

test('no operator is called for a proof that is due, or that nothing needs', () => {
  const soon = { ...never, readyInMs: 60_000 }
  expect(afterTenSeconds(exampleInput({ vms: ['one'], proofs: { node: () => soon, workload: () => soon } })).operator.next).toBe('')
  const cut: ProofAnswer = { isProved: true, proof: { kind: 'storage' } }
  expect(afterTenSeconds(exampleInput({ vms: ['one'], proofs: { node: () => never, workload: () => cut } })).operator.next).toBe('')
})

test('a blocked workload and a foreign finalizer each need an operator', () => {
  const dataGate: PlanInput['dataGate'] = () => ({ isOpen: false, reason: 'no survivor has an UpToDate replica of drbd-one' })
  expect(afterTenSeconds(exampleInput({ vms: ['one'], dataGate }))).toMatchObject({
    phase: 'NeedsOperator',
    operator: { waitingFor: expect.stringContaining('UpToDate replica of drbd-one'), next: expect.stringContaining('bring b1 back') },
  })
  const lingering = examplePod('kept', { isTerminating: true, deletionGracePeriodSeconds: 0, finalizers: ['example.org/keep'] })
  expect(afterTenSeconds(exampleInput({ snapshot: { pods: [lingering] } })).operator.waitingFor).toContain('example.org/keep')
})

test('a new instance that KubeVirt cannot start needs an operator', () => {
  const vmis = new Map([
    [
      'apps/one',
      exampleVmi('one', {
        uid: 'new',
        phase: 'Pending',
        nodeName: '',
        syncFailure: { type: 'Synchronized', reason: 'FailedCreate', message: 'quota exceeded' },
      }),
    ],
  ])
  const snapshot = { pods: [], vmis, recorded: { ...emptyFenceStatus, workloads: [exampleRecord('one')] } }
  expect(afterTenSeconds(exampleInput({ vms: ['one'], snapshot })).operator.next).toContain('describe vmi one')
})

test('a control pod that tolerates the fence is named as the cause of a stall', () => {
  const controller = examplePod('linstor-csi-controller-x', {
    labels: { 'app.kubernetes.io/component': 'linstor-csi-controller' },
    owner: { kind: 'ReplicaSet', name: 'linstor-csi-controller', uid: 'set' },
    tolerations: [{ operator: 'Exists' }],
  })
  const { operator } = afterTenSeconds(
    exampleInput({ snapshot: { pods: [controller] }, frozenVolumes: () => [{ reason: 'something is stuck' }] }),
  )
  expect(operator.waitingFor).toContain('apps/linstor-csi-controller-x was not moved: it tolerates every taint')
})

test('an agent that is still thawing volumes needs no operator', () => {
  const input = exampleInput({ frozenVolumes: () => [{ reason: 'one is frozen' }, { reason: 'two is frozen' }] })
  const sinceMs = new Map([...planFailover(input).subjects].map((subject) => [subject, input.nowMs]))
  const later = { ...input, nowMs: input.nowMs + LATER_MS, sinceMs }
  expect(planFailover(later).status.phase).toBe('NeedsOperator')
  expect(planFailover({ ...later, frozenVolumes: () => [{ reason: 'two is frozen' }] }).status.operator.next).toBe('')
})

test('a frozen writer needs no operator while its thaw waits for a proof that has a date', () => {
  const reason = 'pvc-1 is frozen'
  const statusWith = (answer: ProofAnswer) =>
    afterTenSeconds(
      exampleInput({ frozenVolumes: () => [{ resource: 'pvc-1', reason }], proofs: { node: () => answer, workload: () => answer } }),
    )
  expect(statusWith({ ...never, readyInMs: 40_000 })).toMatchObject({ stuck: [reason], operator: { next: '' } })
  for (const answer of [never, { isProved: true, proof: { kind: 'storage' } }] as const)
    expect(statusWith(answer).operator.waitingFor).toBe(reason)
})

const denied = 'admission webhook "guard.example.com" denied the request'

test('a refused taint needs an operator, who may set it by hand', () => {
  expect(planFailover(exampleInput({ vms: ['one'], refused: new Map([['taint b1 fenced', denied]]) })).status).toMatchObject({
    phase: 'NeedsOperator',
    operator: {
      waitingFor: expect.stringContaining(denied),
      next: expect.stringContaining('kubectl taint node b1 roomfence.io/fenced=7:NoSchedule'),
    },
    stuck: [expect.stringContaining(denied)],
  })
})

test('a refused delete needs an operator while it is planned', () => {
  const statusWith = (key: string) => planFailover(exampleInput({ vms: ['one', 'two'], refused: new Map([[key, denied]]) })).status
  expect(statusWith('delete uid-launcher-one')).toMatchObject({
    phase: 'NeedsOperator',
    operator: { waitingFor: expect.stringContaining(denied), next: expect.stringMatching(/delete pod --force -n apps launcher-one$/) },
    stuck: [`pod apps/launcher-one cannot be deleted: ${denied}`],
    workloads: [{ reason: expect.stringContaining(denied) }, { reason: expect.not.stringContaining(denied) }],
    counts: { held: 1 },
  })
  expect(statusWith('delete another')).toMatchObject({ phase: 'Acting', stuck: [] })
})

test('the next executor recognizes a recorded need by its key, whatever its wording', () => {
  const input = exampleInput({ vms: ['one'], proofs: { node: () => never, workload: () => never } })
  const phaseAfter = (key: string) => {
    const recorded = { ...emptyFenceStatus, operator: { waitingFor: 'other words', next: 'other advice', key } }
    return planFailover({ ...input, snapshot: { ...input.snapshot, recorded } }).status.phase
  }
  expect([phaseAfter('NoProof b1'), phaseAfter('NoProof b2')]).toEqual(['NeedsOperator', 'Acting'])
})
