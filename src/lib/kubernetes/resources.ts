/** Paths of the objects we touch, and what we keep of each: a few fields, so that a room of thousands of pods stays small in memory. */
import { at, listAt, mapAt, numberAt, type Share, textAt, texts } from './reading.ts'

export const paths = {
  nodes: '/api/v1/nodes',
  node: (name: string) => `/api/v1/nodes/${name}`,
  pods: '/api/v1/pods',
  pod: (namespace: string, name: string) => `/api/v1/namespaces/${namespace}/pods/${name}`,
  persistentVolumes: '/api/v1/persistentvolumes',
  leases: '/apis/coordination.k8s.io/v1/leases',
  leasesIn: (namespace: string) => `/apis/coordination.k8s.io/v1/namespaces/${namespace}/leases`,
  lease: (namespace: string, name: string) => `/apis/coordination.k8s.io/v1/namespaces/${namespace}/leases/${name}`,
  volumeAttachments: '/apis/storage.k8s.io/v1/volumeattachments',
  events: (namespace: string) => `/apis/events.k8s.io/v1/namespaces/${namespace}/events`,
  fences: '/apis/roomfence.io/v1/fences',
  fence: (name: string) => `/apis/roomfence.io/v1/fences/${name}`,
  operatorRequests: '/apis/roomfence.io/v1/operatorrequests',
  operatorRequest: (name: string) => `/apis/roomfence.io/v1/operatorrequests/${name}`,
  admissionPolicies: '/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies',
  admissionPolicyBindings: '/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings',
  virtualMachines: '/apis/kubevirt.io/v1/virtualmachines',
  virtualMachine: (namespace: string, name: string) => `/apis/kubevirt.io/v1/namespaces/${namespace}/virtualmachines/${name}`,
  virtualMachineInstances: '/apis/kubevirt.io/v1/virtualmachineinstances',
  virtualMachineInstance: (namespace: string, name: string) =>
    `/apis/kubevirt.io/v1/namespaces/${namespace}/virtualmachineinstances/${name}`,
  startVirtualMachine: (namespace: string, name: string) =>
    `/apis/subresources.kubevirt.io/v1/namespaces/${namespace}/virtualmachines/${name}/start`,
} as const

export interface Taint {
  readonly key: string
  readonly value?: string
  readonly effect: string
  readonly timeAdded?: string
}

export interface Toleration {
  readonly key?: string
  readonly operator?: string
  readonly value?: string
  readonly effect?: string
  readonly tolerationSeconds?: number
}

interface Named {
  readonly uid: string
  readonly name: string
  readonly resourceVersion: string
}

interface Namespaced extends Named {
  readonly namespace: string
}

/** The annotation in which an agent describes itself on its Node. */
export const AGENT_ANNOTATION = 'roomfence.io/agent'

export interface NodeView extends Named {
  readonly labels: { readonly [key: string]: string }
  readonly annotations: { readonly [key: string]: string }
  readonly taints: readonly Taint[]
  readonly bootId: string
  readonly isReady: boolean
  /** Its kubelet reports that it is not ready, for example before the network plug-in runs. It mounts volumes nevertheless. */
  readonly isUnready?: true
  /** Its kubelet uses a volume of a built-in plug-in, such as iSCSI or FC. Those have no VolumeAttachment. */
  readonly hasInTreeVolumes?: true
  /** Kubernetes does not detach a volume of this list unless the node is out of service. */
  readonly volumesInUse: readonly string[]
  readonly isCordoned: boolean
}

export interface OwnerView {
  readonly kind: string
  readonly name: string
  readonly uid: string
}

/** A volume of a pod, as the pod names it: a claim, or storage named in the pod itself. */
export type PodVolume =
  | { readonly kind: 'claim'; readonly claim: string; readonly isReadOnly: boolean }
  | { readonly kind: 'inline'; readonly driver: string; readonly isReadOnly: boolean }

