/** The proof of one node comes later than that of the other. */
import { describe, expect } from 'vitest'
import type { FailoverResult } from '../../../src/domain/failover/executor/stored-fence.ts'
import type { ProofAnswer, Proofs } from '../../../src/domain/failover/fence/proofs.ts'
import { LOST_ROOM, SURVIVING_ROOM } from './harness/backend.ts'
import { type Cluster, type FenceObject, type ObservedFailover, sharedCluster } from './harness/cluster.ts'
import { createDeployment, createStatefulSet, createVm, preferringNode } from './harness/objects.ts'
import type { AnyObject } from './harness/recording.ts'

const OUT_OF_SERVICE_KEY = 'node.kubernetes.io/out-of-service'
const taintKeys = ({ spec }: AnyObject): readonly string[] =>
  ((spec as { taints?: readonly { key: string }[] }).taints ?? []).map(({ key }) => key)

interface Observed extends ObservedFailover {
  readonly result: FailoverResult
  readonly soon: string
  readonly late: string
  /** While the late node had no proof. */
  readonly waiting: NonNullable<FenceObject['status']>
  readonly keysWhileWaiting: readonly string[]
  /** The holders of the late node's Lease, before the proof and at the end. */
  readonly holders: readonly (string | undefined)[]
  readonly lateUids: ReadonlyMap<string, string>
  readonly lateUidsWhileWaiting: ReadonlyMap<string, string | undefined>
}

async function setup(cluster: Cluster): Promise<Observed> {
  const { api, namespace } = cluster
  const [soon = '', late = ''] = cluster.nodesOf()
  await createVm(api, namespace, { name: 'soon', spec: preferringNode(soon) })
  await createVm(api, namespace, { name: 'late', spec: preferringNode(late) })
  await createStatefulSet(api, namespace, { name: 'late-db', podSpec: preferringNode(late) })
  await createDeployment(api, namespace, { name: 'late-web', podSpec: preferringNode(late) })
  const uidsNow = async (): Promise<ReadonlyMap<string, string>> => {
    const vmis = await api.list<AnyObject>(`/apis/kubevirt.io/v1/namespaces/${namespace}/virtualmachineinstances`)
    const pods = [...(await cluster.podsOf('late-db')), ...(await cluster.podsOf('late-web'))]
    return new Map([
      ...vmis.map(({ metadata }) => [metadata.name, metadata.uid] as const),
      ...pods.map(({ metadata }) => [metadata.labels?.['app'] ?? '', metadata.uid] as const),
    ])
  }
  const leasePath = `/apis/coordination.k8s.io/v1/namespaces/${namespace}/leases`
  await api.create(leasePath, { metadata: { name: 'of-the-late' }, spec: { holderIdentity: `${late}_1`, leaseDurationSeconds: 900 } })
  const holder = async (): Promise<string | undefined> =>
    (await api.get<{ spec: { holderIdentity?: string } }>(`${leasePath}/of-the-late`)).spec.holderIdentity
  for (const name of ['soon', 'late']) await cluster.vmiRuns(name, LOST_ROOM)
  for (const app of ['late-db', 'late-web']) await cluster.podsRun(app, LOST_ROOM)
  const lateUids = await uidsNow()
  let isProved = false
  const answer = (node: string): ProofAnswer =>
    node === soon || isProved ? { isProved: true, proof: { kind: 'power' } } : { isProved: false, reason: 'it has not said that it killed' }
  const proofs: Proofs = { node: answer, workload: answer }
  cluster.withoutEviction()
  await cluster.powerOff()
  const started = cluster.failover({ proofs })
  await cluster.vmiRuns('soon', SURVIVING_ROOM)
  await cluster.podsRun('late-web', SURVIVING_ROOM)
  const waiting = await cluster.until('the fence waits', async () => {
    const { status } = await cluster.fence(started.committed.id)
    return /^(?:Waiting|NeedsOperator)$/.test(status?.phase ?? '') ? status : undefined
  })
  const lateNode = await api.get<AnyObject>(`/api/v1/nodes/${late}`)
  const lateUidsWhileWaiting = await uidsNow()
  const holderWhileWaiting = await holder()
  isProved = true
  started.failover.poke()
  const result = await cluster.ended(started)
  await cluster.podsRun('late-db', SURVIVING_ROOM)
  await cluster.log.settled()
  return {
    ...started,
    result,
    soon,
    late,
    waiting,
    keysWhileWaiting: taintKeys(lateNode),
    lateUids,
    lateUidsWhileWaiting,
    holders: [holderWhileWaiting, await holder()],
  }
}

describe('a node whose proof is late', () => {
  const test = sharedCluster('node-by-node', setup)

  test('order-out-of-service-node-by-node: a node is put out of service without waiting for the proof of another node', ({
    observed: { soon, late, waiting, keysWhileWaiting },
    cluster,
  }) => {
    expect(keysWhileWaiting).toContain('roomfence.io/fenced')
    expect(keysWhileWaiting).not.toContain(OUT_OF_SERVICE_KEY)
    expect(waiting.nodes.map(({ name, outOfService }) => [name, outOfService])).toEqual([
      [soon, true],
      [late, false],
    ])
    const firstWith = (node: string): number =>
      cluster.log.changes('nodes').find(({ object }) => object.metadata.name === node && taintKeys(object).includes(OUT_OF_SERVICE_KEY))
        ?.version ?? -1
    expect(firstWith(soon)).toBeGreaterThan(-1)
    expect(firstWith(soon)).toBeLessThan(firstWith(late))
  })

  test('order-nothing-with-storage-goes-unproved: a VM and a StatefulSet pod wait for their proof, and the Fence says why', async ({
    observed: { late, waiting, lateUids, lateUidsWhileWaiting, result },
    cluster,
  }) => {
    for (const name of ['late', 'late-db']) expect(lateUidsWhileWaiting.get(name)).toBe(lateUids.get(name))
    for (const name of ['late', 'late-db-0'])
      expect(waiting.workloads.find((workload) => workload.name === name)).toMatchObject({
        state: 'waiting',
        proof: '',
        reason: expect.stringContaining('it has not said that it killed') as string,
      })
    expect(waiting.nodes.find(({ name }) => name === late)?.waitingFor).toMatch(
      /^[^:]*\/(?:virt-launcher-late-|late-db-0)[^:]*: .*it has not said that it killed/,
    )
    expect(result).toMatchObject({ outcome: 'finished', failed: [], blocked: [] })
    expect((await cluster.vmiRuns('late', SURVIVING_ROOM)).metadata.uid).not.toBe(lateUids.get('late'))
  })

  test('order-without-storage-no-wait: a pod without storage is replaced without a proof', ({
    observed: { lateUids, lateUidsWhileWaiting },
  }) => {
    expect(lateUidsWhileWaiting.get('late-web')).toBeDefined()
    expect(lateUidsWhileWaiting.get('late-web')).not.toBe(lateUids.get('late-web'))
  })

  test('kubevirt-leases-need-the-proof: a leader Lease is released only with a proof for the node of its holder', ({
    observed: { holders, late },
  }) => {
    expect(holders).toEqual([`${late}_1`, ''])
  })
})
