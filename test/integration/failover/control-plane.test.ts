/** Several failovers of one room meet an API server that is unreachable, slow, silent, refusing, or used by another executor. */
import { once } from 'node:events'
import { createServer, type Socket } from 'node:net'
import { describe, expect } from 'vitest'
import { epoch, nodeId } from '../../../src/consensus/protocol/ids.ts'
import { type RbacRule, rbacRules } from '../../../src/domain/failover/executor/rbac.ts'
import type { FailoverEvent } from '../../../src/domain/failover/executor/step-events.ts'
import type { FailoverResult } from '../../../src/domain/failover/executor/stored-fence.ts'
import type { UnfenceResult } from '../../../src/domain/unfence/unfence.ts'
import type { KubeClient } from '../../../src/lib/kubernetes/client.ts'
import type { ProxiedRequest } from '../../support/proxy.ts'
import { sleep } from '../../support/timing.ts'
import { SURVIVING_ROOM } from './harness/backend.ts'
import { type Cluster, type FenceObject, isReal, type ObservedFailover, sharedCluster } from './harness/cluster.ts'
import { addDeadPods, countPods, createDeployment, createJob, createPod, patience } from './harness/objects.ts'
import type { Change, Write } from './harness/recording.ts'

type Ended = ObservedFailover & { readonly result: FailoverResult }

interface ExecutorsObserved {
  readonly dry: Ended & { readonly fence: FenceObject; readonly changed: readonly Change[] }
  readonly two: { readonly executors: readonly Ended[]; readonly left: number; readonly fence: FenceObject }
  readonly older: Ended
  readonly later: Ended
  readonly taints: readonly (string | undefined)[]
  /** A fence of which one node says that it was un-fenced later. */
  readonly overtaken: Ended & {
    /** While it says so: the Fence, the epoch of that node's fenced taint, and what is left of four pods, two on each node. */
    readonly fence: FenceObject
    readonly taint: string | undefined
    readonly left: readonly string[]
    /** Pods left in the end, when the annotation was taken away. */
    readonly leftAfter: number
  }
}

async function runExecutors(cluster: Cluster): Promise<ExecutorsObserved> {
  await addDeadPods(cluster, 'dry', 3)
  await cluster.log.settled()
  const from = Math.max(0, ...cluster.log.changes().map(({ version }) => version))
  const dry = await cluster.failedOver({ committed: { isDryRun: true } })
  const ofUs = ({ kind, object }: Change): boolean => (kind === 'pods' ? object.metadata.namespace === cluster.namespace : kind === 'nodes')
  const changed = cluster.log.changes().filter((change) => change.version > from && ofUs(change) && isDoneByUs(change))
  return {
    dry: { ...dry, fence: await cluster.fence(dry.committed.id), changed },
    two: await runTwo(cluster),
    ...(await runLater(cluster)),
    overtaken: await runOvertaken(cluster),
  }
}

/** The kubelets and controllers of this backend write as well: what a fence would change of nodes and pods. */
const isDoneByUs = ({ type, object }: Change): boolean =>
  type === 'DELETED' || object.metadata.deletionTimestamp !== undefined || JSON.stringify(object.spec).includes('roomfence')

async function runTwo(cluster: Cluster): Promise<ExecutorsObserved['two']> {
  // A Deployment that lives, so that a replacement deleted by the slower of the two would be seen.
  await createDeployment(cluster.api, cluster.namespace, { name: 'living', room: SURVIVING_ROOM, replicas: 2 })
  await addDeadPods(cluster, 'two', 12)
  const [first = '', second = ''] = cluster.nodesOf(SURVIVING_ROOM)
  const one = cluster.failover({ committed: { carriedOutBy: nodeId(first) } })
  const other = cluster.failover({ committed: { ...one.committed, carriedOutBy: nodeId(second) } })
  const executors = [
    { ...one, result: await cluster.ended(one) },
    { ...other, result: await cluster.ended(other) },
  ]
  return { executors, left: await countPods(cluster, 'two'), fence: await cluster.fence(one.committed.id) }
}

