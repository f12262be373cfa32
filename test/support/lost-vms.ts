/** The Fence of a lost room and KubeVirt's objects for its VM `shop/db`. The room's last sign of life is at second 0. */
import type { Fence, FenceStatus, VmRecord } from '../../src/domain/failover/fence/fence.ts'
import { fullName } from '../../src/domain/failover/fence/names.ts'
import type { LiveVms, VmInventory } from '../../src/domain/failover/outcome/vm-outcome.ts'
import { virtualMachineInstanceView, virtualMachineView } from '../../src/lib/kubernetes/kubevirt.ts'
import { exampleRecord } from './failover-examples.ts'
import { fenceOfRoomB } from './watched.ts'

export const at = (seconds: number): string => new Date(Date.parse('2026-12-22T01:24:00Z') + seconds * 1_000).toISOString()

export function lostFence(records: readonly Partial<VmRecord>[], phase: FenceStatus['phase'] = 'Finished'): Fence {
  const workloads = records.map((record) => ({
    ...exampleRecord('db'),
    namespace: 'shop',
    uid: 'old',
    node: 'b1',
    proof: '' as const,
    at: at(10),
    ...record,
  }))
  const unfenced = phase === 'Unfenced' ? [{ node: 'b1', by: 'ada', at: at(600), epoch: 2, overridden: [] }] : []
  const fence = fenceOfRoomB({ phase, workloads, unfenced })
  const evidence = { seenBy: 'a1', lastHeard: {}, lastSeenAt: { b1: at(0), b2: at(0) } }
  return { ...fence, createdAt: at(7), spec: { ...fence.spec, evidence } }
}

const metadata = { namespace: 'shop', name: 'db' }

export const vmOf = (runStrategy = 'Always', status: object = {}) => ({ kind: 'VirtualMachine', metadata, spec: { runStrategy }, status })

/** By default the new instance, which has run on a1 since second 14. */
export const instanceOf = (status: object = {}, uid = 'new') => ({
  kind: 'VirtualMachineInstance',
  metadata: { ...metadata, uid },
  status: {
    phase: 'Running',
    nodeName: 'a1',
    phaseTransitionTimestamps: [{ phase: 'Running', phaseTransitionTimestamp: at(14) }],
    ...status,
  },
})

export function liveOf(...objects: readonly { readonly kind: string }[]): LiveVms {
  const keyed = <View extends typeof metadata>(kind: string, project: (object: unknown) => View): ReadonlyMap<string, View> =>
    new Map(objects.flatMap((object) => (object.kind === kind ? [project(object)] : [])).map((view) => [fullName(view), view]))
  return { vms: keyed('VirtualMachine', virtualMachineView), instances: keyed('VirtualMachineInstance', virtualMachineInstanceView) }
}

/** Running VMs by name, with their nodes. Each has one DRBD volume of its own name. */
export function inventoryOf(nodes: Readonly<Record<string, string>>): VmInventory {
  const instances = Object.entries(nodes).map(([name, nodeName]) => ({
    ...instanceOf({ nodeName }),
    metadata: { ...metadata, name },
    spec: { volumes: [{ persistentVolumeClaim: { claimName: name } }] },
  }))
  const resources = new Map(Object.keys(nodes).map((name) => [`shop/${name}`, name]))
  return { instances: liveOf(...instances).instances, resources, drbdResources: new Set(resources.values()) }
}
