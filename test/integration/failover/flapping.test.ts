/** A room comes back, is lost again and comes back again. */
import { describe, expect } from 'vitest'
import { nodeId } from '../../../src/consensus/protocol/ids.ts'
import type { UnfenceResult } from '../../../src/domain/unfence/unfence.ts'
import { sleep } from '../../support/timing.ts'
import { LOST_ROOM, SURVIVING_ROOM } from './harness/backend.ts'
import { type Cluster, type FenceObject, type ObservedFailover, sharedCluster } from './harness/cluster.ts'
import { createDeployment, createVm, nodesReady } from './harness/objects.ts'
import type { AnyObject } from './harness/recording.ts'

interface Place {
  readonly uid: string
  readonly room: string | undefined
}

interface Observed {
  readonly first: ObservedFailover
  readonly second: ObservedFailover
  readonly whileOff: UnfenceResult
  readonly answer: string
  readonly withoutKill: UnfenceResult
  readonly askedForAnEpoch: number
  readonly firstBack: UnfenceResult
  readonly nodesBack: readonly AnyObject[]
  readonly firstStatus: FenceObject['status']
  readonly placesBefore: readonly Place[]
  readonly placesAfter: readonly Place[]
  readonly flappingStatus: FenceObject['status']
  readonly tooEarly: UnfenceResult
  readonly earlyAnswer: string
  readonly rejectionEvents: readonly string[]
  readonly flappingEvents: readonly string[]
  readonly inTime: UnfenceResult
  readonly forced: UnfenceResult
  readonly secondStatus: FenceObject['status']
}

const taintsOf = ({ spec }: AnyObject): readonly { readonly key: string; readonly value?: string }[] =>
  (spec as { taints?: readonly { key: string; value?: string }[] }).taints ?? []
const ours = ({ key }: { readonly key: string }): boolean => key.startsWith('roomfence.io/') || key === 'node.kubernetes.io/out-of-service'

async function places(cluster: Cluster): Promise<readonly Place[]> {
  const vmi = await cluster.api.get<AnyObject>(`/apis/kubevirt.io/v1/namespaces/${cluster.namespace}/virtualmachineinstances/moved`)
  const pods = await cluster.podsOf('web')
  return [
    { uid: vmi.metadata.uid, room: cluster.roomOf((vmi.status as { nodeName?: string }).nodeName) },
    ...pods.map(({ metadata, spec }) => ({ uid: metadata.uid, room: cluster.roomOf((spec as { nodeName?: string }).nodeName) })),
  ]
}

async function setup(cluster: Cluster): Promise<Observed> {
  const { api, namespace } = cluster
  const nodes = cluster.nodesOf()
  const [first = '', second = ''] = nodes
  const node = async (name: string): Promise<AnyObject> => api.get<AnyObject>(`/api/v1/nodes/${name}`)
  const statusOf = async ({ committed }: ObservedFailover): Promise<FenceObject['status']> => (await cluster.fence(committed.id)).status
  const answerOn = async (name: string): Promise<string> => (await node(name)).metadata.annotations?.['roomfence.io/unfence-answer'] ?? ''
  const eventsOf = async (wanted: string): Promise<readonly string[]> => {
    const all = await api.list<AnyObject & { reason?: string; note?: string }>('/apis/events.k8s.io/v1/namespaces/default/events')
    return all.flatMap(({ reason, note = '' }) => (reason === wanted ? [note] : []))
  }
  await api.patch(`/api/v1/nodes/${first}`, { spec: { taints: [{ key: 'team/own', value: 'x', effect: 'PreferNoSchedule' }] } })
  await createVm(api, namespace, { name: 'moved', room: LOST_ROOM })
  await createDeployment(api, namespace, { name: 'web', room: LOST_ROOM })
  await cluster.vmiRuns('moved', LOST_ROOM)
  await cluster.podsRun('web', LOST_ROOM)
  await cluster.powerOff()
  const one = await cluster.failedOver()
  await cluster.podsRun('web', SURVIVING_ROOM)
  let askedForAnEpoch = 0
  const counted = async () => {
    askedForAnEpoch += 1
    return { isChosen: false as const, reason: 'the test was asked' }
  }
  const whileOff = await cluster.unfence(one.committed, { freshnessMs: 100, agentReport: () => undefined, chooseEpoch: counted })
  const answer = await answerOn(first)
  await cluster.powerOn()
  await nodesReady(cluster, nodes)
  const withoutKill = await cluster.unfence(one.committed, {
    isForced: true,
    freshnessMs: 100,
    agentReport: () => ({ killedUnderEpoch: one.committed.epoch - 1, resources: [] }),
    chooseEpoch: counted,
  })
  await cluster.unfence(one.committed, {
    isForced: true,
    freshnessMs: 100,
    agentReport: (name) => ({ killedUnderEpoch: one.committed.epoch - Number(name === first), resources: [] }),
    chooseEpoch: counted,
  })
  const answerOnPassing = await answerOn(second)
  const placesBefore = await places(cluster)
  const firstBack = await cluster.unfence(one.committed)
  const nodesBack = await Promise.all(nodes.map(node))
  await sleep(2_000)
  const placesAfter = await places(cluster)
  const firstStatus = await statusOf(one)

  await cluster.powerOff()
  const repeated = await cluster.failedOver()
  await cluster.powerOn()
  await nodesReady(cluster, nodes)
  const flappingStatus = await statusOf(repeated)
  // The first node has to wait for hours, the other for no time: so one scenario sees both.
  const hours = { flapWindowMs: 3_600_000, unfenceBackoffMs: 3_600_000, unfenceBackoffMaxMs: 3_600_000 }
  const tooEarly = await cluster.unfence(repeated.committed, {
    nodes: [nodeId(first)],
    backoff: hours,
    freshnessMs: 100,
    chooseEpoch: counted,
  })
  const earlyAnswer = await answerOn(first)
  const rejectionEvents = await eventsOf('UnfenceRejected')
  const inTime = await cluster.unfence(repeated.committed, { nodes: [nodeId(second)], backoff: { ...hours, unfenceBackoffMs: 1 } })
  const forced = await cluster.unfence(repeated.committed, { nodes: [nodeId(first)], backoff: hours, isForced: true, freshnessMs: 100 })
  return {
    first: one,
    second: repeated,
    whileOff,
    answer,
    withoutKill,
    answerOnPassing,
    askedForAnEpoch,
    firstBack,
    nodesBack,
    firstStatus,
    placesBefore,
    placesAfter,
    flappingStatus,
    tooEarly,
    earlyAnswer,
    rejectionEvents,
    flappingEvents: await eventsOf('Flapping'),
    inTime,
    forced,
    secondStatus: await statusOf(repeated),
  }
}

