/** What KubeVirt reports about a VM now, reduced to the fields that say whether it runs. Pure. */
import { listAt, textAt } from '../../../lib/kubernetes/reading.ts'
import { virtualMachineInstanceView, virtualMachineView } from '../../../lib/kubernetes/resources.ts'
import type { Fence } from '../fence/fence.ts'

export interface LiveVm {
  readonly namespace: string
  readonly name: string
  readonly runStrategy: string
  readonly isTerminating: boolean
  /** KubeVirt has queued a start, or waits in a back-off before the next one. */
  readonly isStartPending: boolean
  /** KubeVirt's reason, if it reports an error that does not end by itself. */
  readonly error: string | undefined
}

export interface LiveInstance {
  /** `VirtualMachine` if it has one. */
  readonly kind: 'VirtualMachine' | 'VirtualMachineInstance'
  readonly namespace: string
  readonly name: string
  readonly uid: string
  readonly phase: string
  readonly node: string
  readonly postCopyNode?: string | undefined
  /** When it entered the phase Running, and when it became ready. Empty if it has not, or if KubeVirt does not report the time. */
  readonly runningAt: string
  readonly readyAt: string
  readonly isReady: boolean
  readonly isPausedByUser: boolean
  readonly isTerminating: boolean
  readonly claims: readonly string[]
  /** The next three fields are KubeVirt's or the scheduler's own messages. */
  readonly ioError: string | undefined
  readonly unschedulable: string | undefined
  readonly error: string | undefined
  readonly notReadyReason: string
}

export interface VmInventory extends Pick<LiveVms, 'instances'> {
  /** The DRBD resource, or other volume handle, by `namespace/claim`. */
  readonly resources: ReadonlyMap<string, string>
  /** Changes may have been missed. */
  readonly isOutdated?: boolean
}

/** By `namespace/name`. */
export interface LiveVms {
  readonly vms: ReadonlyMap<string, LiveVm>
  readonly instances: ReadonlyMap<string, LiveInstance>
}

const MAX_MESSAGE_LENGTH = 300
const ERROR_STATUSES = new Set(['CrashLoopBackOff', 'ErrImagePull', 'ImagePullBackOff', 'ErrorPvcNotFound', 'DataVolumeError'])

const conditionOf = (object: unknown, type: string, status: string): unknown =>
  listAt(object, 'status', 'conditions').find((one) => textAt(one, 'type') === type && textAt(one, 'status') === status)

const messageOf = (condition: unknown): string | undefined =>
  condition === undefined
    ? undefined
    : ([textAt(condition, 'reason'), textAt(condition, 'message')].filter((part) => part !== '').join(': ') || textAt(condition, 'type'))
        .replaceAll(/\p{Cc}/gu, ' ')
        .slice(0, MAX_MESSAGE_LENGTH)

export function liveVm(object: unknown): LiveVm {
  const { namespace, name, runStrategy, isTerminating, printableStatus, stateChanges, startFailure } = virtualMachineView(object)
  const failure = conditionOf(object, 'ManualRecoveryRequired', 'True') ?? conditionOf(object, 'Failure', 'True')
  return {
    namespace,
    name,
    runStrategy,
    isTerminating,
    isStartPending: stateChanges.includes('Start') || (startFailure?.retryAfter ?? '') !== '',
    error: messageOf(failure) ?? (ERROR_STATUSES.has(printableStatus) ? printableStatus : undefined),
  }
}

export function liveInstance(object: unknown): LiveInstance {
  const { namespace, name, uid, phase, nodeName, postCopyNode, owner, claims, isTerminating } = virtualMachineInstanceView(object)
  const ready = conditionOf(object, 'Ready', 'True')
  const paused = conditionOf(object, 'Paused', 'True')
  const unscheduled = conditionOf(object, 'PodScheduled', 'False')
  const running = listAt(object, 'status', 'phaseTransitionTimestamps').find((one) => textAt(one, 'phase') === 'Running')
  return {
    kind: owner?.kind === 'VirtualMachine' ? 'VirtualMachine' : 'VirtualMachineInstance',
    namespace,
    name,
    uid,
    phase,
    node: nodeName,
    postCopyNode,
    claims,
    isTerminating,
    isPausedByUser: textAt(paused, 'reason') === 'PausedByUser',
    runningAt: textAt(running, 'phaseTransitionTimestamp'),
    readyAt: textAt(ready, 'lastTransitionTime'),
    isReady: ready !== undefined,
    ioError: textAt(paused, 'reason') === 'PausedIOError' ? messageOf(paused) : undefined,
    unschedulable: textAt(unscheduled, 'reason') === 'Unschedulable' ? messageOf(unscheduled) : undefined,
    error: messageOf(conditionOf(object, 'Synchronized', 'False')),
    notReadyReason: messageOf(conditionOf(object, 'Ready', 'False')) ?? '',
  }
}

// The VMs that ran outside the fenced nodes when a fence began. The Fence does not list them, but the loss can stop them too. Pure.

export interface Survivor {
  readonly namespace: string
  readonly name: string
  readonly node: string
  /** The wall clock when it was first seen not to run. Absent while it runs. */
  readonly stoppedAtMs?: number
}

/** @param before the previous result for this fence. Without one, the VMs that run now are taken. */
export function followSurvivors(before: readonly Survivor[] | undefined, fence: Fence, live: LiveVms, nowMs: number): readonly Survivor[] {
  const { spec, status } = fence
  const running =
    before ??
    (status.phase === 'Unfenced'
      ? []
      : [...live.instances.values()].filter(({ phase, node }) => phase === 'Running' && !spec.nodes.includes(node)))
  return running.map(({ namespace, name, node, stoppedAtMs = nowMs }: Survivor) => {
    const instance = live.instances.get(`${namespace}/${name}`)
    return instance?.phase === 'Running' ? { namespace, name, node: instance.node } : { namespace, name, node, stoppedAtMs }
  })
}
