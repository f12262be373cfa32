/** A room comes back, is lost again and comes back again. */
import { expect } from 'vitest'
import type { UnfenceResult } from '../../../src/domain/unfence/unfence.ts'
import { nodeId } from '../../../src/consensus/protocol/ids.ts'
import { sleep } from '../../support/timing.ts'
import type { Bed, FenceObject, ObservedFailover } from './bed.ts'
import { scene } from './lines.ts'
import { createDeployment, createVm } from './line-objects.ts'
import { nodesReady } from './readiness.ts'
import type { AnyObject } from './recording.ts'
import { DEAD_ROOM, LIVING_ROOM } from './world.ts'

type FencedStatus = NonNullable<FenceObject['status']> & {
  readonly unfenced?: readonly {
    readonly node: string
    readonly by: string
    readonly epoch: number
    readonly overridden?: readonly string[]
  }[]
  readonly flapping?: { readonly fencesBefore: number; readonly unfenceNotBefore: string }
}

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
  readonly firstStatus: FencedStatus | undefined
  readonly placesBefore: readonly Place[]
  readonly placesAfter: readonly Place[]
  readonly flappingStatus: FencedStatus | undefined
  readonly tooEarly: UnfenceResult
  readonly earlyAnswer: string
  readonly rejectionEvents: readonly string[]
  readonly flappingEvents: readonly string[]
  readonly inTime: UnfenceResult
  readonly forced: UnfenceResult
  readonly secondStatus: FencedStatus | undefined
}

const taintsOf = ({ spec }: AnyObject): readonly { readonly key: string; readonly value?: string }[] =>
  (spec as { taints?: readonly { key: string; value?: string }[] }).taints ?? []
const ours = ({ key }: { readonly key: string }): boolean => key.startsWith('roomfence.io/') || key === 'node.kubernetes.io/out-of-service'

async function places(bed: Bed): Promise<readonly Place[]> {
  const vmi = await bed.api.get<AnyObject>(`/apis/kubevirt.io/v1/namespaces/${bed.namespace}/virtualmachineinstances/moved`)
  const pods = await bed.podsOf('web')
  return [
    { uid: vmi.metadata.uid, room: bed.roomOf((vmi.status as { nodeName?: string }).nodeName) },
    ...pods.map(({ metadata, spec }) => ({ uid: metadata.uid, room: bed.roomOf((spec as { nodeName?: string }).nodeName) })),
  ]
}

async function perform(bed: Bed): Promise<Observed> {
  const { api, namespace } = bed
  const nodes = bed.nodesOf()
  const [first = '', second = ''] = nodes
  const node = async (name: string): Promise<AnyObject> => api.get<AnyObject>(`/api/v1/nodes/${name}`)
  const statusOf = async ({ committed }: ObservedFailover): Promise<FencedStatus | undefined> => (await bed.fence(committed.id)).status
  const answerOn = async (name: string): Promise<string> => (await node(name)).metadata.annotations?.['roomfence.io/unfence-answer'] ?? ''
  const eventsOf = async (wanted: string): Promise<readonly string[]> => {
    const all = await api.list<AnyObject & { reason?: string; note?: string }>('/apis/events.k8s.io/v1/namespaces/default/events')
    return all.flatMap(({ reason, note = '' }) => (reason === wanted ? [note] : []))
  }
  await api.patch(`/api/v1/nodes/${first}`, { spec: { taints: [{ key: 'team/own', value: 'x', effect: 'PreferNoSchedule' }] } })
  await createVm(api, namespace, { name: 'moved', room: DEAD_ROOM })
  await createDeployment(api, namespace, { name: 'web', room: DEAD_ROOM })
  await bed.vmiRuns('moved', DEAD_ROOM)
  await bed.podsRun('web', DEAD_ROOM)
  await bed.powerOff()
  const one = await bed.failedOver()
  await bed.podsRun('web', LIVING_ROOM)
  let askedForAnEpoch = 0
  const counted = async () => {
    askedForAnEpoch += 1
    return { isChosen: false as const, reason: 'the test was asked' }
  }
  const whileOff = await bed.unfence(one.committed, { freshnessMs: 100, agentReport: () => undefined, chooseEpoch: counted })
  const answer = await answerOn(first)
  await bed.powerOn()
  await nodesReady(bed, nodes)
  const withoutKill = await bed.unfence(one.committed, {
    isForced: true,
    freshnessMs: 100,
    agentReport: () => ({ killedUnderEpoch: one.committed.epoch - 1, resources: [] }),
    chooseEpoch: counted,
  })
  const placesBefore = await places(bed)
  const firstBack = await bed.unfence(one.committed)
  const nodesBack = await Promise.all(nodes.map(node))
  await sleep(2_000)
  const placesAfter = await places(bed)
  const firstStatus = await statusOf(one)

  await bed.powerOff()
  const again = await bed.failedOver()
  await bed.powerOn()
  await nodesReady(bed, nodes)
  const flappingStatus = await statusOf(again)
  // The first node has to wait for hours, the other for no time: so one scenario sees both.
  const hours = { flapWindowMs: 3_600_000, unfenceBackoffMs: 3_600_000, unfenceBackoffMaxMs: 3_600_000 }
  const tooEarly = await bed.unfence(again.committed, { nodes: [nodeId(first)], backoff: hours, freshnessMs: 100, chooseEpoch: counted })
  const earlyAnswer = await answerOn(first)
  const rejectionEvents = await eventsOf('UnfenceRejected')
  const inTime = await bed.unfence(again.committed, { nodes: [nodeId(second)], backoff: { ...hours, unfenceBackoffMs: 1 } })
  const forced = await bed.unfence(again.committed, { nodes: [nodeId(first)], backoff: hours, isForced: true, freshnessMs: 100 })
  return {
    first: one,
    second: again,
    whileOff,
    answer,
    withoutKill,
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
    secondStatus: await statusOf(again),
  }
}

