/** Classifies the pods of fenced nodes, which decides their order and the proof that they need (docs/protocol/execution.md). Pure. */
import type { VirtualMachineInstanceView, VirtualMachineView } from '../../../lib/kubernetes/kubevirt.ts'
import { claimsOf, isLauncher, mayServeStorage, type PodView, type PodVolume } from '../../../lib/kubernetes/pod.ts'
import { type PersistentVolumeView } from '../../../lib/kubernetes/volumes.ts'
import { fullName, isOptedOut, OPT_OUT_ANNOTATION, PRIORITY_ANNOTATION } from '../fence/names.ts'
import { toleratesEverything, toleratesFence } from '../fence/taints.ts'
import type { FailoverConfig, PodSelector } from './config.ts'
import { type Snapshot, volumesByClaim } from './snapshot.ts'
import { type SharedPath, type Drivers, type Volume, isShared, writePathOf } from './write-path.ts'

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
  /** See finished.ts. */
  readonly isFinished: boolean
  /** The shared volumes whose data is checked before it is replaced: those that it can write, and all claims of its instance. */
  readonly volumes: readonly SharedPath[]
  /** The claims among them without a known volume, whose data cannot be checked. */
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
  const finished = finishedPods(snapshot.pods, vmiByUid)
  // Deleting a launcher also deletes its hot-plug pods, including those of volumes that were just unplugged.
  const attached = Map.groupBy(
    snapshot.pods.filter((pod) => pod.owner?.kind === 'Pod' && !finished.has(pod)),
    (pod) => pod.owner?.uid ?? '',
  )
  const launchers = Map.groupBy(snapshot.pods.filter(isLauncher), ({ owner }) => owner?.uid)
  // KubeVirt hands a hot-plugged device to the guest itself, so the mount's mode does not limit it.
  const mountsOf = (pod: PodView): readonly Mount[] =>
    [pod, ...(attached.get(pod.uid) ?? [])].flatMap((one) => (isHotplugPod(one) ? one.volumes.map(asHotplugged) : one.volumes))
  const mountsOfInstance = (vmi: VirtualMachineInstanceView): readonly Mount[] =>
    instanceMounts(vmi, (launchers.get(vmi.uid) ?? []).flatMap(mountsOf), snapshot)
  const classify = (pod: PodView): ClassifiedPod => {
    const owningPod = pod.owner?.kind === 'Pod' ? podByUid.get(pod.owner.uid) : pod
    const vmi = owningPod?.owner?.kind === 'VirtualMachineInstance' ? vmiByUid.get(owningPod.owner.uid) : undefined
    const vm = vmi === undefined ? undefined : snapshot.vms.get(fullName(vmi))
    const optedOut = [pod, vmi, vm].some((object) => object !== undefined && isOptedOut(object))
    const isFinished = finished.has(pod)
    const ownClass = classOf(pod, vmi, config)
    // A finished launcher is left over from a migration, and does not stand for its VM.
    const podClass = isFinished && ownClass === 'launcher' ? 'migration-target' : ownClass
    // Hot-plugged disks are claims of the instance, not of its launcher.
    const ofInstance = podClass === 'hotplug' || vmi === undefined ? [] : mountsOfInstance(vmi)
    const mounts = isFinished ? [] : [...mountsOf(pod).filter(isWritable), ...ofInstance]
    const storageOf = (some: readonly Mount[]): SharedStorage => sharedStorage(pod.namespace, some, byClaim, config)
    const storage = storageOf(mounts.map((mount) => ({ ...mount, isHotplugged: false })))
    const needed: ProofNeeded = isFinished ? { kind: 'none' } : proofNeeded(pod, podClass, storageOf(mounts.filter(isWritable)))
    const skipped = skipReason(pod, optedOut)
    return {
      pod,
      podClass,
      skipped,
      isToStay: optedOut || isOfLonghorn(pod) || (needed.kind !== 'none' && skipped !== undefined && staysByTolerations(pod) === skipped),
      proofNeeded: needed,
      isFinished,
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

/** Longhorn treats the deletion of these pods as the loss of the data that they serve. */
const LONGHORN_MANAGERS: ReadonlySet<string> = new Set(['instance-manager', 'backing-image-manager'])

const isOfLonghorn = ({ labels }: PodView): boolean => LONGHORN_MANAGERS.has(labels['longhorn.io/component'] ?? '')

/** Why a pod is never deleted. */
export function skipReason(pod: PodView, hasOptedOut: boolean): string | undefined {
  if (pod.annotations['kubernetes.io/config.mirror'] !== undefined)
    return 'a static pod: deleting its mirror pod has no effect, because the kubelet recreates it'
  if (pod.owner?.kind === 'DaemonSet') return 'a DaemonSet pod: it belongs to its node'
  if (pod.isNodeJob) return 'a Job that is pinned to its node: it cannot run elsewhere'
  if (isOfLonghorn(pod)) return 'a pod of Longhorn that belongs to its node'
  return staysByTolerations(pod) ?? (hasOptedOut ? `opted out (${OPT_OUT_ANNOTATION})` : undefined)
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
    // The label of a migration stays on the pod after its end, so the instance's node decides. In post-copy, the VM needs both pods.
    return vmi !== undefined && vmi.nodeName !== '' && ![vmi.nodeName, vmi.postCopyNode].includes(pod.nodeName)
      ? 'migration-target'
      : 'launcher'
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
  readonly volumes: readonly SharedPath[]
  /** A claim whose volume could not be found: it might be anything. */
  readonly unknown: readonly string[]
}

type Mount = PodVolume & { readonly isHotplugged?: boolean }

const isHotplugPod = ({ owner, labels }: PodView): boolean => owner?.kind === 'Pod' || labels['kubevirt.io'] === 'hotplug-disk'
const asHotplugged = (volume: PodVolume): Mount => ({ ...volume, isReadOnly: false, isHotplugged: true })
const isWritable = ({ isReadOnly }: Mount): boolean => !isReadOnly

/**
 * The claims of an instance. One is read-only if all pods of the VM mount it so, because the kernel enforces that. A read-only drive in
 * the guest is not enough. A hot-plugged claim that never had a volume is left out: the guest cannot have written to it.
 *
 * @param mounted the volumes of all pods of the VM
 */
function instanceMounts(
  { namespace, claims, hotplug }: VirtualMachineInstanceView,
  mounted: readonly Mount[],
  { pods, volumes }: Pick<Snapshot, 'pods' | 'volumes'>,
): readonly Mount[] {
  const hasNeverHadVolume = (name: string): boolean =>
    hotplug?.pendingClaims.includes(name) === true &&
    !pods.some((pod) => pod.namespace === namespace && claimsOf(pod).includes(name)) &&
    ![...volumes.values()].some(({ claim, unboundClaim }) =>
      [claim, unboundClaim].some((one) => one?.namespace === namespace && one.name === name),
    )
  return claims
    .filter((claim) => !hasNeverHadVolume(claim))
    .map((claim): Mount => {
      const uses = mounted.filter((mount) => mount.kind === 'claim' && mount.claim === claim)
      const mount = { kind: 'claim', claim, isReadOnly: uses.length > 0 && !uses.some(isWritable) } as const
      return hotplug?.claims.includes(claim) === true ? asHotplugged(mount) : mount
    })
}

/** Containment counts the same volumes as shared, by the kubelet's files (src/domain/containment/workloads.ts). */
function sharedStorage(
  namespace: string,
  mounts: readonly Mount[],
  byClaim: ReadonlyMap<string, readonly PersistentVolumeView[]>,
  drivers: Drivers,
): SharedStorage {
  const paths = new Map<string, SharedPath>()
  const unknown = new Set<string>()
  for (const mount of mounts) {
    const found: readonly Volume[] | undefined =
      mount.kind === 'claim' ? byClaim.get(`${namespace}/${mount.claim}`) : [{ driver: mount.driver }]
    if (found === undefined && mount.kind === 'claim') unknown.add(mount.claim)
    for (const volume of found ?? []) {
      const path = writePathOf(mount.isHotplugged === true ? { ...volume, accessModes: [] } : volume, drivers)
      if (isShared(path)) paths.set(`${path.kind} ${path.name.driver} ${path.name.handle}`, path)
    }
  }
  return { volumes: [...paths.values()], unknown: [...unknown] }
}

/** A pod without shared storage needs no proof, unless it is a VM or a StatefulSet pod. Unknown storage needs the strongest proof. */
function proofNeeded(pod: PodView, podClass: PodClass, { volumes, unknown }: SharedStorage): ProofNeeded {
  if (unknown.length > 0) return { kind: 'node', scope: 'kernel', why: `no volume is known for claim ${unknown.join(', ')}` }
  const other = volumes.find((path) => path.kind === 'kernel')
  if (other !== undefined) return { kind: 'node', scope: 'kernel', why: other.why }
  if (mayServeStorage(pod))
    return { kind: 'node', scope: 'kernel', why: 'it is privileged and has the devices of its node: it may serve storage to others' }
  if (volumes.length > 0) {
    const resources = volumes.flatMap(({ kind, name }) => (kind === 'drbd' ? [name.handle] : []))
    const drivers = new Set(volumes.flatMap(({ kind, name }) => (kind === 'closable' ? [name.driver] : [])))
    return { kind: 'storage', resources: resources.sort(), drivers: [...drivers].sort() }
  }
  if (podClass === 'launcher' || podClass === 'migration-target')
    return { kind: 'node', why: 'a VM runs at most once, and this one has no storage that could be frozen' }
  if (pod.owner?.kind === 'StatefulSet') return { kind: 'node', why: 'a StatefulSet allows at most one pod with each name' }
  return { kind: 'none' }
}

/** Higher is earlier: the annotation on VM, instance or pod, else the pod's PriorityClass value. */
export function priorityOf(pod: PodView, vmi: VirtualMachineInstanceView | undefined, vm: VirtualMachineView | undefined): number {
  for (const object of [vm, vmi, pod]) {
    const text = object?.annotations[PRIORITY_ANNOTATION]
    const value = text === undefined || text.trim() === '' ? Number.NaN : Number(text)
    if (Number.isFinite(value)) return value
  }
  return pod.priority
}

// Finds the pods that have ended for good. They write nothing, and nothing starts when they are deleted, so they need neither a proof nor
// the data gate. A volume that they left attached still needs its own proof (out-of-service.ts). Pure.

/** During a graceful delete, the kubelet reports the final phase before it has unmounted the pod's volumes. */
const hasEnded = ({ phase, deletionGracePeriodSeconds = 0 }: PodView): boolean =>
  (phase === 'Succeeded' || phase === 'Failed') && deletionGracePeriodSeconds === 0

/** The source of a migration ends as Succeeded, and a launcher that the fence has killed ends as Failed. */
const isNewerLauncher = (other: PodView, pod: PodView): boolean =>
  other.nodeName === pod.nodeName && (!hasEnded(other) || (other.phase === 'Failed' && pod.phase === 'Succeeded'))

/** @param instances by uid */
function finishedPods(pods: readonly PodView[], instances: ReadonlyMap<string, VirtualMachineInstanceView>): ReadonlySet<PodView> {
  const launchers = Map.groupBy(
    pods.filter(({ owner }) => owner?.kind === 'VirtualMachineInstance'),
    ({ owner }) => owner?.uid,
  )
  const isFinished = (pod: PodView): boolean => {
    // Deleting an ended pod of a StatefulSet, or the current launcher of a VM, starts its replacement.
    if (pod.owner?.kind !== 'VirtualMachineInstance') return pod.owner?.kind !== 'StatefulSet'
    const instance = instances.get(pod.owner.uid)
    if (instance === undefined) return false
    const hasMoved = instance.nodeName !== '' && instance.nodeName !== pod.nodeName
    return hasMoved || (launchers.get(instance.uid) ?? []).some((other) => isNewerLauncher(other, pod))
  }
  return new Set(pods.filter((pod) => hasEnded(pod) && isFinished(pod)))
}
