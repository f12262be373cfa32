/** Kills a fence's executor once before and once after each of its writes. Each successor starts from the cluster and the Fence object alone. */
import { describe, expect } from 'vitest'
import { nodeId } from '../../../src/consensus/protocol/ids.ts'
import type { KubeClient } from '../../../src/lib/kubernetes/client.ts'
import { LOST_ROOM, SURVIVING_ROOM } from './harness/backend.ts'
import { type Cluster, type FenceObject, type ObservedFailover, sharedCluster } from './harness/cluster.ts'
import { createDeployment, createJob, createStatefulSet, createVm, patience } from './harness/objects.ts'

interface Death {
  readonly when: 'before' | 'after'
  readonly write: string
}

interface Relay {
  readonly executors: readonly ObservedFailover[]
  readonly deaths: readonly Death[]
  /** The uids before the fence, by name. */
  readonly uids: ReadonlyMap<string, string>
  readonly fence: FenceObject
  /** When the first executor wrote that it began. */
  readonly startedAt: string
}

class KilledError extends Error {}

/** Far more than there are writes: a relay that does not get on is a failure. */
const MAX_EXECUTORS = 300
/** After this time the suite continues, and reports the write as missing. */
const MAX_HOLD_MS = 60_000

/** A name for the write that is the same for every executor. Status writes are named by their last step. */
function nameOf(verb: string, path: string, body: unknown, lastDone: string): string {
  if (path.includes('/roomfence.io/')) return verb === 'create' ? 'make the Fence' : `record, after: ${lastDone}`
  const [name = '', kind = ''] = path
    .replace(/\/(?:status|start)$/, '')
    .split('/')
    .toReversed()
  if (kind === 'nodes') {
    const { taints = [] } = (body as { readonly spec?: { readonly taints?: readonly { readonly key: string }[] } }).spec ?? {}
    return `taint ${name} ${taints.some(({ key }) => key === 'node.kubernetes.io/out-of-service') ? 'out of service' : 'fenced'}`
  }
  if (path.endsWith('/status')) return `fail ${name}`
  if (kind === 'pods' && verb === 'patch') return `tolerate ${name}`
  return `${verb} ${kind} ${name}`
}

/** A client that stops writing at the point where its executor is killed. */
function mortal(client: KubeClient, deaths: Death[], done: { last: string }): KubeClient {
  let isDead = false
  const die = (death: Death): never => {
    isDead = true
    deaths.push(death)
    throw new KilledError(`killed ${death.when} "${death.write}"`)
  }
  const written = async <T>(verb: string, path: string, body: unknown, call: () => Promise<T>): Promise<T> => {
    if (isDead) throw new KilledError('dead')
    const write = nameOf(verb, path, body, done.last)
    const diedAt = (when: Death['when']): boolean => deaths.some((death) => death.when === when && death.write === write)
    if (!diedAt('before')) return die({ when: 'before', write })
    const answer = await call()
    if (!write.startsWith('record')) done.last = write
    if (!diedAt('after')) return die({ when: 'after', write })
    return answer
  }
  return {
    ...client,
    create: async (path, body, options) => written('create', path, body, async () => client.create(path, body, options)),
    patchMerge: async (path, body, options) =>
      options?.isDryRun === true
        ? client.patchMerge(path, body, options)
        : written('patch', path, body, async () => client.patchMerge(path, body, options)),
    patchStrategic: async (path, body, options) => written('patch', path, body, async () => client.patchStrategic(path, body, options)),
    patchJson: async (path, body, options) => written('json-patch', path, body, async () => client.patchJson(path, body, options)),
    putSubresource: async (path, body, options) => written('start', path, body, async () => client.putSubresource(path, body, options)),
    delete: async (path, options) => written('delete', path, undefined, async () => client.delete(path, options)),
  }
}

