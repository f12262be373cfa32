/** The views of a pod: a large one for pods on a node, and a small one for those that wait for the scheduler. */
import type { CallOptions, KubeClient } from './client.ts'
import { at, listAt, mapAt, numberAt, textAt, texts } from './reading.ts'
import type { Share } from './sharing.ts'
import { annotationsOf, controllerOf, isTerminating, nameOf, namespaced, paths, quantity, unschedulable, wholeAmount } from './resources.ts'
import { NETWORK_SOURCES, onlyHostOf } from './volumes.ts'

export interface Toleration {
  readonly key?: string
  readonly operator?: string
  readonly value?: string
  readonly effect?: string
  readonly tolerationSeconds?: number
}

/** A volume of a pod, as the pod names it: a claim, or storage named in the pod itself. */
export type PodVolume =
  | { readonly kind: 'claim'; readonly claim: string; readonly isReadOnly: boolean }
  | { readonly kind: 'inline'; readonly driver: string; readonly isReadOnly: boolean }

export type PodView = Readonly<ReturnType<typeof podView>>

/** @param share deduplicates equal parts when thousands of pods are kept */
export function podView(object: unknown, share: Share = (part) => part) {
  const name = nameOf(object)
  const volumes: PodVolume[] = []
  for (const volume of listAt(object, 'spec', 'volumes')) {
    const claim = textAt(volume, 'persistentVolumeClaim', 'claimName')
    if (claim !== '') volumes.push({ kind: 'claim', claim, isReadOnly: at(volume, 'persistentVolumeClaim', 'readOnly') === true })
    else if (at(volume, 'ephemeral') !== undefined)
      volumes.push({ kind: 'claim', claim: `${name}-${textAt(volume, 'name')}`, isReadOnly: false })
    else if (at(volume, 'csi') !== undefined)
      volumes.push({ kind: 'inline', driver: textAt(volume, 'csi', 'driver'), isReadOnly: at(volume, 'csi', 'readOnly') === true })
    else {
      const source = NETWORK_SOURCES.find((kind) => at(volume, kind) !== undefined)
      if (source !== undefined) volumes.push({ kind: 'inline', driver: source, isReadOnly: at(volume, source, 'readOnly') === true })
    }
  }
  const owner = share(controllerOf(object))
  return {
    ...namespaced(object),
    nodeName: textAt(object, 'spec', 'nodeName'),
    phase: textAt(object, 'status', 'phase'),
    labels: share(mapAt(object, 'metadata', 'labels')),
    annotations: share(annotationsOf(object)),
    /** The owner that controls it. */
    owner,
    finalizers: share(texts(listAt(object, 'metadata', 'finalizers'))),
    isTerminating: isTerminating(object),
    /** 0 after a forced delete that finalizers hold up. */
    deletionGracePeriodSeconds: numberAt(object, 'metadata', 'deletionGracePeriodSeconds'),
    tolerations: share(tolerationsOf(at(object, 'spec'))),
    priority: numberAt(object, 'spec', 'priority') ?? 0,
    volumes: share<readonly PodVolume[]>(volumes),
    requests: { cpuMilli: wholeAmount('cpu', requestedAmount(object, 'cpu')), memoryBytes: requestedAmount(object, 'memory') },
    ...(wasKilled(object) && { wasKilled: true }),
    ...endOf(object),
    ...(wasShutDown(object) && { wasShutDown: true }),
    ...(hasDevices(object) && { hasDevices: true }),
    // It belongs to a Job, can run on this node only, and has no shared volume. No second copy can start elsewhere.
    ...(owner?.kind === 'Job' && volumes.length === 0 && isPinnedByName(object) && { isNodeJob: true }),
  }
}

/** A direct read, as a safety rule needs. */
export const listPodsOn = async (client: Pick<KubeClient, 'list'>, node: string, call?: CallOptions): Promise<readonly PodView[]> =>
  (await client.list(paths.pods, { project: podView, fieldSelector: `spec.nodeName=${node}`, ...call })).items

export type UnboundPodView = Readonly<ReturnType<typeof unboundPodView>>

