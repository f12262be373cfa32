/** What is kept of a fence when several hands write its record, or when the API server was set back in time. */
import { describe, expect, test } from 'vitest'
import {
  exampleInput,
  exampleLauncher,
  examplePod,
  exampleRecord,
  exampleVm,
  exampleVmi,
} from '../../../../test/support/failover-examples.ts'
import type { VirtualMachineInstanceView } from '../../../lib/kubernetes/kubevirt.ts'
import { type PodView, podView } from '../../../lib/kubernetes/pod.ts'
import { mergeStatus } from '../fence/merge-records.ts'
import { emptyFenceStatus, type FenceStatus, type RecordedUnfence } from '../fence/fence.ts'
import { planFailover } from './plan.ts'

const unfence = (node: string): RecordedUnfence => ({ node, by: 'ada', at: '', epoch: 8, overridden: [] })
const status = (more: Partial<FenceStatus>): FenceStatus => ({ ...emptyFenceStatus, ...more })

describe('two merged records of one fence', () => {
  test('keep final states, start requests, proofs and released Leases', () => {
    const lease = { namespace: 'kube-system', name: 'kcm', holder: 'b1_5f', node: 'b1', released: false }
    const merged = mergeStatus(
      status({ workloads: [exampleRecord('one', { proof: '' }), exampleRecord('two', { startAsked: true })], leases: [lease] }),
      status({
        workloads: [exampleRecord('one', { state: 'running', newNode: 'a1' }), exampleRecord('two'), exampleRecord('three')],
        leases: [{ ...lease, released: true }],
      }),
    )
    expect(merged.workloads).toMatchObject([
      { name: 'one', state: 'running', newNode: 'a1', proof: 'storage' },
      { name: 'two', startAsked: true },
      { name: 'three' },
    ])
    expect(merged.leases).toMatchObject([{ released: true }])
  })

  test('keep the replacement of an instance of a set', () => {
    const lost = exampleRecord('one', { kind: 'VirtualMachineInstance', set: 'set' })
    const found = { ...lost, state: 'running', newNode: 'a1', replacedBy: 'two' } as const
    expect(mergeStatus(status({ workloads: [lost] }), status({ workloads: [found] })).workloads).toEqual([found])
  })

  test('keep every un-fence', () => {
    expect(mergeStatus(emptyFenceStatus, status({ unfenced: [unfence('b1')] })).unfenced).toEqual([unfence('b1')])
    expect(mergeStatus(status({ unfenced: [unfence('b1')] }), status({ unfenced: [unfence('b1'), unfence('b2')] })).unfenced).toEqual([
      unfence('b1'),
      unfence('b2'),
    ])
  })
})

describe('a Manual VM that failed before it was recorded', () => {
  const failed = (pod: Partial<PodView>, vmi: Partial<VirtualMachineInstanceView> = {}) =>
    planFailover(
      exampleInput({
        vms: ['one'],
        snapshot: {
          pods: [exampleLauncher('one', { phase: 'Failed', ...pod })],
          vms: new Map([['apps/one', exampleVm('one', { runStrategy: 'Manual' })]]),
          vmis: new Map([['apps/one', exampleVmi('one', { phase: 'Failed', ...vmi })]]),
        },
      }),
    ).status.workloads

  test('counts as running if it was killed from outside', () => {
    expect(failed({ wasKilled: true })).toMatchObject([{ name: 'one', phaseBefore: 'Running' }])
  })

  test('is recorded with the time at which its last container ended, if that is known', () => {
    const recorded = (...ends: readonly (string | null)[]) => {
      const containerStatuses = ends.map((finishedAt) => ({ state: { terminated: { finishedAt } } }))
      const { endedAt } = podView({ status: { phase: 'Failed', containerStatuses } })
      return failed(endedAt === undefined ? {} : { endedAt })[0]?.endedAt
    }
    expect(recorded('2026-12-22T01:19:05Z', '2026-12-22T01:19:00Z')).toBe('2026-12-22T01:19:05Z')
    expect([recorded(null), recorded('1970-01-01T00:00:00Z'), recorded()]).toEqual([undefined, undefined, undefined])
  })

  test('does not count as running if it ended by itself or was being stopped', () => {
    expect(failed({})).toMatchObject([{ phaseBefore: 'Failed' }])
    expect(failed({ wasKilled: true }, { isTerminating: true })).toMatchObject([{ phaseBefore: 'Failed' }])
    expect(failed({ wasKilled: true, isTerminating: true })).toMatchObject([{ phaseBefore: 'Failed' }])
    expect(failed({ wasKilled: true }, { phase: 'Succeeded' })).toMatchObject([{ phaseBefore: 'Succeeded' }])
  })
})

describe('a workload that had settled', () => {
  test('fails over again if its pods reappear on the fenced node after a rollback', () => {
    const before = exampleRecord('one', { state: 'running', newNode: 'a1', startAsked: true })
    const { snapshot, ...input } = exampleInput({ vms: ['one'] })
    const recorded = status({ workloads: [before] })
    const second = planFailover({ ...input, snapshot: { ...snapshot, recorded } })
    expect(second.status.workloads).toMatchObject([{ name: 'one', state: 'ordered', newNode: '', startAsked: false }])
    expect(second.status.phase).toBe('Acting')
  })

  test('forgets its replacement if it reappears', () => {
    const before = exampleRecord('one', { kind: 'VirtualMachineInstance', set: 'set', state: 'running', newNode: 'a1', replacedBy: 'two' })
    const { snapshot, ...input } = exampleInput({ vms: ['one'] })
    const [second] = planFailover({ ...input, snapshot: { ...snapshot, recorded: status({ workloads: [before] }) } }).status.workloads
    expect(second).toMatchObject({ state: 'ordered', newNode: '' })
    expect(second?.replacedBy).toBeUndefined()
  })

  test('stays settled while it has no pod', () => {
    const before = exampleRecord('one', { state: 'running', newNode: 'a1' })
    const { snapshot, ...input } = exampleInput({ vms: ['one'] })
    const plan = planFailover({ ...input, snapshot: { ...snapshot, pods: [], recorded: status({ workloads: [before] }) } })
    expect(plan.status.workloads).toEqual([before])
  })
})

test('only an instance without a VirtualMachine is recorded with its set', () => {
  const setOf = (kind: string) => {
    const vmis = new Map([['apps/db', exampleVmi('db', { owner: { kind, name: 'db', uid: 'owner' } })]])
    return planFailover(exampleInput({ vms: ['db'], snapshot: { vmis } })).status.workloads[0]?.set
  }
  expect([setOf('VirtualMachine'), setOf('VirtualMachineInstanceReplicaSet')]).toEqual([undefined, 'owner'])
})

test('a settled workload stays settled while only finalizers keep its old pod', () => {
  const pods = [
    examplePod('db', {
      owner: { kind: 'StatefulSet', name: 'db', uid: 'set' },
      isTerminating: true,
      deletionGracePeriodSeconds: 0,
      finalizers: ['x'],
    }),
  ]
  const workloads = [exampleRecord('db', { kind: 'Pod', uid: 'uid-db', state: 'cleared' })]
  const plan = planFailover(exampleInput({ snapshot: { pods, recorded: { ...emptyFenceStatus, workloads } } }))
  expect(plan.status.workloads).toMatchObject([{ state: 'cleared' }])
})
