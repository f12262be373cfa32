/** Reads the nodes and VMs that an evacuation or a return is planned from (docs/operations.md, "Maintenance"). Adapter shell. */
import type { CallOptions, KubeClient } from '../../lib/kubernetes/client.ts'
import { isKubeError } from '../../lib/kubernetes/errors.ts'
import { at, listAt, mapAt, textAt } from '../../lib/kubernetes/reading.ts'
import { paths } from '../../lib/kubernetes/resources.ts'
import type { Labels } from '../../lib/kubernetes/scheduling.ts'
import { readCluster, type SeenCluster } from '../failover/capacity/read-cluster.ts'
import { fullName } from '../failover/fence/names.ts'

/** On a Node that `evacuate` cordoned. */
export const CORDONED_ANNOTATION = 'roomfence.io/cordoned'
/** On a VM: the room that `evacuate` moved it from. */
export const HOME_ANNOTATION = 'roomfence.io/home-room'

export interface Host {
  readonly name: string
  readonly resourceVersion: string
  readonly room: string
  readonly labels: Labels
  /** Who cordoned it. */
  readonly cordon: 'none' | 'evacuate' | 'other'
}

export interface VmInstance {
  readonly namespace: string
  readonly name: string
  readonly uid: string
  readonly isRunning: boolean
  /** Wall-clock time at which it entered its phase. Undefined unless it is starting. */
  readonly startingSinceMs: number | undefined
  /** Empty until its launcher has started. */
  readonly node: string
  /** The target of a migration in progress, or empty. */
  readonly nextNode: string
  /** Why KubeVirt cannot migrate it, or empty. */
  readonly refusal: string
  /** The reason is empty unless its last migration failed. */
  readonly lastFailure: { readonly migration: string; readonly reason: string }
  readonly hasVm: boolean
  readonly hasHostModel: boolean
  /** The terms of its preferred node affinity. */
  readonly preferences: readonly unknown[]
  /** From `HOME_ANNOTATION`, or empty. */
  readonly notedHome: string
  /** Its claims for TPM and EFI state that KubeVirt replaces by new ones in a migration, as `namespace/name`. */
  readonly replacedClaims: readonly string[]
}

export interface Guest extends VmInstance {
  readonly launcher: { readonly name: string; readonly nodeSelector: Labels } | undefined
}

export interface Site {
  readonly roomLabel: string
  readonly hosts: readonly Host[]
  readonly guests: readonly Guest[]
  readonly usage: SeenCluster
}

/** The API server records which client set each field. That shows if somebody uncordoned the node and cordoned it again. */
const isCordonedByOther = (node: unknown): boolean =>
  listAt(node, 'metadata', 'managedFields').some(
    (entry) => at(entry, 'fieldsV1', 'f:spec', 'f:unschedulable') !== undefined && textAt(entry, 'manager') !== 'roomfence',
  )

export function hostOf(node: unknown, roomLabel: string): Host {
  const labels = mapAt(node, 'metadata', 'labels')
  const isMarked = textAt(node, 'metadata', 'annotations', CORDONED_ANNOTATION) !== ''
  const cordonedBy = isMarked && !isCordonedByOther(node) ? 'evacuate' : 'other'
  return {
    name: textAt(node, 'metadata', 'name'),
    resourceVersion: textAt(node, 'metadata', 'resourceVersion'),
    room: labels[roomLabel] ?? '',
    labels,
    cordon: at(node, 'spec', 'unschedulable') === true ? cordonedBy : 'none',
  }
}

const nameOf = (object: unknown) => ({ namespace: textAt(object, 'metadata', 'namespace'), name: textAt(object, 'metadata', 'name') })
const isOver = (object: unknown): boolean => ['Succeeded', 'Failed'].includes(textAt(object, 'status', 'phase'))
const notedHomeOf = (object: unknown): string => textAt(object, 'metadata', 'annotations', HOME_ANNOTATION)

function startingSinceMs(instance: unknown): number | undefined {
  if (['Running', 'Unknown'].includes(textAt(instance, 'status', 'phase'))) return undefined
  const transition = listAt(instance, 'status', 'phaseTransitionTimestamps').at(-1)
  return Date.parse(textAt(transition, 'phaseTransitionTimestamp') || textAt(instance, 'metadata', 'creationTimestamp')) || 0
}