async function setup(cluster: Cluster): Promise<Relay> {
  const { api, namespace } = cluster
  const room = LOST_ROOM
  const [first = ''] = cluster.nodesOf()
  // They boot for a while, so that executors meet the new instances before those run. The embedded backend lets a hundredth of it pass.
  const bootMs = cluster.backend.name === 'embedded' ? 50_000 : 1_000
  await createVm(api, namespace, { name: 'always', room, bootMs, spec: patience })
  await createVm(api, namespace, { name: 'manual', room, runStrategy: 'Manual', bootMs, spec: patience })
  await createStatefulSet(api, namespace, { name: 'db', room, accessMode: 'ReadWriteOnce', podSpec: patience })
  await createStatefulSet(api, namespace, { name: 'stale', room, accessMode: 'ReadWriteOnce' })
  await createJob(api, namespace, { name: 'batch', room, podSpec: patience })
  await createDeployment(api, namespace, { name: 'control', room, labels: { 'roomfence.io/control': '' }, podSpec: patience })
  await createDeployment(api, namespace, { name: 'web', room, podSpec: patience })
  await cluster.startVm('manual')
  for (const name of ['always', 'manual']) await cluster.vmiRuns(name, room)
  for (const app of ['db', 'stale', 'batch', 'control', 'web']) await cluster.podsRun(app, room)
  await api.create(`/apis/coordination.k8s.io/v1/namespaces/${namespace}/leases`, {
    metadata: { name: 'election' },
    spec: { holderIdentity: `${first}_5f0d`, leaseDurationSeconds: 15 },
  })
  await cluster.log.settled()
  const uids = new Map(
    [...cluster.log.changes('pods'), ...cluster.log.changes('virtualmachineinstances')]
      .filter(({ object, type }) => object.metadata.namespace === namespace && type !== 'DELETED')
      .map(({ object }) => [object.metadata.name, object.metadata.uid]),
  )
  // dozens of executors die before the blocked pod is immune: longer than the embedded backend takes to evict it
  cluster.withoutEviction()
  await cluster.powerOff()
  const offAtMs = performance.now()

  const survivors = cluster.nodesOf(SURVIVING_ROOM)
  const executors: ObservedFailover[] = []
  const deaths: Death[] = []
  const done = { last: 'nothing' }
  let startedAt = ''
  for (let number = 0; ; number++) {
    if (number > MAX_EXECUTORS) throw new Error(`the relay does not get on: ${JSON.stringify(deaths.slice(-5))}`)
    const before = executors[0]?.committed
    const executor = cluster.failover({
      client: mortal(cluster.client, deaths, done),
      committed: { ...before, carriedOutBy: nodeId(survivors[number % survivors.length] ?? '') },
      // One after the other: what was written when it died is then known. Events are no part of the transaction.
      config: { maxConcurrency: 1, events: false },
      // Blocked until its pod is immune, so that this write is one of them; then its replica is up to date.
      dataGate: (volumes) =>
        volumes.some(({ handle }) => handle.includes('stale')) &&
        !done.last.startsWith('tolerate') &&
        !deaths.some(isAfterTolerate) &&
        performance.now() - offAtMs < MAX_HOLD_MS
          ? { isOpen: false, reason: 'stale: Outdated on every survivor' }
          : { isOpen: true },
    })
    executors.push(executor)
    const outcome = await executor.done.then(
      (result) => result.outcome,
      (error: unknown) => {
        if (error instanceof KilledError) return 'killed'
        throw error
      },
    )
    if (startedAt === '' && before !== undefined) startedAt = (await startOf(cluster, before.id)) ?? ''
    if (outcome === 'killed') continue
    if (outcome !== 'finished') throw new Error(`the fence is ${outcome}`)
    await cluster.log.settled()
    return { executors, deaths, uids, fence: await cluster.fence(executor.committed.id), startedAt }
  }
}

const isAfterTolerate = ({ when, write }: Death): boolean => when === 'after' && write.startsWith('tolerate')

const startOf = async (cluster: Cluster, id: string): Promise<string | undefined> =>
  cluster.fence(id).then(
    ({ status }) => (status as { readonly startedAt?: string } | undefined)?.startedAt,
    () => undefined,
  )

