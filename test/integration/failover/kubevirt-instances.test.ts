/** A room is lost with instances of every other kind: hot-plugged, migrating, starting, stopping, alone, of a pool and of a set. */
import { describe, expect } from 'vitest'
import type { VmRecord } from '../../../src/domain/failover/fence/fence.ts'
import type { FailoverResult } from '../../../src/domain/failover/executor/stored-fence.ts'
import { BOOT_ANNOTATION } from '../../../src/testbed/stand-ins/cluster/node/virt-handler.ts'
import { isApiError } from '../../support/api-client.ts'
import { LOST_ROOM, SURVIVING_ROOM } from './harness/backend.ts'
import { type Cluster, type FenceObject, type ObservedFailover, sharedCluster } from './harness/cluster.ts'
import {
  controllerOf,
  createPool,
  createReplicaSet,
  createVm,
  createVmi,
  isPlugged,
  kubevirtPath,
  migrateTo,
  migrationOf,
  nodeOf,
  phaseOf,
  plug,
  setRuns,
  stopVm,
  vmisOf,
} from './harness/objects.ts'
import type { AnyObject } from './harness/recording.ts'

interface Instances extends ObservedFailover {
  readonly result: FailoverResult
  readonly status: NonNullable<FenceObject['status']>
  /** The uids of the instances before the fault, by name. */
  readonly uids: ReadonlyMap<string, string>
  readonly poolVms: ReadonlyMap<string, string>
  readonly launcherOf: ReadonlyMap<string, string>
  readonly attachmentPods: readonly string[]
  readonly targetPods: ReadonlyMap<string, string>
}

const podsPath = ({ namespace }: Cluster): string => `/api/v1/namespaces/${namespace}/pods`
const vmiPath = ({ namespace }: Cluster, name: string): string => `${kubevirtPath(namespace, 'virtualmachineinstances')}/${name}`

async function bootsFromNowOn({ api, namespace }: Cluster, name: string): Promise<void> {
  const annotations = { [BOOT_ANNOTATION]: '10' }
  await api.patch(`${kubevirtPath(namespace, 'virtualmachines')}/${name}`, { spec: { template: { metadata: { annotations } } } })
}

async function fill(cluster: Cluster): Promise<void> {
  const { api, namespace } = cluster
  const room = LOST_ROOM
  const [living = ''] = cluster.nodesOf(SURVIVING_ROOM)
  const [dead = ''] = cluster.nodesOf(LOST_ROOM)
  await createVm(api, namespace, { name: 'plugged', room })
  await createVm(api, namespace, { name: 'leaving', room })
  await createVm(api, namespace, { name: 'coming', room: SURVIVING_ROOM })
  await createVm(api, namespace, { name: 'stopping', room, runStrategy: 'Manual' })
  await createVm(api, namespace, { name: 'once', room, runStrategy: 'Once' })
  await createVm(api, namespace, { name: 'booting', room, bootMs: 'never' })
  await createVm(api, namespace, { name: 'booting-manual', room, runStrategy: 'Manual', bootMs: 'never' })
  await createVmi(api, namespace, { name: 'alone', room })
  await createPool(cluster, { name: 'farm', room, replicas: 2 })
  await createReplicaSet(cluster, { name: 'crowd', room, replicas: 2 })
  for (const name of ['stopping', 'booting-manual']) await cluster.startVm(name)
  for (const name of ['plugged', 'leaving', 'stopping', 'once', 'alone', 'farm-0', 'farm-1']) await cluster.vmiRuns(name, LOST_ROOM)
  await cluster.vmiRuns('coming', SURVIVING_ROOM)
  await setRuns(cluster, 'crowd', LOST_ROOM, 2)
  for (const name of ['booting', 'booting-manual']) {
    await cluster.until(`${name} is Scheduled`, async () => phaseOf(await api.get<AnyObject>(vmiPath(cluster, name))) === 'Scheduled')
    await bootsFromNowOn(cluster, name)
  }
  await Promise.all([plug(cluster, 'plugged', 'extra'), migrateTo(cluster, 'leaving', living), migrateTo(cluster, 'coming', dead)])
}

