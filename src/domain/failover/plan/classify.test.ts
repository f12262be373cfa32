/** What a pod of a fenced node is, whatever its labels and tolerations pretend. */
import { describe, expect, test } from 'vitest'
import {
  defaultFailoverConfig,
  exampleInput,
  exampleLauncher,
  examplePod,
  exampleVm,
  exampleVmi,
  exampleVolumes,
  notReadyNodes,
} from '../../../../test/support/failover-examples.ts'
import { type PodView, podView } from '../../../lib/kubernetes/pod.ts'
import type { ProofAnswer } from '../fence/proofs.ts'
import { classifyPods } from './classify.ts'
import type { PlanInput } from './plan-input.ts'
import { type Plan, planFailover } from './plan.ts'
import type { Snapshot } from './snapshot.ts'

const never: ProofAnswer = { isProved: false, reason: 'no watchdog' }
const deleted = (plan: Plan): readonly string[] =>
  plan.stages.flatMap(({ steps }) => steps.flatMap((step) => (step.kind === 'delete-pod' ? [step.pod.name] : [])))

describe('a privileged pod with the devices of its node', () => {
  const shareManager = { metadata: { name: 'share-manager', namespace: 'storage', uid: 'one' }, spec: { nodeName: 'b1' } }
  const planned = (volumes: readonly object[], securityContext: object, answer: ProofAnswer, kind = 'ShareManager', labels = {}) => {
    const ownerReferences = [{ apiVersion: 'v1', kind, name: 'owner', uid: 'two', controller: true }]
    const { metadata, spec } = shareManager
    const pod = podView({
      metadata: { ...metadata, ownerReferences, labels },
      spec: { ...spec, volumes, containers: [{ securityContext }] },
    })
    return planFailover(
      exampleInput({ snapshot: { pods: [pod], nodes: notReadyNodes }, proofs: { node: () => answer, workload: () => answer } }),
    )
  }
  const devices = [{ name: 'host-dev', hostPath: { path: '/dev' } }]
  const proved: ProofAnswer = { isProved: true, proof: { kind: 'killed' } }

  test('may serve storage, so it needs the proof of its node', () => {
    expect(deleted(planned(devices, { privileged: true }, never))).toEqual([])
    expect(deleted(planned(devices, { privileged: true }, proved))).toEqual(['share-manager'])
  })

  test('needs no proof if it mounts other folders, or is not privileged', () => {
    expect(deleted(planned([{ name: 'logs', hostPath: { path: '/devel' } }], { privileged: true }, never))).toEqual(['share-manager'])
    expect(deleted(planned(devices, {}, never))).toEqual(['share-manager'])
  })

  test("is never deleted if it is Longhorn's instance manager, which would lose its replicas", () => {
    const plan = planned(devices, { privileged: true }, proved, 'InstanceManager', { 'longhorn.io/component': 'instance-manager' })
    expect(deleted(plan)).toEqual([])
    // Nor by Kubernetes, when the node is put out of service.
    expect(plan.stages.flatMap(({ steps }) => steps).map(({ kind }) => kind)).toContain('tolerate')
    const moved = planned(devices, { privileged: true }, proved, 'ShareManager', { 'longhorn.io/component': 'share-manager' })
    expect(deleted(moved)).toEqual(['share-manager'])
  })

  test('does not keep its node in service if it belongs to that node', () => {
    const { status } = planned(devices, { privileged: true }, never, 'DaemonSet')
    expect(JSON.stringify(status)).not.toContain('serve storage')
  })
})

