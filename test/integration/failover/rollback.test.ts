/** Restores etcd from a backup in the middle of a fence. The suite has its own control plane, because all of its programs must restart. */
import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect } from 'vitest'
import type { FailoverResult } from '../../../src/domain/failover/executor/stored-fence.ts'
import type { Snapshot } from '../../../src/testbed/stand-ins/apiserver/store.ts'
import type { ControlPlane } from '../../e2e/cluster/control-plane/start.ts'
import { apiClient, type ApiObject, isApiError } from '../../support/api-client.ts'
import { until } from '../../support/timing.ts'
import { type Backend, LOST_ROOM, SURVIVING_ROOM } from './harness/backend.ts'
import { type Cluster, type FenceObject, type ObservedFailover, sharedCluster } from './harness/cluster.ts'
import { createDeployment, createStatefulSet } from './harness/objects.ts'
import type { AnyObject } from './harness/recording.ts'

interface TimeMachine {
  mark(): Promise<void>
  goBack(): Promise<void>
}

function timeMachine(backend: Backend): TimeMachine {
  if (backend.real !== undefined) return realTimeMachine(backend, backend.real.controlPlane)
  const faults = backend.embedded?.server.faults
  if (faults === undefined) throw new Error('neither an embedded nor a real API server')
  let snapshot: Snapshot | undefined
  return {
    mark: async () => {
      snapshot = faults.snapshot()
    },
    goBack: async () => {
      if (snapshot !== undefined) faults.rollback(snapshot)
    },
  }
}

/** A copy of a stopped etcd's directory equals its state after a crash. */
function realTimeMachine(backend: Backend, controlPlane: ControlPlane): TimeMachine {
  const data = join(controlPlane.keeper.directory, 'etcd')
  const copy = `${data}-before`
  return {
    mark: async () => {
      const { pid } = controlPlane.program('etcd')
      process.kill(pid, 'SIGSTOP')
      cpSync(data, copy, { recursive: true })
      process.kill(pid, 'SIGCONT')
    },
    // All API servers are stopped first, and what watches is started again: https://kubernetes.io/docs/tasks/administer-cluster/configure-upgrade-etcd
    goBack: async () => {
      const controllers = ['kube-controller-manager', 'kube-scheduler']
      for (const name of ['kube-apiserver', ...controllers, 'etcd']) await controlPlane.program(name).kill()
      rmSync(data, { recursive: true })
      cpSync(copy, data, { recursive: true })
      controlPlane.restart('etcd')
      controlPlane.restart('kube-apiserver')
      const api = apiClient(backend.access)
      await until('the API server is ready', 60_000, async () => (await api.get<string>('/readyz')) === 'ok')
      // Their old holders are no more.
      for (const name of controllers)
        await api.remove(`/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/${name}`).catch((error: unknown) => {
          if (!isApiError(error, 404)) throw error
        })
      api.close()
      for (const name of controllers) controlPlane.restart(name)
    },
  }
}

interface RolledBack extends ObservedFailover {
  readonly result: FailoverResult
  readonly blocked: ApiObject
  readonly fences: { readonly before: FenceObject; readonly after: FenceObject }
  readonly taints: readonly (readonly string[])[]
  /** The blocked pod of after the rollback, with the tolerations of the restored one made good again. */
  readonly blockedAfter: AnyObject
}

const isMoved = async (cluster: Cluster): Promise<boolean> => {
  const [db, web] = await Promise.all([cluster.podsOf('db'), cluster.podsOf('web')])
  return (
    [...db, ...web].every(({ spec }) => cluster.roomOf((spec as { nodeName?: string }).nodeName) === SURVIVING_ROOM) &&
    db.length === 1 &&
    web.length === 2
  )
}

