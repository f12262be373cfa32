/** What has to be immune to Kubernetes' own eviction before a node is put out of service, and what is done meanwhile. */
import { describe, expect, test } from 'vitest'
import {
  defaultFailoverConfig,
  exampleInput,
  exampleLauncher,
  examplePod,
  exampleVolume,
  exampleVolumes,
  notReadyNodes,
} from '../../../../test/support/failover-examples.ts'
import type { PodView } from '../../../lib/kubernetes/pod.ts'
import type { ProofAnswer } from '../fence/proofs.ts'
import { outOfServiceTaint } from '../fence/taints.ts'
import type { PlanInput } from './plan-input.ts'
import { type Plan, planFailover } from './plan.ts'
import type { Snapshot } from './snapshot.ts'
import type { Step } from './steps.ts'
import { OPT_OUT_ANNOTATION, OUT_OF_SERVICE_TAINT_KEY } from '../fence/names.ts'
import { immunitySteps } from './out-of-service.ts'

const steps = (plan: Plan): readonly Step[] => plan.stages.flatMap((stage) => stage.steps)
const deleted = (plan: Plan): readonly string[] => steps(plan).flatMap((step) => (step.kind === 'delete-pod' ? [step.pod.name] : []))
const outOfService = (plan: Plan): readonly string[] =>
  steps(plan).flatMap((step) => (step.kind === 'taint' && step.taint.key === outOfServiceTaint.key ? [step.node] : []))
const waitsFor = (plan: Plan, node = 'b1'): string | undefined => plan.status.nodes.find(({ name }) => name === node)?.waitingFor

const evictedLate = ['unreachable', 'not-ready', 'out-of-service'].map((state) => ({
  key: `node.kubernetes.io/${state}`,
  operator: 'Exists',
  effect: 'NoExecute',
  tolerationSeconds: 300,
}))
const immune: PodView['tolerations'] = evictedLate.map(({ tolerationSeconds: _limit, ...toleration }) => toleration)

/** A VM `stale` that is blocked on b1, beside one that may go, and another on b2. */
const withBlocked = (tolerations: PodView['tolerations'], more: Partial<PlanInput> = {}): PlanInput => ({
  ...exampleInput({
    vms: ['stale', 'fresh', 'beside'],
    snapshot: {
      pods: [
        exampleLauncher('stale', { tolerations }),
        exampleLauncher('fresh', { tolerations: evictedLate }),
        exampleLauncher('beside', { nodeName: 'b2', tolerations: evictedLate }),
      ],
    },
    dataGate: ([volume]) => (volume?.handle === 'drbd-stale' ? { isOpen: false, reason: 'Outdated on every survivor' } : { isOpen: true }),
  }),
  ...more,
})
const later = { nowMs: 2_000, sinceMs: new Map([['immunity b1', 0]]) }

describe('a node with a blocked VM', () => {
  test('is not put out of service before the VM is seen to be immune, and says so', () => {
    const plan = planFailover(withBlocked(evictedLate))
    expect(steps(plan)).toContainEqual(expect.objectContaining({ key: 'tolerate uid-launcher-stale' }))
    expect(outOfService(plan)).toEqual(['b2'])
    expect(waitsFor(plan)).toBe(
      'apps/launcher-stale is blocked and is not yet protected from eviction by Kubernetes: Outdated on every survivor',
    )
    expect(outOfService(planFailover(withBlocked(immune)))).toEqual(['b1', 'b2'])
  })

  test('briefly delays all deletes, and then stays in service with the reason from the API server', () => {
    const first = planFailover(withBlocked(evictedLate))
    expect(deleted(first)).toEqual([])
    expect(first).toMatchObject({ requeueAfterMs: 2_000, status: { phase: 'Acting' } })
    const refused = new Map([['tolerate uid-launcher-stale', 'the ServiceAccount lacks a rule: pods, patch']])
    const plan = planFailover(withBlocked(evictedLate, { ...later, refused }))
    expect(deleted(plan)).toEqual(['launcher-beside', 'launcher-fresh'])
    expect(outOfService(plan)).toEqual(['b2'])
    expect(waitsFor(plan)).toBe(
      'apps/launcher-stale is blocked and is not yet protected from eviction by Kubernetes (its tolerations cannot be changed: the ServiceAccount lacks a rule: pods, patch): Outdated on every survivor',
    )
  })

  test('delays no delete if it has both taints, or stays in service for another reason', () => {
    const input = withBlocked(evictedLate)
    const nodes = new Map([...input.snapshot.nodes].map(([name, node]) => [name, { ...node, taints: [outOfServiceTaint] }]))
    expect(deleted(planFailover({ ...input, snapshot: { ...input.snapshot, nodes } }))).toContain('launcher-fresh')
    const never: ProofAnswer = { isProved: false, reason: 'no watchdog' }
    const unproved = exampleLauncher('fresh', { name: 'unproved', uid: 'unproved', owner: { kind: 'StatefulSet', name: 's', uid: 's' } })
    const pods = [...input.snapshot.pods, examplePod('web'), { ...unproved, volumes: [] }]
    const plan = planFailover({ ...input, snapshot: { ...input.snapshot, pods }, proofs: { ...input.proofs, node: () => never } })
    expect(deleted(plan)).toContain('launcher-fresh')
    expect(outOfService(plan)).toEqual(['b2'])
  })

  test('is shown as put out of service by a dry run, which makes nothing immune', () => {
    const input = withBlocked(evictedLate)
    const plan = planFailover({ ...input, committed: { ...input.committed, isDryRun: true } })
    expect(outOfService(plan)).toEqual(['b1', 'b2'])
    expect(deleted(plan)).toEqual(['launcher-beside', 'launcher-fresh'])
  })
})

