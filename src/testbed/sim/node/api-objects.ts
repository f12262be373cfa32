/** The objects of the simulated API server, in Kubernetes' own form. The shipped code reads them with its own parsers. */
import { fencedTaint, outOfServiceTaint } from '../../../domain/failover/fence/taints.ts'
import { NODE_LEASE_NAMESPACE } from '../../../domain/failover/plan/leases.ts'
import { AGENT_ANNOTATION } from '../../../lib/kubernetes/node.ts'
import { inUseName } from '../../../lib/kubernetes/volumes.ts'
import { isAttachable, isManual, isSingleNodeVm } from '../world/api.ts'
import type { ArrayVolume } from '../world/array.ts'
import { disksOf, resourceName as vmName } from '../world/volumes.ts'
import type { SimNode, World } from '../world/world.ts'

const NAMESPACE = 'sim'
const ARRAY_DRIVER = 'array.example.com'
const DRBD_DRIVER = 'linstor.csi.linbit.com'
/** A kubelet renews its Lease every 10 s with the default timings. */
const RENEWALS_PER_RESTART = 6

export interface ApiObject {
  readonly metadata: { readonly name: string; readonly uid: string; readonly resourceVersion: string; readonly namespace?: string }
  readonly spec?: object
  readonly status?: object
}

interface Kind {
  readonly list: (world: World) => readonly ApiObject[]
  /** Changes whenever the list does. */
  readonly version?: (world: World) => string
}

const named = (name: string, uid = name) => ({ name, uid, namespace: NAMESPACE, resourceVersion: '1' })
const ownedBy = (kind: string, name: string, uid = name) => ({ ownerReferences: [{ kind, name, uid, controller: true }] })
const deletedIf = (isTerminating: boolean) => (isTerminating ? { deletionTimestamp: 'now' } : {})
const claims = (names: readonly string[]) => names.map((claimName) => ({ persistentVolumeClaim: { claimName } }))
const tolerating = (taints: readonly string[], more = {}) =>
  taints.map((taint) => ({ key: `node.kubernetes.io/${taint}`, operator: 'Exists', effect: 'NoExecute', ...more }))

/** Kubernetes gives these to every pod. */
const DEFAULT_TOLERATIONS = tolerating(['not-ready', 'unreachable'], { tolerationSeconds: 300 })
/** Kubernetes' own eviction is modelled for the VMs on DRBD only. */
const ARRAY_TOLERATIONS = tolerating(['not-ready', 'unreachable', 'out-of-service'])

/** Each pod has its own instance, which exists before the pod is bound. A Manual VM keeps its failed one until it is started. */
const instanceUid = ({ api }: World, vm: number): string =>
  `vmi${vm}-${(api.pods[vm] ?? 0) + (api.placement[vm] === undefined && !api.failedOn.has(vm) ? 1 : 0)}`
export const podUid = (world: World, vm: number): string => `pod of ${instanceUid(world, vm)}`
export const launcherName = (vm: number): string => `launcher-${vmName(vm)}`
export const inUseNames = (world: World, vm: number): readonly string[] =>
  disksOf(world, vm).map(({ name }) => inUseName({ driver: DRBD_DRIVER, handle: name }))
export const arrayPodUid = ({ name, pod }: Pick<ArrayVolume, 'name' | 'pod'>): string => `${name}-${pod}`

const nodeVersion = ({ api }: World, { index, boot, unreadySinceMs }: SimNode): string =>
  `${api.nodeVersions[index] ?? 0} ${boot} ${unreadySinceMs === Infinity}`

export function nodeObject(world: World, node: SimNode): ApiObject {
  const { api, array } = world
  const { index, name } = node
  const boot = array?.reportedBoots[index] ?? node.boot
  const fence = api.taints.get(index)
  const identity = array && { [AGENT_ANNOTATION]: JSON.stringify({ permittedIn: array.permittedIn[index] }) }
  const annotations = { ...api.annotations.get(index), ...identity }
  const metadata = { name, uid: name, resourceVersion: nodeVersion(world, node), annotations }
  const ready = { type: 'Ready', status: node.unreadySinceMs === Infinity ? 'True' : 'Unknown' }
  return {
    metadata,
    spec: { taints: [...(fence === undefined ? [] : [fencedTaint(fence)]), ...(api.outOfService.has(index) ? [outOfServiceTaint] : [])] },
    status: { nodeInfo: { bootID: `${name}-boot${boot}` }, conditions: [ready], volumesInUse: api.volumesInUse[index] },
  }
}

/** The number of times that a node's kubelet has renewed its Lease. */
export const leaseRenewals = ({ timeline, options }: World, { unreadySinceMs }: SimNode): string =>
  String(Math.floor((Math.min(timeline.nowMs, unreadySinceMs) * RENEWALS_PER_RESTART) / options.timings.restartMs))

function leases(world: World): readonly ApiObject[] {
  const leader = world.array?.leader
  const holderIdentity = !leader || leader.isReleased ? '' : `${world.nodes[leader.node]?.name}_${leader.boot}`
  return [
    { metadata: named('leader'), spec: { holderIdentity } },
    ...world.nodes.map((node) => ({
      metadata: { ...named(node.name), namespace: NODE_LEASE_NAMESPACE },
      spec: { renewTime: leaseRenewals(world, node) },
    })),
  ]
}

