/** Workloads that must not restart yet stay on lost nodes for longer than Kubernetes would leave them there. */
import { describe, expect } from 'vitest'
import type { KubeClient } from '../../../src/lib/kubernetes/client.ts'
import { KubeError } from '../../../src/lib/kubernetes/errors.ts'
import type { ApiObject } from '../../support/api-client.ts'
import { sleep } from '../../support/timing.ts'
import { LOST_ROOM, SURVIVING_ROOM } from './harness/backend.ts'
import { type Cluster, type FenceObject, type ObservedFailover, sharedCluster } from './harness/cluster.ts'
import { createStatefulSet, createVm, preferringNode } from './harness/objects.ts'
import type { AnyObject } from './harness/recording.ts'

/** StatefulSets with one pod each. `unlucky` is blocked as `blocked` is, for a time, and the write that would make it immune is refused. */
const sets = ['blocked', 'unproved', 'unlucky', 'ending'] as const

interface Blocked extends ObservedFailover {
  readonly nodes: { readonly inService: string; readonly outOfService: string }
  /** Pods and the VM's instance as they were before the fence, by name of the workload. */
  readonly before: ReadonlyMap<string, ApiObject>
  /** The fence, the pods and the taints when Kubernetes' own eviction was long over, before anything was released. */
  readonly fence: FenceObject
  readonly pods: readonly AnyObject[]
  readonly unlucky: { readonly reported: FenceObject; readonly taints: ReadonlyMap<string, readonly string[]> }
  /** The taints when the one that could not be made immune had gone. */
  readonly taints: ReadonlyMap<string, readonly string[]>
  /** The same when the one without proof has got it and gone: then the terminating one alone is left to keep its node. */
  readonly last: { readonly fence: FenceObject; readonly taints: ReadonlyMap<string, readonly string[]>; readonly ending: AnyObject }
  /** Version of the API server then: what came later is the release. */
  readonly releasedAt: number
}

const withoutImmunityFor = (client: KubeClient, pod: string): KubeClient => ({
  ...client,
  patchMerge: async (path, body, options) => {
    if (path.endsWith(`/pods/${pod}`))
      throw new KubeError('forbidden', `PATCH ${path}: refused by the test`, { method: 'PATCH', path, status: 403, reason: 'Forbidden' })
    return client.patchMerge(path, body, options)
  },
})

/** The embedded eviction takes seconds instead of minutes. It starts only here, so that a busy machine cannot let it overtake the failover. */
async function outlastEviction(cluster: Cluster, offAtMs: number): Promise<void> {
  const { api, namespace, backend } = cluster
  const podOf = async (name: string): Promise<AnyObject> => api.get<AnyObject>(`/api/v1/namespaces/${namespace}/pods/${name}-0`)
  await cluster.until(
    'the one without proof is immune',
    async () => !JSON.stringify((await podOf('unproved')).spec).includes('tolerationSeconds'),
  )
  backend.embedded?.cluster.startController('taint-eviction')
  const sinceMs = backend.embedded ? performance.now() : offAtMs
  // The one that was not made immune shows when Kubernetes has done its work; then a quarter longer than it takes with all nodes.
  const isEvicted = async (): Promise<boolean> => (await podOf('unlucky')).metadata.deletionTimestamp !== undefined
  await cluster.until('Kubernetes evicts it', isEvicted, backend.evictedAfterMs * 3)
  await sleep(Math.max(0, sinceMs + backend.evictedAfterMs * 1.25 - performance.now()))
}

