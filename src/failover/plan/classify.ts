/** Classifies the pods of fenced nodes, which decides their order and the proof that they need (docs/failover.md, "Executing the fence"). Pure. */
import {
  mayServeStorage,
  type PersistentVolumeView,
  type PodView,
  type VirtualMachineInstanceView,
  type VirtualMachineView,
} from '../../kubernetes/resources.ts'
import { fullName, OPT_OUT_ANNOTATION, PRIORITY_ANNOTATION } from '../fence/names.ts'
import type { VolumeName } from '../fence/proofs.ts'
import { toleratesEverything, toleratesFence } from '../fence/taints.ts'
import type { FailoverConfig, PodSelector } from './config.ts'
import { type Snapshot, volumesByClaim } from './snapshot.ts'

/** Pods are deleted in this order. `hotplug` pods come last, because garbage collection usually removes them. */
export type PodClass = 'control' | 'launcher' | 'migration-target' | 'stateful' | 'job' | 'other' | 'hotplug'

/** The least that must be proved before the pod may be cleared. */
export type ProofNeeded =
  /** A second copy does no harm. */
  | { readonly kind: 'none' }
  /** At most one may run, or it can write storage that DRBD does not freeze. */
  | { readonly kind: 'node'; readonly why: string; readonly scope?: 'kernel' }
  /** All of its shared storage can block the node, which is proof enough. */
  | { readonly kind: 'storage'; readonly resources: readonly string[]; readonly drivers: readonly string[] }

export interface ClassifiedPod {
  readonly pod: PodView
  readonly podClass: PodClass
  /** Why it is left alone, if it is. */
  readonly skipped: string | undefined
  /** It is opted out, or is skipped for its tolerations and must not run twice. It is also protected from eviction. */
  readonly isToStay: boolean
  readonly proofNeeded: ProofNeeded
  /** Shared volumes it can write: what the data gate is asked about. */
  readonly volumes: readonly VolumeName[]
  /** Writable claims without a known volume, whose data cannot be checked. */
  readonly unknownClaims: readonly string[]
  /** The instance it belongs to, for launchers, targets and hot-plug pods. */
  readonly vmi: VirtualMachineInstanceView | undefined
  readonly vm: VirtualMachineView | undefined
  readonly priority: number
  /** Place among the control pods; 0 for all others. */
  readonly controlRank: number
}

/** A large room has thousands of pods without volumes. Their class depends only on the pod and the configuration, so it is cached. */
const plain = new WeakMap<PodView, { readonly config: FailoverConfig; readonly classified: ClassifiedPod }>()
const mayBePlain = ({ volumes, owner }: PodView): boolean =>
  volumes.length === 0 && owner?.kind !== 'VirtualMachineInstance' && owner?.kind !== 'Pod'

export function classifyPods(
  snapshot: Pick<Snapshot, 'pods' | 'vms' | 'vmis' | 'volumes'>,
  config: FailoverConfig,
): readonly ClassifiedPod[] {
  const vmiByUid = new Map([...snapshot.vmis.values()].map((vmi) => [vmi.uid, vmi]))
  const byClaim = volumesByClaim(snapshot)
  const podByUid = new Map(snapshot.pods.map((pod) => [pod.uid, pod]))
  // Deleting a launcher also deletes its hot-plug pods, including those of volumes that were just unplugged.
  const attached = Map.groupBy(
    snapshot.pods.filter((pod) => pod.owner?.kind === 'Pod'),
    (pod) => pod.owner?.uid ?? '',
  )
  const classify = (pod: PodView): ClassifiedPod => {
    const owningPod = pod.owner?.kind === 'Pod' ? podByUid.get(pod.owner.uid) : pod
    const vmi = owningPod?.owner?.kind === 'VirtualMachineInstance' ? vmiByUid.get(owningPod.owner.uid) : undefined
    const vm = vmi === undefined ? undefined : snapshot.vms.get(fullName(vmi))
    const optedOut = [pod, vmi, vm].some((object) => isTrue(object?.annotations[OPT_OUT_ANNOTATION]))
    const podClass = classOf(pod, vmi, config)
    const volumes = [pod, ...(attached.get(pod.uid) ?? [])].flatMap((one) => one.volumes)
    const storage = sharedStorage({
      namespace: pod.namespace,
      volumes,
      vmi: podClass === 'hotplug' ? undefined : vmi,
      byClaim,
      localDrivers: config.localDrivers,
    })
    const needed = proofNeeded(pod, podClass, storage, config)
    const skipped = skipReason(pod, optedOut)
    return {
      pod,
      podClass,
      skipped,
      isToStay: optedOut || isOfLonghorn(pod) || (needed.kind !== 'none' && skipped !== undefined && staysByTolerations(pod) === skipped),
      proofNeeded: needed,
      volumes: storage.volumes,
      unknownClaims: storage.unknown,
      vmi,
      vm,
      priority: priorityOf(pod, vmi, vm),
      controlRank: Math.max(
        0,
        config.controlPods.findIndex((selector) => matches(pod, selector)),
      ),
    }
  }
  return snapshot.pods.map((pod) => {
    if (!mayBePlain(pod) || attached.has(pod.uid)) return classify(pod)
    const known = plain.get(pod)
    if (known?.config === config) return known.classified
    const classified = classify(pod)
    plain.set(pod, { config, classified })
    return classified
  })
}

