import { setImmediate } from 'node:timers/promises'
import { describe, expect, test } from 'vitest'
import { testEnv } from '../../../../test/support/env.ts'
import { clusterId, type Incarnation, nodeId, room } from '../../../consensus/protocol/ids.ts'
import { genesis, type Membership, withStanding } from '../../../consensus/protocol/membership.ts'
import type { State } from '../../../consensus/protocol/state.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { createMetrics } from '../../../lib/observe/metrics.ts'
import { countPauseMs } from '../report/report.ts'
import { CapacityCount } from './capacity-count.ts'

const member = (name: string, of: string) => ({ node: nodeId(name), room: room(of), incarnation: 'i1' as Incarnation, addresses: [] })
const start = genesis(clusterId('test'), [member('a1', 'room-a'), member('b1', 'room-b')], room('room-a'), undefined)

const nodes = ['a1', 'b1'].map((name) => ({
  metadata: { name },
  status: { allocatable: { cpu: '4', memory: '1000', pods: '10' }, conditions: [{ type: 'Ready', status: 'True' }] },
}))
const podOf = (name: string, nodeName: string, memory: string, metadata: object = {}) => ({
  metadata: { namespace: 'apps', name, ...metadata },
  spec: { nodeName, containers: [{ resources: { requests: { memory, cpu: '500m' } } }] },
  status: { phase: 'Running' },
})
const pods = [
  podOf('one', 'b1', '700'),
  podOf('two', 'a1', '600'),
  podOf('daemon', 'b1', '100', { ownerReferences: [{ kind: 'DaemonSet', name: 'd', uid: 'd', controller: true }] }),
  podOf('left', 'b1', '100', { annotations: { 'roomfence.io/opt-out': 'true' } }),
]

/** Records the lists of nodes and pods. The cluster has no webhooks. */
function countOf(more: { readonly membership?: Membership; readonly isFailing?: boolean; pods?: readonly object[] } = {}) {
  let nowMs = 0
  let isMine = true
  const asked: string[] = []
  const client = {
    list: async (path: string, { project, fieldSelector = '' }: { project: (object: unknown) => unknown; fieldSelector?: string }) => {
      if (path.includes('webhookconfigurations')) return { items: [] }
      asked.push(`${path} ${fieldSelector}`.trim())
      if (more.isFailing === true) throw new Error('away')
      return { items: (path.endsWith('/nodes') ? nodes : (more.pods ?? pods)).map(project), resourceVersion: '1' }
    },
  } as unknown as KubeClient
  const metrics = createMetrics()
  const controlPlane = { etcd: ['outside'], apiServers: ['outside'] }
  const configuration = { failover: { capacityEveryMs: 300_000 }, cluster: { controlPlane }, datastore: { kind: 'none' } }
  const state = () => ({ durable: { membership: more.membership ?? start } }) as State
  const env = testEnv({ client, nowMs: () => nowMs, configuration, state, metrics })
  const count = new CapacityCount(env, { isMine: () => isMine, forecast: async () => expect.fail('there is no VM') })
  const at = async (toMs: number, mine = true): Promise<void> => {
    nowMs = toMs
    isMine = mine
    count.review()
    for (let turn = 0; turn < 5; turn++) await setImmediate()
  }
  const valueOf = async (name: string, of: string): Promise<number | undefined> =>
    (await metrics.registry.getSingleMetric(`roomfence_capacity_${name}`)?.get())?.values.find(({ labels }) => labels['room'] === of)?.value
  return { count, at, asked, valueOf, metrics }
}

describe('the capacity count', () => {
  test('measures the moving, free and unplaced pods of each room', async () => {
    const { at, valueOf } = countOf()
    await at(0)
    await at(10_000)
    expect(await valueOf('moving_memory_bytes', 'room-b')).toBe(700)
    expect(await valueOf('moving_cpu_cores', 'room-b')).toBe(0.5)
    expect(await valueOf('moving_pods', 'room-b')).toBe(1)
    expect(await valueOf('free_memory_bytes', 'room-b')).toBe(400)
    expect(await valueOf('unplaced_pods', 'room-b')).toBe(1)
    expect(await valueOf('free_memory_bytes', 'room-a')).toBe(100)
    expect(await valueOf('unplaced_pods', 'room-a')).toBe(1)
  })

  test('lists nodes and pods only every five minutes', async () => {
    const { at, asked } = countOf({ pods: [] })
    await at(0)
    expect(asked).toEqual([])
    for (const nowMs of [10_000, 11_000, 200_000, 309_999]) await at(nowMs)
    expect(asked).toEqual(['/api/v1/nodes', '/api/v1/pods spec.nodeName!=,status.phase!=Succeeded,status.phase!=Failed'])
    await at(310_000)
    expect(asked).toHaveLength(4)
  })

  test('is repeated soon while it stands against a room, and ever less often if that lasts', async () => {
    const { at, asked } = countOf()
    const seconds: number[] = []
    for (let second = 0; second <= 700; second += 5) {
      const earlier = asked.length
      await at(1_000 * second)
      if (asked.length > earlier) seconds.push(second)
    }
    expect(seconds).toEqual([10, 20, 40, 80, 160, 320, 620])
  })

  test('a problem that has ended leaves the count within ten seconds, and the other agents read it soon', async () => {
    const cluster = { pods: pods as readonly object[] }
    const { count, at } = countOf(cluster)
    await at(0)
    await at(10_000)
    expect(countPauseMs(count.result)).toBe(15_000)
    cluster.pods = []
    await at(20_000)
    expect([count.result?.problems, countPauseMs(count.result)]).toEqual([{ 'room-a': [], 'room-b': [] }, 60_000])
  })

  test('is repeated at once when the obstacles of the agent end', async () => {
    const { count, at, asked } = countOf()
    await at(0)
    await at(10_000)
    for (const [nowMs, hasObstacles, lists] of [
      [11_000, true, 2],
      [12_000, false, 4],
      [13_000, false, 4],
    ] as const) {
      count.noteObstacles(hasObstacles)
      await at(nowMs)
      expect(asked).toHaveLength(lists)
    }
  })

  test('reads and exports nothing on an agent that is not the coordinator', async () => {
    const { at, asked, valueOf } = countOf()
    await at(0, false)
    await at(1_000_000, false)
    expect(asked).toEqual([])
    await at(2_000_000)
    await at(2_010_000)
    expect(await valueOf('moving_pods', 'room-b')).toBe(1)
    await at(2_011_000, false)
    expect(await valueOf('moving_pods', 'room-b')).toBeUndefined()
  })

  test('exports nothing for the last room that runs', async () => {
    const membership = { ...start, members: withStanding(start, [nodeId('b1')], 'fenced') }
    const { at, valueOf, asked } = countOf({ membership })
    await at(0)
    await at(10_000)
    expect(asked).toHaveLength(2)
    expect(await valueOf('moving_pods', 'room-a')).toBeUndefined()
  })

  test('records a failure, and retries after the interval', async () => {
    const { at, asked, metrics } = countOf({ isFailing: true })
    await at(0)
    await at(10_000)
    await at(11_000)
    expect(asked).toHaveLength(1)
    const { values } = await metrics.capacityCounts.get()
    expect(values).toMatchObject([{ labels: { outcome: 'failed' }, value: 1 }])
    await at(310_000)
    expect(asked).toHaveLength(2)
  })
})
