/** What a plan does with KubeVirt's pods and instances beyond one launcher of one VM. */
import { describe, expect, test } from 'vitest'
import {
  exampleInput,
  exampleLauncher,
  examplePod,
  exampleRecord,
  exampleVmi,
  exampleVolumes,
} from '../../../../test/support/failover-examples.ts'
import { type VirtualMachineInstanceView, virtualMachineInstanceView } from '../../../lib/kubernetes/kubevirt.ts'
import type { PodView } from '../../../lib/kubernetes/pod.ts'
import { emptyFenceStatus, type VmRecord } from '../fence/fence.ts'
import { type Plan, planFailover } from './plan.ts'
import type { Step } from './steps.ts'

const steps = (plan: Plan): readonly Step[] => plan.stages.flatMap((stage) => stage.steps)
const deleted = (plan: Plan): readonly string[] => steps(plan).flatMap((step) => (step.kind === 'delete-pod' ? [step.pod.name] : []))
const hotplug = (claim: string, more: Partial<PodView> = {}): PodView =>
  examplePod(`hp-volume-${claim}`, {
    labels: { 'kubevirt.io': 'hotplug-disk' },
    owner: { kind: 'Pod', name: 'launcher-one', uid: 'uid-launcher-one' },
    volumes: [{ kind: 'claim', claim, isReadOnly: false }],
    ...more,
  })
const withExtra = exampleVolumes('one', 'extra')

describe('a VM with hot-plugged volumes', () => {
  const pods = [exampleLauncher('one'), hotplug('extra')]

  test('needs the proof of all of them, including one that was just unplugged', () => {
    const proved = new Set(['drbd-one'])
    const input = exampleInput({
      vms: ['one'],
      snapshot: { pods, volumes: withExtra },
      proofs: {
        node: () => ({ isProved: false, reason: 'no watchdog' }),
        workload: (_node, resources) =>
          resources.every((resource) => proved.has(resource))
            ? { isProved: true, proof: { kind: 'storage' } }
            : { isProved: false, reason: 'not frozen' },
      },
    })
    expect(deleted(planFailover(input))).toEqual([])
    proved.add('drbd-extra')
    expect(deleted(planFailover(input))).toEqual(['launcher-one'])
  })

  test('is blocked, and its attachment pods are protected, while one volume has no current replica', () => {
    const vmis = new Map([['apps/one', exampleVmi('one', { claims: ['one', 'extra'] })]])
    const plan = planFailover(
      exampleInput({
        vms: ['one'],
        snapshot: { pods, vmis, volumes: withExtra },
        dataGate: (volumes) =>
          volumes.some(({ handle }) => handle === 'drbd-one')
            ? { isOpen: false, reason: 'no UpToDate replica of drbd-one' }
            : { isOpen: true },
      }),
    )
    expect(deleted(plan)).toEqual([])
    expect(steps(plan).flatMap((step) => (step.kind === 'tolerate' ? [step.pod.name] : []))).toEqual(['launcher-one', 'hp-volume-extra'])
    expect(plan.status.workloads).toMatchObject([{ name: 'one', state: 'held' }])
  })

  test('has claims of every kind: disks, data volumes, memory dumps and utility volumes', () => {
    const view = virtualMachineInstanceView({
      metadata: { name: 'one', namespace: 'apps', uid: 'u' },
      spec: {
        volumes: [
          { name: 'a', persistentVolumeClaim: { claimName: 'disk' } },
          { name: 'b', dataVolume: { name: 'data' } },
          { name: 'c', memoryDump: { claimName: 'dump', hotpluggable: true } },
          { name: 'd', containerDisk: { image: 'x' } },
        ],
        utilityVolumes: [{ name: 'e', claimName: 'backup', type: 'Backup' }],
      },
    })
    expect(view.claims).toEqual(['disk', 'data', 'dump', 'backup'])
  })
})

describe('the instances of a set', () => {
  const set = { kind: 'VirtualMachineInstanceReplicaSet', name: 'farm', uid: 'set' }
  const lost = ['farm-a', 'farm-b'].map((name) => exampleVmi(name, { owner: set }))
  const made = (name: string, more: Partial<VirtualMachineInstanceView> = {}): VirtualMachineInstanceView =>
    exampleVmi(name, { owner: set, createdAt: '2026-01-01T00:00:05Z', nodeName: 'a1', ...more })
  const byName = (items: readonly VirtualMachineInstanceView[]) => new Map(items.map((item) => [`apps/${item.name}`, item]))
  const plan = (vmis: readonly VirtualMachineInstanceView[], workloads: readonly VmRecord[], pods: readonly PodView[] = []) =>
    planFailover(exampleInput({ snapshot: { pods, vmis: byName(vmis), recorded: { ...emptyFenceStatus, workloads } } }))
  const recorded = plan(
    lost,
    [],
    lost.map(({ name }) => exampleLauncher(name, { volumes: [] })),
  ).status.workloads

  test('are recorded with their set', () => {
    expect(recorded).toMatchObject([
      { kind: 'VirtualMachineInstance', name: 'farm-a', set: 'set' },
      { kind: 'VirtualMachineInstance', name: 'farm-b', set: 'set' },
    ])
  })

  test('are each matched to a different new instance of the set', () => {
    const before = made('farm-old', { createdAt: '2025-12-31T00:00:00Z' })
    const other = made('other', { owner: { ...set, uid: 'another set' } })
    expect(plan([before, other], recorded).status.workloads).toMatchObject([{ state: 'ordered' }, { state: 'ordered' }])
    const one = plan([before, other, made('farm-x', { phase: 'Scheduling', nodeName: '' }), made('farm-m')], recorded).status.workloads
    expect(one).toMatchObject([
      { name: 'farm-a', state: 'running', newNode: 'a1', replacedBy: 'farm-m' },
      { name: 'farm-b', state: 'ordered', reason: 'its replacement farm-x is Scheduling' },
    ])
    const both = plan([before, made('farm-x', { nodeName: 'a2' }), made('farm-m')], one).status
    expect(both.workloads).toMatchObject([
      { replacedBy: 'farm-m', newNode: 'a1' },
      { state: 'running', replacedBy: 'farm-x', newNode: 'a2' },
    ])
    expect(both.workloads).toHaveLength(2)
  })
})