const isTrue = (value: string | undefined): boolean => value !== undefined && value !== 'false'

/** Longhorn treats the deletion of these pods as the loss of the data that they serve. */
const LONGHORN_MANAGERS: ReadonlySet<string> = new Set(['instance-manager', 'backing-image-manager'])

const isOfLonghorn = ({ labels }: PodView): boolean => LONGHORN_MANAGERS.has(labels['longhorn.io/component'] ?? '')

/** Why a pod is never deleted. */
export function skipReason(pod: PodView, isOptedOut: boolean): string | undefined {
  if (pod.annotations['kubernetes.io/config.mirror'] !== undefined)
    return 'a static pod: deleting its mirror pod has no effect, because the kubelet recreates it'
  if (pod.owner?.kind === 'DaemonSet') return 'a DaemonSet pod: it belongs to its node'
  if (isOfLonghorn(pod)) return 'a pod of Longhorn that belongs to its node'
  return staysByTolerations(pod) ?? (isOptedOut ? `opted out (${OPT_OUT_ANNOTATION})` : undefined)
}

function staysByTolerations({ owner, tolerations }: PodView): string | undefined {
  // Launchers are never skipped, because nothing else restarts their VM. Their dependent pods go with them.
  if (owner?.kind === 'VirtualMachineInstance' || owner?.kind === 'Pod') return undefined
  if (toleratesEverything(tolerations)) return 'it tolerates every taint: it is meant to stay on its node'
  // Its replacement could land on a dead node repeatedly. Pods that may run twice are left to Kubernetes' eviction.
  if (toleratesFence(tolerations)) return 'it tolerates the taints of a fenced node: its replacement could be placed there again'
  return undefined
}

function classOf(pod: PodView, vmi: VirtualMachineInstanceView | undefined, config: FailoverConfig): PodClass {
  // KubeVirt copies the template's labels to the launcher, so labels must not change its class.
  if (pod.owner?.kind === 'VirtualMachineInstance')
    // The label of a migration stays on the pod after its end, so the instance's node decides.
    return vmi !== undefined && vmi.nodeName !== '' && vmi.nodeName !== pod.nodeName ? 'migration-target' : 'launcher'
  if (pod.owner?.kind === 'Pod') return 'hotplug'
  if (config.controlPods.some((selector) => matches(pod, selector))) return 'control'
  switch (pod.owner?.kind) {
    case 'StatefulSet':
      return 'stateful'
    case 'Job':
      return 'job'
    case undefined:
    default:
      if (pod.labels['kubevirt.io'] === 'hotplug-disk') return 'hotplug'
      return pod.volumes.some((volume) => !volume.isReadOnly && !(volume.kind === 'inline' && config.localDrivers.includes(volume.driver)))
        ? 'stateful'
        : 'other'
  }
}

function matches(pod: PodView, selector: PodSelector): boolean {
  if (selector.namespace !== undefined && selector.namespace !== pod.namespace) return false
  return Object.entries(selector.labels).every(([label, value]) =>
    value === '' ? pod.labels[label] !== undefined : pod.labels[label] === value,
  )
}

