/** Builds the failover planner's snapshot from the simulated API server. */
import type { Epoch } from '../../../consensus/protocol/ids.ts'
import type { Membership } from '../../../consensus/protocol/membership.ts'
import { emptyFenceStatus } from '../../../domain/failover/fence/fence.ts'
import { fenceId, UNFENCED_EPOCH_ANNOTATION } from '../../../domain/failover/fence/names.ts'
import { fencedTaint, outOfServiceTaint } from '../../../domain/failover/fence/taints.ts'
import type { PlanInput } from '../../../domain/failover/plan/plan-input.ts'
import type { Snapshot } from '../../../domain/failover/plan/snapshot.ts'
import { disksOf, resourceName as vmName } from '../world/volumes.ts'
import type { SimNode, World } from '../world/world.ts'
import { shippedFailover } from './failover-config.ts'

type Pod = Snapshot['pods'][number]
type ViewIn<Collection extends 'nodes' | 'volumes' | 'vms' | 'vmis'> =
  Snapshot[Collection] extends ReadonlyMap<string, infer View> ? View : never

const NAMESPACE = 'sim'
const NO_TIME = ''

/** Each pod has its own instance, which exists before the pod is bound. */
const instanceUid = ({ api }: World, vm: number): string => `vmi${vm}-${(api.pods[vm] ?? 0) + (api.placement[vm] === undefined ? 1 : 0)}`
export const podUid = (world: World, vm: number): string => `pod of ${instanceUid(world, vm)}`

/** Kubernetes gives them to every pod. */
const evictedAfter5Min: Pod['tolerations'] = ['not-ready', 'unreachable'].map((condition) => ({
  key: `node.kubernetes.io/${condition}`,
  operator: 'Exists',
  effect: 'NoExecute',
  tolerationSeconds: 300,
}))

const named = (
  name: string,
): { readonly uid: string; readonly name: string; readonly namespace: string; readonly resourceVersion: string } => ({
  uid: name,
  name,
  namespace: NAMESPACE,
  resourceVersion: '1',
})

function podOf(world: World, vm: number, nodeName: string): Pod {
  const uid = podUid(world, vm)
  return {
    ...named(`launcher-${vmName(vm)}`),
    uid,
    nodeName,
    phase: 'Running',
    labels: {},
    annotations: {},
    owner: { kind: 'VirtualMachineInstance', name: vmName(vm), uid: instanceUid(world, vm) },
    finalizers: [],
    isTerminating: world.api.terminating.has(uid),
    deletionGracePeriodSeconds: undefined,
    tolerations: world.api.tolerations.get(uid) ?? evictedAfter5Min,
    priority: vm,
    volumes: disksOf(world, vm).map(({ name }) => ({ kind: 'claim', claim: name, isReadOnly: false })),
    requests: { cpuMilli: 0, memoryBytes: 0 },
  }
}

/** The fence of an epoch, with the nodes that it still fences. */
export function committedFenceOf({ members, clusterId }: Membership, epoch: number, carriedOutBy: SimNode): PlanInput['committed'] {
  const fenced = members.filter(({ standing, lastFence }) => standing === 'fenced' && lastFence === epoch)
  return {
    id: fenceId(epoch),
    epoch: epoch as Epoch,
    clusterId,
    nodes: fenced.map(({ node }) => node),
    rooms: [...new Set(fenced.map(({ room }) => room))],
    reason: 'silent',
    carriedOutBy: carriedOutBy.name,
    isDryRun: false,
  }
}

export function snapshotFor(world: World, { epoch, nodes }: PlanInput['committed']): Snapshot {
  const { api, vms, volumes } = world
  const ofFence = nodes.flatMap((name) => world.nodeByName.get(name) ?? [])
  return {
    nodes: new Map(ofFence.map((node) => [node.name, nodeView(world, node)])),
    pods: vms.flatMap(({ vm }) => {
      const node = world.nodes[api.placement[vm] ?? -1]
      return node && ofFence.includes(node) ? [podOf(world, vm, node.name)] : []
    }),
    unbound: [],
    volumes: new Map(volumes.map(({ name }) => [name, volumeOf(name)])),
    vms: new Map(vms.map(({ vm }) => [`${NAMESPACE}/${vmName(vm)}`, machineOf(vm)])),
    vmis: new Map(vms.map(({ vm }) => [`${NAMESPACE}/${vmName(vm)}`, instanceOf(world, vm)])),
    volumeAttachments: [],
    since: NO_TIME,
    leases: [],
    recorded: api.fences.get(epoch) ?? emptyFenceStatus,
  }
}

function nodeView({ api }: World, { index, name, boot }: SimNode): ViewIn<'nodes'> {
  const taintedBy = api.taints.get(index)
  const unfencedBy = api.unfenced.get(index)
  return {
    ...named(name),
    labels: {},
    annotations: unfencedBy === undefined ? {} : { [UNFENCED_EPOCH_ANNOTATION]: String(unfencedBy) },
    taints: [...(taintedBy === undefined ? [] : [fencedTaint(taintedBy)]), ...(api.outOfService.has(index) ? [outOfServiceTaint] : [])],
    bootId: `${name}-boot${boot}`,
    isReady: false,
    allocatable: { cpu: '8', memory: '64Gi', pods: '110' },
  }
}

const volumeOf = (name: string): ViewIn<'volumes'> => ({
  ...named(name),
  claim: { namespace: NAMESPACE, name },
  accessModes: ['ReadWriteMany'],
  driver: shippedFailover.drbdDrivers[0] ?? '',
  handle: name,
  isNodeLocal: false,
})

const machineOf = (vm: number): ViewIn<'vms'> => ({
  ...named(vmName(vm)),
  runStrategy: 'Always',
  annotations: {},
  isTerminating: false,
  printableStatus: '',
  stateChanges: [],
  startFailure: undefined,
  isManualRecoveryNeeded: false,
})

function instanceOf(world: World, vm: number): ViewIn<'vmis'> {
  const node = world.nodes[world.api.placement[vm] ?? -1]
  return {
    ...named(vmName(vm)),
    uid: instanceUid(world, vm),
    createdAt: NO_TIME,
    annotations: {},
    owner: { kind: 'VirtualMachine', name: vmName(vm), uid: vmName(vm) },
    phase: node ? 'Running' : 'Scheduling',
    nodeName: node?.name ?? '',
    isTerminating: false,
    claims: disksOf(world, vm).map(({ name }) => name),
    unschedulable: undefined,
  }
}