describe('instances that are still Running without their pods', () => {
  const names = ['one', 'two', 'three']
  /** Plans at each time, with that many instances Failed. Returns the VMs that each plan touches. */
  function touchedAt(moments: readonly (readonly [nowMs: number, failed: number])[]): readonly (readonly string[])[] {
    let sinceMs = new Map<string, number>()
    return moments.map(([nowMs, failed]) => {
      const vmis = new Map(names.map((name, index) => [`apps/${name}`, exampleVmi(name, index < failed ? { phase: 'Failed' } : {})]))
      const recorded = { ...emptyFenceStatus, workloads: names.map((name) => exampleRecord(name)) }
      const plan = planFailover(exampleInput({ vms: names, snapshot: { pods: [], vmis, recorded }, nowMs, sinceMs }))
      sinceMs = new Map([...plan.subjects].map((subject) => [subject, sinceMs.get(subject) ?? nowMs]))
      return steps(plan).flatMap((step) => (step.kind === 'vm' ? [step.workload.name] : []))
    })
  }

  test('are touched after touchAfterMs if virt-controller ends none of them', () => {
    expect(
      touchedAt([
        [0, 0],
        [4_999, 0],
        [5_000, 0],
      ]),
    ).toEqual([[], [], names])
  })

  test('are not touched while virt-controller works through the others', () => {
    expect(
      touchedAt([
        [0, 0],
        [4_000, 1],
        [8_000, 2],
        [12_999, 2],
        [13_000, 2],
      ]),
    ).toEqual([[], [], [], [], ['three']])
  })

  test('are touched after a minute even if virt-controller still ends others', () => {
    expect(
      touchedAt([
        [0, 0],
        [59_999, 1],
        [60_000, 2],
      ]),
    ).toEqual([[], [], ['three']])
  })
})

describe('an instance whose pod something else has deleted', () => {
  test('is waited for without a touch, and reported when it would need a start', () => {
    const input = exampleInput({ vms: ['one'], snapshot: { pods: [] }, nowMs: 60_000, sinceMs: new Map([['cleared vmi-one', 0]]) })
    const waiting = planFailover(input)
    expect(waiting.status.workloads).toMatchObject([{ state: 'ordered', proof: '' }])
    expect(steps(waiting).filter(({ kind }) => kind === 'vm')).toEqual([])
    const workloads = [exampleRecord('one', { proof: '', runStrategy: 'Manual' })]
    const vms = new Map([...input.snapshot.vms].map(([name, vm]) => [name, { ...vm, runStrategy: 'Manual' }]))
    const failed = planFailover({
      ...input,
      snapshot: { ...input.snapshot, vms, vmis: new Map(), recorded: { ...emptyFenceStatus, workloads } },
    })
    expect(failed.status.workloads).toMatchObject([
      { state: 'failed', reason: expect.stringContaining('something else deleted its pod') as string },
    ])
    expect(steps(failed).filter(({ kind }) => kind === 'vm')).toEqual([])
  })
})

describe('a launcher that a migration left behind', () => {
  test('is deleted without the data gate, and its surviving VM is not recorded', () => {
    const vmis = new Map([['apps/one', exampleVmi('one', { nodeName: 'a1' })]])
    const plan = planFailover(
      exampleInput({ vms: ['one'], snapshot: { vmis }, dataGate: () => ({ isOpen: false, reason: 'none is UpToDate' }) }),
    )
    expect(deleted(plan)).toEqual(['launcher-one'])
    expect(plan.status.workloads).toMatchObject([{ kind: 'Pod', name: 'launcher-one' }])
  })
})

describe('an instance that someone was stopping when its node died', () => {
  test('is recorded as Terminating, although its phase is Running', () => {
    const vmis = new Map([['apps/one', exampleVmi('one', { isTerminating: true })]])
    expect(planFailover(exampleInput({ vms: ['one'], snapshot: { vmis } })).status.workloads).toMatchObject([
      { phaseBefore: 'Terminating' },
    ])
  })
})
