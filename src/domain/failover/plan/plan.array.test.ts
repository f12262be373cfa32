import { expect, test } from 'vitest'
import { inputOnArray, planOnArray } from '../../../../test/support/array-plan.ts'
import { exampleLauncher } from '../../../../test/support/failover-examples.ts'
import { nodeView } from '../../../lib/kubernetes/node.ts'
import type { Proofs } from '../fence/proofs.ts'
import { fencedTaint, outOfServiceTaint } from '../fence/taints.ts'
import type { PlanInput } from './plan-input.ts'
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

/** The same volume through a built-in plug-in, which only the Node's status shows. */
function inTree(input: PlanInput, volumesInUse = ['kubernetes.io/fc/[till]']): PlanInput {
  const { hasInTreeVolumes } = nodeView({ status: { volumesInUse } })
  const nodes = new Map(
    [...input.snapshot.nodes].map(([name, node]) => [name, name === 'b1' && hasInTreeVolumes ? { ...node, hasInTreeVolumes } : node]),
  )
  return { ...input, snapshot: { ...input.snapshot, nodes, volumeAttachments: [] } }
}
const plugins = [
  ['CSI', (input: PlanInput) => input],
  ['in-tree', (input: PlanInput) => inTree(input)],
] as const
const isDetached = (input: PlanInput): boolean =>
  planFailover(input).stages.some(({ steps }) => steps.some(({ key }) => key === 'taint b1 node.kubernetes.io/out-of-service'))

test.each(plugins)('after a timed proof, a kubelet that has booted since releases its %s volume itself', (_, through) => {
  const input = through(inputOnArray(() => ({ isProved: true, proof: { kind: 'timed', sinceMs: 0 } }), true))
  const permittedIn = (boot: string): PlanInput => {
    const annotations = { 'roomfence.io/agent': JSON.stringify({ permittedIn: boot }) }
    const nodes = new Map([...input.snapshot.nodes].map(([name, node]) => [name, { ...node, annotations }]))
    return { ...input, snapshot: { ...input.snapshot, nodes, pods: [] } }
  }
  expect(['boot-b1', 'earlier'].map((boot) => isDetached(permittedIn(boot)))).toEqual([true, false])
})

test('a CSI volume in the status of a Node is judged by its VolumeAttachment alone', () => {
  expect(
    isDetached(
      inTree(
        inputOnArray(() => killed, true),
        ['kubernetes.io/csi/linstor.csi.linbit.com^till'],
      ),
    ),
  ).toBe(true)
})

test.each(plugins)('the fence stays open until a live kubelet has released its %s volume', (_, through) => {
  const input = through(inputOnArray(() => killed, true, { pods: [], vmis: new Map() }))
  const taintsOf = (name: string) => [fencedTaint(input.committed.epoch), ...(name === 'b1' ? [] : [outOfServiceTaint])]
  const nodes = new Map([...input.snapshot.nodes].map(([name, node]) => [name, { ...node, taints: taintsOf(name) }]))
  const plan = planFailover({ ...input, nowMs: 60_000, sinceMs: new Map([['settled', 0]]), snapshot: { ...input.snapshot, nodes } })
  expect([plan.stages, plan.status.phase]).toEqual([[], 'Acting'])
})

test('the in-tree volume of an opted-out pod does not keep the fence of a live node open', () => {
  const pods = [exampleLauncher('till', { annotations: { 'roomfence.io/opt-out': 'true' } })]
  const { subjects } = planFailover(inTree(inputOnArray(() => killed, true, { pods })))
  expect(subjects).not.toContain('operator unmount b1')
})
