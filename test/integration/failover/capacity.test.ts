/** The surviving room is too small: the count before the loss, the report after it, and a dry run. */
import { describe, expect } from 'vitest'
import { clusterId, type Incarnation, nodeId, room } from '../../../src/consensus/protocol/ids.ts'
import { genesis } from '../../../src/consensus/protocol/membership.ts'
import type { FailoverResult } from '../../../src/domain/failover/executor/stored-fence.ts'
import { CapacityCount } from '../../../src/app/agent/queries/capacity-count.ts'
import type { State } from '../../../src/consensus/protocol/state.ts'
import { createMetrics } from '../../../src/lib/observe/metrics.ts'
import { testEnv } from '../../support/env.ts'
import { LOST_ROOM, SURVIVING_ROOM } from './harness/backend.ts'
import { type Cluster, type FenceObject, type ObservedFailover, sharedCluster } from './harness/cluster.ts'
import { createDeployment, createVm } from './harness/objects.ts'
import { type AnyObject, recordingClient, type Write } from './harness/recording.ts'

interface Observed extends ObservedFailover {
  readonly counted: (name: string) => number | undefined
  readonly countWrites: readonly Write[]
  readonly dry: {
    readonly result: FailoverResult
    readonly writes: readonly Write[]
    readonly uids: readonly string[]
    readonly fence: FenceObject
  }
  readonly uidsBefore: readonly string[]
  readonly unplaced: NonNullable<FenceObject['status']>['unplaced']
  readonly countUnplaced: number | undefined
}

/** The count as the agent ships it, at once instead of after its turns. */
async function count(cluster: Cluster, writes: Write[]): Promise<(name: string) => number | undefined> {
  const metrics = createMetrics()
  const members = cluster.backend.nodes.map((node) => ({
    node: nodeId(node.name),
    room: room(node.room),
    incarnation: 'i1' as Incarnation,
    addresses: [],
  }))
  const membership = genesis(clusterId('lines'), members, room(SURVIVING_ROOM), undefined)
  let nowMs = 0
  const configuration = { failover: { capacityEveryMs: 1_000 }, cluster: { controlPlane: {} }, datastore: { kind: 'none' } }
  const state = () => ({ durable: { membership } }) as State
  const env = testEnv({ client: recordingClient(cluster.client, writes), nowMs: () => nowMs, configuration, state, metrics })
  const one = new CapacityCount(env, { isMine: () => true, forecast: async () => undefined })
  one.review()
  nowMs = 1_000
  one.review()
  await cluster.until('the count is over', async () => {
    const { values } = await metrics.capacityCounts.get()
    const failed = values.find(({ labels }) => labels.outcome === 'failed')
    if (failed !== undefined) throw new Error('the count failed')
    return values.length > 0
  })
  const all = await metrics.registry.getMetricsAsJSON()
  return (name) => {
    const metric = all.find((found) => found.name === `roomfence_capacity_${name}`)
    const values = (metric as unknown as { values?: readonly { labels: { room?: string }; value: number }[] } | undefined)?.values
    return values?.find(({ labels }) => labels.room === LOST_ROOM)?.value
  }
}

async function setup(cluster: Cluster): Promise<Observed> {
  const { api, namespace } = cluster
  // Nodes of 32 processors: two such pods find no place on one.
  const large = { containers: [{ name: 'main', image: 'registry.example/pause:1', resources: { requests: { cpu: '20', memory: '8Mi' } } }] }
  await createDeployment(api, namespace, { name: 'resident', room: SURVIVING_ROOM, replicas: 2, podSpec: large })
  await cluster.podsRun('resident', SURVIVING_ROOM, 2)
  await createDeployment(api, namespace, { name: 'large', room: LOST_ROOM, replicas: 2, podSpec: large })
  await createDeployment(api, namespace, { name: 'small', room: LOST_ROOM })
  await createVm(api, namespace, { name: 'bound', spec: { nodeSelector: { 'topology.kubernetes.io/zone': LOST_ROOM } } })
  await cluster.vmiRuns('bound', LOST_ROOM)
  await cluster.podsRun('large', LOST_ROOM, 2)
  await cluster.podsRun('small', LOST_ROOM)
  const countWrites: Write[] = []
  const counted = await count(cluster, countWrites)

  const uids = async (): Promise<readonly string[]> =>
    (await api.list(`/api/v1/namespaces/${namespace}/pods`)).map(({ metadata }) => metadata.uid).toSorted()
  const uidsBefore = await uids()
  cluster.withoutEviction()
  await cluster.powerOff()
  const dry = await cluster.failedOver({ committed: { isDryRun: true } })
  const afterDry = { result: dry.result, writes: [...dry.writes], uids: await uids(), fence: await cluster.fence(dry.committed.id) }

  const started = cluster.failover()
  const status = await cluster.until('what found no place is listed', async () => {
    const found = (await cluster.fence(started.committed.id)).status
    return Array.isArray(found?.unplaced) && found.unplaced.length === 3 ? found : undefined
  })
  await cluster.podsRun('small', SURVIVING_ROOM)
  await cluster.log.settled()
  return {
    ...started,
    counted,
    countWrites,
    dry: afterDry,
    uidsBefore,
    unplaced: status.unplaced,
    countUnplaced: status.counts.unplaced,
  }
}