async function runOvertaken(cluster: Cluster): Promise<ExecutorsObserved['overtaken']> {
  const { api, namespace } = cluster
  const [first = ''] = cluster.nodesOf()
  const names = await addDeadPods(cluster, 'overtaken', 4)
  const podsLeft = async (): Promise<readonly string[]> =>
    (await api.list(`/api/v1/namespaces/${namespace}/pods?labelSelector=app%3Dovertaken`)).map(({ metadata }) => metadata.name)
  const annotate = async (unfencedIn: string | null): Promise<unknown> =>
    api.patch(`/api/v1/nodes/${first}`, { metadata: { annotations: { 'roomfence.io/unfenced-epoch': unfencedIn } } })
  await annotate('1000000')
  const one = cluster.failover()
  const fence = await cluster.until('it waits for the node that it leaves alone', async () => {
    const seen = await cluster.fence(one.committed.id)
    return /^(?:Waiting|NeedsOperator)$/.test(seen.status?.phase ?? '') && (await podsLeft()).length < names.length ? seen : undefined
  })
  const left = await podsLeft()
  const taint = await fencedBy(cluster, first)
  await annotate(null)
  const result = await cluster.ended(one)
  return { ...one, result, fence, left, taint, leftAfter: await countPods(cluster, 'overtaken') }
}

const fencedBy = async ({ api }: Cluster, node: string): Promise<string | undefined> => {
  const { spec } = await api.get<{ spec: { taints?: readonly { readonly key: string; readonly value?: string }[] } }>(
    `/api/v1/nodes/${node}`,
  )
  return spec.taints?.find(({ key }) => key === 'roomfence.io/fenced')?.value
}

async function runLater(cluster: Cluster): Promise<Pick<ExecutorsObserved, 'older' | 'later' | 'taints'>> {
  await addDeadPods(cluster, 'later', 2, { claim: 'later' })
  const one = cluster.failover({ dataGate: () => ({ isOpen: false, reason: 'Outdated on every survivor' }) })
  await cluster.until('it holds its pods', () => one.events.some(({ kind }) => kind === 'blocked'))
  const other = cluster.failover()
  const later = { ...other, result: await cluster.ended(other) }
  const older = { ...one, result: await cluster.ended(one) }
  return { older, later, taints: await Promise.all(cluster.nodesOf().map(async (name) => fencedBy(cluster, name))) }
}

interface NodeObject {
  readonly spec: { readonly taints?: readonly { readonly key: string }[] }
  readonly status: { readonly conditions: readonly { readonly type: string; readonly status: string }[] }
}

interface StaleUnfence {
  readonly result: UnfenceResult
  /** Of the API server, after it. */
  readonly ready: readonly (string | undefined)[]
}

/** Where reads can be frozen: the embedded API server. */
interface StaleReads {
  readonly outcome: string
  readonly events: readonly FailoverEvent[]
  /** Uid of the pod that took another's name behind the frozen reads, and of the pod of that name in the end. */
  readonly replacement: string
  readonly found: string
  readonly left: number
}

interface OutageObserved {
  readonly stale: StaleUnfence
  readonly away: {
    readonly reported: readonly FailoverEvent[]
    readonly left: number
    readonly outcome: string
    readonly repeated: ObservedFailover
  }
  readonly dropped: { readonly events: readonly FailoverEvent[]; readonly left: number; readonly outcome: string }
  readonly slow: { readonly deletes: readonly ProxiedRequest[]; readonly left: number; readonly outcome: string }
  readonly silent: {
    readonly events: readonly FailoverEvent[]
    readonly writes: readonly Write[]
    readonly left: number
    readonly outcome: string
    readonly hung: readonly string[]
  }
  readonly frozen: StaleReads | undefined
}

const nodePath = (name: string): string => `/api/v1/nodes/${name}`

async function runStaleUnfence(cluster: Cluster): Promise<StaleUnfence> {
  const dead = cluster.nodesOf()
  // Its stand-in is so quick that the nodes would be found dead meanwhile.
  cluster.backend.embedded?.cluster.stopController('node-lifecycle')
  await cluster.powerOff()
  const before = cluster.failover({ committed: { isDryRun: true } })
  before.failover.stop()
  await before.done
  const result = await cluster.unfence(before.committed, {
    agentReport: () => ({ killedUnderEpoch: epoch(before.committed.epoch), resources: [] }),
    // Longer than a kubelet of this backend takes to renew its Lease, shorter than the API server takes to miss it.
    freshnessMs: cluster.backend.name === 'real' ? 4_000 : 150,
  })
  const nodes = await Promise.all(dead.map(async (name) => cluster.api.get<NodeObject>(nodePath(name))))
  cluster.backend.embedded?.cluster.startController('node-lifecycle')
  return { result, ready: nodes.map(({ status }) => status.conditions.find(({ type }) => type === 'Ready')?.status) }
}

