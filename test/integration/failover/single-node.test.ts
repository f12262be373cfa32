/** One node of a surviving room is lost, and returns. */
import { describe, expect } from 'vitest'
import { nodeId } from '../../../src/consensus/protocol/ids.ts'
import type { FailoverResult } from '../../../src/domain/failover/executor/stored-fence.ts'
import type { UnfenceResult } from '../../../src/domain/unfence/unfence.ts'
import { LOST_ROOM } from './harness/backend.ts'
import { type Cluster, type FenceObject, type ObservedFailover, sharedCluster } from './harness/cluster.ts'
import { createDeployment, createStatefulSet, createVm, nodesReady, preferringNode } from './harness/objects.ts'
import type { AnyObject } from './harness/recording.ts'

interface Observed extends ObservedFailover {
  readonly result: FailoverResult
  readonly lost: string
  readonly mate: string
  readonly fence: FenceObject
  readonly nodes: ReadonlyMap<string, AnyObject>
  readonly matesBefore: ReadonlyMap<string, string>
  readonly matesAfter: ReadonlyMap<string, string>
  readonly movedTo: readonly string[]
  readonly back: UnfenceResult
  readonly nodeBack: AnyObject
}

const ourKeys = ({ spec }: AnyObject): readonly string[] =>
  ((spec as { taints?: readonly { key: string }[] }).taints ?? [])
    .map(({ key }) => key)
    .filter((key) => key.startsWith('roomfence.io/') || key === 'node.kubernetes.io/out-of-service')

const nodeOf = ({ spec }: AnyObject): string => (spec as { nodeName?: string }).nodeName ?? ''

async function setup(cluster: Cluster): Promise<Observed> {
  const { api, namespace } = cluster
  const [lost = '', mate = ''] = cluster.nodesOf()
  await createVm(api, namespace, { name: 'lost-vm', spec: preferringNode(lost) })
  await createVm(api, namespace, { name: 'mate-vm', spec: preferringNode(mate) })
  await createStatefulSet(api, namespace, { name: 'lost-db', accessMode: 'ReadWriteOnce', podSpec: preferringNode(lost) })
  await createDeployment(api, namespace, { name: 'lost-web', podSpec: preferringNode(lost) })
  await createDeployment(api, namespace, { name: 'mate-web', podSpec: preferringNode(mate) })
  for (const name of ['lost-vm', 'mate-vm']) await cluster.vmiRuns(name, LOST_ROOM)
  for (const app of ['lost-db', 'lost-web', 'mate-web']) await cluster.podsRun(app, LOST_ROOM)
  const onNode = async (name: string): Promise<ReadonlyMap<string, string>> =>
    new Map(
      (await api.list<AnyObject>(`/api/v1/namespaces/${namespace}/pods`))
        .filter((pod) => nodeOf(pod) === name && pod.metadata.deletionTimestamp === undefined)
        .map(({ metadata }) => [metadata.name, metadata.uid]),
    )
  const matesBefore = await onNode(mate)
  await cluster.powerOff([lost])
  const started = await cluster.failedOver({ committed: { nodes: [nodeId(lost)], rooms: [], reason: `${lost} silent on every path` } })
  const movedTo: string[] = []
  const vmi = await cluster.until('lost-vm runs elsewhere', async () => {
    const found = await api.get<AnyObject>(`/apis/kubevirt.io/v1/namespaces/${namespace}/virtualmachineinstances/lost-vm`)
    const { phase, nodeName = '' } = (found.status ?? {}) as { phase?: string; nodeName?: string }
    return phase === 'Running' && nodeName !== lost ? nodeName : undefined
  })
  movedTo.push(vmi)
  for (const app of ['lost-db', 'lost-web'])
    movedTo.push(
      await cluster.until(`${app} runs elsewhere`, async () => {
        const pod = (await cluster.podsOf(app)).find((found) => nodeOf(found) !== lost)
        return pod === undefined ? undefined : nodeOf(pod)
      }),
    )
  const nodes = new Map<string, AnyObject>()
  for (const { name } of cluster.backend.nodes) nodes.set(name, await api.get<AnyObject>(`/api/v1/nodes/${name}`))
  const fence = await cluster.fence(started.committed.id)
  const matesAfter = await onNode(mate)
  await cluster.powerOn([lost])
  await nodesReady(cluster, [lost])
  const back = await cluster.unfence(started.committed)
  const nodeBack = await api.get<AnyObject>(`/api/v1/nodes/${lost}`)
  await cluster.log.settled()
  return { ...started, lost, mate, fence, nodes, matesBefore, matesAfter, movedTo, back, nodeBack }
}

describe('the loss of a single node', () => {
  const test = sharedCluster('single-node', setup)

  test('single-node-same-path: the node is tainted, its workloads restart elsewhere, and the Fence finishes', ({
    observed: { result, fence, lost, movedTo, nodes },
    cluster,
  }) => {
    expect(result).toMatchObject({ outcome: 'finished', running: [`${cluster.namespace}/lost-vm`] })
    expect(fence.spec.nodes).toEqual([lost])
    expect(fence.status).toMatchObject({ phase: 'Finished', nodes: [{ name: lost, fenced: true, outOfService: true }] })
    expect(movedTo).not.toContain(lost)
    const node = nodes.get(lost)
    expect(node && ourKeys(node).toSorted()).toEqual(['node.kubernetes.io/out-of-service', 'roomfence.io/fenced'])
  })

  test('single-node-room-mates-untouched: the other nodes of its room are not changed', ({
    observed: { nodes, lost, mate, matesBefore, matesAfter, writes },
  }) => {
    for (const [name, node] of nodes) if (name !== lost) expect(ourKeys(node)).toEqual([])
    for (const [name, uid] of matesBefore) expect(matesAfter.get(name)).toBe(uid)
    expect(matesBefore.size).toBeGreaterThan(1)
    expect(writes.filter(({ path }) => path === `/api/v1/nodes/${mate}`)).toEqual([])
  })

  test('unfence-of-one-node: an un-fence of the node removes our taints', ({ observed: { back, nodeBack } }) => {
    expect(back.outcome).toBe('unfenced')
    expect(ourKeys(nodeBack)).toEqual([])
  })
})
