/** A room is lost with every kind of workload: taints, order, preconditions, run strategies, and what is skipped. */
import { describe, expect } from 'vitest'
import type { VmRecord } from '../../../src/domain/failover/fence/fence.ts'
import { nodeId } from '../../../src/consensus/protocol/ids.ts'
import type { KubeClient } from '../../../src/lib/kubernetes/client.ts'
import type { ApiObject } from '../../support/api-client.ts'
import { sleep } from '../../support/timing.ts'
import { LOST_ROOM, SURVIVING_ROOM } from './harness/backend.ts'
import { type Cluster, type FenceObject, type ObservedFailover, sharedCluster } from './harness/cluster.ts'
import {
  createDaemonSet,
  createDeployment,
  createJob,
  createPod,
  createPriorityClass,
  createStatefulSet,
  createVm,
} from './harness/objects.ts'
import type { AnyObject, Write } from './harness/recording.ts'

/** Longer than a plan takes. */
const INSTANCES_LATE_MS = 200
/** However busy the machine is: a start that is merely late is not taken for lost. */
const START_SAFETY_NET_MS = 60_000

const runningVms = ['always', 'rerun', 'manual', 'once', 'by-class', 'late', 'labelled', 'left-alone'] as const

async function fill(cluster: Cluster): Promise<void> {
  const { api, namespace } = cluster
  const room = LOST_ROOM
  const [first = ''] = cluster.nodesOf()
  await createPriorityClass(api, 'lines-urgent', 5_000)
  await createVm(api, namespace, { name: 'always', room })
  await createVm(api, namespace, { name: 'rerun', room, runStrategy: 'RerunOnFailure' })
  await createVm(api, namespace, { name: 'manual', room, runStrategy: 'Manual', annotations: { 'roomfence.io/priority': '9000' } })
  await createVm(api, namespace, { name: 'once', room, runStrategy: 'Once' })
  await createVm(api, namespace, { name: 'halted', room, runStrategy: 'Halted' })
  await createVm(api, namespace, { name: 'receiver', room, runStrategy: 'WaitAsReceiver' })
  await createVm(api, namespace, { name: 'idle', room, runStrategy: 'Manual' })
  await createVm(api, namespace, { name: 'by-class', room, priorityClassName: 'lines-urgent' })
  await createVm(api, namespace, { name: 'late', room, annotations: { 'roomfence.io/priority': '-5' } })
  await createVm(api, namespace, { name: 'labelled', room, runStrategy: 'Manual', instanceLabels: { 'roomfence.io/control': 'yes' } })
  await createVm(api, namespace, { name: 'left-alone', room, annotations: { 'roomfence.io/opt-out': 'true' } })
  await createVm(api, namespace, { name: 'elsewhere', room: SURVIVING_ROOM })
  await createStatefulSet(api, namespace, { name: 'db', room, replicas: 2, accessMode: 'ReadWriteOnce' })
  await createStatefulSet(api, namespace, { name: 'taken', room })
  const podSpec = { tolerations: [{ operator: 'Exists', effect: 'NoSchedule' }] }
  await createStatefulSet(api, namespace, { name: 'returning', room, accessMode: 'ReadWriteOnce', podSpec })
  await createDeployment(api, namespace, { name: 'web', room, replicas: 2 })
  await createDeployment(api, namespace, { name: 'control', room, labels: { 'roomfence.io/control': 'yes' } })
  await createJob(api, namespace, { name: 'batch', room })
  const ignoring = { rules: [{ action: 'Ignore', onPodConditions: [{ type: 'DisruptionTarget', status: 'True' }] }] }
  await createJob(api, namespace, { name: 'spared', room, spec: { backoffLimit: 0, podFailurePolicy: ignoring } })
  await createDaemonSet(api, namespace, { name: 'everywhere' })
  await createPod(api, namespace, { name: 'stays', room, podSpec: { tolerations: [{ operator: 'Exists' }] } })
  await createPod(api, namespace, { name: 'opted-out', room, annotations: { 'roomfence.io/opt-out': 'true' } })
  await createPod(api, namespace, { name: 'kept', room, finalizers: ['example.com/not-ours'] })
  await createPod(api, namespace, { name: 'removed', room })
  await createPod(api, namespace, {
    name: 'mirror',
    node: first,
    annotations: { 'kubernetes.io/config.mirror': 'lines', 'kubernetes.io/config.source': 'file' },
    podSpec: { tolerations: [{ operator: 'Exists', effect: 'NoExecute' }] },
  })
  for (const name of ['manual', 'labelled']) await cluster.startVm(name)
  for (const name of runningVms) await cluster.vmiRuns(name, LOST_ROOM)
  await cluster.vmiRuns('elsewhere', SURVIVING_ROOM)
  for (const [app, count] of [
    ['db', 2],
    ['taken', 1],
    ['returning', 1],
    ['web', 2],
    ['control', 1],
    ['batch', 1],
    ['spared', 1],
    ['everywhere', 2],
    ['stays', 1],
    ['opted-out', 1],
    ['kept', 1],
    ['removed', 1],
    ['mirror', 1],
  ] as const)
    await cluster.podsRun(app, LOST_ROOM, count)
}