const checksOf = (result: UnfenceResult): readonly string[] =>
  result.outcome === 'rejected' ? result.checks.map(({ node, check }) => `${node} ${check}`) : [result.outcome]

export const unfenceRoom = scene<Observed>({
  name: 'unfence',
  perform,
  lines: [
    {
      id: 'unfence-rejected-while-off',
      claim:
        'while the room is off its un-fence is rejected: not Ready or not fresh, no statement of a kill, no report of its replicas; the reply with its next step is on each node, and as an event',
      check: ({ whileOff, answer, rejectionEvents }, bed) => {
        for (const name of bed.nodesOf())
          expect(checksOf(whileOff)).toEqual(expect.arrayContaining(['ready', 'killed', 'storage'].map((check) => `${name} ${check}`)))
        expect(answer).toMatch(/rejected \(killed\): .*start its agent/)
        expect(rejectionEvents.some((note) => note.includes('rejected (killed)'))).toBe(true)
      },
    },
    {
      id: 'unfence-needs-the-kill',
      claim:
        'a room that was booted anew is refused, by force, too, as long as its agents do not state that they killed under this fence; nobody is asked for an epoch before the checks hold',
      check: ({ withoutKill, askedForAnEpoch }, bed) => {
        expect(checksOf(withoutKill)).toEqual(bed.nodesOf().map((name) => `${name} killed`))
        expect(askedForAnEpoch).toBe(0)
      },
    },
    {
      id: 'unfence-of-a-room',
      claim:
        'un-fenced, every node of the room has lost our taints and kept all others, and who, when and under which epoch is in the Fence and on the node',
      check: ({ firstBack, nodesBack, firstStatus, first }, bed) => {
        expect(firstBack.outcome).toBe('unfenced')
        expect(nodesBack.flatMap(taintsOf).filter(ours)).toEqual([])
        expect(nodesBack.flatMap(taintsOf).some(({ key }) => key === 'team/own')).toBe(true)
        expect(firstStatus?.phase).toBe('Unfenced')
        expect(firstStatus?.unfenced).toMatchObject(
          bed.nodesOf().map((node) => ({ node, by: 'operator', epoch: first.committed.epoch + 1 })),
        )
        for (const { metadata } of nodesBack) {
          expect(metadata.annotations?.['roomfence.io/unfenced']).toContain('by operator')
          expect(metadata.annotations?.['roomfence.io/unfence-answer']).toBeUndefined()
        }
      },
    },
    {
      id: 'no-failback',
      claim: 'nothing is moved back: VM and pods that prefer the room that came back stay where they run',
      check: ({ placesBefore, placesAfter }) => {
        expect(placesAfter).toEqual(placesBefore)
        expect(placesAfter.map(({ room }) => room)).toEqual([LIVING_ROOM, LIVING_ROOM])
      },
    },
    {
      id: 'flapping-is-reported',
      claim:
        'a room that is fenced again soon after its un-fence is reported as flapping: in the Fence with the time from which its un-fence is accepted, as progress, and as an event on each node',
      check: ({ flappingStatus, second, firstStatus, flappingEvents }, bed) => {
        expect(firstStatus?.flapping).toBeUndefined()
        expect(flappingStatus?.flapping).toMatchObject({ fencesBefore: 1 })
        expect(Date.parse(flappingStatus?.flapping?.unfenceNotBefore ?? '')).toBeGreaterThan(0)
        expect(second.events.filter((event) => event.kind === 'flapping')).toHaveLength(1)
        expect(flappingEvents).toHaveLength(bed.nodesOf().length)
      },
    },
    {
      id: 'flapping-waits',
      claim: 'its un-fence is rejected until the back-off is over, with the time on the node and as an event, and accepted after it',
      check: ({ tooEarly, earlyAnswer, rejectionEvents, inTime }, bed) => {
        expect(checksOf(tooEarly)).toContain(`${bed.nodesOf()[0] ?? ''} flapping`)
        expect(earlyAnswer).toMatch(/rejected \(flapping\): fenced again after 1 fence .* not accepted before \d{4}-/)
        expect(rejectionEvents.some((note) => note.includes('rejected (flapping)'))).toBe(true)
        expect(inTime).toMatchObject({ outcome: 'unfenced', overridden: [] })
      },
    },
    {
      id: 'flapping-forced',
      claim: '“force” overrides the back-off, and the Fence records that it did',
      check: ({ forced, secondStatus }, bed) => {
        const [first = ''] = bed.nodesOf()
        expect(forced.outcome === 'unfenced' && forced.overridden.map(({ node, check }) => `${node} ${check}`)).toContain(
          `${first} flapping`,
        )
        const record = secondStatus?.unfenced?.find(({ node }) => node === first)
        expect(record?.overridden).toContainEqual(expect.stringMatching(/^flapping: fenced again after 1 fence/))
      },
    },
  ],
})