async function setup(cluster: Cluster): Promise<Instances> {
  const { api, namespace } = cluster
  await fill(cluster)
  const uids = new Map((await vmisOf(cluster)).map(({ metadata }) => [metadata.name, metadata.uid]))
  const pods = await api.list<AnyObject>(podsPath(cluster))
  const launcherOf = new Map(
    pods.flatMap(({ metadata }) => {
      const { labels = {} } = metadata
      const vm = labels['vm.kubevirt.io/name'] ?? labels['vmi.kubevirt.io/id']
      return labels['kubevirt.io'] === 'virt-launcher' && labels['kubevirt.io/migrationJobUID'] === undefined && vm !== undefined
        ? [[vm, metadata.name] as const]
        : []
    }),
  )
  const targetPods = new Map(
    pods.flatMap(({ metadata }) => {
      const vm = metadata.annotations?.['kubevirt.io/migrationJobName']?.replace('move-', '')
      return vm === undefined ? [] : [[vm, metadata.name] as const]
    }),
  )
  const attachmentPods = pods.flatMap(({ metadata }) => (metadata.labels?.['kubevirt.io'] === 'hotplug-disk' ? [metadata.name] : []))
  const vms = await api.list(kubevirtPath(namespace, 'virtualmachines'))
  const poolVms = new Map(
    vms.flatMap(({ metadata }) => (metadata.name.startsWith('farm-') ? [[metadata.name, metadata.uid] as const] : [])),
  )
  await cluster.powerOff()
  await stopVm(cluster, 'stopping')
  await cluster.until('the instance of stopping is being deleted', async () => {
    const { metadata } = await api.get<AnyObject>(vmiPath(cluster, 'stopping'))
    return metadata.deletionTimestamp !== undefined
  })
  const startSafetyNetMs = Math.min(cluster.backend.config.startSafetyNetMs, 3_000)
  const observed = await cluster.failedOver({ config: { startSafetyNetMs, onceVms: 'restart' } })
  const { status } = await cluster.fence(observed.committed.id)
  if (status === undefined) throw new Error('the fence has no status')
  return { ...observed, status, uids, poolVms, launcherOf, attachmentPods, targetPods }
}

const record = ({ status }: Instances, name: string): VmRecord | undefined => status.workloads.find((workload) => workload.name === name)
const starts = ({ writes }: Instances, name: string): number =>
  writes.filter(({ verb, path }) => verb === 'subresource' && path.endsWith(`/virtualmachines/${name}/start`)).length
const deletes = ({ writes }: Instances, pod: string | undefined): number =>
  writes.findIndex(({ verb, path }) => verb === 'delete' && path.endsWith(`/pods/${pod}`))

async function expectMoved(observed: Instances, cluster: Cluster, name: string): Promise<AnyObject> {
  const vmi = await cluster.vmiRuns(name, SURVIVING_ROOM)
  expect(vmi.metadata.uid).not.toBe(observed.uids.get(name))
  expect(record(observed, name)).toMatchObject({
    kind: 'VirtualMachine',
    uid: observed.uids.get(name),
    state: 'running',
    newNode: nodeOf(vmi),
  })
  return vmi
}