describe('a VM whose template carries a control label', () => {
  const labels = { 'roomfence.io/control': 'yes' }
  const diskless = (more: Partial<PlanInput> = {}): PlanInput =>
    exampleInput({
      vms: ['one'],
      snapshot: {
        pods: [exampleLauncher('one', { labels, volumes: [] })],
        vms: new Map([['apps/one', exampleVm('one', { runStrategy: 'Manual' })]]),
        vmis: new Map([['apps/one', exampleVmi('one', { claims: [] })]]),
      },
      ...more,
    })

  test('needs a proof, even without a disk', () => {
    const unproved = planFailover(diskless({ proofs: { node: () => never, workload: () => never } }))
    expect(deleted(unproved)).toEqual([])
    expect(unproved.status.workloads).toMatchObject([
      { kind: 'VirtualMachine', name: 'one', state: 'waiting', reason: expect.stringContaining('a VM runs at most once') as string },
    ])
  })

  test('is recorded and followed, and is started again if it is Manual', () => {
    const input = diskless()
    const ordered = planFailover(input)
    expect(deleted(ordered)).toEqual(['launcher-one'])
    expect(ordered.status.workloads).toMatchObject([{ kind: 'VirtualMachine', name: 'one', runStrategy: 'Manual', state: 'ordered' }])
    const gone = { ...input.snapshot, pods: [], vmis: new Map([['apps/one', exampleVmi('one', { phase: 'Failed' })]]) }
    const after = planFailover({ ...input, snapshot: { ...gone, recorded: ordered.status } })
    expect(after.stages.flatMap(({ steps }) => steps)).toContainEqual(expect.objectContaining({ kind: 'vm', action: { kind: 'start' } }))
  })

  test('keeps its attachment pods until its launcher is deleted, together with its migration target', () => {
    const target = exampleLauncher('one', { name: 'target', uid: 'target', nodeName: 'b2', labels, volumes: [] })
    const attached: PodView = {
      ...target,
      name: 'hp',
      uid: 'hp',
      nodeName: 'b1',
      owner: { kind: 'Pod', name: 'l', uid: 'uid-launcher-one' },
    }
    const input = diskless()
    const pods = [...input.snapshot.pods, target, attached]
    const proofs = (b2: ProofAnswer): PlanInput['proofs'] => ({
      ...input.proofs,
      node: (node) => (node === 'b2' ? b2 : { isProved: true, proof: { kind: 'killed' } }),
    })
    const plan = (b2: ProofAnswer) => planFailover({ ...input, snapshot: { ...input.snapshot, pods }, proofs: proofs(b2) })
    expect(deleted(plan(never))).toEqual([])
    expect(deleted(plan({ isProved: true, proof: { kind: 'killed' } }))).toEqual(['launcher-one', 'target'])
  })
})