export interface PodView extends Namespaced {
  readonly nodeName: string
  readonly phase: string
  readonly labels: { readonly [key: string]: string }
  readonly annotations: { readonly [key: string]: string }
  /** The owner that controls it. */
  readonly owner: OwnerView | undefined
  readonly finalizers: readonly string[]
  readonly isTerminating: boolean
  /** 0 after a forced delete that finalizers hold up. */
  readonly deletionGracePeriodSeconds: number | undefined
  readonly tolerations: readonly Toleration[]
  readonly priority: number
  readonly volumes: readonly PodVolume[]
  readonly requests: { readonly cpuMilli: number; readonly memoryBytes: number }
  /** A container exited with code 137 and was not OOM-killed, as after containment. */
  readonly wasKilled?: true
  /** The kubelet ended it because its node was shutting down. */
  readonly wasShutDown?: true
  /** A privileged container can write to shared storage through the node's devices. */
  readonly hasDevices?: true
  /** It belongs to a Job, can run on this node only, and has no shared volume. No second copy can start elsewhere. */
  readonly isNodeJob?: true
}

/** A pod that the scheduler has not given a node. */
export interface UnboundPodView extends Namespaced {
  readonly owner: OwnerView | undefined
  readonly createdAt: string
  readonly isTerminating: boolean
  /** Held back by a scheduling gate: the scheduler has not looked at it. */
  readonly isGated: boolean
  /** The scheduler's message. Undefined before its first attempt. */
  readonly unschedulable: string | undefined
}

export interface PersistentVolumeView extends Named {
  /** Undefined for a `Released` volume, whose old claim name may now belong to another volume. */
  readonly claim: { readonly namespace: string; readonly name: string } | undefined
  readonly accessModes: readonly string[]
  /** CSI driver, or the kind of another source (`nfs`, `local`). */
  readonly driver: string
  /** `spec.csi.volumeHandle`. Empty for other sources. */
  readonly handle: string
  /** The keys of `spec.csi.volumeAttributes`. */
  readonly attributes?: readonly string[]
  /** On one node's own disk: no other node can ever write it. */
  readonly isNodeLocal: boolean
}

export interface Condition {
  readonly type: string
  readonly reason: string
  /** Shortened to `MAX_MESSAGE_LENGTH`. */
  readonly message: string
}

export interface VirtualMachineView extends Namespaced {
  /** The default is applied. */
  readonly runStrategy: string
  readonly annotations: { readonly [key: string]: string }
  readonly isTerminating: boolean
  readonly printableStatus: string
  /** Queued actions: `Start`, `Stop`. */
  readonly stateChanges: readonly string[]
  readonly startFailure: { readonly count: number; readonly vmiUid: string; readonly retryAfter: string } | undefined
  readonly isManualRecoveryNeeded: boolean
  /** The condition ManualRecoveryRequired, or else Failure. */
  readonly failure?: Condition | undefined
}

export interface VirtualMachineInstanceView extends Namespaced {
  /** Why KubeVirt cannot start it, for example a quota or a webhook that refuses its pod. */
  readonly syncFailure?: Condition | undefined
  /** The condition Paused. Its reason is `PausedByUser` or `PausedIOError`, for example. */
  readonly pause?: Condition | undefined
  /** The condition Ready, if it is false. */
  readonly notReady?: Condition | undefined
  /** When it entered the phase Running, and when it became ready. Empty if it has not, or if KubeVirt does not report the time. */
  readonly runningAt: string
  readonly readyAt: string
  /** It runs, but its readiness probe has not succeeded. */
  readonly isUnready?: true
  /** RFC 3339, whole seconds. */
  readonly createdAt: string
  readonly annotations: { readonly [key: string]: string }
  readonly owner: OwnerView | undefined
  readonly phase: string
  readonly nodeName: string
  readonly isTerminating: boolean
  /** The target of a migration in post-copy. The guest runs there, although `nodeName` still names the source. */
  readonly postCopyNode?: string
  /** Includes hot-plugged volumes, memory dumps and utility volumes. */
  readonly claims: readonly string[]
  /** The scheduler's message, if its pod finds no node. */
  readonly unschedulable: string | undefined
}