const everyWrite = (cluster: Cluster): readonly RegExp[] => [
  /^make the Fence$/,
  /^record, after: make the Fence$/,
  ...cluster.nodesOf().flatMap((node) => [new RegExp(`^taint ${node} fenced$`), new RegExp(`^taint ${node} out of service$`)]),
  /^tolerate stale-0$/,
  /^json-patch leases election$/,
  /^delete pods control-/,
  /^delete pods virt-launcher-always-/,
  /^delete pods virt-launcher-manual-/,
  /^delete pods db-0$/,
  /^delete pods stale-0$/,
  /^fail batch-/,
  /^delete pods batch-/,
  /^delete pods web-/,
  /^start virtualmachines manual$/,
]

describe('an executor that is killed repeatedly', () => {
  const test = sharedCluster('resumption', setup)

  test('resumed-at-every-write: another executor finishes after a kill before or after each write', async ({
    observed: { deaths, fence },
    cluster,
  }) => {
    for (const write of everyWrite(cluster))
      expect(
        deaths.filter((death) => write.test(death.write)).map(({ when }) => when),
        String(write),
      ).toEqual(['before', 'after'])
    // after every step there is something to record, and there it dies as well
    const steps = deaths.filter(({ write, when }) => when === 'after' && !write.startsWith('record') && !write.startsWith('make'))
    const records = deaths.filter(({ write, when }) => when === 'after' && write.startsWith('record'))
    expect(records.length).toBeGreaterThan(steps.length / 2)
    expect(fence.status).toMatchObject({ phase: 'Finished', stuck: [] })
    for (const name of ['always', 'manual']) await cluster.vmiRuns(name, SURVIVING_ROOM)
    for (const app of ['db', 'stale', 'batch', 'control', 'web']) await cluster.podsRun(app, SURVIVING_ROOM)
  })

  test('resumed-knows-what-was: the facts from before the fence and its start time survive every takeover', ({
    observed: { fence, uids, startedAt },
    cluster,
  }) => {
    const recorded = (name: string) => fence.status?.workloads.find((one) => one.name === name && one.namespace === cluster.namespace)
    for (const name of ['always', 'manual'])
      expect(recorded(name)).toMatchObject({ uid: uids.get(name), phaseBefore: 'Running', proof: 'storage', state: 'running' })
    expect(recorded('manual')).toMatchObject({ runStrategy: 'Manual' })
    for (const name of ['db-0', 'stale-0']) expect(recorded(name)).toMatchObject({ uid: uids.get(name), state: 'cleared' })
    expect(cluster.roomOf(recorded('always')?.node)).toBe(LOST_ROOM)
    expect(startedAt).not.toBe('')
    expect((fence.status as { readonly startedAt?: string }).startedAt).toBe(startedAt)
  })

  test('resumed-does-nothing-twice: each workload restarts once, and each node gets each taint once', async ({
    observed: { uids, executors },
    cluster,
  }) => {
    const { log, namespace, api } = cluster
    expect(executors.length).toBeGreaterThan(40)
    const recreated = (kind: 'pods' | 'virtualmachineinstances', name: RegExp): number =>
      new Set(
        log
          .changes(kind)
          .filter(({ object }) => object.metadata.namespace === namespace && name.test(object.metadata.name))
          .map(({ object }) => object.metadata.uid)
          .filter((uid) => ![...uids.values()].includes(uid)),
      ).size
    for (const name of [/^always$/, /^manual$/]) expect(recreated('virtualmachineinstances', name), String(name)).toBe(1)
    for (const name of [/^virt-launcher-/, /^db-0$/, /^stale-0$/, /^batch-/, /^control-/, /^web-/])
      expect(recreated('pods', name), String(name)).toBe(name.source.includes('launcher') ? 2 : 1)
    for (const node of cluster.nodesOf()) {
      const { spec } = await api.get<{ spec: { taints: readonly { readonly key: string }[] } }>(`/api/v1/nodes/${node}`)
      for (const key of ['roomfence.io/fenced', 'node.kubernetes.io/out-of-service'])
        expect(spec.taints.filter((taint) => taint.key === key)).toHaveLength(1)
    }
  })
})