/** Source and target share a state claim only if it is ReadWriteMany. */
const replacedClaimsOf = (instance: unknown): readonly string[] =>
  listAt(instance, 'status', 'volumeStatus').flatMap((volume) => {
    const claim = at(volume, 'persistentVolumeClaimInfo')
    const name = textAt(claim, 'claimName') || textAt(volume, 'name')
    const isReplaced = name.startsWith('persistent-state-for-') && !listAt(claim, 'accessModes').includes('ReadWriteMany')
    return isReplaced ? [fullName({ ...nameOf(instance), name })] : []
  })

function instanceOf(object: unknown): VmInstance | undefined {
  if (isOver(object)) return undefined
  const migratable = listAt(object, 'status', 'conditions').find((condition) => textAt(condition, 'type') === 'LiveMigratable')
  const migration = at(object, 'status', 'migrationState')
  return {
    ...nameOf(object),
    uid: textAt(object, 'metadata', 'uid'),
    isRunning: textAt(object, 'status', 'phase') === 'Running',
    startingSinceMs: startingSinceMs(object),
    node: textAt(object, 'status', 'nodeName'),
    nextNode: at(migration, 'completed') === true || at(migration, 'failed') === true ? '' : textAt(migration, 'targetNode'),
    refusal: textAt(migratable, 'status') === 'False' ? textAt(migratable, 'message') || 'KubeVirt gives no reason' : '',
    lastFailure: { migration: textAt(migration, 'migrationUid'), reason: textAt(migration, 'failureReason') },
    hasVm: listAt(object, 'metadata', 'ownerReferences').some((owner) => textAt(owner, 'kind') === 'VirtualMachine'),
    hasHostModel: ['', 'host-model'].includes(textAt(object, 'spec', 'domain', 'cpu', 'model')),
    preferences: listAt(object, 'spec', 'affinity', 'nodeAffinity', 'preferredDuringSchedulingIgnoredDuringExecution'),
    notedHome: notedHomeOf(object),
    replacedClaims: replacedClaimsOf(object),
  }
}

/** Empty where KubeVirt is not installed. */
async function listOrNone<T>(client: KubeClient, path: string, project: (object: unknown) => T | undefined, call: CallOptions) {
  try {
    return (await client.list(path, { project, ...call })).items
  } catch (error) {
    if (isKubeError(error, 'not-found')) return []
    throw error
  }
}

/** The instances that have not ended. */
export const readInstances = async (client: KubeClient, call: CallOptions = {}): Promise<readonly VmInstance[]> =>
  listOrNone(client, paths.virtualMachineInstances, instanceOf, call)

const launcherOf = (pod: unknown) =>
  isOver(pod)
    ? undefined
    : {
        name: textAt(pod, 'metadata', 'name'),
        owner: textAt(pod, 'metadata', 'labels', 'kubevirt.io/created-by'),
        node: textAt(pod, 'spec', 'nodeName'),
        nodeSelector: mapAt(pod, 'spec', 'nodeSelector'),
      }

/** Rejects with `KubeError`. */
export async function readSite(client: KubeClient, roomLabel: string, call: CallOptions = {}): Promise<Site> {
  const instances = await readInstances(client, call)
  const [{ items: hosts }, homes, { items: launchers }, usage] = await Promise.all([
    client.list(paths.nodes, { project: (node) => hostOf(node, roomLabel), ...call }),
    listOrNone(client, paths.virtualMachines, (vm) => [fullName(nameOf(vm)), notedHomeOf(vm)] as const, call),
    client.list(paths.pods, { project: launcherOf, labelSelector: 'kubevirt.io=virt-launcher', ...call }),
    readCluster(
      client,
      call,
      instances.flatMap(({ replacedClaims }) => replacedClaims),
    ),
  ])
  const notedHomes = new Map(homes)
  const launchersByOwner = Map.groupBy(launchers, ({ owner }) => owner)
  const guests = instances.map((instance): Guest => {
    const launcher = launchersByOwner.get(instance.uid)?.find(({ node }) => instance.node === '' || node === instance.node)
    const notedHome = instance.hasVm ? (notedHomes.get(fullName(instance)) ?? '') : instance.notedHome
    return { ...instance, launcher, notedHome, node: launcher?.node ?? instance.node }
  })
  return { roomLabel, hosts, guests, usage }
}