const outcomeOf = ({ verb, path }: Write): string => `${verb} ${path.replace(/\/fence-\d+/, '/ID')}`

describe('a surviving room without enough capacity', () => {
  const test = sharedCluster('capacity', setup)

  test('capacity-counted-before: metrics show the moving, free and unplaced capacity before a loss', ({ observed: { counted } }) => {
    expect(counted('moving_pods')).toBeGreaterThanOrEqual(4)
    expect(counted('moving_cpu_cores')).toBeGreaterThanOrEqual(40)
    expect(counted('free_cpu_cores')).toBeLessThanOrEqual(24)
    expect(counted('moving_memory_bytes')).toBeGreaterThan(0)
    expect(counted('free_memory_bytes')).toBeGreaterThan(0)
    expect(counted('unplaced_pods')).toBe(3)
  })

  test('capacity-count-changes-nothing: the count works with the shipped rights, and writes nothing', ({ observed: { countWrites } }) => {
    expect(countWrites).toEqual([])
  })

  test('unplaced-in-the-scheduler-s-words: the Fence lists only unschedulable workloads, with the message of the scheduler', ({
    observed: { unplaced, countUnplaced },
    cluster,
  }) => {
    const own = unplaced.filter(({ namespace }) => namespace === cluster.namespace)
    expect(own.map(({ kind, name, owner }) => [kind, name.replace(/-[^-]+-[^-]+$/, ''), owner.split(' ')[0]])).toEqual([
      ['VirtualMachine', 'bound', 'VirtualMachineInstance'],
      ['Pod', 'large', 'ReplicaSet'],
      ['Pod', 'large', 'ReplicaSet'],
    ])
    for (const { kind, reason } of own) {
      expect(reason).toMatch(/nodes are available/)
      if (kind === 'Pod') expect(reason).toMatch(/Insufficient cpu/)
    }
    expect(countUnplaced).toBe(3)
  })

  test('unplaced-is-reported: an unschedulable workload is reported as progress and as an Event', async ({
    observed: { events },
    cluster,
  }) => {
    expect(events).toContainEqual(expect.objectContaining({ kind: 'vm-unplaced', vm: `${cluster.namespace}/bound` }))
    expect(events.filter((event) => event.kind === 'pod-unplaced')).toHaveLength(2)
    const written = await cluster.until('three events are written', async () => {
      const all = await cluster.api.list<AnyObject & { reason?: string; note?: string }>(
        `/apis/events.k8s.io/v1/namespaces/${cluster.namespace}/events`,
      )
      const ours = all.filter(({ reason }) => reason === 'FenceUnplaced')
      return ours.length >= 3 ? ours : undefined
    })
    for (const { note } of written) expect(note).toMatch(/nodes are available/)
  })

  test('dry-run-touches-nothing: a dry run records all workloads, and writes only the Fence', ({ observed: { dry, uidsBefore } }) => {
    expect(dry.result.outcome).toBe('finished')
    expect(new Set(dry.writes.map(outcomeOf))).toEqual(
      new Set(['create /apis/roomfence.io/v1/fences', 'patch /apis/roomfence.io/v1/fences/ID/status']),
    )
    expect(dry.uids).toEqual(uidsBefore)
    expect(dry.fence.status?.workloads.map(({ name }) => name)).toContain('bound')
  })
})