describe('instances of every kind', () => {
  const test = sharedCluster('kubevirt-instances', setup)

  test('kubevirt-hot-plug-comes-along: a VM restarts with its hot-plugged volume, and the attachment pod follows the launcher', async ({
    observed,
    cluster,
  }) => {
    await expectMoved(observed, cluster, 'plugged')
    await cluster.until('the volume is plugged in again', async () =>
      isPlugged(await cluster.api.get(vmiPath(cluster, 'plugged')), 'extra'),
    )
    expect(observed.attachmentPods).toHaveLength(1)
    const launcher = deletes(observed, observed.launcherOf.get('plugged'))
    expect(launcher).toBeGreaterThanOrEqual(0)
    // First it would only be made again on the dead node.
    for (const pod of observed.attachmentPods) {
      const at = deletes(observed, pod)
      expect(at === -1 || at > launcher).toBe(true)
    }
    const pods = await cluster.api.list<AnyObject>(podsPath(cluster))
    const attached = pods.filter(({ metadata }) => metadata.labels?.['kubevirt.io'] === 'hotplug-disk')
    expect(attached.map(({ spec }) => cluster.roomOf((spec as { nodeName?: string }).nodeName))).toEqual([SURVIVING_ROOM])
  })

  test('kubevirt-migration-source-lost: a VM restarts if the source of its migration is lost', async ({ observed, cluster }) => {
    await expectMoved(observed, cluster, 'leaving')
    expect(deletes(observed, observed.targetPods.get('leaving'))).toBe(-1)
    const pods = await cluster.api.list(podsPath(cluster))
    expect(pods.map(({ metadata }) => metadata.name)).not.toContain(observed.targetPods.get('leaving'))
    const migration = await migrationOf(cluster, 'leaving')
    expect(migration === undefined || phaseOf(migration) === 'Failed').toBe(true)
  })

  test('kubevirt-migration-target-lost: a VM keeps running if the target of its migration is lost, and the migration fails', async ({
    observed,
    cluster,
  }) => {
    expect((await cluster.vmiRuns('coming', SURVIVING_ROOM)).metadata.uid).toBe(observed.uids.get('coming'))
    expect(deletes(observed, observed.targetPods.get('coming'))).toBeGreaterThanOrEqual(0)
    await cluster.until('the migration has failed', async () => {
      const migration = await migrationOf(cluster, 'coming')
      return migration === undefined || phaseOf(migration) === 'Failed'
    })
    expect(record(observed, 'coming')).toBeUndefined()
    expect(record(observed, observed.targetPods.get('coming') ?? '')).toMatchObject({ kind: 'Pod', state: 'cleared' })
  })

  test('kubevirt-start-backoff-skipped: the start back-off of a VM that was booting is removed once', async ({ observed, cluster }) => {
    await expectMoved(observed, cluster, 'booting')
    const skips = observed.writes.filter(({ verb, path }) => verb === 'json-patch' && path.endsWith('/virtualmachines/booting/status'))
    expect(skips.map(({ body, outcome }) => ({ body, outcome }))).toEqual([
      { body: [{ op: 'remove', path: '/status/startFailure' }], outcome: 'ok' },
    ])
  })

  test('kubevirt-start-backoff-manual: a Manual VM that was booting is started again', async ({ observed, cluster }) => {
    await expectMoved(observed, cluster, 'booting-manual')
    expect(starts(observed, 'booting-manual')).toBe(1)
  })

  test('kubevirt-once-restarted: with onceVms restart, a Once VM restarts, and no other instance is deleted', async ({
    observed,
    cluster,
  }) => {
    await expectMoved(observed, cluster, 'once')
    const deleted = observed.writes.filter(({ verb, path }) => verb === 'delete' && path.includes('/virtualmachineinstances/'))
    expect(deleted.map(({ path, body, outcome }) => ({ path, body, outcome }))).toEqual([
      { path: vmiPath(cluster, 'once'), body: expect.objectContaining({ uid: observed.uids.get('once') }) as object, outcome: 'ok' },
    ])
  })

  test('kubevirt-stopped-meanwhile-stays: a VM that was being stopped is not restarted', async ({ observed, cluster }) => {
    expect(record(observed, 'stopping')).toMatchObject({ state: 'stopped', reason: expect.stringContaining('being stopped') as string })
    expect(starts(observed, 'stopping')).toBe(0)
    const left = await cluster.api.get(vmiPath(cluster, 'stopping')).catch((error: unknown) => isApiError(error, 404))
    expect(left).toBe(true)
  })

  test('kubevirt-bare-instance-reported: an instance without a VirtualMachine is reported as failed', async ({ observed, cluster }) => {
    const reason = expect.stringContaining('without a VirtualMachine') as string
    expect(record(observed, 'alone')).toMatchObject({
      kind: 'VirtualMachineInstance',
      uid: observed.uids.get('alone'),
      state: 'failed',
      reason,
    })
    expect(observed.events).toContainEqual(
      expect.objectContaining({ kind: 'vm-settled', vm: `${cluster.namespace}/alone`, state: 'failed', reason }),
    )
    expect(observed.result.failed.map(({ workload }) => workload)).toEqual([`${cluster.namespace}/alone`])
    expect((await vmisOf(cluster)).some((vmi) => vmi.metadata.name === 'alone' && phaseOf(vmi) === 'Running')).toBe(false)
  })

  test('kubevirt-pool: the VMs of a pool restart with their own identities', async ({ observed, cluster }) => {
    expect([...observed.poolVms.keys()].toSorted()).toEqual(['farm-0', 'farm-1'])
    for (const [name, uid] of observed.poolVms) {
      await expectMoved(observed, cluster, name)
      expect((await cluster.api.get(`${kubevirtPath(cluster.namespace, 'virtualmachines')}/${name}`)).metadata.uid).toBe(uid)
    }
  })

  test('kubevirt-replica-set: each instance of a replica set is recorded with its replacement', async ({ observed, cluster }) => {
    const running = await setRuns(cluster, 'crowd', SURVIVING_ROOM, 2)
    const lost = observed.status.workloads.filter(({ name }) => name.startsWith('crowd'))
    expect(lost.map(({ kind, state }) => `${kind} ${state}`)).toEqual(Array.from({ length: 2 }, () => 'VirtualMachineInstance running'))
    const replacements = lost as readonly VmRecord[]
    expect(replacements.map(({ replacedBy }) => String(replacedBy)).toSorted()).toEqual(
      running.map(({ metadata }) => metadata.name).toSorted(),
    )
    for (const { replacedBy, newNode, set, uid, name } of replacements) {
      const other = running.find(({ metadata }) => metadata.name === replacedBy)
      expect(other === undefined ? undefined : nodeOf(other)).toBe(newNode)
      expect(other === undefined ? undefined : controllerOf(other)).toBe(set)
      expect(uid).toBe(observed.uids.get(name))
    }
  })

  test('kubevirt-each-ends-with-a-reason: every instance runs on a survivor, or is stopped or failed with a reason', async ({
    observed: { status, result },
  }) => {
    expect(result.outcome).toBe('finished')
    for (const { name, kind, state, reason } of status.workloads) {
      if (kind === 'Pod') continue
      expect([name, ['running', 'stopped', 'failed'].includes(state)]).toEqual([name, true])
      if (state !== 'running') expect([name, reason]).not.toEqual([name, ''])
    }
  })
})
