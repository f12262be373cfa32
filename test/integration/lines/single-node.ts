/** One node of a room that lives is lost, and comes back. */
import { expect } from 'vitest'
import type { FailoverResult } from '../../../src/domain/failover/executor/stored-fence.ts'
import type { UnfenceResult } from '../../../src/domain/unfence/unfence.ts'
import { nodeId } from '../../../src/consensus/protocol/ids.ts'
import type { Bed, FenceObject, ObservedFailover } from './bed.ts'
import { scene } from './lines.ts'
import { createDeployment, createStatefulSet, createVm } from './line-objects.ts'
import { nodesReady } from './readiness.ts'
import type { AnyObject } from './recording.ts'
import { DEAD_ROOM } from './world.ts'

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

const preferring = (name: string): Readonly<Record<string, unknown>> => ({
  affinity: {
    nodeAffinity: {
      preferredDuringSchedulingIgnoredDuringExecution: [
        { weight: 100, preference: { matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'In', values: [name] }] } },
      ],
    },
  },
})

const ourKeys = ({ spec }: AnyObject): readonly string[] =>
  ((spec as { taints?: readonly { key: string }[] }).taints ?? [])
    .map(({ key }) => key)
    .filter((key) => key.startsWith('roomfence.io/') || key === 'node.kubernetes.io/out-of-service')

const nodeOf = ({ spec }: AnyObject): string => (spec as { nodeName?: string }).nodeName ?? ''

async function perform(bed: Bed): Promise<Observed> {
  const { api, namespace } = bed
  const [lost = '', mate = ''] = bed.nodesOf()
  await createVm(api, namespace, { name: 'lost-vm', spec: preferring(lost) })
  await createVm(api, namespace, { name: 'mate-vm', spec: preferring(mate) })
  await createStatefulSet(api, namespace, { name: 'lost-db', accessMode: 'ReadWriteOnce', podSpec: preferring(lost) })
  await createDeployment(api, namespace, { name: 'lost-web', podSpec: preferring(lost) })
  await createDeployment(api, namespace, { name: 'mate-web', podSpec: preferring(mate) })
  for (const name of ['lost-vm', 'mate-vm']) await bed.vmiRuns(name, DEAD_ROOM)
  for (const app of ['lost-db', 'lost-web', 'mate-web']) await bed.podsRun(app, DEAD_ROOM)
  const onNode = async (name: string): Promise<ReadonlyMap<string, string>> =>
    new Map(
      (await api.list<AnyObject>(`/api/v1/namespaces/${namespace}/pods`))
        .filter((pod) => nodeOf(pod) === name && pod.metadata.deletionTimestamp === undefined)
        .map(({ metadata }) => [metadata.name, metadata.uid]),
    )
  const matesBefore = await onNode(mate)
  await bed.powerOff([lost])
  const started = await bed.failedOver({ committed: { nodes: [nodeId(lost)], rooms: [], reason: `${lost} silent on every path` } })
  const movedTo: string[] = []
  const vmi = await bed.until('lost-vm runs elsewhere', async () => {
    const found = await api.get<AnyObject>(`/apis/kubevirt.io/v1/namespaces/${namespace}/virtualmachineinstances/lost-vm`)
    const { phase, nodeName = '' } = (found.status ?? {}) as { phase?: string; nodeName?: string }
    return phase === 'Running' && nodeName !== lost ? nodeName : undefined
  })
  movedTo.push(vmi)
  for (const app of ['lost-db', 'lost-web'])
    movedTo.push(
      await bed.until(`${app} runs elsewhere`, async () => {
        const pod = (await bed.podsOf(app)).find((found) => nodeOf(found) !== lost)
        return pod === undefined ? undefined : nodeOf(pod)
      }),
    )
  const nodes = new Map<string, AnyObject>()
  for (const { name } of bed.world.nodes) nodes.set(name, await api.get<AnyObject>(`/api/v1/nodes/${name}`))
  const fence = await bed.fence(started.committed.id)
  const matesAfter = await onNode(mate)
  await bed.powerOn([lost])
  await nodesReady(bed, [lost])
  const back = await bed.unfence(started.committed)
  const nodeBack = await api.get<AnyObject>(`/api/v1/nodes/${lost}`)
  await bed.log.settled()
  return { ...started, lost, mate, fence, nodes, matesBefore, matesAfter, movedTo, back, nodeBack }
}

export const singleNode = scene<Observed>({
  name: 'single-node',
  perform,
  lines: [
    {
      id: 'single-node-same-path',
      claim:
        'a node of a room that lives goes the same way: fenced, out of service, cleared, its VM and pods run on other nodes, its Fence finishes',
      check: ({ result, fence, lost, movedTo, nodes }, bed) => {
        expect(result).toMatchObject({ outcome: 'finished', running: [`${bed.namespace}/lost-vm`] })
        expect(fence.spec.nodes).toEqual([lost])
        expect(fence.status).toMatchObject({ phase: 'Finished', nodes: [{ name: lost, fenced: true, outOfService: true }] })
        expect(movedTo).not.toContain(lost)
        const node = nodes.get(lost)
        expect(node && ourKeys(node).toSorted()).toEqual(['node.kubernetes.io/out-of-service', 'roomfence.io/fenced'])
      },
    },
    {
      id: 'single-node-room-mates-untouched',
      claim: 'the other nodes of its room are not touched: no taint, no pod deleted, and they may take what moves',
      check: ({ nodes, lost, mate, matesBefore, matesAfter, writes }) => {
        for (const [name, node] of nodes) if (name !== lost) expect(ourKeys(node)).toEqual([])
        for (const [name, uid] of matesBefore) expect(matesAfter.get(name)).toBe(uid)
        expect(matesBefore.size).toBeGreaterThan(1)
        expect(writes.filter(({ path }) => path === `/api/v1/nodes/${mate}`)).toEqual([])
      },
    },
    {
      id: 'unfence-of-one-node',
      claim: 'one node alone is un-fenced by the same checks, and has no taint of ours then',
      check: ({ back, nodeBack }) => {
        expect(back.outcome).toBe('unfenced')
        expect(ourKeys(nodeBack)).toEqual([])
      },
    },
  ],
})
