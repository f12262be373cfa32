/** A room is lost with instances of every other kind: hot-plugged, migrating, starting, stopping, alone, of a pool and of a set. */
import { expect } from 'vitest'
import { BOOT_ANNOTATION } from '../../../src/testbed/stand-ins/cluster/node/virt-handler.ts'
import type { FailoverResult } from '../../../src/domain/failover/executor/stored-fence.ts'
import { isApiError } from '../../support/api-client.ts'
import type { Bed, FenceObject, FenceWorkload, ObservedFailover } from './bed.ts'
import {
  controllerOf,
  createPool,
  createReplicaSet,
  isPlugged,
  migrateTo,
  migrationOf,
  nodeOf,
  phaseOf,
  plug,
  setRuns,
  stopVm,
  vmisOf,
} from './kubevirt-objects.ts'
import { scene } from './lines.ts'
import { createVm, createVmi, kubevirtPath } from './line-objects.ts'
import type { AnyObject } from './recording.ts'
import { DEAD_ROOM, LIVING_ROOM } from './world.ts'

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

const podsPath = ({ namespace }: Bed): string => `/api/v1/namespaces/${namespace}/pods`
const vmiPath = ({ namespace }: Bed, name: string): string => `${kubevirtPath(namespace, 'virtualmachineinstances')}/${name}`

async function bootsFromNowOn({ api, namespace }: Bed, name: string): Promise<void> {
  const annotations = { [BOOT_ANNOTATION]: '10' }
  await api.patch(`${kubevirtPath(namespace, 'virtualmachines')}/${name}`, { spec: { template: { metadata: { annotations } } } })
}

async function fill(bed: Bed): Promise<void> {
  const { api, namespace } = bed
  const room = DEAD_ROOM
  const [living = ''] = bed.nodesOf(LIVING_ROOM)
  const [dead = ''] = bed.nodesOf(DEAD_ROOM)
  await createVm(api, namespace, { name: 'plugged', room })
  await createVm(api, namespace, { name: 'leaving', room })
  await createVm(api, namespace, { name: 'coming', room: LIVING_ROOM })
  await createVm(api, namespace, { name: 'stopping', room, runStrategy: 'Manual' })
  await createVm(api, namespace, { name: 'once', room, runStrategy: 'Once' })
  await createVm(api, namespace, { name: 'booting', room, bootMs: 'never' })
  await createVm(api, namespace, { name: 'booting-manual', room, runStrategy: 'Manual', bootMs: 'never' })
  await createVmi(api, namespace, { name: 'alone', room })
  await createPool(bed, { name: 'farm', room, replicas: 2 })
  await createReplicaSet(bed, { name: 'crowd', room, replicas: 2 })
  for (const name of ['stopping', 'booting-manual']) await bed.startVm(name)
  for (const name of ['plugged', 'leaving', 'stopping', 'once', 'alone', 'farm-0', 'farm-1']) await bed.vmiRuns(name, DEAD_ROOM)
  await bed.vmiRuns('coming', LIVING_ROOM)
  await setRuns(bed, 'crowd', DEAD_ROOM, 2)
  for (const name of ['booting', 'booting-manual']) {
    await bed.until(`${name} is Scheduled`, async () => phaseOf(await api.get<AnyObject>(vmiPath(bed, name))) === 'Scheduled')
    await bootsFromNowOn(bed, name)
  }
  await Promise.all([plug(bed, 'plugged', 'extra'), migrateTo(bed, 'leaving', living), migrateTo(bed, 'coming', dead)])
}

async function perform(bed: Bed): Promise<Instances> {
  const { api, namespace } = bed
  await fill(bed)
  const uids = new Map((await vmisOf(bed)).map(({ metadata }) => [metadata.name, metadata.uid]))
  const pods = await api.list<AnyObject>(podsPath(bed))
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
  await bed.powerOff()
  await stopVm(bed, 'stopping')
  await bed.until('the instance of stopping is being deleted', async () => {
    const { metadata } = await api.get<AnyObject>(vmiPath(bed, 'stopping'))
    return metadata.deletionTimestamp !== undefined
  })
  const startSafetyNetMs = Math.min(bed.world.config.startSafetyNetMs, 3_000)
  const observed = await bed.failedOver({ config: { startSafetyNetMs, onceVms: 'restart' } })
  const { status } = await bed.fence(observed.committed.id)
  if (status === undefined) throw new Error('the fence has no status')
  return { ...observed, status, uids, poolVms, launcherOf, attachmentPods, targetPods }
}