describe('a pod that waits for a proof with no known end', () => {
  const never: ProofAnswer = { isProved: false, reason: 'collecting from the voters when they last acked b1' }
  const input = withBlocked(evictedLate, { proofs: { node: () => never, workload: () => never } })
  const tolerated = (plan: Plan) => steps(plan).flatMap((step) => (step.kind === 'tolerate' ? [step.pod.name] : []))
  const all = ['launcher-stale', 'launcher-fresh', 'launcher-beside']

  test('is made immune after five seconds, and its node stays in service', () => {
    const first = planFailover(input)
    expect([tolerated(first), outOfService(first), deleted(first), first.requeueAfterMs]).toEqual([[], [], [], 5_000])
    const sinceMs = new Map([...first.subjects].map((subject) => [subject, input.nowMs]))
    const after = (ms: number) => planFailover({ ...input, sinceMs, nowMs: input.nowMs + ms })
    expect([tolerated(after(4_999)), tolerated(after(5_000)), outOfService(after(5_000))]).toEqual([[], all, []])
  })

  test('does not delay the immunity of a blocked pod', () => {
    const workload: PlanInput['proofs']['workload'] = (_node, [resource]) =>
      resource === 'drbd-stale' ? { isProved: true, proof: { kind: 'storage' } } : never
    expect(tolerated(planFailover({ ...input, proofs: { node: () => never, workload } }))).toEqual(['launcher-stale'])
  })

  test('does not delay the immunity of a proved pod of the same VM, for which all deletes wait', () => {
    const target = exampleLauncher('one', { name: 'target', uid: 'target', nodeName: 'b2', tolerations: evictedLate })
    const pods = [exampleLauncher('one', { tolerations: evictedLate }), target]
    const workload: PlanInput['proofs']['workload'] = (node) => (node === 'b1' ? { isProved: true, proof: { kind: 'storage' } } : never)
    const plan = planFailover(exampleInput({ vms: ['one'], snapshot: { pods }, proofs: { node: () => never, workload } }))
    expect(tolerated(plan)).toEqual(['launcher-one'])
  })

  test('is shown as made immune by a dry run, which plans only once', () => {
    expect(tolerated(planFailover({ ...input, committed: { ...input.committed, isDryRun: true } }))).toEqual(all)
  })
})

describe('a node that its storage blocks', () => {
  const never: ProofAnswer = { isProved: false, reason: 'no watchdog' }
  const driver = 'rbd.csi.example.com'
  const volume = exampleVolume('one', { driver, accessModes: ['ReadWriteOnce'] })
  const { closedDrivers, ...without } = { ...defaultFailoverConfig, closedDrivers: [driver] }
  const input = (more: Partial<PlanInput> = {}, snapshot: Partial<Snapshot> = {}): PlanInput =>
    exampleInput({
      vms: ['one'],
      snapshot: { volumes: new Map([[volume.name, volume]]), ...snapshot },
      config: { ...without, closedDrivers },
      proofs: { node: () => never, workload: () => ({ isProved: true, proof: { kind: 'network' } }) },
      ...more,
    })

  test('has its pods deleted and stays in service, because it may still write other volumes', () => {
    const plan = planFailover(input())
    expect(deleted(plan)).toEqual(['launcher-one'])
    expect(outOfService(plan)).not.toContain('b1')
    expect(waitsFor(plan)).toContain('does not prove that the node has stopped')
    expect(deleted(planFailover(input({ config: without })))).toEqual([])
  })

  test('needs an operator if it keeps a single-node volume and no proof is due', () => {
    const attachment = {
      uid: 'va',
      name: 'va',
      attacher: driver,
      nodeName: 'b1',
      persistentVolume: volume.name,
      finalizers: [],
    } as unknown as Snapshot['volumeAttachments'][number]
    const after = input({ nowMs: 10_000, sinceMs: new Map([['operator b1', 0]]) }, { pods: [], volumeAttachments: [attachment] })
    expect(planFailover(after).status.operator.next).toContain('confirm-dead --node b1')
  })
})