/** A pod that the scheduler has not given a node. */
export const unboundPodView = (object: unknown) => ({
  ...namespaced(object),
  owner: controllerOf(object),
  createdAt: textAt(object, 'metadata', 'creationTimestamp'),
  isTerminating: isTerminating(object),
  /** Held back by a scheduling gate: the scheduler has not looked at it. */
  isGated: listAt(object, 'spec', 'schedulingGates').length > 0,
  /** The scheduler's message. Undefined before its first attempt. */
  unschedulable: unschedulable(object),
})

export const tolerationsOf = (spec: unknown): readonly Toleration[] => listAt(spec, 'tolerations') as readonly Toleration[]

export const isLauncher = ({ owner }: Pick<PodView, 'owner'>): boolean => owner?.kind === 'VirtualMachineInstance'

/** A VM, or a pod of a StatefulSet. */
export const mustRunOnce = (pod: Pick<PodView, 'owner'>): boolean => isLauncher(pod) || pod.owner?.kind === 'StatefulSet'

/** The names of its claims. */
export const claimsOf = ({ volumes }: Pick<PodView, 'volumes'>): readonly string[] =>
  volumes.flatMap((volume) => (volume.kind === 'claim' ? [volume.claim] : []))

/**
 * Whether a pod may serve storage, as Longhorn's share manager does. A second copy would attach a volume that this one still writes.
 * DaemonSet pods, static pods and the Jobs of upgrade tools never move.
 */
export const mayServeStorage = ({ hasDevices: isWithDevices, isNodeJob, owner, annotations }: PodView): boolean =>
  isWithDevices === true && isNodeJob !== true && owner?.kind !== 'DaemonSet' && annotations['kubernetes.io/config.mirror'] === undefined

/** The kubelet ended it because its node was shutting down. */
const wasShutDown = (object: unknown): boolean =>
  [at(object, 'status'), ...listAt(object, 'status', 'conditions')].some((one) => textAt(one, 'message').includes('imminent node shutdown'))

/** When the last container of a finished pod ended, if the kubelet knows it. */
function endOf(object: unknown): { readonly endedAt?: string } {
  if (!['Failed', 'Succeeded'].includes(textAt(object, 'status', 'phase'))) return {}
  const ends = listAt(object, 'status', 'containerStatuses').map((status) => textAt(status, 'state', 'terminated', 'finishedAt'))
  // A runtime that has lost the time reports none, or that of 1970.
  const endedAt = ends.every((end) => Date.parse(end) > 0) ? ends.sort().at(-1) : undefined
  return endedAt === undefined ? {} : { endedAt }
}

/** A container exited with code 137 and was not OOM-killed, as after containment. */
const wasKilled = (object: unknown): boolean =>
  listAt(object, 'status', 'containerStatuses').some((status) => {
    const ended = at(status, 'state', 'terminated')
    return numberAt(ended, 'exitCode') === 137 && textAt(ended, 'reason') !== 'OOMKilled'
  })

// What ties a pod to its node: the node's devices, or its name. Pure.

const HOSTNAME = 'kubernetes.io/hostname'

/** A privileged container can write to shared storage through the node's devices. */
function hasDevices(object: unknown): boolean {
  const isOfDevices = (path: string): boolean => path === '/' || /^\/dev(?:\/|$)/.test(path)
  const containers = [...listAt(object, 'spec', 'containers'), ...listAt(object, 'spec', 'initContainers')]
  return (
    containers.some((container) => at(container, 'securityContext', 'privileged') === true) &&
    listAt(object, 'spec', 'volumes').some((volume) => isOfDevices(textAt(volume, 'hostPath', 'path')))
  )
}

/** Whether a pod's selector or affinity admits only one node, by name. `spec.nodeName` shows nothing, because the scheduler sets it too. */
function isPinnedByName(pod: unknown): boolean {
  if (textAt(pod, 'spec', 'nodeSelector', HOSTNAME) !== '') return true
  const required = at(pod, 'spec', 'affinity', 'nodeAffinity', 'requiredDuringSchedulingIgnoredDuringExecution')
  return onlyHostOf(required) !== undefined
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