const checksOf = (result: UnfenceResult): readonly string[] =>
  result.outcome === 'rejected' ? result.checks.map(({ node, check }) => `${node} ${check}`) : [result.outcome]

describe('a room that returns and is lost again', () => {
  const test = sharedCluster('unfence', setup)

  test('unfence-rejected-while-off: an un-fence is rejected while the room is off, with a next step on each node', ({
    observed: { whileOff, answer, rejectionEvents },
    cluster,
  }) => {
    for (const name of cluster.nodesOf())
      expect(checksOf(whileOff)).toEqual(expect.arrayContaining(['ready', 'killed', 'storage'].map((check) => `${name} ${check}`)))
    expect(answer).toMatch(/rejected \(killed\): .*start its agent/)
    expect(rejectionEvents.some((note) => note.includes('rejected (killed)'))).toBe(true)
  })

  test('unfence-needs-the-kill: even a forced un-fence is rejected until the agents state that they have killed', ({
    observed: { withoutKill, askedForAnEpoch },
    cluster,
  }) => {
    expect(checksOf(withoutKill)).toEqual(cluster.nodesOf().map((name) => `${name} killed`))
    expect(askedForAnEpoch).toBe(0)
  })

  test('unfence-of-a-room: an un-fence removes only our taints, and records its author and epoch', ({
    observed: { firstBack, nodesBack, firstStatus, first },
    cluster,
  }) => {
    expect(firstBack.outcome).toBe('unfenced')
    expect(nodesBack.flatMap(taintsOf).filter(ours)).toEqual([])
    expect(nodesBack.flatMap(taintsOf).some(({ key }) => key === 'team/own')).toBe(true)
    expect(firstStatus?.phase).toBe('Unfenced')
    expect(firstStatus?.unfenced).toMatchObject(
      cluster.nodesOf().map((node) => ({ node, by: 'operator', epoch: first.committed.epoch + 1 })),
    )
    for (const { metadata } of nodesBack) {
      expect(metadata.annotations?.['roomfence.io/unfenced']).toContain('by operator')
      expect(metadata.annotations?.['roomfence.io/unfence-answer']).toBeUndefined()
    }
  })

  test('a node that passes the checks now names the node that it waits for', ({ observed: { answerOnPassing }, cluster }) => {
    expect(answerOnPassing).toBe(`waits: it passes the checks, but is un-fenced together with ${cluster.nodesOf()[0] ?? ''}`)
  })

  test('no-failback: no workload moves back after an un-fence', ({ observed: { placesBefore, placesAfter } }) => {
    expect(placesAfter).toEqual(placesBefore)
    expect(placesAfter.map(({ room }) => room)).toEqual([SURVIVING_ROOM, SURVIVING_ROOM])
  })

  test('flapping-is-reported: a second fence soon after an un-fence is reported as flapping', ({
    observed: { flappingStatus, second, firstStatus, flappingEvents },
    cluster,
  }) => {
    expect(firstStatus?.flapping).toBeUndefined()
    expect(flappingStatus?.flapping).toMatchObject({ fencesBefore: 1 })
    expect(Date.parse(flappingStatus?.flapping?.unfenceNotBefore ?? '')).toBeGreaterThan(0)
    expect(second.events.filter((event) => event.kind === 'flapping')).toHaveLength(1)
    expect(flappingEvents).toHaveLength(cluster.nodesOf().length)
  })

  test('flapping-waits: the next un-fence is rejected until the back-off has passed', ({
    observed: { tooEarly, earlyAnswer, rejectionEvents, inTime },
    cluster,
  }) => {
    expect(checksOf(tooEarly)).toContain(`${cluster.nodesOf()[0] ?? ''} flapping`)
    expect(earlyAnswer).toMatch(/rejected \(flapping\): fenced again after 1 fence .* not accepted before \d{4}-/)
    expect(rejectionEvents.some((note) => note.includes('rejected (flapping)'))).toBe(true)
    expect(inTime).toMatchObject({ outcome: 'unfenced', overridden: [] })
  })

  test('flapping-forced: a forced un-fence overrides the back-off, and the Fence records that', ({
    observed: { forced, secondStatus },
    cluster,
  }) => {
    const [first = ''] = cluster.nodesOf()
    expect(forced.outcome === 'unfenced' && forced.overridden.map(({ node, check }) => `${node} ${check}`)).toContain(`${first} flapping`)
    const record = secondStatus?.unfenced?.find(({ node }) => node === first)
    expect(record?.overridden).toContainEqual(expect.stringMatching(/^flapping: fenced again after 1 fence/))
  })
})
