import { describe, expect, test } from 'vitest'
import { exampleInput, examplePod } from '../../../../test/support/failover-examples.ts'
import { leasesOfNodes } from './leases.ts'
import { planFailover } from './plan.ts'
import { emptyFenceStatus } from '../fence/fence.ts'

const lease = (name: string, holder: string, namespace = 'kube-system') => ({
  uid: name,
  name,
  namespace,
  resourceVersion: '1',
  holder,
  renewTime: '',
  durationMs: 0,
})

describe('leader leases of a fenced node', () => {
  test('are known by host name or pod name, with or without a random part', () => {
    const leases = [
      lease('kcm', 'b1_5f'),
      lease('virt', 'virt-controller-x'),
      lease('csi', 'csi-0_77'),
      lease('alive', 'a1_9'),
      lease('none', ''),
      lease('longer', 'b10_5f'),
    ]
    const pods = [
      examplePod('virt-controller-x', { namespace: 'kubevirt', owner: { kind: 'ReplicaSet', name: 'virt-controller', uid: 'set' } }),
      examplePod('csi-0', { namespace: 'kube-system', nodeName: 'b2' }),
    ]
    expect(leasesOfNodes(['b1', 'b2'], pods, leases).map(({ name, node }) => `${name} ${node}`)).toEqual(['kcm b1', 'virt b1', 'csi b2'])
  })

  test('exclude a pod of the same name in another namespace, unless the name has a random suffix', () => {
    const leases = [lease('theirs', 'web-0_5f', 'theirs'), lease('ours', 'web-0_77', 'ours'), lease('random', 'web-7d9f-x2')]
    const pods = [
      examplePod('web-0', { namespace: 'ours', owner: { kind: 'StatefulSet', name: 'web', uid: 'web' } }),
      examplePod('web-7d9f-x2', { namespace: 'ours', owner: { kind: 'ReplicaSet', name: 'web-7d9f', uid: 'set' } }),
    ]
    expect(leasesOfNodes(['b1'], pods, leases).map(({ name }) => name)).toEqual(['ours', 'random'])
  })

  test('are known by a host name with capitals or a domain, and by a pod name with a fixed end', () => {
    const owner = { kind: 'ReplicaSet', name: 'cert-manager-6d4c', uid: 'set' }
    const leases = [
      lease('scheduler', 'b1.example.com_0f1e'),
      lease('cloud', 'B1'),
      lease('certificates', 'cert-manager-6d4c-2jx7c-external-cert-manager-controller'),
      lease('alive', 'b10.example.com_0f1e'),
    ]
    const found = leasesOfNodes(['b1'], [examplePod('cert-manager-6d4c-2jx7c', { owner })], leases)
    expect(found.map(({ name }) => name)).toEqual(['scheduler', 'cloud', 'certificates'])
  })

  test('never include the Leases of kubelets', () => {
    expect(leasesOfNodes(['b1'], [], [lease('b1', 'b1', 'kube-node-lease')])).toEqual([])
  })
})

describe('the Lease of a fenced holder that may still run', () => {
  const planAt = (nowMs: number, resourceVersion: string, durationMs = 15_000) => {
    const snapshotOf = (version: string) => ({ leases: [{ ...lease('linstor', 'b1_5f'), resourceVersion: version, durationMs }] })
    const { subjects } = planFailover(exampleInput({ snapshot: snapshotOf('1') }))
    const sinceMs = new Map([...subjects].map((subject) => [subject, 0]))
    const { stages, requeueAfterMs } = planFailover(exampleInput({ snapshot: snapshotOf(resourceVersion), sinceMs, nowMs }))
    return { releases: stages.flatMap(({ steps }) => steps).filter(({ kind }) => kind === 'release-lease'), requeueAfterMs }
  }

  test('is released with a version precondition once it has not changed for its whole duration', () => {
    expect(planAt(14_900, '1')).toEqual({ releases: [], requeueAfterMs: 100 })
    expect(planAt(15_000, '1').releases).toMatchObject([{ lease: { name: 'linstor' }, resourceVersion: '1' }])
  })

  test('is kept if it was renewed, or states no duration', () => {
    expect([planAt(15_000, '2').releases, planAt(60_000, '1', 0).releases]).toEqual([[], []])
  })
})

test('a recorded Lease of a node outside the fence is not released', () => {
  const released = (node: string): number => {
    const leases = [{ namespace: 'kube-system', name: 'kcm', holder: `${node}_5f`, node, released: false }]
    const off = { isProved: true, proof: { kind: 'power' } } as const
    const input = exampleInput({
      snapshot: { recorded: { ...emptyFenceStatus, leases } },
      proofs: { node: () => off, workload: () => off },
    })
    return planFailover(input).stages.flatMap(({ steps }) => steps.filter(({ kind }) => kind === 'release-lease')).length
  }
  expect([released('b1'), released('c1')]).toEqual([1, 0])
})