async function runOutage(cluster: Cluster): Promise<Omit<OutageObserved, 'stale'>> {
  const frozen = await runFrozen(cluster)
  return {
    away: await runAway(cluster),
    dropped: await runDropped(cluster),
    slow: await runSlow(cluster),
    silent: await runSilent(cluster),
    frozen,
  }
}

/** Reads show the cluster as it was before a pod made room for another of its name on a living node; writes go through. */
async function runFrozen(cluster: Cluster): Promise<StaleReads | undefined> {
  const faults = cluster.backend.embedded?.server.faults
  if (faults === undefined) return undefined
  const { api, namespace } = cluster
  const [name = ''] = await addDeadPods(cluster, 'frozen', 2)
  const path = `/api/v1/namespaces/${namespace}/pods/${name}`
  const old = await api.get(path)
  faults.freeze()
  await api.remove(path, { gracePeriodSeconds: 0, preconditions: { uid: old.metadata.uid } })
  const replacement = await createPod(api, namespace, { name, node: cluster.nodesOf(SURVIVING_ROOM)[0] ?? '', labels: { app: 'frozen' } })
  const one = cluster.failover()
  await cluster.until('it has tried to do something about pods or taints', () =>
    one.events.some((event) => event.kind === 'step-failed' || (event.kind === 'step-done' && event.step === 'delete-pod')),
  )
  await sleep(2 * cluster.backend.config.lookEveryMs)
  faults.thaw()
  const { outcome } = await cluster.ended(one)
  return {
    outcome,
    events: one.events,
    replacement: replacement.metadata.uid,
    found: await api.get(path).then(
      ({ metadata }) => metadata.uid,
      (error: unknown) => String(error),
    ),
    left: await countPods(cluster, 'frozen'),
  }
}

async function runAway(cluster: Cluster): Promise<OutageObserved['away']> {
  await addDeadPods(cluster, 'away', 3)
  const { client, proxy } = await cluster.throughProxy()
  await proxy.refuse()
  const one = cluster.failover({ client })
  const isAway = (event: FailoverEvent): boolean => event.kind === 'api-unavailable'
  await cluster.until('it has tried four times', () => one.events.filter(isAway).length >= 4)
  const reported = one.events.filter(isAway)
  await proxy.accept()
  const { outcome } = await cluster.ended(one)
  return { reported, outcome, left: await countPods(cluster, 'away'), repeated: one }
}

async function runDropped(cluster: Cluster): Promise<OutageObserved['dropped']> {
  await addDeadPods(cluster, 'dropped', 6)
  const { client, proxy } = await cluster.throughProxy()
  let deletes = 0
  // The connection ends with the second delete, and nothing can be reached for a while.
  proxy.set({
    appliesTo: ({ method }) => {
      if (method !== 'DELETE' || ++deletes !== 2) return false
      void proxy.refuse()
      return true
    },
    isHanging: true,
  })
  const one = cluster.failover({ client, config: { maxConcurrency: 2 } })
  await cluster.until('it has reported the outage', () => one.events.some(({ kind }) => kind === 'api-unavailable'))
  await proxy.accept()
  const { outcome } = await cluster.ended(one)
  return { events: one.events, outcome, left: await countPods(cluster, 'dropped') }
}

/** Answered at once before the API server slows down: calls under way grow more. */
const UNTIL_SLOW = 24
const SLOW_PODS = 30