async function setup(cluster: Cluster): Promise<RolledBack> {
  const { api, namespace } = cluster
  const machine = timeMachine(cluster.backend)
  await createStatefulSet(api, namespace, { name: 'stale', room: LOST_ROOM, accessMode: 'ReadWriteOnce' })
  await createStatefulSet(api, namespace, { name: 'db', room: LOST_ROOM, accessMode: 'ReadWriteOnce' })
  await createDeployment(api, namespace, { name: 'web', room: LOST_ROOM, replicas: 2 })
  const [blocked] = await cluster.podsRun('stale', LOST_ROOM)
  await cluster.podsRun('db', LOST_ROOM)
  await cluster.podsRun('web', LOST_ROOM, 2)
  if (blocked === undefined) throw new Error('no pod of stale')
  await machine.mark()

  cluster.withoutEviction()
  await cluster.powerOff()
  let isUnanswered = true
  const one = cluster.failover({
    dataGate: (volumes) =>
      isUnanswered && volumes.some(({ handle }) => handle.includes('stale'))
        ? { isOpen: false, reason: 'Outdated on every survivor' }
        : { isOpen: true },
  })
  const blockedPath = `/api/v1/namespaces/${namespace}/pods/stale-0`
  const isWaiting = async (): Promise<FenceObject | undefined> => {
    const fence = await cluster.fence(one.committed.id)
    return fence.status?.workloads.some(({ name, state }) => name === 'stale-0' && state === 'held') === true ? fence : undefined
  }
  const immune = async (): Promise<AnyObject | undefined> => {
    const pod = await api.get<AnyObject>(blockedPath)
    const { tolerations } = pod.spec as { readonly tolerations: readonly { readonly key?: string; readonly tolerationSeconds?: number }[] }
    return tolerations.every(({ tolerationSeconds }) => tolerationSeconds === undefined) ? pod : undefined
  }
  await cluster.until('all but the blocked one run elsewhere', async () => isMoved(cluster), 60_000)
  await cluster.until('the blocked one is immune', immune)
  const before = await cluster.until('it is recorded', isWaiting)
  await machine.goBack()

  const after = await cluster.until(
    'the fence is written again',
    async () => {
      const fence = await isWaiting()
      return fence !== undefined && fence.metadata.uid !== before.metadata.uid ? fence : undefined
    },
    60_000,
  )
  const blockedAfter = await cluster.until('the blocked one is immune again', immune)
  await cluster.until('all but the blocked one run elsewhere again', async () => isMoved(cluster), 60_000)
  const nodes = await Promise.all(
    cluster
      .nodesOf()
      .map(async (name) => api.get<{ spec: { taints?: readonly { key: string; value?: string }[] } }>(`/api/v1/nodes/${name}`)),
  )
  isUnanswered = false
  one.failover.poke()
  const result = await cluster.ended(one)
  return {
    ...one,
    result,
    blocked,
    blockedAfter,
    fences: { before, after },
    taints: nodes.map(({ spec }) => spec.taints?.map(({ key, value }) => `${key}=${value ?? ''}`) ?? []),
  }
}

describe('a rollback of the API server', () => {
  const test = sharedCluster('rolled-back', setup, 'without-kubevirt')

  test('control-plane-rolled-back-fence: the Fence and the taints are written again after a rollback', ({
    observed: {
      fences: { before, after },
      taints,
      committed,
    },
  }) => {
    expect(after.metadata.uid).not.toBe(before.metadata.uid)
    expect(after.spec).toEqual(before.spec)
    const uids = (fence: FenceObject): readonly string[] => fence.status?.workloads.map(({ uid }) => uid).toSorted() ?? []
    expect(uids(after)).toEqual(expect.arrayContaining([...uids(before)]))
    for (const of of taints)
      expect(of).toEqual(expect.arrayContaining([`roomfence.io/fenced=${committed.epoch}`, 'node.kubernetes.io/out-of-service=roomfence']))
  })

  test('control-plane-rolled-back-workloads: restored pods are deleted or protected again, and all restart elsewhere', async ({
    observed: { result, blocked, blockedAfter },
    cluster,
  }) => {
    expect(blockedAfter.metadata).toMatchObject({ uid: blocked.metadata.uid })
    expect(blockedAfter.metadata.deletionTimestamp).toBeUndefined()
    expect(result).toMatchObject({ outcome: 'finished', failed: [], blocked: [] })
    await cluster.podsRun('db', SURVIVING_ROOM)
    await cluster.podsRun('web', SURVIVING_ROOM, 2)
    await cluster.podsRun('stale', SURVIVING_ROOM)
  })
})