/** Injects three races: a foreign taint, a deleted pod and a replaced pod. It also delays the watch events of two new instances. */
function withRivals(cluster: Cluster, client: KubeClient): KubeClient {
  const { api, namespace } = cluster
  const [first = ''] = cluster.nodesOf()
  const once = new Set<string>()
  const isFirst = (what: string): boolean => !once.has(what) && once.add(what).has(what)
  const podPath = (name: string): string => `/api/v1/namespaces/${namespace}/pods/${name}`
  const forced = async (name: string): Promise<ApiObject> => {
    const pod = await api.get(podPath(name))
    await api.remove(podPath(name), { gracePeriodSeconds: 0, preconditions: { uid: pod.metadata.uid } })
    return pod
  }
  return {
    ...client,
    patchMerge: async (path, body, options) => {
      if (path === `/api/v1/nodes/${first}` && isFirst('taint')) {
        const { spec } = await api.get<{ spec: { taints?: readonly object[] } }>(path)
        await api.patch(path, {
          spec: { taints: [...(spec.taints ?? []), { key: 'example.com/late', value: 'x', effect: 'PreferNoSchedule' }] },
        })
      }
      return client.patchMerge(path, body, options)
    },
    delete: async (path, options) => {
      if (path === podPath('removed') && isFirst('removed')) await forced('removed')
      if (path === podPath('taken-0') && isFirst('taken')) {
        const old = await forced('taken-0')
        await cluster.until('another taken-0 is there', async () => (await api.get(podPath('taken-0'))).metadata.uid !== old.metadata.uid)
      }
      return client.delete(path, options)
    },
    lines: async function* (path, signal, openTimeoutMs) {
      for await (const line of client.lines(path, signal, openTimeoutMs)) {
        const late = path.startsWith('/apis/kubevirt.io/v1/virtualmachineinstances') ? lateInstance(line) : undefined
        if (late !== undefined && isFirst(late)) await sleep(INSTANCES_LATE_MS)
        yield line
      }
    },
  }
}

/** The name of the instance in a watch event that must be delayed. */
function lateInstance(line: string): string | undefined {
  const { type, object } = JSON.parse(line) as {
    readonly type: string
    readonly object?: { readonly metadata?: { readonly name?: string } }
  }
  const name = object?.metadata?.name
  return type === 'ADDED' && (name === 'always' || name === 'rerun') ? name : undefined
}

async function setup(cluster: Cluster): Promise<Room> {
  const { api, namespace } = cluster
  await fill(cluster)
  const [first = ''] = cluster.nodesOf()
  const living = cluster.nodesOf(SURVIVING_ROOM)[0] ?? ''
  await api.patch(`/api/v1/nodes/${first}`, { spec: { taints: [{ key: 'example.com/own', value: 'x', effect: 'PreferNoSchedule' }] } })
  const lease = async (name: string, holderIdentity: string): Promise<void> => {
    await api.create(`/apis/coordination.k8s.io/v1/namespaces/${namespace}/leases`, {
      metadata: { name },
      spec: { holderIdentity, leaseDurationSeconds: 15 },
    })
  }
  await lease('held-by-the-dead', `${first}_5f0d`)
  await lease('held-by-the-living', `${living}_77aa`)
  await cluster.log.settled()
  const before = cluster.log.changes('pods')
  const uids = new Map<string, string>()
  for (const { object, type } of [...before, ...cluster.log.changes('virtualmachineinstances')])
    if (object.metadata.namespace === namespace && type !== 'DELETED') uids.set(object.metadata.name, object.metadata.uid)
  cluster.withoutEviction()
  await cluster.powerOff()
  const started = cluster.failover({
    client: withRivals(cluster, cluster.client),
    config: { waveSize: 2, startSafetyNetMs: START_SAFETY_NET_MS },
  })
  const settled = await cluster
    .until(
      'everything but the kept pod has settled',
      async () => {
        const { status } = await cluster.fence(started.committed.id)
        const isMoved = await Promise.all([
          cluster.podsOf('db', SURVIVING_ROOM),
          cluster.podsOf('web', SURVIVING_ROOM),
          cluster.podsOf('batch', SURVIVING_ROOM),
          cluster.podsOf('control', SURVIVING_ROOM),
          leftEvictable(cluster),
        ])
        const [db, web, batch, control, evictable] = isMoved
        const isOver = status?.workloads.every(({ state }) => ['running', 'stopped', 'failed', 'cleared', 'skipped'].includes(state))
        return status !== undefined &&
          isOver === true &&
          db.length === 2 &&
          web.length === 2 &&
          batch.length === 1 &&
          control.length === 1 &&
          evictable.length === 0 &&
          status.stuck.length > 0
          ? status
          : undefined
      },
      60_000,
    )
    .catch(async (error: unknown) => {
      const { status } = await cluster.fence(started.committed.id)
      throw new Error(
        `${JSON.stringify(status)} ${JSON.stringify(started.events.filter(({ kind }) => kind === 'step-failed' || kind === 'api-unavailable'))}`,
        { cause: error },
      )
    })
  const second = await reexecuted(cluster, started)
  await cluster.log.settled()
  return { ...started, uids, status: settled, second }
}