async function runSlow(cluster: Cluster): Promise<OutageObserved['slow']> {
  await addDeadPods(cluster, 'slow', UNTIL_SLOW + SLOW_PODS)
  const { client, proxy } = await cluster.throughProxy()
  let deletes = 0
  proxy.set({ appliesTo: ({ method }) => method === 'DELETE' && ++deletes > UNTIL_SLOW, latencyMs: 1_100 })
  const { result } = await cluster.failedOver({ client })
  const all = proxy.requests.filter(({ method }) => method === 'DELETE')
  return { deletes: all.slice(UNTIL_SLOW), outcome: result.outcome, left: await countPods(cluster, 'slow') }
}

async function runSilent(cluster: Cluster): Promise<OutageObserved['silent']> {
  await addDeadPods(cluster, 'silent', 3)
  const { client, proxy } = await cluster.throughProxy()
  const hung: string[] = []
  const isFirst = (what: string, isAsked: boolean): boolean => isAsked && !hung.includes(what) && hung.push(what) > 0
  proxy.set({
    appliesTo: ({ method, path }) =>
      isFirst('record', method === 'PATCH' && path.endsWith('/status')) ||
      isFirst('taint', method === 'PATCH' && path.includes('/nodes/')) ||
      isFirst('delete', method === 'DELETE'),
    isHanging: true,
  })
  const { result, events, writes } = await cluster.failedOver({ client, config: { apiCallMs: 1_000 } })
  return { events, writes, outcome: result.outcome, left: await countPods(cluster, 'silent'), hung }
}

interface RefusalsObserved {
  /** What was reported while these rights were missing. */
  readonly lacking: ReadonlyMap<string, readonly FailoverEvent[]>
  /** The nodes, as the Fence has them where no pod may be changed. */
  readonly unchanged: NonNullable<FenceObject['status']>['nodes']
  readonly withoutLeases: { readonly events: readonly FailoverEvent[]; readonly outcome: string; readonly left: number }
  readonly tainted: { readonly withoutTaints: number; readonly withoutPods: number }
  readonly webhook: {
    readonly events: readonly FailoverEvent[]
    /** Pods left while the webhook was silent. */
    readonly guarded: number
    readonly free: number
    readonly outcome: string
    readonly leftAfter: number
  }
}

/** The shipped rights, of these resources only these verbs. */
const rightsWith = (changes: Readonly<Record<string, readonly string[]>>): readonly RbacRule[] =>
  rbacRules.flatMap((rule) => {
    const [resource = ''] = rule.resources
    const verbs = changes[resource] ?? rule.verbs
    return verbs.length === 0 ? [] : [{ ...rule, verbs }]
  })

const look = ['get', 'list', 'watch'] as const
const unseen = ['nodes', 'pods', 'persistentvolumes', 'volumeattachments', 'virtualmachines', 'virtualmachineinstances', 'leases'] as const

/** Each scenario: the rights, and the rules that must be reported. */
const variants = {
  fence: { rights: { fences: [] }, reported: ['"roomfence.io"], resources: ["fences"], verbs: [get]'] },
  record: { rights: { 'fences/status': [] }, reported: ['"roomfence.io"], resources: ["fences/status"], verbs: [patch]'] },
  look: {
    rights: Object.fromEntries(unseen.map((resource) => [resource, []])),
    reported: unseen.map((resource) => `resources: ["${resource}"], verbs: [list, watch]`),
  },
  clear: {
    rights: { pods: look, 'pods/status': [], leases: ['get', 'list'] },
    reported: [
      '[""], resources: ["pods"], verbs: [patch]',
      '[""], resources: ["pods/status"], verbs: [patch]',
      '[""], resources: ["pods"], verbs: [delete]',
      '["coordination.k8s.io"], resources: ["leases"], verbs: [patch]',
    ],
  },
  // Last, for were anything deleted here, `clear` would have nothing to be refused.
  taint: { rights: { nodes: look }, reported: ['[""], resources: ["nodes"], verbs: [patch]'] },
} as const satisfies Readonly<
  Record<string, { readonly rights: Readonly<Record<string, readonly string[]>>; readonly reported: readonly string[] }>
>

/** What cannot be looked at is asked for again after 250 ms, and then after twice as long. */
const UNTIL_ASKED_RETRY_MS = 1_000

const reasonOf = (event: FailoverEvent): string =>
  event.kind === 'not-seen' || event.kind === 'step-failed' || event.kind === 'api-unavailable' ? event.reason : ''