describe('a pod that tolerates', () => {
  const statefulSet = { kind: 'StatefulSet', name: 'db', uid: 'db' }
  const disk: PodView['volumes'] = [{ kind: 'claim', claim: 'db', isReadOnly: false }]
  const evictedLate = ['unreachable', 'not-ready'].map((state) => ({
    key: `node.kubernetes.io/${state}`,
    operator: 'Exists',
    effect: 'NoExecute',
    tolerationSeconds: 300,
  }))
  const plan = (tolerations: PodView['tolerations'], more: Partial<PodView> = {}): Plan =>
    planFailover(
      exampleInput({
        snapshot: {
          pods: [examplePod('db-0', { owner: statefulSet, volumes: disk, tolerations, ...more })],
          volumes: exampleVolumes('db'),
        },
      }),
    )
  const kinds = (of: Plan, node = 'b1'): readonly string[] =>
    of.stages.flatMap(({ steps }) =>
      steps.flatMap((step) => (step.kind === 'taint' ? (step.node === node ? [step.taint.key.replace(/.*\//, '')] : []) : [step.kind])),
    )
  const all = { operator: 'Exists' }
  const noSchedule = { ...all, effect: 'NoSchedule' }
  const noExecute = { ...all, effect: 'NoExecute' }

  test.each([[[all]], [[noSchedule, noExecute]], [[all, { ...all, key: 'x', effect: 'NoExecute', tolerationSeconds: 1 }]]])(
    'every taint without a time limit is skipped (%j)',
    (tolerations) => {
      const stays = plan(tolerations)
      expect(kinds(stays)).toEqual(['fenced', 'out-of-service'])
      expect(stays.status.workloads).toMatchObject([{ state: 'skipped', reason: expect.stringContaining('every taint') as string }])
    },
  )

  test.each([
    [[noSchedule, ...evictedLate]],
    [[noSchedule, { ...noExecute, tolerationSeconds: 600 }]],
    [
      [
        { key: 'roomfence.io/fenced', operator: 'Exists' },
        { key: 'node.kubernetes.io/out-of-service', operator: 'Equal', value: 'roomfence', effect: 'NoSchedule' },
      ],
    ],
  ])('our taints but not eviction is skipped, and protected before its node is out of service (%j)', (tolerations) => {
    const stays = plan(tolerations)
    expect(kinds(stays)).toEqual(['fenced', 'tolerate'])
    expect(stays.status.workloads).toMatchObject([{ state: 'skipped', reason: expect.stringContaining('placed there again') as string }])
    expect(stays.status.nodes[0]?.waitingFor).toMatch(/^apps\/db-0 is to be left alone and is not yet protected/)
  })

  test('our taints and may run twice is left to the eviction by Kubernetes', () => {
    expect(kinds(plan([noSchedule, ...evictedLate], { owner: { kind: 'ReplicaSet', name: 'web', uid: 'web' }, volumes: [] }))).toEqual([
      'fenced',
      'out-of-service',
    ])
  })

  test('only eviction, or only one of our taints, is not skipped', () => {
    expect(deleted(plan([noExecute]))).toEqual(['db-0'])
    expect(deleted(plan([{ ...noSchedule, key: 'roomfence.io/fenced' }]))).toEqual(['db-0'])
    expect(deleted(plan([{ ...noSchedule, key: 'node-role.kubernetes.io/control-plane' }]))).toEqual(['db-0'])
  })

  test('any taint is still deleted if it is a launcher, and follows its launcher if it is an attachment pod', () => {
    const attached = examplePod('hp', { owner: { kind: 'Pod', name: 'launcher-one', uid: 'uid-launcher-one' }, tolerations: [all] })
    const pods = [exampleLauncher('one', { tolerations: [noSchedule] }), { ...attached, isTerminating: true, volumes: disk }]
    const moved = planFailover(exampleInput({ vms: ['one'], snapshot: { pods, volumes: exampleVolumes('one', 'db') } }))
    expect(kinds(moved)).toEqual(['fenced', 'out-of-service', 'delete-pod'])
  })
})

describe('a pod without volumes', () => {
  const pod = examplePod('web-0', { owner: { kind: 'StatefulSet', name: 'web', uid: 'web' } })
  const snapshot = { pods: [pod], vms: new Map(), vmis: new Map(), volumes: new Map() }

  test('is classified once for each configuration', () => {
    const [once] = classifyPods(snapshot, defaultFailoverConfig)
    expect(classifyPods(snapshot, defaultFailoverConfig)[0]).toBe(once)
    const selector = { namespace: pod.namespace, labels: {} }
    expect(classifyPods(snapshot, { ...defaultFailoverConfig, controlPods: [selector] })[0]?.podClass).toBe('control')
  })

  test('is judged in each plan if it needs a proof', () => {
    const planned = (answer: ProofAnswer) =>
      planFailover(exampleInput({ snapshot: { pods: [pod] }, proofs: { node: () => answer, workload: () => answer } }))
    expect(deleted(planned(never))).toEqual([])
    expect(deleted(planned({ isProved: true, proof: { kind: 'killed' } }))).toEqual(['web-0'])
    expect(deleted(planned(never))).toEqual([])
  })
})

describe('the classes of the pods of one snapshot', () => {
  const classified = (snapshot: Partial<Snapshot>) => classifyPods(exampleInput({ vms: ['db'], snapshot }).snapshot, defaultFailoverConfig)
  const withInstance = (more: Parameters<typeof exampleVmi>[1]) => ({ vmis: new Map([['apps/db', exampleVmi('db', more)]]) })

  test('a launcher is no migration target while its instance names no node', () => {
    expect(classified(withInstance({ nodeName: '' }))).toMatchObject([{ podClass: 'launcher' }])
  })

  test('an unchanged launcher follows a change of its instance', () => {
    const pods = [exampleLauncher('db')]
    expect(classified({ pods })).toMatchObject([{ podClass: 'launcher' }])
    expect(classified({ pods, ...withInstance({ nodeName: 'a1' }) })).toMatchObject([{ podClass: 'migration-target' }])
  })

  test('a hot-plug pod does not have the other disks of its instance', () => {
    const pods = [exampleLauncher('db'), examplePod('plug', { owner: { kind: 'Pod', name: 'launcher-db', uid: 'uid-launcher-db' } })]
    const [launcher, plug] = classified({ pods, volumes: exampleVolumes('db', 'logs'), ...withInstance({ claims: ['db', 'logs'] }) })
    expect([launcher?.volumes.length, plug?.volumes.length]).toEqual([2, 0])
  })

  test('a pending hot-plugged claim counts once a pod of its own namespace has it', () => {
    const instance = withInstance({ claims: ['db', 'new'], hotplug: { claims: ['new'], pendingClaims: ['new'] } })
    const unknownWith = (namespace: string) => {
      const user = examplePod('user', { namespace, volumes: [{ kind: 'claim', claim: 'new', isReadOnly: false }] })
      return classified({ pods: [exampleLauncher('db'), user], ...instance })[0]?.unknownClaims.length
    }
    expect([unknownWith('apps'), unknownWith('other')]).toEqual([1, 0])
  })

  test('a pod with the hot-plug label needs a proof even for a read-only mount', () => {
    const volumes = [{ kind: 'claim', claim: 'db', isReadOnly: true }] as const
    const pods = [examplePod('plug', { volumes, labels: { 'kubevirt.io': 'hotplug-disk' } }), examplePod('reader', { volumes })]
    expect(classified({ pods }).map(({ proofNeeded }) => proofNeeded.kind !== 'none')).toEqual([true, false])
  })

  test('a control selector with a namespace matches only there', () => {
    const pods = ['kube-system', 'apps'].map((namespace) => examplePod(namespace, { namespace, labels: { 'k8s-app': 'kube-dns' } }))
    expect(classified({ pods }).map(({ podClass }) => podClass === 'control')).toEqual([true, false])
  })

  test('a mirror pod is never deleted', () => {
    const pods = [examplePod('etcd', { annotations: { 'kubernetes.io/config.mirror': 'hash' } })]
    expect(classified({ pods })[0]?.skipped).toContain('a static pod')
  })
})