export interface VolumeAttachmentView extends Named {
  readonly attacher: string
  readonly nodeName: string
  readonly persistentVolume: string
  readonly isTerminating: boolean
  readonly finalizers: readonly string[]
}

export interface LeaseView extends Namespaced {
  readonly holder: string
  readonly renewTime: string
  readonly durationMs?: number
}

const named = (object: unknown): Named => ({
  uid: textAt(object, 'metadata', 'uid'),
  name: textAt(object, 'metadata', 'name'),
  resourceVersion: textAt(object, 'metadata', 'resourceVersion'),
})
const namespaced = (object: unknown): Namespaced => ({ ...named(object), namespace: textAt(object, 'metadata', 'namespace') })
const isTerminating = (object: unknown): boolean => textAt(object, 'metadata', 'deletionTimestamp') !== ''
const controllerOf = (object: unknown): OwnerView | undefined => {
  const owner = listAt(object, 'metadata', 'ownerReferences').find((reference) => at(reference, 'controller') === true)
  return owner === undefined ? undefined : { kind: textAt(owner, 'kind'), name: textAt(owner, 'name'), uid: textAt(owner, 'uid') }
}

/** Our own annotations only (`roomfence.io/...`) and the few of others we read: annotations can be a quarter of a megabyte. */
const annotationsOf = (object: unknown): { readonly [key: string]: string } =>
  Object.fromEntries(
    Object.entries(mapAt(object, 'metadata', 'annotations')).filter(
      ([key]) => key.startsWith('roomfence.io/') || key === 'kubernetes.io/config.mirror',
    ),
  )

const MAX_MESSAGE_LENGTH = 500

/** The entry of `status.conditions` with this type and status. */
const findCondition = (object: unknown, type: string, status: 'True' | 'False'): unknown =>
  listAt(object, 'status', 'conditions').find((one) => textAt(one, 'type') === type && textAt(one, 'status') === status)

function condition(object: unknown, type: string, status: 'True' | 'False'): Condition | undefined {
  const found = findCondition(object, type, status)
  if (found === undefined) return undefined
  return { type, reason: textAt(found, 'reason'), message: textAt(found, 'message').slice(0, MAX_MESSAGE_LENGTH) }
}

export function nodeView(object: unknown): NodeView {
  const volumesInUse = texts(listAt(object, 'status', 'volumesInUse'))
  return {
    ...named(object),
    labels: mapAt(object, 'metadata', 'labels'),
    annotations: annotationsOf(object),
    taints: listAt(object, 'spec', 'taints') as readonly Taint[],
    bootId: textAt(object, 'status', 'nodeInfo', 'bootID'),
    isReady: findCondition(object, 'Ready', 'True') !== undefined,
    isCordoned: at(object, 'spec', 'unschedulable') === true,
    volumesInUse,
    ...(findCondition(object, 'Ready', 'False') !== undefined && { isUnready: true }),
    ...(volumesInUse.some((volume) => !volume.startsWith('kubernetes.io/csi/')) && { hasInTreeVolumes: true }),
  }
}

/** Volume sources in a pod that are storage shared over the network. */
const networkSources = [
  'nfs',
  'iscsi',
  'rbd',
  'cephfs',
  'fc',
  'glusterfs',
  'azureDisk',
  'azureFile',
  'awsElasticBlockStore',
  'gcePersistentDisk',
  'cinder',
  'portworxVolume',
  'quobyte',
  'scaleIO',
  'storageos',
  'vsphereVolume',
  'flexVolume',
  'flocker',
] as const