const record = ({ status }: Instances, name: string): FenceWorkload | undefined =>
  status.workloads.find((workload) => workload.name === name)
const starts = ({ writes }: Instances, name: string): number =>
  writes.filter(({ verb, path }) => verb === 'subresource' && path.endsWith(`/virtualmachines/${name}/start`)).length
const deletes = ({ writes }: Instances, pod: string | undefined): number =>
  writes.findIndex(({ verb, path }) => verb === 'delete' && path.endsWith(`/pods/${pod}`))

async function expectMoved(observed: Instances, bed: Bed, name: string): Promise<AnyObject> {
  const vmi = await bed.vmiRuns(name, LIVING_ROOM)
  expect(vmi.metadata.uid).not.toBe(observed.uids.get(name))
  expect(record(observed, name)).toMatchObject({
    kind: 'VirtualMachine',
    uid: observed.uids.get(name),
    state: 'running',
    newNode: nodeOf(vmi),
  })
  return vmi
}

export const kubevirtInstances = scene<Instances>({
  name: 'kubevirt-instances',
  perform,
  lines: [
    {
      id: 'kubevirt-hot-plug-comes-along',
      claim: 'a VM with a hot-plugged volume comes back with it; its attachment pod is left to follow its launcher',
      check: async (observed, bed) => {
        await expectMoved(observed, bed, 'plugged')
        await bed.until('the volume is plugged in again', async () => isPlugged(await bed.api.get(vmiPath(bed, 'plugged')), 'extra'))
        expect(observed.attachmentPods).toHaveLength(1)
        const launcher = deletes(observed, observed.launcherOf.get('plugged'))
        expect(launcher).toBeGreaterThanOrEqual(0)
        // First it would only be made again on the dead node.
        for (const pod of observed.attachmentPods) {
          const at = deletes(observed, pod)
          expect(at === -1 || at > launcher).toBe(true)
        }
        const pods = await bed.api.list<AnyObject>(podsPath(bed))
        const attached = pods.filter(({ metadata }) => metadata.labels?.['kubevirt.io'] === 'hotplug-disk')
        expect(attached.map(({ spec }) => bed.roomOf((spec as { nodeName?: string }).nodeName))).toEqual([LIVING_ROOM])
      },
    },
    {
      id: 'kubevirt-migration-source-lost',
      claim: 'a VM whose migration left the lost room starts anew: its target is no rescue, and KubeVirt takes that away itself',
      check: async (observed, bed) => {
        await expectMoved(observed, bed, 'leaving')
        expect(deletes(observed, observed.targetPods.get('leaving'))).toBe(-1)
        const pods = await bed.api.list(podsPath(bed))
        expect(pods.map(({ metadata }) => metadata.name)).not.toContain(observed.targetPods.get('leaving'))
        const migration = await migrationOf(bed, 'leaving')
        expect(migration === undefined || phaseOf(migration) === 'Failed').toBe(true)
      },
    },
    {
      id: 'kubevirt-migration-target-lost',
      claim:
        'a VM that was moving into the lost room goes on where it is, in the same instance; its target there is cleared, so that the migration fails',
      check: async (observed, bed) => {
        expect((await bed.vmiRuns('coming', LIVING_ROOM)).metadata.uid).toBe(observed.uids.get('coming'))
        expect(deletes(observed, observed.targetPods.get('coming'))).toBeGreaterThanOrEqual(0)
        await bed.until('the migration has failed', async () => {
          const migration = await migrationOf(bed, 'coming')
          return migration === undefined || phaseOf(migration) === 'Failed'
        })
        expect(record(observed, 'coming')).toBeUndefined()
        expect(record(observed, observed.targetPods.get('coming') ?? '')).toMatchObject({ kind: 'Pod', state: 'cleared' })
      },
    },
    {
      id: 'kubevirt-start-backoff-skipped',
      claim: 'a VM that was starting when the room died need not wait out KubeVirt’s back-off for it: that is taken away once',
      check: async (observed, bed) => {
        await expectMoved(observed, bed, 'booting')
        const skips = observed.writes.filter(({ verb, path }) => verb === 'json-patch' && path.endsWith('/virtualmachines/booting/status'))
        expect(skips.map(({ body, outcome }) => ({ body, outcome }))).toEqual([
          { body: [{ op: 'remove', path: '/status/startFailure' }], outcome: 'ok' },
        ])
      },
    },
    {
      id: 'kubevirt-start-backoff-manual',
      claim: 'a Manual VM that was starting when the room died is started again: nothing else would',
      check: async (observed, bed) => {
        await expectMoved(observed, bed, 'booting-manual')
        expect(starts(observed, 'booting-manual')).toBe(1)
      },
    },
    {
      id: 'kubevirt-once-restarted',
      claim:
        'with the policy to restart them, a VM of strategy Once comes back: its failed instance is deleted, by its uid, and no other instance ever is',
      check: async (observed, bed) => {
        await expectMoved(observed, bed, 'once')
        const deleted = observed.writes.filter(({ verb, path }) => verb === 'delete' && path.includes('/virtualmachineinstances/'))
        expect(deleted.map(({ path, body, outcome }) => ({ path, body, outcome }))).toEqual([
          { path: vmiPath(bed, 'once'), body: expect.objectContaining({ uid: observed.uids.get('once') }) as object, outcome: 'ok' },
        ])
      },
    },
    {
      id: 'kubevirt-stopped-meanwhile-stays',
      claim: 'a VM that an operator was stopping when the room died is stopped, not started elsewhere',
      check: async (observed, bed) => {
        expect(record(observed, 'stopping')).toMatchObject({ state: 'stopped', reason: expect.stringContaining('being stopped') as string })
        expect(starts(observed, 'stopping')).toBe(0)
        const left = await bed.api.get(vmiPath(bed, 'stopping')).catch((error: unknown) => isApiError(error, 404))
        expect(left).toBe(true)
      },
    },
    {
      id: 'kubevirt-bare-instance-reported',
      claim: 'an instance without a VM is cleared and reported as failed, for nothing starts it again',
      check: async (observed, bed) => {
        const reason = expect.stringContaining('without a VirtualMachine') as string
        expect(record(observed, 'alone')).toMatchObject({
          kind: 'VirtualMachineInstance',
          uid: observed.uids.get('alone'),
          state: 'failed',
          reason,
        })
        expect(observed.events).toContainEqual(
          expect.objectContaining({ kind: 'vm-settled', vm: `${bed.namespace}/alone`, state: 'failed', reason }),
        )
        expect(observed.result.failed.map(({ workload }) => workload)).toEqual([`${bed.namespace}/alone`])
        expect((await vmisOf(bed)).some((vmi) => vmi.metadata.name === 'alone' && phaseOf(vmi) === 'Running')).toBe(false)
      },
    },
    {
      id: 'kubevirt-pool',
      claim: 'the VMs of a pool come back each as itself',
      check: async (observed, bed) => {
        expect([...observed.poolVms.keys()].toSorted()).toEqual(['farm-0', 'farm-1'])
        for (const [name, uid] of observed.poolVms) {
          await expectMoved(observed, bed, name)
          expect((await bed.api.get(`${kubevirtPath(bed.namespace, 'virtualmachines')}/${name}`)).metadata.uid).toBe(uid)
        }
      },
    },
    {
      id: 'kubevirt-replica-set',
      claim: 'the instances of a replica set are each followed to the one that the set runs in its place',
      check: async (observed, bed) => {
        const running = await setRuns(bed, 'crowd', LIVING_ROOM, 2)
        const lost = observed.status.workloads.filter(({ name }) => name.startsWith('crowd'))
        expect(lost.map(({ kind, state }) => `${kind} ${state}`)).toEqual(Array.from({ length: 2 }, () => 'VirtualMachineInstance running'))
        const replacements = lost as readonly (FenceWorkload & { readonly set?: string; readonly replacedBy?: string })[]
        expect(replacements.map(({ replacedBy }) => String(replacedBy)).toSorted()).toEqual(
          running.map(({ metadata }) => metadata.name).toSorted(),
        )
        for (const { replacedBy, newNode, set, uid, name } of replacements) {
          const other = running.find(({ metadata }) => metadata.name === replacedBy)
          expect(other === undefined ? undefined : nodeOf(other)).toBe(newNode)
          expect(other === undefined ? undefined : controllerOf(other)).toBe(set)
          expect(uid).toBe(observed.uids.get(name))
        }
      },
    },
    {
      id: 'kubevirt-each-ends-with-a-reason',
      claim: 'of instances of every kind, none is left between: each runs on a survivor, or is stopped or failed with a reason',
      check: async ({ status, result }) => {
        expect(result.outcome).toBe('finished')
        for (const { name, kind, state, reason } of status.workloads) {
          if (kind === 'Pod') continue
          expect([name, ['running', 'stopped', 'failed'].includes(state)]).toEqual([name, true])
          if (state !== 'running') expect([name, reason]).not.toEqual([name, ''])
        }
      },
    },
  ],
})