async function setup(cluster: Cluster): Promise<Blocked> {
  const { api, namespace } = cluster
  const [outOfService = '', inService = ''] = cluster.nodesOf()
  const on = { blocked: outOfService, unlucky: outOfService, unproved: inService, ending: inService }
  await createVm(api, namespace, { name: 'stale', spec: preferringNode(outOfService) })
  await createVm(api, namespace, { name: 'fresh', spec: preferringNode(outOfService) })
  for (const name of sets) await createStatefulSet(api, namespace, { name, accessMode: 'ReadWriteOnce', podSpec: preferringNode(on[name]) })
  const before = new Map<string, ApiObject>()
  for (const name of ['stale', 'fresh']) before.set(name, await cluster.vmiRuns(name, LOST_ROOM))
  for (const name of sets) for (const pod of await cluster.podsRun(name, LOST_ROOM)) before.set(name, pod)
  cluster.withoutEviction()
  await cluster.powerOff()
  const offAtMs = performance.now()
  await api.remove(`/api/v1/namespaces/${namespace}/pods/ending-0`)

  let isProved = false
  let isOver = false
  const good = ['fresh', 'unproved']
  const noProof = { isProved: false, reason: 'no watchdog, and nobody has said that it is dead' } as const
  const one = cluster.failover({
    client: withoutImmunityFor(cluster.client, 'unlucky-0'),
    proofs: {
      node: () => (isOver ? { isProved: true, proof: { kind: 'human', by: 'ada' } } : noProof),
      workload: (_, resources) =>
        isProved || !resources.some((name) => name.includes('unproved')) ? { isProved: true, proof: { kind: 'storage' } } : noProof,
    },
    dataGate: (volumes) =>
      isOver || volumes.every(({ handle }) => good.some((name) => handle.includes(name)))
        ? { isOpen: true }
        : { isOpen: false, reason: 'Outdated on every survivor' },
  })
  const reported = await cluster.until('the Fence says that it is not immune', async () => {
    const seen = await cluster.fence(one.committed.id)
    const { waitingFor = '' } = seen.status?.nodes.find(({ name }) => name === outOfService) ?? {}
    return waitingFor.includes('its tolerations cannot be changed') ? seen : undefined
  })
  await cluster.vmiRuns('fresh', SURVIVING_ROOM)
  await outlastEviction(cluster, offAtMs)
  const fence = await cluster.fence(one.committed.id)
  const pods = await api.list<AnyObject>(`/api/v1/namespaces/${namespace}/pods`)
  const unlucky = { reported, taints: await taintsOf(cluster) }

  good.push('unlucky')
  one.failover.poke()
  await cluster.podsRun('unlucky', SURVIVING_ROOM)
  const taints = await taintsOf(cluster)
  await cluster.log.settled()
  const releasedAt = Math.max(...cluster.log.changes().map(({ version }) => version))

  isProved = true
  one.failover.poke()
  // Its volume stays attached, in the real backend for six minutes, since its node is not out of service.
  await cluster.until('the one without proof is cleared', async () => {
    const pod = await api.get(`/api/v1/namespaces/${namespace}/pods/unproved-0`).catch(() => undefined)
    return pod?.metadata.uid !== uidOf(before, 'unproved')
  })
  const lastFence = await cluster.until('the terminating one alone keeps its node', async () => {
    const seen = await cluster.fence(one.committed.id)
    const { waitingFor = '' } = seen.status?.nodes.find(({ name }) => name === inService) ?? {}
    return waitingFor === '' || /unproved/.test(waitingFor) ? undefined : seen
  })
  // Long enough for another look and a taint.
  await sleep(3 * cluster.backend.config.lookEveryMs)
  const last = {
    fence: lastFence,
    taints: await taintsOf(cluster),
    ending: await api.get<AnyObject>(`/api/v1/namespaces/${namespace}/pods/ending-0`),
  }

  isOver = true
  one.failover.poke()
  await cluster.ended(one)
  await cluster.log.settled()
  return { ...one, nodes: { inService, outOfService }, before, fence, pods, unlucky, taints, last, releasedAt }
}

async function taintsOf(cluster: Cluster): Promise<ReadonlyMap<string, readonly string[]>> {
  const taints = new Map<string, readonly string[]>()
  for (const node of cluster.nodesOf()) {
    const { spec } = await cluster.api.get<{ spec: { taints?: readonly { readonly key: string }[] } }>(`/api/v1/nodes/${node}`)
    taints.set(node, spec.taints?.map(({ key }) => key) ?? [])
  }
  return taints
}

const uidOf = (before: Blocked['before'], name: string): string => before.get(name)?.metadata.uid ?? ''

