import { expect, test } from 'vitest'
import { exampleInput, exampleLauncher, examplePod, notReadyNodes } from '../../../../test/support/failover-examples.ts'
import type { NodeView } from '../../../lib/kubernetes/node.ts'
import { EXCLUDE_LABEL } from '../fence/medik8s-marks.ts'
import type { PlanInput } from './plan-input.ts'
import { planFailover } from './plan.ts'
import { isDelete, type Step } from './steps.ts'

const stepsOf = (input: PlanInput): readonly Step[] => planFailover(input).stages.flatMap(({ steps }) => steps)

test('a node is excluded from Medik8s unless it is gone, un-fenced or excluded already', () => {
  const b2 = notReadyNodes.get('b2') as NodeView
  const excluded = (nodes: readonly NodeView[], more = {}): readonly string[] => {
    const snapshot = { medik8s: { deletesPodsBy: undefined }, nodes: new Map(nodes.map((node) => [node.name, node])) }
    return stepsOf(exampleInput({ snapshot, ...more })).flatMap((step) => (step.kind === 'exclude' ? [step.node] : []))
  }
  expect(excluded([b2])).toEqual(['b2'])
  expect(excluded([b2], { isUnfenced: () => true })).toEqual([])
  expect(excluded([{ ...b2, labels: { [EXCLUDE_LABEL]: 'true' } }])).toEqual([])
})

test('only the delete of a launcher names a VM', () => {
  const web = examplePod('web', { owner: { kind: 'ReplicaSet', name: 'web', uid: 'web' } })
  const steps = stepsOf(exampleInput({ vms: ['db'], snapshot: { pods: [exampleLauncher('db'), web] } }))
  const vms = steps.flatMap((step) => (step.kind === 'delete-pod' ? [[step.pod.name, step.vm]] : []))
  expect(Object.fromEntries(vms)).toEqual({ 'launcher-db': 'apps/db', web: undefined })
})

test('marking a pod as failed counts as its delete', () => {
  expect((['fail-pod', 'delete-pod', 'taint'] as const).map((kind) => isDelete({ kind } as Step))).toEqual([true, true, false])
})