/** The held pods that Kubernetes could still evict, because a conflict has delayed our write. */
async function leftEvictable(cluster: Cluster): Promise<readonly string[]> {
  const pods = await cluster.api.list<AnyObject>(`/api/v1/namespaces/${cluster.namespace}/pods`)
  return pods.flatMap(({ metadata: { name }, spec }) => {
    const { nodeName, tolerations = [] } = spec as {
      nodeName?: string
      tolerations?: readonly { readonly tolerationSeconds?: number }[]
    }
    const isToStay = name === 'opted-out' || name === 'returning-0' || name.startsWith('virt-launcher-left-alone-')
    return isToStay &&
      cluster.roomOf(nodeName) === LOST_ROOM &&
      tolerations.some(({ tolerationSeconds }) => tolerationSeconds !== undefined)
      ? [name]
      : []
  })
}

/** Another agent takes the same fence over when there is nothing left to do: it looks, plans, and is stopped. */
async function reexecuted(cluster: Cluster, { committed, failover, done }: ObservedFailover): Promise<ObservedFailover> {
  failover.stop()
  await done
  const second = cluster.failover({ committed: { ...committed, carriedOutBy: nodeId(cluster.nodesOf(SURVIVING_ROOM)[1] ?? '') } })
  await cluster.until(
    'the second agent has written its name',
    async () => (await cluster.fence(committed.id)).status?.carriedOutBy === second.committed.carriedOutBy,
  )
  second.failover.poke()
  await cluster.until('it has planned and reported what is left', () => second.events.some(({ kind }) => kind === 'blocked'))
  second.failover.stop()
  await second.done
  return second
}

interface Room extends ObservedFailover {
  /** The last uid of each pod and instance before the loss, by name. */
  readonly uids: ReadonlyMap<string, string>
  /** The Fence's final status. */
  readonly status: NonNullable<FenceObject['status']>
  /** The same fence by another agent, when there was nothing left to do. */
  readonly second: ObservedFailover
}

interface TaintBody {
  readonly metadata?: { readonly resourceVersion?: string }
  readonly spec?: { readonly taints?: readonly { readonly key: string; readonly value?: string; readonly effect: string }[] }
}

const isNodeWrite = ({ verb, path }: Write): boolean => verb === 'patch' && /^\/api\/v1\/nodes\/[^/]+$/.test(path)
const taintsIn = ({ body }: Write): NonNullable<NonNullable<TaintBody['spec']>['taints']> => (body as TaintBody).spec?.taints ?? []
const bodyOf = ({ body }: Write): TaintBody => body as TaintBody
const isPodDelete = ({ verb, path }: Write): boolean => verb === 'delete' && path.includes('/pods/')
const podName = ({ path }: Write): string => path.slice(path.lastIndexOf('/') + 1)
const hasKey = (write: Write, key: string): boolean => taintsIn(write).some((taint) => taint.key === key)

const FENCED_KEY = 'roomfence.io/fenced'
const OUT_OF_SERVICE_KEY = 'node.kubernetes.io/out-of-service'

/** Where a write stands among all; the first of those that match, succeeded. */
const firstAt = (writes: readonly Write[], matches: (write: Write) => boolean): number =>
  writes.findIndex((write) => write.outcome === 'ok' && matches(write))

const nodeTaints = async (
  cluster: Cluster,
  name: string,
): Promise<readonly { readonly key: string; readonly value?: string; readonly effect: string }[]> =>
  ((await cluster.api.get<AnyObject>(`/api/v1/nodes/${name}`)).spec as { taints?: { key: string; value?: string; effect: string }[] })
    .taints ?? []

/** The VM's name of a launcher pod, as the order of deletes shows it. */
const vmOf = (write: Write): string | undefined => /\/pods\/virt-launcher-(.+)-[a-z0-9]{5}$/.exec(write.path)?.[1]

/** The first place at which a pod of that owner was deleted, -1 if none was. */
const deletedAt = (writes: readonly Write[], prefix: string): number =>
  writes.findIndex((write) => isPodDelete(write) && podName(write).startsWith(prefix))

/** The pod is the one from before, was not touched by us, and a reason was reported. */
async function expectLeftAlone({ uids, writes, events }: Room, cluster: Cluster, name: string, reason: RegExp): Promise<void> {
  const pod = await cluster.api.get(`/api/v1/namespaces/${cluster.namespace}/pods/${name}`)
  expect(pod.metadata.uid).toBe(uids.get(name))
  expect(pod.metadata.deletionTimestamp).toBeUndefined()
  expect(writes.filter(({ path, verb }) => verb === 'delete' && path.endsWith(`/pods/${name}`))).toEqual([])
  expect(events).toContainEqual(
    expect.objectContaining({ kind: 'skipped', workload: `${cluster.namespace}/${name}`, reason: expect.stringMatching(reason) as string }),
  )
}