const isReported = (events: readonly FailoverEvent[], rule: string): boolean =>
  events.some((event) => reasonOf(event).startsWith('the ServiceAccount lacks a rule') && reasonOf(event).includes(rule))

async function runRefusals(cluster: Cluster): Promise<RefusalsObserved> {
  const { api, namespace } = cluster
  const [first = ''] = cluster.nodesOf()
  await addDeadPods(cluster, 'refused', 2)
  await addDeadPods(cluster, 'refused-blocked', 1, { claim: 'refused' })
  // Its pod is bound by the template; once it has failed the Job makes no other.
  await createJob(api, namespace, { name: 'refused-job', podSpec: { nodeName: first, ...patience }, spec: { backoffLimit: 0 } })
  await cluster.until('the Job has its pod', async () => (await countPods(cluster, 'refused-job')) === 1)
  await api.create(`/apis/coordination.k8s.io/v1/namespaces/${namespace}/leases`, {
    metadata: { name: 'refused' },
    spec: { holderIdentity: `${first}_1a2b`, leaseDurationSeconds: 15 },
  })
  const lacking = new Map<string, readonly FailoverEvent[]>()
  let unchanged: RefusalsObserved['unchanged'] = []
  for (const node of cluster.nodesOf()) await backInService(cluster, node)
  let isUnanswered = true
  const dataGate = () => (isUnanswered ? ({ isOpen: false, reason: 'Outdated on every survivor' } as const) : ({ isOpen: true } as const))
  for (const [name, { rights, reported }] of Object.entries(variants)) {
    const client = await cluster.clientWith('few-rights', rightsWith(rights))
    // Rights that go a moment later would let it see once more what it is reported to lack.
    if (name === 'look') await cluster.until('it sees nothing', async () => seesNothing(client))
    const one = cluster.failover({ client, dataGate })
    await cluster.until(`${name}: ${reported.join('; ')}`, () => reported.every((rule) => isReported(one.events, rule)))
    // What is reported twice, and what is deleted all the same, comes after it.
    if (name === 'look' || name === 'taint') await sleep(UNTIL_ASKED_RETRY_MS)
    if (name === 'clear') unchanged = await nodesOnceOutOfService(cluster, one.committed.id)
    one.failover.stop()
    await one.done
    lacking.set(name, one.events)
  }
  const withoutPods = await countPods(cluster, 'refused')
  isUnanswered = false
  const client = await cluster.clientWith('few-rights', rightsWith({ leases: [], events: [] }))
  const one = await cluster.failedOver({ client, dataGate })
  return {
    lacking,
    unchanged,
    tainted: { withoutTaints: clearedIn(lacking.get('taint')), withoutPods },
    withoutLeases: { events: one.events, outcome: one.result.outcome, left: await countPods(cluster, 'refused') },
    webhook: await runWebhook(cluster),
  }
}

const seesNothing = async (client: KubeClient): Promise<boolean> =>
  client.list('/api/v1/nodes', { project: () => undefined }).then(
    () => false,
    () => true,
  )

/** Without the taint that an earlier fence of this suite left. */
async function backInService({ api }: Cluster, node: string): Promise<void> {
  const path = `/api/v1/nodes/${node}`
  const { spec } = await api.get<{ spec: { taints?: readonly { readonly key: string }[] } }>(path)
  await api.patch(path, { spec: { taints: (spec.taints ?? []).filter(({ key }) => key !== 'node.kubernetes.io/out-of-service') } })
}

/** When the node that has nothing to keep is out of service, as the other one would have been. */
const nodesOnceOutOfService = async (cluster: Cluster, fence: string): Promise<RefusalsObserved['unchanged']> =>
  cluster.until('the node without a blocked pod is out of service', async () => {
    const { status } = await cluster.fence(fence)
    return status?.nodes.some(({ name, outOfService }) => name === cluster.nodesOf()[1] && outOfService) === true && status.nodes
  })

const clearedIn = (events: readonly FailoverEvent[] = []): number => events.filter(({ kind }) => kind === 'pod-cleared').length

const WEBHOOKS_PATH = '/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations'