interface SharedStorage {
  readonly volumes: readonly VolumeName[]
  /** A claim whose volume could not be found: it might be anything. */
  readonly unknown: readonly string[]
}

interface StorageOfPod {
  readonly namespace: string
  readonly volumes: PodView['volumes']
  readonly vmi: VirtualMachineInstanceView | undefined
  readonly byClaim: ReadonlyMap<string, readonly PersistentVolumeView[]>
  readonly localDrivers: readonly string[]
}

/** Containment counts the same volumes as shared, by the kubelet's files (src/containment/workloads.ts). */
function sharedStorage({ namespace, volumes: podVolumes, vmi, byClaim, localDrivers }: StorageOfPod): SharedStorage {
  const volumes = new Map<string, VolumeName>()
  const unknown = new Set<string>()
  const addClaim = (claim: string): void => {
    const found = byClaim.get(`${namespace}/${claim}`)
    if (found === undefined) unknown.add(claim)
    for (const volume of found ?? [])
      if (!volume.isNodeLocal && !localDrivers.includes(volume.driver) && !isReadOnly(volume))
        volumes.set(`${volume.driver} ${volume.handle || volume.name}`, { driver: volume.driver, handle: volume.handle })
  }
  for (const volume of podVolumes) {
    if (volume.isReadOnly) continue
    if (volume.kind === 'claim') addClaim(volume.claim)
    else if (!localDrivers.includes(volume.driver)) volumes.set(`${volume.driver} inline`, { driver: volume.driver, handle: '' })
  }
  // Hot-plugged disks are claims of the instance, not of its launcher.
  for (const claim of vmi?.claims ?? []) addClaim(claim)
  return { volumes: [...volumes.values()], unknown: [...unknown] }
}

const isReadOnly = (volume: PersistentVolumeView): boolean =>
  volume.accessModes.length > 0 && volume.accessModes.every((mode) => mode === 'ReadOnlyMany')

/** A pod without shared storage needs no proof, unless it is a VM or a StatefulSet pod. Unknown storage needs the strongest proof. */
function proofNeeded(pod: PodView, podClass: PodClass, storage: SharedStorage, config: FailoverConfig): ProofNeeded {
  if (storage.unknown.length > 0)
    return { kind: 'node', scope: 'kernel', why: `no volume is known for claim ${storage.unknown.join(', ')}` }
  const { drbdDrivers, closedDrivers = [] } = config
  const other = storage.volumes.find(({ driver, handle }) => handle === '' || ![...drbdDrivers, ...closedDrivers].includes(driver))
  if (other !== undefined) return { kind: 'node', scope: 'kernel', why: `its storage (${other.driver}) is not DRBD` }
  if (mayServeStorage(pod))
    return { kind: 'node', scope: 'kernel', why: 'it is privileged and has the devices of its node: it may serve storage to others' }
  if (storage.volumes.length > 0) {
    const [ofDrbd, others] = [true, false].map((isDrbd) => storage.volumes.filter(({ driver }) => drbdDrivers.includes(driver) === isDrbd))
    const drivers = new Set(others?.map(({ driver }) => driver))
    return { kind: 'storage', resources: (ofDrbd ?? []).map(({ handle }) => handle).sort(), drivers: [...drivers].sort() }
  }
  if (podClass === 'launcher' || podClass === 'migration-target')
    return { kind: 'node', why: 'a VM runs at most once, and this one has no storage that could be frozen' }
  if (pod.owner?.kind === 'StatefulSet') return { kind: 'node', why: 'a StatefulSet promises at most one pod of a name' }
  return { kind: 'none' }
}

/** Higher is earlier: the annotation on VM, instance or pod, else the pod's PriorityClass value. */
function priorityOf(pod: PodView, vmi: VirtualMachineInstanceView | undefined, vm: VirtualMachineView | undefined): number {
  for (const object of [vm, vmi, pod]) {
    const text = object?.annotations[PRIORITY_ANNOTATION]
    const value = text === undefined || text.trim() === '' ? Number.NaN : Number(text)
    if (Number.isFinite(value)) return value
  }
  return pod.priority
}