/** @param share deduplicates equal parts when thousands of pods are kept */
export function podView(object: unknown, share: Share = (part) => part): PodView {
  const name = textAt(object, 'metadata', 'name')
  const volumes: PodVolume[] = []
  for (const volume of listAt(object, 'spec', 'volumes')) {
    const claim = textAt(volume, 'persistentVolumeClaim', 'claimName')
    if (claim !== '') volumes.push({ kind: 'claim', claim, isReadOnly: at(volume, 'persistentVolumeClaim', 'readOnly') === true })
    else if (at(volume, 'ephemeral') !== undefined)
      volumes.push({ kind: 'claim', claim: `${name}-${textAt(volume, 'name')}`, isReadOnly: false })
    else if (at(volume, 'csi') !== undefined)
      volumes.push({ kind: 'inline', driver: textAt(volume, 'csi', 'driver'), isReadOnly: at(volume, 'csi', 'readOnly') === true })
    else {
      const source = networkSources.find((kind) => at(volume, kind) !== undefined)
      if (source !== undefined) volumes.push({ kind: 'inline', driver: source, isReadOnly: at(volume, source, 'readOnly') === true })
    }
  }
  return {
    ...namespaced(object),
    nodeName: textAt(object, 'spec', 'nodeName'),
    phase: textAt(object, 'status', 'phase'),
    labels: share(mapAt(object, 'metadata', 'labels')),
    annotations: share(annotationsOf(object)),
    owner: share(controllerOf(object)),
    finalizers: share(texts(listAt(object, 'metadata', 'finalizers'))),
    isTerminating: isTerminating(object),
    deletionGracePeriodSeconds: numberAt(object, 'metadata', 'deletionGracePeriodSeconds'),
    tolerations: share(listAt(object, 'spec', 'tolerations') as readonly Toleration[]),
    priority: numberAt(object, 'spec', 'priority') ?? 0,
    volumes: share(volumes),
    requests: requestsOf(object),
    ...(wasKilled(object) ? { wasKilled: true } : {}),
    ...(wasShutDown(object) ? { wasShutDown: true } : {}),
    ...(hasDevices(object) ? { hasDevices: true } : {}),
    ...(controllerOf(object)?.kind === 'Job' && volumes.length === 0 && isPinnedByName(object) ? { isNodeJob: true } : {}),
  }
}

/**
 * Whether a pod may serve storage, as Longhorn's share manager does. A second copy would attach a volume that this one still writes.
 * DaemonSet pods, static pods and the Jobs of upgrade tools never move.
 */
export const mayServeStorage = ({ hasDevices: isWithDevices, isNodeJob, owner, annotations }: PodView): boolean =>
  isWithDevices === true && isNodeJob !== true && owner?.kind !== 'DaemonSet' && annotations['kubernetes.io/config.mirror'] === undefined

const wasShutDown = (object: unknown): boolean =>
  [at(object, 'status'), ...listAt(object, 'status', 'conditions')].some((one) => textAt(one, 'message').includes('imminent node shutdown'))

const wasKilled = (object: unknown): boolean =>
  listAt(object, 'status', 'containerStatuses').some((status) => {
    const ended = at(status, 'state', 'terminated')
    return numberAt(ended, 'exitCode') === 137 && textAt(ended, 'reason') !== 'OOMKilled'
  })

/** Of the condition PodScheduled, which KubeVirt copies to its instances: `0/4 nodes are available: ...`. */
function unschedulable(object: unknown): string | undefined {
  const unscheduled = findCondition(object, 'PodScheduled', 'False')
  return textAt(unscheduled, 'reason') === 'Unschedulable' ? textAt(unscheduled, 'message') : undefined
}

export const unboundPodView = (object: unknown): UnboundPodView => ({
  ...namespaced(object),
  owner: controllerOf(object),
  createdAt: textAt(object, 'metadata', 'creationTimestamp'),
  isTerminating: isTerminating(object),
  isGated: listAt(object, 'spec', 'schedulingGates').length > 0,
  unschedulable: unschedulable(object),
})

export function persistentVolumeView(object: unknown): PersistentVolumeView {
  const claim = textAt(object, 'status', 'phase') === 'Bound' ? textAt(object, 'spec', 'claimRef', 'name') : ''
  const driver = textAt(object, 'spec', 'csi', 'driver')
  const isNodeLocal = at(object, 'spec', 'local') !== undefined || at(object, 'spec', 'hostPath') !== undefined
  const otherSource = [...networkSources, 'local', 'hostPath'].find((kind) => at(object, 'spec', kind) !== undefined)
  return {
    ...named(object),
    claim: claim === '' ? undefined : { namespace: textAt(object, 'spec', 'claimRef', 'namespace'), name: claim },
    accessModes: texts(listAt(object, 'spec', 'accessModes')),
    driver: driver === '' ? (otherSource ?? 'unknown') : driver,
    handle: textAt(object, 'spec', 'csi', 'volumeHandle'),
    attributes: Object.keys(mapAt(object, 'spec', 'csi', 'volumeAttributes')),
    isNodeLocal,
  }
}