describe('blocked workloads', () => {
  const test = sharedCluster('blocked', setup)

  test('blocked-immune-first: a pod that must wait is protected from eviction before any delete or out-of-service taint', ({
    observed: { writes, nodes, pods },
  }) => {
    const tolerated = writes.flatMap(({ verb, path, body }, index) =>
      verb === 'patch' && /\/pods\/[^/]+$/.test(path) && 'tolerations' in ((body as { readonly spec?: object }).spec ?? {})
        ? [{ path, index }]
        : [],
    )
    const indexOf = (pod: RegExp): number => tolerated.find(({ path }) => pod.test(path))?.index ?? Infinity
    const firstDelete = writes.findIndex(({ verb }) => verb === 'delete')
    const outOfService = writes.findIndex(({ path, body }) => path.endsWith(nodes.outOfService) && JSON.stringify(body).includes('out-of'))
    for (const pod of [/virt-launcher-stale-/, /\/blocked-0$/]) expect(indexOf(pod)).toBeLessThan(Math.min(firstDelete, outOfService))
    expect(indexOf(/\/unproved-0$/)).toBeLessThan(firstDelete)
    for (const { metadata, spec } of pods) {
      if (!/^(?:virt-launcher-stale-.*|blocked-0|unproved-0)$/.test(metadata.name)) continue
      const { tolerations } = spec as {
        readonly tolerations: readonly { readonly key?: string; readonly tolerationSeconds?: number }[]
      }
      for (const key of ['node.kubernetes.io/unreachable', 'node.kubernetes.io/not-ready'])
        expect(tolerations.filter((one) => one.key === key)).toEqual([{ key, operator: 'Exists', effect: 'NoExecute' }])
    }
  })

  test('blocked-outlasts-eviction: blocked and unproved workloads stay past the eviction time, and the Fence says why', ({
    observed: { fence, before, pods, releasedAt },
    cluster,
  }) => {
    for (const name of ['blocked', 'unproved']) {
      expect(pods.filter(({ metadata }) => metadata.name === `${name}-0`).map(({ metadata }) => metadata.uid)).toEqual([
        uidOf(before, name),
      ])
      expect(pods.find(({ metadata }) => metadata.name === `${name}-0`)?.metadata.deletionTimestamp).toBeUndefined()
    }
    const launchers = pods.filter(({ metadata }) => metadata.name.startsWith('virt-launcher-stale-'))
    expect(launchers.map(({ metadata }) => metadata.deletionTimestamp)).toEqual([undefined])
    const instances = cluster.log
      .changes('virtualmachineinstances')
      .filter(({ object, version }) => object.metadata.name === 'stale' && version <= releasedAt)
    expect(new Set(instances.map(({ object }) => object.metadata.uid))).toEqual(new Set([uidOf(before, 'stale')]))
    expect(instances.at(-1)?.object.status).toMatchObject({ phase: 'Running' })
    const recorded = (uid: string) => fence.status?.workloads.find((one) => one.uid === uid)
    for (const name of ['stale', 'blocked'])
      expect(recorded(uidOf(before, name))).toMatchObject({ state: 'held', reason: 'Outdated on every survivor' })
    expect(recorded(uidOf(before, 'unproved'))).toMatchObject({
      state: 'waiting',
      reason: expect.stringContaining('no watchdog') as string,
    })
    expect(fence.status?.phase).toMatch(/^(?:Waiting|NeedsOperator)$/)
  })

  test('blocked-without-immunity-keeps-its-node-in-service: a blocked pod that cannot be protected keeps its node in service', ({
    observed: { pods, before, unlucky, nodes },
  }) => {
    expect(unlucky.reported.status?.nodes.find(({ name }) => name === nodes.outOfService)).toMatchObject({
      outOfService: false,
      waitingFor: expect.stringMatching(
        /unlucky-0 is blocked and is not yet protected .*\(its tolerations cannot be changed: .*\): Outdated on every survivor$/,
      ) as string,
    })
    const evicted = pods.filter(({ metadata }) => metadata.name === 'unlucky-0')
    expect(evicted.map(({ metadata }) => metadata)).toMatchObject([
      { uid: uidOf(before, 'unlucky'), deletionTimestamp: expect.stringMatching(/Z$/) as string },
    ])
    expect(unlucky.taints.get(nodes.outOfService)).not.toContain('node.kubernetes.io/out-of-service')
  })

  test('blocked-terminating-keeps-its-node-in-service: a terminating blocked pod or an unproved pod keeps only its own node in service', ({
    observed: { taints, nodes, before, fence, last },
  }) => {
    const out = 'node.kubernetes.io/out-of-service'
    expect(taints.get(nodes.outOfService)).toContain(out)
    expect(taints.get(nodes.inService)).not.toContain(out)
    expect(fence.status?.nodes.find(({ name }) => name === nodes.inService)).toMatchObject({ outOfService: false })
    expect(last.taints.get(nodes.inService)).not.toContain(out)
    expect(last.fence.status?.nodes.find(({ name }) => name === nodes.inService)).toMatchObject({
      outOfService: false,
      waitingFor: expect.stringContaining('ending-0 is blocked and is already terminating') as string,
    })
    expect(last.ending.metadata).toMatchObject({
      uid: uidOf(before, 'ending'),
      deletionTimestamp: expect.stringMatching(/Z$/) as string,
    })
  })

  test('blocked-goes-on-when-fresh: blocked workloads restart once they have a proof and a replica', async ({
    observed: { done, committed },
    cluster,
  }) => {
    expect(await done).toMatchObject({ outcome: 'finished', blocked: [], failed: [] })
    await cluster.vmiRuns('stale', SURVIVING_ROOM)
    for (const name of ['blocked', 'unproved', 'ending']) await cluster.podsRun(name, SURVIVING_ROOM)
    expect((await cluster.fence(committed.id)).status?.phase).toBe('Finished')
  })
})