/** Only the pods that are bound to a node. */
function pods(world: World): readonly ApiObject[] {
  const { api, array, nodes, vms } = world
  const status = { phase: 'Running' }
  const launchers = vms.flatMap(({ vm }) => {
    const nodeName = nodes[api.placement[vm] ?? -1]?.name
    if (nodeName === undefined) return []
    const uid = podUid(world, vm)
    const owner = ownedBy('VirtualMachineInstance', vmName(vm), instanceUid(world, vm))
    const tolerations = api.tolerations.get(uid) ?? DEFAULT_TOLERATIONS
    const volumes = claims(disksOf(world, vm).map(({ name }) => name))
    const metadata = { ...named(launcherName(vm), uid), ...owner, ...deletedIf(api.terminating.has(uid)) }
    // With the readiness gate, each priority is a wave of its own.
    const priority = Math.floor(vm / (world.options.waveSize ?? 1))
    return { metadata, spec: { nodeName, tolerations, priority, volumes }, status }
  })
  const others = (array?.volumes ?? []).flatMap((volume) => {
    const nodeName = nodes[volume.node ?? -1]?.name
    if (nodeName === undefined) return []
    const metadata = {
      ...named(volume.name, arrayPodUid(volume)),
      ...ownedBy('StatefulSet', volume.name),
      ...deletedIf(volume.isTerminating),
      deletionGracePeriodSeconds: volume.graceSeconds,
    }
    return { metadata, spec: { nodeName, tolerations: ARRAY_TOLERATIONS, volumes: claims([volume.name]) }, status }
  })
  return [...launchers, ...others]
}

const podsVersion = ({ api, array }: World): string =>
  [
    api.placement,
    api.pods,
    [...api.failedOn.keys()],
    api.attachedTo.join(';'),
    api.tolerations.size,
    api.terminating.size,
    array?.volumes.map((one) => [one.node, one.pod, one.isTerminating]),
  ].join()

function instances(world: World): readonly ApiObject[] {
  return world.vms.map(({ vm, disks }) => {
    const index = world.api.placement[vm]
    const nodeName = isAttachable(world, vm, index) ? world.nodes[index ?? -1]?.name : undefined
    const failedOn = world.nodes[world.api.failedOn.get(vm) ?? -1]?.name
    const notRunning = failedOn ? { phase: 'Failed', nodeName: failedOn } : { phase: 'Scheduling' }
    return {
      metadata: { ...named(vmName(vm), instanceUid(world, vm)), ...ownedBy('VirtualMachine', vmName(vm)) },
      spec: { volumes: claims(disks.map(({ name }) => name)) },
      status: nodeName ? { phase: 'Running', nodeName, conditions: [{ type: 'Ready', status: 'True' }] } : notRunning,
    }
  })
}

const persistentVolume = (name: string, driver: string, isShared: boolean): ApiObject => ({
  metadata: named(name),
  spec: { claimRef: named(name), accessModes: [isShared ? 'ReadWriteMany' : 'ReadWriteOnce'], csi: { driver, volumeHandle: name } },
  status: { phase: 'Bound' },
})

function attachments(world: World): readonly ApiObject[] {
  const attachment = (attacher: string, name: string, node: number): ApiObject => ({
    metadata: named(`${name} ${node}`),
    spec: { attacher, nodeName: world.nodes[node]?.name, source: { persistentVolumeName: name } },
  })
  return [
    ...world.volumes.flatMap(({ name, vm }) => world.api.attachedTo[vm]?.map((node) => attachment(DRBD_DRIVER, name, node)) ?? []),
    ...(world.array?.mounts ?? []).map(({ volume, node }) => attachment(ARRAY_DRIVER, volume.name, node)),
  ]
}

/** By the plural name in the path. Every other kind has no objects. */
export const KINDS: Readonly<Record<string, Kind | undefined>> = {
  nodes: {
    list: (world) => world.nodes.map((node) => nodeObject(world, node)),
    version: (world) => world.nodes.map((node) => nodeVersion(world, node)).join(),
  },
  pods: { list: pods, version: podsVersion },
  leases: { list: leases },
  fences: { list: ({ api }) => [...api.fences.values()] as ApiObject[] },
  virtualmachines: {
    list: (world) =>
      world.vms.map(({ vm }) => ({ metadata: named(vmName(vm)), spec: { runStrategy: isManual(world, vm) ? 'Manual' : 'Always' } })),
  },
  virtualmachineinstances: { list: instances, version: podsVersion },
  persistentvolumes: {
    list: (world) => [
      ...world.volumes.map(({ name, vm }) => persistentVolume(name, DRBD_DRIVER, !isSingleNodeVm(world, vm))),
      ...(world.array?.volumes ?? []).map(({ name, isOfVm }) => persistentVolume(name, ARRAY_DRIVER, isOfVm)),
    ],
  },
  volumeattachments: {
    list: attachments,
    version: ({ api, array }) => [...api.attachedTo, array?.mounts.map(({ volume, node }) => `${volume.name} ${node}`)].join(';'),
  },
}