/** It tolerates the death of its node, and without a limit. */
async function expectImmune(cluster: Cluster, name: string): Promise<void> {
  const { spec } = await cluster.api.get<{ spec: { tolerations: readonly { key?: string; tolerationSeconds?: number }[] } }>(
    `/api/v1/namespaces/${cluster.namespace}/pods/${name}`,
  )
  for (const key of ['node.kubernetes.io/unreachable', 'node.kubernetes.io/not-ready'])
    expect(spec.tolerations.filter((toleration) => toleration.key === key)).toEqual([
      expect.not.objectContaining({ tolerationSeconds: expect.anything() as number }),
    ])
}

async function expectMoved({ uids, status }: Room, cluster: Cluster, name: string): Promise<void> {
  const vmi = await cluster.vmiRuns(name, SURVIVING_ROOM)
  expect(vmi.metadata.uid).not.toBe(uids.get(name))
  expect(status.workloads.find((workload) => workload.name === name)).toMatchObject({ uid: uids.get(name), state: 'running' })
}

/** The calls of a VM that operators could make, too. */
const starts = ({ writes }: Room, name: string): number =>
  writes.filter(({ verb, path }) => verb === 'subresource' && path.endsWith(`/virtualmachines/${name}/start`)).length

interface Definition {
  readonly spec: {
    readonly scope: string
    readonly versions: readonly {
      readonly subresources?: object
      readonly additionalPrinterColumns?: readonly { readonly name: string }[]
      readonly schema: { readonly openAPIV3Schema: { readonly properties: { readonly status?: object } } }
    }[]
  }
}

const isStatusWrite = ({ verb, path, outcome }: Write): boolean =>
  verb === 'patch' && /\/fences\/[^/]+\/status$/.test(path) && outcome === 'ok'
const workloadsIn = ({ body }: Write): readonly VmRecord[] =>
  (body as { readonly status?: { readonly workloads?: readonly VmRecord[] } }).status?.workloads ?? []