/** Takes connections, and says nothing. */
async function startSilentServer(): Promise<{ readonly url: string; close(): void }> {
  const sockets = new Set<Socket>()
  const server = createServer((socket) => {
    sockets.add(socket)
    socket.on('error', () => socket.destroy())
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const address = server.address()
  if (address === null || typeof address === 'string') throw new Error('no port')
  return {
    url: `https://127.0.0.1:${address.port}/`,
    close: () => {
      for (const socket of sockets) socket.destroy()
      server.close()
    },
  }
}

async function runWebhook(cluster: Cluster): Promise<RefusalsObserved['webhook']> {
  const { api, namespace, backend } = cluster
  // The guarded pods sort first.
  await addDeadPods(cluster, 'guarded', 10, { labels: { guarded: 'yes' } })
  await addDeadPods(cluster, 'unguarded', 4)
  const { client, proxy } = await cluster.throughProxy()
  let stop = async (): Promise<void> => proxy.set()
  if (backend.name === 'real') {
    const server = await startSilentServer()
    const name = 'lines-silent.example.com'
    await api.create(WEBHOOKS_PATH, {
      apiVersion: 'admissionregistration.k8s.io/v1',
      kind: 'ValidatingWebhookConfiguration',
      metadata: { name },
      webhooks: [
        {
          name,
          clientConfig: { url: server.url },
          rules: [{ operations: ['DELETE'], apiGroups: [''], apiVersions: ['v1'], resources: ['pods'], scope: 'Namespaced' }],
          namespaceSelector: { matchLabels: { 'kubernetes.io/metadata.name': namespace } },
          objectSelector: { matchLabels: { guarded: 'yes' } },
          failurePolicy: 'Fail',
          timeoutSeconds: 1,
          sideEffects: 'None',
          admissionReviewVersions: ['v1'],
        },
      ],
    })
    let isOver = false
    stop = async () => {
      if (isOver) return
      isOver = true
      await api.remove(`${WEBHOOKS_PATH}/${name}`)
      server.close()
    }
    cluster.onEnd(stop)
    await cluster.until('the webhook is asked', async () =>
      api.remove(`/api/v1/namespaces/${namespace}/pods/guarded-00?dryRun=All`).then(
        () => false,
        () => true,
      ),
    )
  } else
    proxy.set({
      appliesTo: ({ method, path }) => method === 'DELETE' && path.includes('/guarded-'),
      latencyMs: 200,
      answer: { status: 500 },
    })
  const one = cluster.failover({ client })
  await cluster.until('the others are gone', async () => (await countPods(cluster, 'unguarded')) === 0)
  const guarded = await countPods(cluster, 'guarded')
  const free = await countPods(cluster, 'unguarded')
  await stop()
  const { outcome } = await cluster.ended(one)
  return { events: one.events, guarded, free, outcome, leftAfter: await countPods(cluster, 'guarded') }
}

async function setup(cluster: Cluster) {
  // First, while the API server still says that the nodes are Ready.
  const stale = await runStaleUnfence(cluster)
  const executors = await runExecutors(cluster)
  const outage = await runOutage(cluster)
  return { ...executors, ...outage, stale, ...(await runRefusals(cluster)) }
}

describe('an API server that misbehaves', () => {
  const test = sharedCluster('control-plane', setup)

  test('brakes-dry-run: a dry run records its plan, and changes no node and no pod', ({ observed: { dry } }) => {
    expect(dry.result.outcome).toBe('finished')
    expect(dry.fence).toMatchObject({ spec: { dryRun: true }, status: { phase: 'Recorded' } })
    expect(dry.fence.status?.message).toContain('dry run')
    expect(dry.changed).toEqual([])
    expect(dry.writes.every(({ path }) => path.startsWith('/apis/roomfence.io/'))).toBe(true)
    const would = dry.events.filter((event) => event.kind === 'step-done')
    expect(new Set(would.map(({ outcome }) => outcome))).toEqual(new Set(['dry-run']))
    expect(would.filter(({ step }) => step === 'delete-pod')).toHaveLength(3)
  })

  test('transaction-two-executors: two agents that execute one fence concurrently both finish, and delete no replacement', async ({
    observed: { two },
    cluster,
  }) => {
    for (const { result, events } of two.executors) {
      expect(result).toMatchObject({ outcome: 'finished', failed: [], blocked: [] })
      expect(events.filter(({ kind }) => kind === 'step-failed')).toEqual([])
    }
    expect(two.left).toBe(0)
    expect(two.fence.status?.phase).toBe('Finished')
    const pods = await cluster.podsRun('living', SURVIVING_ROOM, 2)
    for (const { metadata } of pods) expect(cluster.log.historyOf(metadata.uid)[0]?.type).toBe('ADDED')
    expect(
      new Set(
        cluster.log.changes('pods').flatMap(({ object }) => (object.metadata.labels?.['app'] === 'living' ? [object.metadata.uid] : [])),
      ).size,
    ).toBe(2)
  })

  test('transaction-superseded: a failover stops when it finds the taint of a later fence', ({ observed: { older, later, taints } }) => {
    expect(older.result).toMatchObject({
      outcome: 'superseded',
      reason: expect.stringContaining(`epoch ${later.committed.epoch}`) as string,
    })
    expect(later.result).toMatchObject({ outcome: 'finished' })
    expect(taints).toEqual(later.committed.nodes.map(() => String(later.committed.epoch)))
    expect(older.writes.filter(({ verb }) => verb === 'delete')).toEqual([])
  })

  test('transaction-overtaken-by-unfence: a node with a later un-fence is not changed, and the Fence says why', ({
    observed: { overtaken },
    cluster,
  }) => {
    const [first = ''] = cluster.nodesOf()
    expect(overtaken.left).toEqual(['overtaken-00', 'overtaken-02'])
    expect(overtaken.taint).not.toBe(String(overtaken.committed.epoch))
    const statusOf = new Map(overtaken.fence.status?.nodes.map((node) => [node.name, node]))
    expect(statusOf.get(first)).toMatchObject({
      fenced: false,
      waitingFor: expect.stringMatching(
        /un-fenced in epoch 1000000, .* kubectl annotate node \S+ roomfence.io\/unfenced-epoch-$/,
      ) as string,
    })
    expect(overtaken.result.outcome).toBe('finished')
    expect(overtaken.leftAfter).toBe(0)
  })

  test('control-plane-unreachable: an unreachable API server is retried with a growing back-off until it returns', async ({
    observed: { away },
    cluster,
  }) => {
    expect(away.reported.slice(0, 4).map((event) => (event.kind === 'api-unavailable' ? event.retryInMs : 0))).toEqual([
      250, 500, 1_000, 2_000,
    ])
    expect(away).toMatchObject({ outcome: 'finished', left: 0 })
    expect((await cluster.fence(away.repeated.committed.id)).status?.phase).toBe('Finished')
  })

  test('control-plane-dropped-in-the-middle: an outage during the deletes is reported, and the failover continues after it', ({
    observed: { dropped },
  }) => {
    expect(dropped).toMatchObject({ outcome: 'finished', left: 0 })
    expect(dropped.events).toContainEqual(expect.objectContaining({ kind: 'step-failed', code: 'unavailable' }))
  })

  test('control-plane-slow: slow responses lower the concurrency, and the failover finishes', ({ observed: { slow } }) => {
    expect(slow).toMatchObject({ outcome: 'finished', left: 0 })
    const [first] = slow.deletes
    const early = slow.deletes.filter(({ atMs }) => atMs < (first?.atMs ?? 0) + 900)
    const late = slow.deletes.filter(({ atMs }) => atMs >= (first?.atMs ?? 0) + 900)
    expect(late.length).toBeGreaterThan(0)
    expect(Math.max(...late.map(({ together }) => together))).toBeLessThan(Math.max(...early.map(({ together }) => together)))
  })

  test('control-plane-silent-calls: a call without a response times out and is retried, and the taints still come first', ({
    observed: { silent },
    cluster,
  }) => {
    expect(silent.hung).toEqual(['record', 'taint', 'delete'])
    expect(silent).toMatchObject({ outcome: 'finished', left: 0 })
    expect(silent.events).toContainEqual(
      expect.objectContaining({ kind: 'api-unavailable', reason: expect.stringContaining('no answer within') as string }),
    )
    const failed = silent.events.filter((event) => event.kind === 'step-failed')
    expect(failed.map(({ step, code }) => [step, code])).toEqual(
      expect.arrayContaining([
        ['taint', 'timeout'],
        ['delete-pod', 'timeout'],
      ]),
    )
    const firstDelete = silent.writes.findIndex(({ verb }) => verb === 'delete')
    for (const node of cluster.nodesOf()) {
      const tainted = silent.writes.findIndex(({ path, outcome }) => path === nodePath(node) && outcome === 'ok')
      expect(tainted).toBeGreaterThan(-1)
      expect(tainted).toBeLessThan(firstDelete)
    }
  })

  // A single kube-apiserver on a single etcd never serves stale reads.
  if (!isReal())
    test('control-plane-stale-reads: stale reads do not cause the deletion of a replacement pod', ({ observed: { frozen } }) => {
      expect(frozen).toMatchObject({ outcome: 'finished', left: 1 })
      expect(frozen?.found).toBe(frozen?.replacement)
    })

  test('control-plane-stale-ready: an un-fence is rejected if a node is Ready but does not renew its Lease', ({
    observed: { stale },
    cluster,
  }) => {
    expect(stale.ready).toEqual(cluster.nodesOf().map(() => 'True'))
    expect(stale.result).toMatchObject({ outcome: 'rejected' })
    const checks = stale.result.outcome === 'rejected' ? stale.result.checks : []
    for (const node of cluster.nodesOf())
      expect(checks).toContainEqual(
        expect.objectContaining({ node, check: 'ready', reason: expect.stringContaining('has not renewed its Lease') as string }),
      )
  })

  test('control-plane-forbidden-names-the-rule: each 403 is reported with the missing RBAC rule', ({ observed: { lacking } }) => {
    for (const [name, { reported }] of Object.entries(variants))
      for (const rule of reported) expect(isReported(lacking.get(name) ?? [], rule), `${name}: ${rule}`).toBe(true)
  })

  test('control-plane-forbidden-stops-in-order: nothing is deleted without the right to taint, and the taints are set without the right to delete', ({
    observed: { tainted, lacking },
  }) => {
    expect(tainted.withoutTaints).toBe(0)
    expect(lacking.get('clear')).toContainEqual(expect.objectContaining({ kind: 'node-tainted', taint: 'fenced' }))
    expect(tainted.withoutPods).toBe(2)
  })

  test('control-plane-forbidden-immunity: without the right to patch pods, a node with a blocked pod stays in service', ({
    observed: { unchanged },
    cluster,
  }) => {
    const [keeping = '', other = ''] = cluster.nodesOf()
    expect(unchanged.find(({ name }) => name === other)).toMatchObject({ outOfService: true })
    expect(unchanged.find(({ name }) => name === keeping)).toMatchObject({
      outOfService: false,
      waitingFor: expect.stringMatching(
        /refused-blocked-00 is blocked and is not yet protected .* lacks a rule: .* resources: \["pods"\], verbs: \[patch\]/,
      ) as string,
    })
  })

  test('control-plane-forbidden-leases-and-events: a failover finishes without rights for Leases and Events, and reports each once', ({
    observed: { withoutLeases, lacking },
  }) => {
    expect(withoutLeases).toMatchObject({ outcome: 'finished', left: 0 })
    const reported = withoutLeases.events.filter((event) => event.kind === 'not-seen')
    expect(reported).toHaveLength(1)
    expect(reported[0]).toMatchObject({ reason: expect.stringContaining('["leases"], verbs: [list, watch]') as string })
    expect(withoutLeases.events.some(({ kind }) => kind === 'event-dropped')).toBe(true)
    const paths = (lacking.get('look') ?? []).flatMap((event) => (event.kind === 'not-seen' ? [event.path] : []))
    expect(paths.toSorted()).toEqual([...new Set(paths)].toSorted())
  })

  test('control-plane-webhook-silent: deletes that a silent webhook blocks delay no others, and are retried', ({
    observed: { webhook },
    cluster,
  }) => {
    expect(webhook).toMatchObject({ guarded: 10, free: 0, outcome: 'finished', leftAfter: 0 })
    const failed = webhook.events.filter((event) => event.kind === 'step-failed')
    expect(failed.length).toBeGreaterThan(0)
    if (cluster.backend.name === 'real') expect(failed[0]?.reason).toContain('failed calling webhook')
  })
})