export function virtualMachineView(object: unknown): VirtualMachineView {
  const failure = at(object, 'status', 'startFailure')
  const running = at(object, 'spec', 'running')
  const strategy = textAt(object, 'spec', 'runStrategy')
  const manualRecovery = condition(object, 'ManualRecoveryRequired', 'True')
  return {
    ...namespaced(object),
    runStrategy: strategy === '' ? (running === true ? 'Always' : 'Halted') : strategy,
    annotations: annotationsOf(object),
    isTerminating: isTerminating(object),
    printableStatus: textAt(object, 'status', 'printableStatus'),
    stateChanges: listAt(object, 'status', 'stateChangeRequests').map((request) => textAt(request, 'action')),
    startFailure:
      failure === undefined || failure === null
        ? undefined
        : {
            count: numberAt(failure, 'consecutiveFailCount') ?? 0,
            vmiUid: textAt(failure, 'lastFailedVMIUID'),
            retryAfter: textAt(failure, 'retryAfterTimestamp'),
          },
    isManualRecoveryNeeded: manualRecovery !== undefined,
    failure: manualRecovery ?? condition(object, 'Failure', 'True'),
  }
}

export function virtualMachineInstanceView(object: unknown): VirtualMachineInstanceView {
  const ready = findCondition(object, 'Ready', 'True')
  const running = listAt(object, 'status', 'phaseTransitionTimestamps').find((one) => textAt(one, 'phase') === 'Running')
  const migration = at(object, 'status', 'migrationState')
  // A post-copy that failed cannot return to its source.
  const isInPostCopy = textAt(migration, 'mode') === 'PostCopy' && textAt(migration, 'targetNode') !== textAt(object, 'status', 'nodeName')
  const claims = [
    ...listAt(object, 'spec', 'volumes').flatMap((volume) => [
      textAt(volume, 'persistentVolumeClaim', 'claimName'),
      textAt(volume, 'dataVolume', 'name'),
      textAt(volume, 'memoryDump', 'claimName'),
    ]),
    ...listAt(object, 'spec', 'utilityVolumes').map((volume) => textAt(volume, 'claimName')),
  ]
  return {
    ...namespaced(object),
    createdAt: textAt(object, 'metadata', 'creationTimestamp'),
    annotations: annotationsOf(object),
    owner: controllerOf(object),
    phase: textAt(object, 'status', 'phase'),
    nodeName: textAt(object, 'status', 'nodeName'),
    isTerminating: isTerminating(object),
    claims: claims.filter((claim) => claim !== ''),
    unschedulable: unschedulable(object),
    ...(isInPostCopy && { postCopyNode: textAt(migration, 'targetNode') }),
    ...(textAt(object, 'status', 'phase') === 'Running' && ready === undefined && { isUnready: true }),
    syncFailure: condition(object, 'Synchronized', 'False'),
    pause: condition(object, 'Paused', 'True'),
    notReady: condition(object, 'Ready', 'False'),
    runningAt: textAt(running, 'phaseTransitionTimestamp'),
    readyAt: textAt(ready, 'lastTransitionTime'),
  }
}

export function volumeAttachmentView(object: unknown): VolumeAttachmentView {
  return {
    ...named(object),
    attacher: textAt(object, 'spec', 'attacher'),
    nodeName: textAt(object, 'spec', 'nodeName'),
    persistentVolume: textAt(object, 'spec', 'source', 'persistentVolumeName'),
    isTerminating: isTerminating(object),
    finalizers: texts(listAt(object, 'metadata', 'finalizers')),
  }
}