describe('a node with an opted-out pod', () => {
  const plan = (volumes: PodView['volumes'], tolerations: PodView['tolerations']): Plan =>
    planFailover(
      exampleInput({
        snapshot: {
          pods: [examplePod('mine', { volumes, tolerations, annotations: { 'roomfence.io/opt-out': 'true' } })],
          volumes: exampleVolumes('mine'),
        },
      }),
    )

  test('waits until that pod is protected only if the pod has storage', () => {
    const disk = [{ kind: 'claim', claim: 'mine', isReadOnly: false }] as const
    expect(outOfService(plan(disk, evictedLate))).toEqual(['b2'])
    expect(waitsFor(plan(disk, evictedLate))).toMatch(/^apps\/mine is to be left alone and is not yet protected/)
    expect(outOfService(plan(disk, immune))).toEqual(['b1', 'b2'])
    expect(outOfService(plan([], evictedLate))).toEqual(['b1', 'b2'])
  })
})

describe('a VM with pods on two nodes', () => {
  const target = (vm: string): PodView => exampleLauncher(vm, { name: 'target', uid: 'target', nodeName: 'b2' })

  test('keeps both nodes in service while one of its pods has no proof', () => {
    const input = (more: Partial<PodView>): PlanInput =>
      exampleInput({
        vms: ['one'],
        snapshot: { pods: [exampleLauncher('one', { tolerations: evictedLate, ...more }), target('one')] },
        proofs: {
          node: () => ({ isProved: false, reason: 'no watchdog' }),
          workload: (node) => (node === 'b2' ? { isProved: false, reason: 'not cut' } : { isProved: true, proof: { kind: 'storage' } }),
        },
      })
    expect(outOfService(planFailover(input({})))).toEqual([])
    expect(outOfService(planFailover(input({ tolerations: immune, isTerminating: true })))).toEqual([])
    expect(waitsFor(planFailover(input({ isTerminating: true })))).toMatch(
      /is waiting and is already terminating: apps\/target of the same VM/,
    )
    expect(outOfService(planFailover(input({ tolerations: immune })))).toEqual(['b1'])
  })
})

test('a pod that only waits for finalizers does not keep its node in service', () => {
  const pods = [exampleLauncher('db', { isTerminating: true, deletionGracePeriodSeconds: 0, finalizers: ['example.com/backup'] })]
  const { stages } = planFailover(exampleInput({ vms: ['db'], snapshot: { pods, nodes: notReadyNodes } }))
  expect(stages.flatMap((stage) => stage.steps.map(({ key }) => key))).toContain(`taint b1 ${OUT_OF_SERVICE_TAINT_KEY}`)
})

test('only a pod that may stay for long is made immune', () => {
  const isMadeImmune = (answer: ProofAnswer): boolean => {
    const proofs = { node: () => answer, workload: () => answer }
    const input = exampleInput({
      vms: ['db'],
      proofs,
      snapshot: { nodes: notReadyNodes },
      nowMs: 10_000,
      sinceMs: new Map([['first proofs', 0]]),
    })
    return planFailover(input).stages.some((stage) => stage.steps.some(({ key }) => key.startsWith('tolerate ')))
  }
  const pending = { isProved: false, reason: 'not yet' } as const
  expect([pending, { ...pending, readyInMs: 1_000 }, { isProved: true, proof: { kind: 'killed' } } as const].map(isMadeImmune)).toEqual([
    true,
    false,
    false,
  ])
})

test('a DaemonSet pod with a shared volume is not made immune', () => {
  const volumes = [{ kind: 'claim', claim: 'db', isReadOnly: false }] as const
  const pods = [examplePod('collector', { owner: { kind: 'DaemonSet', name: 'collector', uid: 'set' }, volumes })]
  const { stages } = planFailover(exampleInput({ snapshot: { pods, volumes: exampleVolumes('db'), nodes: notReadyNodes } }))
  const keys = stages.flatMap((stage) => stage.steps.map(({ key }) => key))
  expect(keys.filter((key) => key.startsWith('tolerate '))).toEqual([])
})

test('a VM that waits briefly for the proof of its other node delays no other delete', () => {
  const answer = (node: string): ProofAnswer =>
    node === 'b1' ? { isProved: true, proof: { kind: 'killed' } } : { isProved: false, reason: 'not yet', readyInMs: 1_000 }
  const pods = [exampleLauncher('db'), exampleLauncher('db', { uid: 'target', name: 'target', nodeName: 'b2' }), exampleLauncher('web')]
  const input = exampleInput({ vms: ['db', 'web'], proofs: { node: answer, workload: answer }, snapshot: { pods, nodes: notReadyNodes } })
  const names = planFailover(input).stages.flatMap((stage) =>
    stage.steps.flatMap((step) => (step.kind === 'delete-pod' ? [step.pod.name] : [])),
  )
  expect(names).toEqual(['launcher-web'])
})

test('a pod that is ready for its delete is not made immune', () => {
  expect(immunitySteps(planFailover(exampleInput({ vms: ['db'] })).verdicts, false)).toEqual([])
})

test('a pod that must stay is made immune without a wait for the first proofs', () => {
  const pending = { isProved: false, reason: 'not yet' } as const
  const pods = [exampleLauncher('db', { annotations: { [OPT_OUT_ANNOTATION]: 'true' } })]
  const input = exampleInput({ vms: ['db'], proofs: { node: () => pending, workload: () => pending }, snapshot: { pods } })
  expect(immunitySteps(planFailover(input).verdicts, true)).toHaveLength(1)
})
