/** A fence on a node that says that it was un-fenced later: by another agent, or in an earlier installation whose annotations are still there. */
import { describe, expect, test } from 'vitest'
import { allProved } from '../../../../test/support/failover-bed.ts'
import { exampleInput, exampleLauncher, examplePod, exampleRecord, exampleVmi } from '../../../../test/support/failover-examples.ts'
import { unstartedManual } from '../../unfence/manual-vms.ts'
import { emptyFenceStatus } from '../fence/fence.ts'
import type { PlanInput } from './plan-input.ts'
import { type Plan, planFailover } from './plan.ts'
import { NODE_SHUTDOWN_PHASE } from './vm.ts'

const steps = (plan: Plan): readonly string[] => plan.stages.flatMap((stage) => stage.steps.map(({ key }) => key))
const recordOf = (plan: Plan, node: string) => plan.status.nodes.find(({ name }) => name === node)

/** With `roomfence.io/unfenced-epoch` on b1; the fence is of epoch 7. */
function inputOf(unfencedIn: string, snapshot: Partial<PlanInput['snapshot']>, vms: readonly string[] = []): PlanInput {
  const input = exampleInput({ vms, snapshot })
  const nodes = new Map(
    [...input.snapshot.nodes].map(([name, node]) => [
      name,
      name === 'b1' ? { ...node, annotations: { 'roomfence.io/unfenced-epoch': unfencedIn } } : node,
    ]),
  )
  return { ...input, snapshot: { ...input.snapshot, nodes } }
}

describe('a node that says that it was un-fenced after the fence', () => {
  const onBoth = [examplePod('web-1'), examplePod('web-2', { nodeName: 'b2' }), exampleLauncher('one')]
  const leases = ['b1', 'b2'].map((node) => ({
    uid: node,
    name: node,
    namespace: 'kube-system',
    resourceVersion: '1',
    holder: `${node}_1`,
    renewTime: '',
    durationMs: 0,
  }))

  test('is not changed, and does not delay the other nodes', () => {
    const plan = planFailover({ ...inputOf('57', { pods: onBoth, leases }, ['one']), proofs: allProved })
    expect(steps(plan)).toEqual([
      'taint b2 fenced',
      'taint b2 node.kubernetes.io/out-of-service',
      'lease kube-system/b2 b2_1',
      'delete uid-web-2',
    ])
  })

  test('is also left alone if only the membership shows the un-fence', () => {
    const input = { ...exampleInput({ vms: ['one'], snapshot: { pods: onBoth } }), proofs: allProved }
    const plan = planFailover({ ...input, isUnfenced: (node) => node === 'b1' })
    expect(steps(plan)).toEqual(['taint b2 fenced', 'taint b2 node.kubernetes.io/out-of-service', 'delete uid-web-2'])
    expect(recordOf(plan, 'b1')?.waitingFor).toBe('it is no longer fenced, and is left alone')
  })

  test('keeps the fence waiting, and names the epoch and the remedy for a leftover annotation', () => {
    const plan = planFailover({ ...inputOf('57', {}), nowMs: 60_000, sinceMs: new Map([['settled', 0]]) })
    expect(plan.status.phase).not.toBe('Finished')
    expect(recordOf(plan, 'b1')).toMatchObject({ fenced: false, outOfService: false })
    expect(recordOf(plan, 'b1')?.waitingFor).toMatch(/un-fenced in epoch 57, .*kubectl annotate node b1 roomfence.io\/unfenced-epoch-$/)
    const workloads = planFailover(inputOf('57', { pods: onBoth }, ['one'])).status.workloads
    expect(workloads).toMatchObject([{ name: 'one', state: 'waiting', reason: expect.stringContaining('epoch 57') as string }])
  })

  test('holds the other pods of a VM that has a pod there', () => {
    const target = exampleLauncher('one', { name: 'target', uid: 'target' })
    const launcher = exampleLauncher('one', { nodeName: 'b2' })
    const plan = planFailover(inputOf('57', { pods: [launcher, target] }, ['one']))
    expect(steps(plan)).not.toContain('delete uid-launcher-one')
  })

  test('is fenced as usual if that un-fence was earlier', () => {
    expect(steps(planFailover(inputOf('7', { pods: onBoth }, ['one'])))).toContain('taint b1 fenced')
    expect(steps(planFailover(inputOf('6', { pods: onBoth }, ['one'])))).toContain('delete uid-web-1')
  })

  test('is ignored once the Fence records its un-fence', () => {
    const input = inputOf('57', { pods: onBoth }, ['one'])
    const unfenced = [{ node: 'b1', by: 'ada', at: '', epoch: 57, overridden: [] }]
    const plan = planFailover({ ...input, snapshot: { ...input.snapshot, recorded: { ...input.snapshot.recorded, unfenced } } })
    expect(recordOf(plan, 'b1')).toBeUndefined()
    expect(plan.status.workloads).toEqual([])
  })
})

describe('a waiting Manual VM whose node was un-fenced before a new coordinator took over', () => {
  function planFor(phase: string, nowMs: number): Plan {
    const input = exampleInput({ vms: ['one'], snapshot: { pods: [] }, nowMs, sinceMs: new Map([['cleared vmi-one', 0]]) })
    const workloads = [exampleRecord('one', { state: 'waiting', proof: '', runStrategy: 'Manual', phaseBefore: NODE_SHUTDOWN_PHASE })]
    const vms = new Map([...input.snapshot.vms].map(([name, vm]) => [name, { ...vm, runStrategy: 'Manual' }]))
    const vmis = new Map([['apps/one', exampleVmi('one', { phase })]])
    return planFailover({
      ...input,
      committed: { ...input.committed, nodes: input.committed.nodes.filter((node) => node !== 'b1') },
      snapshot: { ...input.snapshot, vms, vmis, recorded: { ...emptyFenceStatus, workloads } },
    })
  }

  test('is left for that un-fence to start', () => {
    const plan = planFor('Failed', 60_000)
    expect(steps(plan)).not.toContain('start vmi-one')
    expect(unstartedManual(plan.status.workloads, new Set(['b1']))).toMatchObject([{ name: 'one' }])
  })

  test.each([
    ['the un-fence would not start it', 'Succeeded', 60_000],
    ['it is still down after the deadline', 'Failed', 3_600_000],
  ])('is reported as failed if %s', (_, phase, nowMs) => {
    expect(planFor(phase, nowMs).status.workloads).toMatchObject([{ name: 'one', state: 'failed' }])
  })
})