export function leaseView(object: unknown): LeaseView {
  const [holder, renewTime] = [textAt(object, 'spec', 'holderIdentity'), textAt(object, 'spec', 'renewTime')]
  return { ...namespaced(object), holder, renewTime, durationMs: 1_000 * (numberAt(object, 'spec', 'leaseDurationSeconds') ?? 0) }
}

// What ties a pod to its node: the node's devices, or its name. Pure.

const HOSTNAME = 'kubernetes.io/hostname'

function hasDevices(object: unknown): boolean {
  const isOfDevices = (path: string): boolean => path === '/' || /^\/dev(?:\/|$)/.test(path)
  const containers = [...listAt(object, 'spec', 'containers'), ...listAt(object, 'spec', 'initContainers')]
  return (
    containers.some((container) => at(container, 'securityContext', 'privileged') === true) &&
    listAt(object, 'spec', 'volumes').some((volume) => isOfDevices(textAt(volume, 'hostPath', 'path')))
  )
}

/** The one node that a term of a node affinity names, if it names one. */
function nodeNamedBy(term: unknown): unknown {
  const rules = [
    ...listAt(term, 'matchExpressions').filter((rule) => textAt(rule, 'key') === HOSTNAME),
    ...listAt(term, 'matchFields').filter((rule) => textAt(rule, 'key') === 'metadata.name'),
  ]
  const rule = rules.find((one) => textAt(one, 'operator') === 'In' && listAt(one, 'values').length === 1)
  return listAt(rule, 'values')[0]
}

/** Whether a pod's selector or affinity admits only one node, by name. `spec.nodeName` shows nothing, because the scheduler sets it too. */
function isPinnedByName(pod: unknown): boolean {
  if (textAt(pod, 'spec', 'nodeSelector', HOSTNAME) !== '') return true
  const required = at(pod, 'spec', 'affinity', 'nodeAffinity', 'requiredDuringSchedulingIgnoredDuringExecution')
  const nodes = new Set(listAt(required, 'nodeSelectorTerms').map(nodeNamedBy))
  return nodes.size === 1 && !nodes.has(undefined)
}

// The resource requests of a pod. Pure.

/**
 * As the scheduler counts them: the containers and side-cars together, or the largest init container with the side-cars started before it, and the
 * runtime class's overhead. Requests of the pod itself stand in for those of its containers.
 */
export function requestedAmount(object: unknown, name: string): number {
  const of = (one: unknown): number => quantity(textAt(one, 'resources', 'requests', name))
  let sideCars = 0
  let largest = 0
  for (const container of listAt(object, 'spec', 'initContainers')) {
    if (textAt(container, 'restartPolicy') === 'Always') sideCars += of(container)
    largest = Math.max(largest, sideCars + (textAt(container, 'restartPolicy') === 'Always' ? 0 : of(container)))
  }
  const running = listAt(object, 'spec', 'containers').reduce<number>((sum, container) => sum + of(container), sideCars)
  const whole = textAt(object, 'spec', 'resources', 'requests', name)
  return (whole === '' ? Math.max(running, largest) : quantity(whole)) + quantity(textAt(object, 'spec', 'overhead', name))
}

export const requestsOf = (object: unknown): { readonly cpuMilli: number; readonly memoryBytes: number } => ({
  cpuMilli: Math.ceil(Math.round(1e6 * requestedAmount(object, 'cpu')) / 1_000),
  memoryBytes: requestedAmount(object, 'memory'),
})

const suffixes: { readonly [suffix: string]: number } = {
  m: 1e-3,
  '': 1,
  k: 1e3,
  M: 1e6,
  G: 1e9,
  T: 1e12,
  P: 1e15,
  Ki: 2 ** 10,
  Mi: 2 ** 20,
  Gi: 2 ** 30,
  Ti: 2 ** 40,
  Pi: 2 ** 50,
}

/** Parses a quantity such as `250m` or `2Gi`. Invalid input gives 0. */
export function quantity(text: string): number {
  const match = /^([0-9.]+(?:e[0-9]+)?)([a-zA-Z]*)$/.exec(text)
  const factor = suffixes[match?.[2] ?? '']
  return match === null || factor === undefined ? 0 : Number(match[1]) * factor
}