describe('the loss of a whole room', () => {
  const test = sharedCluster('room-lost', setup)

  test('order-fenced-on-all-nodes-first: every fenced node gets the taint roomfence.io/fenced before any other change', async ({
    observed: { writes, committed },
    cluster,
  }) => {
    const fenced = committed.nodes.map((node) =>
      firstAt(writes, (write) => write.path === `/api/v1/nodes/${node}` && hasKey(write, FENCED_KEY)),
    )
    expect(fenced).not.toContain(-1)
    const others = writes.flatMap((write, index) =>
      write.path.includes('/fences') || (isNodeWrite(write) && !hasKey(write, OUT_OF_SERVICE_KEY)) ? [] : [index],
    )
    expect(Math.max(...fenced)).toBeLessThan(Math.min(...others))
    for (const node of committed.nodes)
      expect(await nodeTaints(cluster, node)).toContainEqual(
        expect.objectContaining({ key: FENCED_KEY, value: String(committed.epoch), effect: 'NoSchedule' }),
      )
  })

  test('order-out-of-service-before-any-delete-there: a node has both taints before any of its pods is deleted', ({
    observed: { writes, committed },
    cluster,
  }) => {
    for (const node of committed.nodes) {
      const outOfService = firstAt(writes, (write) => write.path === `/api/v1/nodes/${node}` && hasKey(write, OUT_OF_SERVICE_KEY))
      expect(outOfService).toBeGreaterThan(-1)
      const there = new Set(
        cluster.log
          .changes('pods')
          .flatMap(({ object }) => ((object.spec as { nodeName?: string }).nodeName === node ? [object.metadata.uid] : [])),
      )
      const deletes = writes.flatMap((write, index) =>
        isPodDelete(write) && there.has((write.body as { uid: string }).uid) ? [index] : [],
      )
      expect(deletes.length).toBeGreaterThan(0)
      expect(outOfService).toBeLessThan(Math.min(...deletes))
    }
  })

  test('order-out-of-service-is-no-schedule: the out-of-service taint has our value and the effect NoSchedule', async ({
    observed: { committed },
    cluster,
  }) => {
    for (const node of committed.nodes)
      expect((await nodeTaints(cluster, node)).filter(({ key }) => key === OUT_OF_SERVICE_KEY)).toEqual([
        expect.objectContaining({ value: 'roomfence', effect: 'NoSchedule' }),
      ])
  })

  test('order-taints-carry-the-version: each taint is written with a resource version, and is retried after a conflict', ({
    observed: { writes, committed },
  }) => {
    const taints = writes.filter(isNodeWrite)
    expect(taints.length).toBeGreaterThanOrEqual(2 * committed.nodes.length + 1)
    for (const write of taints) expect(bodyOf(write).metadata?.resourceVersion).toMatch(/^\d+$/)
    expect(taints.map(({ outcome }) => outcome)).toContain('conflict')
  })

  test('order-foreign-taints-kept: foreign taints are kept, including one that is added concurrently', async ({
    observed: { committed },
    cluster,
  }) => {
    const keys = (await nodeTaints(cluster, committed.nodes[0] ?? '')).map(({ key }) => key)
    expect(keys).toEqual(expect.arrayContaining(['example.com/own', 'example.com/late', FENCED_KEY, OUT_OF_SERVICE_KEY]))
  })

  test('order-control-pods-first: control pods are deleted before any VM', ({ observed: { writes } }) => {
    const control = deletedAt(writes, 'control-')
    expect(control).toBeGreaterThan(-1)
    expect(control).toBeLessThan(deletedAt(writes, 'virt-launcher-'))
  })

  test('order-vms-by-annotation-and-class: VMs are deleted in the order of their priority annotation or PriorityClass', ({
    observed: { writes, status },
  }) => {
    const vms = writes.filter(isPodDelete).flatMap((write) => vmOf(write) ?? [])
    // waves of two; within one the order is open
    expect(vms.slice(0, 2).toSorted()).toEqual(['by-class', 'manual'])
    expect(vms.at(-1)).toBe('late')
    const priority = new Map(status.workloads.map((workload) => [workload.name, workload.priority]))
    expect([priority.get('manual'), priority.get('by-class'), priority.get('always'), priority.get('late')]).toEqual([9_000, 5_000, 0, -5])
  })

  test('order-stateful-after-vms-then-the-rest: stateful pods follow the VMs, then Jobs, then all other pods', ({
    observed: { writes },
  }) => {
    const lastVm = writes.findLastIndex((write) => isPodDelete(write) && vmOf(write) !== undefined)
    const [database, taken, batch, web] = ['db-', 'taken-', 'batch-', 'web-'].map((prefix) => deletedAt(writes, prefix))
    expect(database).toBeGreaterThan(lastVm)
    expect(taken).toBeGreaterThan(lastVm)
    const lastStateful = writes.findLastIndex((write) => isPodDelete(write) && /^(?:db|taken)-\d$/.test(podName(write)))
    expect(batch).toBeGreaterThan(lastStateful)
    expect(web).toBeGreaterThan(batch ?? -1)
  })

  test('order-deletes-name-the-uid: every delete has a uid and no grace period, and no surviving pod is deleted', ({
    observed: { writes, uids },
    cluster,
  }) => {
    const deletes = writes.filter(isPodDelete)
    for (const { body } of deletes)
      expect(body).toMatchObject({ uid: expect.stringMatching(/^[0-9a-f-]{36}$/) as string, gracePeriodSeconds: 0 })
    const deleted = new Set(deletes.map(({ body }) => (body as { uid: string }).uid))
    const inLivingRoom = cluster.log
      .changes('pods')
      .filter(({ object }) => cluster.roomOf((object.spec as { nodeName?: string }).nodeName) === SURVIVING_ROOM)
      .map(({ object }) => object.metadata)
    expect(inLivingRoom.filter(({ uid }) => deleted.has(uid))).toEqual([])
    expect(inLivingRoom.filter(({ deletionTimestamp }) => deletionTimestamp !== undefined).map(({ name }) => name)).toEqual([])
    expect(uids.size).toBeGreaterThan(20)
  })

  test('order-gone-is-done: a pod that is already gone counts as deleted', ({ observed: { writes, events }, cluster: { namespace } }) => {
    expect(writes.filter((write) => isPodDelete(write) && podName(write) === 'removed').map(({ outcome }) => outcome)).toEqual([
      'not-found',
    ])
    expect(events).toContainEqual(expect.objectContaining({ kind: 'step-done', subject: `${namespace}/removed`, outcome: 'gone' }))
  })

  test('order-replacement-left-alone: a pod with the same name and another uid is not deleted', async ({
    observed: { writes, events, uids },
    cluster,
  }) => {
    expect(writes.filter((write) => isPodDelete(write) && podName(write) === 'taken-0').map(({ outcome }) => outcome)).toEqual(['conflict'])
    expect(events).toContainEqual(
      expect.objectContaining({ kind: 'step-done', subject: `${cluster.namespace}/taken-0`, outcome: 'replaced' }),
    )
    const [pod] = await cluster.podsRun('taken', SURVIVING_ROOM)
    expect(pod?.metadata.uid).not.toBe(uids.get('taken-0'))
  })

  test('skip-mirror-pods: a mirror pod is skipped, with a reason', async ({ observed, cluster }) =>
    expectLeftAlone(observed, cluster, 'mirror', /static pod/))

  test('skip-daemonset-pods: DaemonSet pods are skipped, with a reason', async ({ observed, cluster }) => {
    const names = [...observed.uids.keys()].filter((name) => name.startsWith('everywhere-'))
    const dead = names.filter((name) => {
      const { spec } = cluster.log.historyOf(observed.uids.get(name) ?? '').at(-1)?.object ?? {}
      return cluster.roomOf((spec as { nodeName?: string } | undefined)?.nodeName) === LOST_ROOM
    })
    expect(dead).toHaveLength(2)
    for (const name of dead) await expectLeftAlone(observed, cluster, name, /DaemonSet/)
  })

  test('skip-pods-that-tolerate-everything: a pod that tolerates every taint is skipped, with a reason', async ({ observed, cluster }) =>
    expectLeftAlone(observed, cluster, 'stays', /tolerates every taint/))

  test('skip-pods-that-tolerate-our-taints: a StatefulSet pod that tolerates our taints is skipped and protected from eviction', async ({
    observed,
    cluster,
  }) => {
    await expectLeftAlone(observed, cluster, 'returning-0', /placed there again/)
    await expectImmune(cluster, 'returning-0')
    expect(observed.status.workloads.find(({ name }) => name === 'returning-0')).toMatchObject({ state: 'skipped' })
  })

  test('skip-opted-out-pods: an opted-out pod is skipped and protected from eviction', async ({ observed, cluster }) => {
    await expectLeftAlone(observed, cluster, 'opted-out', /opted out/)
    expect(observed.status.workloads.find(({ name }) => name === 'opted-out')).toMatchObject({ state: 'skipped' })
    await expectImmune(cluster, 'opted-out')
  })

  test('skip-opted-out-vms: an opted-out VM keeps its instance and its launcher', async ({ observed, cluster }) => {
    const vmi = await cluster.vmiRuns('left-alone', LOST_ROOM)
    expect(vmi.metadata.uid).toBe(observed.uids.get('left-alone'))
    const [launcher = ''] = [...observed.uids.keys()].filter((name) => name.startsWith('virt-launcher-left-alone-'))
    await expectLeftAlone(observed, cluster, launcher, /opted out/)
    expect(observed.status.workloads.find(({ name }) => name === 'left-alone')).toMatchObject({ state: 'skipped' })
  })

  test('jobs-fail-before-they-go: a Job pod is marked as failed and disrupted before it is deleted', async ({
    observed: { writes, uids },
    cluster,
  }) => {
    const [old = ''] = [...uids.keys()].filter((name) => name.startsWith('batch-'))
    const ours = writes.filter(({ path }) => path.includes(`/pods/${old}`))
    expect(ours.map(({ verb, path, outcome }) => [verb, path.endsWith('/status'), outcome])).toEqual([
      ['patch', true, 'ok'],
      ['delete', false, expect.stringMatching(/^(?:ok|not-found)$/)],
    ])
    expect(ours[0]?.body).toMatchObject({ metadata: { uid: uids.get(old) }, status: { phase: 'Failed', reason: 'NodeFenced' } })
    const states = cluster.log.historyOf(uids.get(old) ?? '')
    expect(states.at(-1)).toMatchObject({ type: 'DELETED', object: { status: { phase: 'Failed' } } })
    const { conditions = [] } = (states.at(-1)?.object.status ?? {}) as { conditions?: readonly { readonly type: string }[] }
    expect(conditions).toContainEqual(expect.objectContaining({ type: 'DisruptionTarget', status: 'True' }))
    expect(conditions.map(({ type }) => type)).toContain('PodScheduled')
    const [replacement] = await cluster.podsRun('batch', SURVIVING_ROOM)
    expect(replacement?.metadata.uid).not.toBe(uids.get(old))
    const failed = async (name: string): Promise<number> =>
      (await cluster.api.get<{ status?: { failed?: number } }>(`/apis/batch/v1/namespaces/${cluster.namespace}/jobs/${name}`)).status
        ?.failed ?? 0
    expect(await failed('batch')).toBe(1)
    await cluster.podsRun('spared', SURVIVING_ROOM)
    expect(await failed('spared')).toBe(0)
  })

  test('finalizers-of-others-stay: a foreign finalizer is not removed, and its pod is reported as stuck', async ({
    observed: { writes, uids, status },
    cluster,
  }) => {
    const pod = await cluster.api.get(`/api/v1/namespaces/${cluster.namespace}/pods/kept`)
    expect(pod.metadata).toMatchObject({ uid: uids.get('kept'), finalizers: ['example.com/not-ours'] })
    expect(pod.metadata.deletionTimestamp).toBeDefined()
    expect(
      writes.filter(
        ({ body }) =>
          (body as { metadata?: object } | undefined)?.metadata !== undefined && 'finalizers' in (body as { metadata: object }).metadata,
      ),
    ).toEqual([])
    expect(status.stuck.filter((text) => text.includes('kept') && text.includes('example.com/not-ours'))).toHaveLength(1)
  })

  test('kubevirt-always: a VM with runStrategy Always restarts without a start request', async ({ observed, cluster }) => {
    await expectMoved(observed, cluster, 'always')
    expect(starts(observed, 'always')).toBe(0)
  })

  test('kubevirt-rerun-on-failure: a VM with runStrategy RerunOnFailure restarts without a start request', async ({
    observed,
    cluster,
  }) => {
    await expectMoved(observed, cluster, 'rerun')
    expect(starts(observed, 'rerun')).toBe(0)
  })

  test('kubevirt-manual-started-once: a Manual VM that was running gets one start request', async ({ observed, cluster }) => {
    await expectMoved(observed, cluster, 'manual')
    expect(starts(observed, 'manual')).toBe(1)
    expect(observed.status.workloads.find(({ name }) => name === 'manual')?.startAsked).toBe(true)
  })

  test('kubevirt-manual-idle-stays: a Manual VM that was not running is not started', async ({ observed, cluster }) => {
    expect(starts(observed, 'idle')).toBe(0)
    expect(
      (await cluster.api.list(`/apis/kubevirt.io/v1/namespaces/${cluster.namespace}/virtualmachineinstances`)).map(
        ({ metadata }) => metadata.name,
      ),
    ).not.toContain('idle')
  })

  test('kubevirt-control-label: a VM whose launcher has a control label is still treated as a VM', async ({ observed, cluster }) => {
    await expectMoved(observed, cluster, 'labelled')
    expect(starts(observed, 'labelled')).toBe(1)
  })

  test('kubevirt-once-left: a Once VM is not restarted by default, and its record says why', async ({ observed, cluster }) => {
    const once = observed.status.workloads.find(({ name }) => name === 'once')
    expect(once).toMatchObject({ state: 'stopped', reason: expect.stringContaining('onceVms') as string })
    expect(starts(observed, 'once')).toBe(0)
    const vmis = await cluster.api.list<{ metadata: { name: string; uid: string }; status?: { phase?: string } }>(
      `/apis/kubevirt.io/v1/namespaces/${cluster.namespace}/virtualmachineinstances`,
    )
    expect(vmis.filter(({ metadata }) => metadata.name === 'once').map(({ metadata, status }) => [metadata.uid, status?.phase])).toEqual([
      [observed.uids.get('once'), 'Failed'],
    ])
  })

  test('kubevirt-halted-stays: a Halted VM stays halted', async ({ observed, cluster }) => {
    expect(starts(observed, 'halted')).toBe(0)
    const vm = await cluster.api.get<{ spec: { runStrategy: string } }>(
      `/apis/kubevirt.io/v1/namespaces/${cluster.namespace}/virtualmachines/halted`,
    )
    expect(vm.spec.runStrategy).toBe('Halted')
    expect(
      cluster.log
        .changes('virtualmachineinstances')
        .filter(({ object }) => object.metadata.name === 'halted' && object.metadata.namespace === cluster.namespace),
    ).toEqual([])
  })

  test('kubevirt-receiver-stays: a WaitAsReceiver VM that waits for a migration is not changed or recorded', async ({
    observed,
    cluster,
  }) => {
    expect(starts(observed, 'receiver')).toBe(0)
    const vm = await cluster.api.get<{ spec: { runStrategy: string } }>(
      `/apis/kubevirt.io/v1/namespaces/${cluster.namespace}/virtualmachines/receiver`,
    )
    expect(vm.spec.runStrategy).toBe('WaitAsReceiver')
    expect(observed.status.workloads.filter(({ name }) => name === 'receiver')).toEqual([])
    const instances = cluster.log
      .changes('virtualmachineinstances')
      .filter(({ object }) => object.metadata.name === 'receiver' && object.metadata.namespace === cluster.namespace)
    expect(instances.filter(({ type }) => type === 'DELETED')).toEqual([])
    expect([...new Set(instances.map(({ object }) => object.metadata.uid))]).toHaveLength(1)
  })

  test('kubevirt-followed-until-running: each VM is recorded with its new node, or with the reason why it does not run', async ({
    observed: { status, uids, events },
    cluster,
  }) => {
    const vms = status.workloads.filter(({ kind }) => kind !== 'Pod')
    expect(vms.map(({ name }) => name).toSorted()).toEqual([
      'always',
      'by-class',
      'labelled',
      'late',
      'left-alone',
      'manual',
      'once',
      'rerun',
    ])
    for (const { name, uid, state, reason, newNode } of vms) {
      expect(uid).toBe(uids.get(name))
      if (state !== 'running') {
        expect(reason, name).not.toBe('')
        continue
      }
      const vmi = await cluster.vmiRuns(name, SURVIVING_ROOM)
      expect((vmi.status as { nodeName?: string }).nodeName).toBe(newNode)
      expect(events).toContainEqual(expect.objectContaining({ kind: 'vm-running', vm: `${cluster.namespace}/${name}`, node: newNode }))
    }
  })

  test('kubevirt-nothing-is-stopped: no VM is stopped or restarted, and a surviving VM keeps its instance', async ({
    observed: { writes, uids },
    cluster,
  }) => {
    expect(writes.filter(({ path }) => /\/virtualmachines\/[^/]+\/(?:stop|restart)$/.test(path))).toEqual([])
    expect((await cluster.vmiRuns('elsewhere', SURVIVING_ROOM)).metadata.uid).toBe(uids.get('elsewhere'))
  })

  test('kubevirt-leader-leases-released: the Lease of a lost leader is released, and that of a surviving leader is not', async ({
    observed: { events, status },
    cluster,
  }) => {
    const holder = async (name: string): Promise<string | undefined> =>
      (
        await cluster.api.get<{ spec: { holderIdentity?: string } }>(
          `/apis/coordination.k8s.io/v1/namespaces/${cluster.namespace}/leases/${name}`,
        )
      ).spec.holderIdentity
    expect(await holder('held-by-the-dead')).toBe('')
    expect(await holder('held-by-the-living')).toMatch(/_77aa$/)
    expect(events).toContainEqual(expect.objectContaining({ kind: 'lease-released', lease: `${cluster.namespace}/held-by-the-dead` }))
    expect(status.leases.find(({ name }) => name === 'held-by-the-dead')).toMatchObject({ released: true })
  })

  test('transaction-fence-object: the Fence is cluster-scoped, with a schema, a status subresource and printer columns', async ({
    cluster: { api },
  }) => {
    const { spec } = await api.get<Definition>('/apis/apiextensions.k8s.io/v1/customresourcedefinitions/fences.roomfence.io')
    expect(spec.scope).toBe('Cluster')
    const [version] = spec.versions
    expect(version?.subresources).toEqual({ status: {} })
    expect(version?.schema.openAPIV3Schema.properties.status).toBeDefined()
    expect(version?.additionalPrinterColumns?.map(({ name }) => name)).toEqual(
      expect.arrayContaining(['Phase', 'Rooms', 'VMs', 'Running', 'Held', 'Age']),
    )
  })

  test('transaction-fence-shows-all: the Fence records every node, workload, released Lease and stuck object', async ({
    observed: { committed, writes },
    cluster,
  }) => {
    const { status, spec } = await cluster.fence(committed.id)
    expect(spec).toMatchObject({ epoch: committed.epoch, nodes: committed.nodes, rooms: committed.rooms, reason: committed.reason })
    expect(status?.nodes.map(({ name, fenced, outOfService }) => [name, fenced, outOfService])).toEqual(
      committed.nodes.map((name) => [name, true, true]),
    )
    for (const node of status?.nodes ?? [])
      expect(node).toMatchObject({
        proof: 'power',
        bootId: expect.stringMatching(/./) as string,
        uid: expect.stringMatching(/./) as string,
      })
    const states = new Map(status?.workloads.map(({ name, state }) => [name, state]))
    expect([states.get('always'), states.get('once'), states.get('db-0'), states.get('opted-out')]).toEqual([
      'running',
      'stopped',
      'cleared',
      'skipped',
    ])
    for (const workload of status?.workloads ?? []) {
      expect(workload).toMatchObject({ at: expect.stringMatching(/^\d{4}-.*Z$/) as string, node: expect.stringMatching(/./) as string })
      if (workload.state === 'running' || workload.state === 'cleared') expect(workload.proof).toMatch(/^(?:storage|power)$/)
      else expect(workload.reason).not.toBe('')
    }
    expect(status).toMatchObject({ startedAt: expect.stringMatching(/Z$/) as string, leases: [{ released: true }] })
    expect(status?.stuck).toHaveLength(1)
    // what the schema does not know would have been dropped in silence
    const written = writes.findLast(isStatusWrite)?.body as { status: object } | undefined
    // In a merge patch, null removes a field.
    const stored = Object.entries(written?.status ?? {}).flatMap(([key, value]) => ((value ?? undefined) === undefined ? [] : [key]))
    expect(Object.keys(status ?? {})).toEqual(expect.arrayContaining(stored))
  })

  test('transaction-written-before-acting: the Fence exists before the first taint, and records each VM before its pod is deleted', ({
    observed: { writes, uids },
  }) => {
    expect(writes[0]).toMatchObject({ verb: 'create', path: '/apis/roomfence.io/v1/fences', outcome: 'ok' })
    const names = ['always', 'rerun', 'manual', 'once', 'by-class', 'late']
    for (const name of names) {
      const deleted = writes.findIndex(({ verb, path }) => verb === 'delete' && path.includes(`/pods/virt-launcher-${name}-`))
      expect(deleted).toBeGreaterThan(-1)
      const known = writes.slice(0, deleted).findLast(isStatusWrite)
      expect(known && workloadsIn(known).find((workload) => workload.name === name)).toMatchObject({
        uid: uids.get(name),
        state: 'ordered',
        proof: 'storage',
      })
    }
  })

  test('transaction-idempotent: a second agent that executes a completed fence changes only its status', ({
    observed: { second, committed },
  }) => {
    expect(second.committed.id).toBe(committed.id)
    expect(second.events).toContainEqual(expect.objectContaining({ kind: 'fence-recorded', isResumed: true }))
    expect(second.writes.length).toBeGreaterThan(0)
    expect(second.writes.filter((write) => !isStatusWrite(write))).toEqual([])
  })
})
