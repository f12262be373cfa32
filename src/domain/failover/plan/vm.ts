/**
 * The fate of a VM, from its record and from what KubeVirt shows (docs/operations.md, "Virtual machines"). The failover acts on it, and
 * every agent reports it. No action stops a VM, and only the failed instance of a Once VM is deleted. Pure.
 */
import type { Condition, VirtualMachineInstanceView, VirtualMachineView } from '../../../lib/kubernetes/kubevirt.ts'
import { type FateCode, FATES, type VmRecord, type WorkloadState } from '../fence/fence.ts'
import { TOUCH_ANNOTATION } from '../fence/names.ts'
import type { FailoverConfig } from './config.ts'

export type VmAction =
  | { readonly kind: 'start' }
  /** The failed instance of a Once VM: its VM makes another. */
  | { readonly kind: 'delete-vmi'; readonly uid: string }
  /** Writes an annotation that makes virt-controller reconcile the instance. `count` is the number of earlier touches. */
  | { readonly kind: 'touch-vmi'; readonly count: number }
  | { readonly kind: 'skip-backoff' }

export interface Fate {
  readonly code: FateCode
  /** It quotes Kubernetes or KubeVirt, where they give a reason. */
  readonly message: string
  readonly action?: VmAction | undefined
  readonly hasNoDeadline?: true
}

export interface Seen {
  readonly vm: VirtualMachineView | undefined
  /** The instance of that name, or its replacement in a replica set. */
  readonly vmi: VirtualMachineInstanceView | undefined
  readonly fencedNodes: readonly string[]
}

/** What the failover knows of a VM whose pods it has deleted. */
export interface Restart {
  readonly config: FailoverConfig
  /** How long its pods have been gone, as far as this agent saw. */
  readonly clearedForMs: number
  /** How long ago virt-controller last ended an old instance of this fence. */
  readonly controllerIdleMs: number
  /** How long ago another VM of this fence began to run. Absent or infinite if none has. */
  readonly lastStartMs?: number
}

/** Recorded instead of its phase: the instance was being deleted when the fence was recorded. */
export const STOPPING_PHASE = 'Terminating'

/** Recorded instead of its phase: the kubelet's graceful shutdown ended it, which KubeVirt reports like a shutdown from inside the guest. */
export const NODE_SHUTDOWN_PHASE = 'NodeShutdown'

export const isFinal = (phase: string): boolean => phase === 'Failed' || phase === 'Succeeded'

const fate = (code: FateCode, message: string, action?: VmAction): Fate => ({ code, message, action })

/** The next record of a VM whose pods are deleted, and its fate. */
export function advanceVm(record: VmRecord, seen: Seen, restart: Restart): { readonly record: VmRecord; readonly fate: Fate } {
  const { vmDeadlineMs } = restart.config
  const judged = withCause(judgeVm(record, seen, restart), record, seen, restart)
  const isQueued = awaitsVolumes(record, seen.vmi) && (restart.lastStartMs ?? Infinity) < Math.min(OVERDUE_MS, vmDeadlineMs)
  const isLate =
    FATES[judged.code][1] === 'ordered' && restart.clearedForMs > vmDeadlineMs && !judged.action && !judged.hasNoDeadline && !isQueued
  const next = isLate ? fate('Failed', `not running ${Math.round(vmDeadlineMs / 1_000)} s after it was cleared: ${judged.message}`) : judged
  const [, state] = FATES[next.code]
  const running = state === 'running' ? seen.vmi : undefined
  const replacedBy = running && running.name !== record.name ? running.name : record.replacedBy
  return { record: { ...record, state, reason: next.message, newNode: running?.nodeName ?? '', replacedBy }, fate: next }
}

/** A VM without a known cause needs an operator this long after its expected time, or after the last progress of the queue that it is in. */
export const OVERDUE_MS = 120_000
/** Finalizers and failed calls are normal for a while in every failover, until KubeVirt's own pods run again. */
const CAUSE_AFTER_MS = 60_000

/** Its new instance has disks and no error, and does not run yet. LINSTOR attaches the volumes of all such VMs one after another. */
export const awaitsVolumes = ({ uid }: VmRecord, vmi: VirtualMachineInstanceView | undefined): boolean =>
  vmi !== undefined &&
  vmi.uid !== uid &&
  ['Scheduling', 'Scheduled'].includes(vmi.phase) &&
  vmi.claims.length > 0 &&
  startError(undefined, vmi) === undefined

/** What keeps KubeVirt from creating the new instance of a VM whose pods are gone. */
export function creationObstacle({ uid }: VmRecord, { vm, vmi }: Pick<Seen, 'vm' | 'vmi'>): string | undefined {
  if (vmi !== undefined && vmi.uid !== uid) return undefined
  if (vmi?.finalizers?.length) return `finalizers keep its old instance: ${printable(vmi.finalizers.join(', '))}`
  const isUnprovisioned = vm !== undefined && ['Provisioning', 'WaitingForVolumeBinding'].includes(vm.printableStatus)
  return startError(vm, undefined)?.message ?? (isUnprovisioned ? `KubeVirt waits for its volumes: ${vm.printableStatus}` : undefined)
}

function withCause(judged: Fate, record: VmRecord, seen: Seen, { clearedForMs }: Restart): Fate {
  const isWaiting = judged.code === 'Starting' && !judged.action && clearedForMs >= CAUSE_AFTER_MS
  const cause = isWaiting ? creationObstacle(record, seen) : undefined
  return cause === undefined ? judged : fate('KubeVirtError', cause)
}

/**
 * Where the record and KubeVirt differ, KubeVirt is right. Whether a VM runs is judged by its instance's uid, phase and node, because the
 * old instance stays Running for as long as its node is silent.
 *
 * @param restart absent if the fate is only reported. It then has no action.
 */
export function judgeVm(record: VmRecord, seen: Seen, restart?: Restart): Fate {
  const { vm, vmi, fencedNodes } = seen
  const isFenced = fencedNodes.some((node) => node === vmi?.nodeName || node === vmi?.postCopyNode)
  if (vmi?.phase === 'Running' && vmi.nodeName !== '' && !isFenced) {
    const ioError = ioErrorOf(vmi)
    if (ioError !== undefined) return fate('IOError', ioError)
    return fate('Running', vmi.name === record.name ? '' : `its replica set runs ${vmi.name} in its place`)
  }
  // An instance keeps its uid if a migration took it to a surviving node.
  const successor = vmi?.uid !== record.uid || (record.state === 'running' && !isFenced) ? vmi : undefined
  const off = switchedOff(record, seen, successor)
  if (off) return off
  if (restart && !successor) return restartVm(record, seen, restart)
  const hasFailed = successor?.phase === 'Failed'
  const isRetried = vm ? (vm.runStrategy !== 'Manual' && vm.runStrategy !== 'Once') || isStartPending(vm) : record.set !== undefined
  if (restart && hasFailed && !isRetried) return fate('Failed', 'its new instance failed')
  const recorded = recordedFate(record)
  if ((!successor || hasFailed) && FATES[recorded.code][0] === 'off') return recorded
  const isAsRecorded = record.state === 'failed' || (successor ? hasFailed && record.state === 'held' : recorded.code !== 'Running')
  return startError(vm, successor) ?? (isAsRecorded ? recorded : fate('Starting', startingText(record, successor)))
}

/** What the record alone says. */
export function recordedFate({ kind, state, reason, proof, newNode }: VmRecord): Fate {
  const progress = newNode === '' ? 'Starting' : 'Running'
  const codes: Record<WorkloadState, FateCode> = {
    waiting: proof === '' ? 'AwaitingProof' : 'AwaitingWave',
    held: 'Blocked',
    skipped: 'OptedOut',
    ordered: progress,
    cleared: progress,
    moved: progress,
    running: 'Running',
    stopped: 'RunStrategy',
    failed: kind === 'VirtualMachineInstance' ? 'NoVirtualMachine' : 'Failed',
  }
  return fate(codes[state], reason)
}

/** Whether an operator, or the guest, has ended the VM on purpose. */
function switchedOff(record: VmRecord, { vm, vmi }: Seen, successor: VirtualMachineInstanceView | undefined): Fate | undefined {
  // Until the failover is done with a VM, a missing instance is one that is being replaced.
  const isRemoved = vmi === undefined && ['failed', 'running', 'cleared'].includes(record.state)
  const isShutDown = successor?.phase === 'Succeeded'
  if (record.kind === 'VirtualMachineInstance') {
    if (isShutDown) return fate('Stopped', 'it was shut down')
    return isRemoved && (record.set === undefined || record.replacedBy !== undefined)
      ? fate('Deleted', 'its instance was deleted')
      : undefined
  }
  if (vm === undefined || vm.isTerminating) return fate('Deleted', 'its VirtualMachine was deleted')
  if (vm.runStrategy === 'Halted') return fate('Stopped', 'runStrategy Halted')
  const isStopped = isShutDown || (isRemoved && startError(vm, undefined) === undefined)
  return isStopped && vm.runStrategy !== 'Always' && !isStartPending(vm) ? fate('Stopped', 'it was stopped') : undefined
}

/** KubeVirt has queued a start, or waits in a back-off before the next one. */
const isStartPending = ({ stateChanges, startFailure }: VirtualMachineView): boolean =>
  stateChanges.includes('Start') || (startFailure?.retryAfter ?? '') !== ''

const printable = (text: string): string => text.replaceAll(/\p{Cc}/gu, ' ')

const conditionText = ({ type, reason, message }: Condition): string => printable([reason, message].filter(Boolean).join(': ') || type)

export const ioErrorOf = ({ pause }: VirtualMachineInstanceView): string | undefined =>
  pause?.reason === 'PausedIOError' ? conditionText(pause) : undefined

/** The values of printableStatus that do not end by themselves. */
const ERROR_STATUSES = new Set(['CrashLoopBackOff', 'ErrImagePull', 'ImagePullBackOff', 'ErrorPvcNotFound', 'DataVolumeError'])

function startError(vm: VirtualMachineView | undefined, vmi: VirtualMachineInstanceView | undefined): Fate | undefined {
  if (vmi?.unschedulable !== undefined)
    return fate('Unschedulable', `it cannot be scheduled: ${printable(vmi.unschedulable) || 'Unschedulable'}`)
  const failure = vmi?.syncFailure ?? vm?.failure
  const error = failure ? conditionText(failure) : vm && ERROR_STATUSES.has(vm.printableStatus) && vm.printableStatus
  return error ? fate('KubeVirtError', `KubeVirt cannot start it: ${error}`) : undefined
}

function startingText({ name }: VmRecord, vmi: VirtualMachineInstanceView | undefined): string {
  if (vmi === undefined) return 'it has no instance'
  const subject = vmi.name === name ? 'its new instance' : `its replacement ${vmi.name}`
  return `${subject} is ${vmi.phase || 'Pending'}${vmi.notReady ? ` (${conditionText(vmi.notReady)})` : ''}`
}

/** The VM has no instance, or only the old one. */
function restartVm(record: VmRecord, { vm, vmi }: Seen, restart: Restart): Fate {
  if (vmi && !isFinal(vmi.phase) && !vmi.isTerminating) {
    // A Manual VM can start only when virt-controller is back. So this wait has no limit, but a long one is reported.
    const code = restart.clearedForMs > restart.config.vmDeadlineMs ? 'KubeVirtError' : 'Starting'
    const message = 'its pod is gone, but virt-controller has not yet marked its old instance as Failed'
    return { code, message, action: touch(vmi, restart), hasNoDeadline: true }
  }
  const deleting = fate('Starting', 'its old instance is being deleted')
  if (vmi && !isFinal(vmi.phase)) return deleting
  if (record.kind === 'VirtualMachineInstance' || !vm)
    return record.set === undefined
      ? fate('NoVirtualMachine', 'an instance without a VirtualMachine: nothing starts it again, so create it again if it is needed')
      : fate('Starting', 'its replica set has not created a replacement yet')
  if (vmi?.phase === 'Succeeded' && vm.runStrategy !== 'Always' && record.phaseBefore !== NODE_SHUTDOWN_PHASE)
    return fate('RunStrategy', 'its guest had shut down')
  if (vm.isManualRecoveryNeeded) return fate('Failed', 'KubeVirt asks for manual recovery (condition ManualRecoveryRequired)')
  return vmi?.isTerminating ? deleting : byRunStrategy(record, vm, vmi, restart)
}

/** A multiple of `touchAfterMs`: one minute by default. */
const MAX_POSTPONED = 12

/** Each touch passes KubeVirt's webhooks. So touches back off, and they wait while virt-controller works through other instances. */
function touch(vmi: VirtualMachineInstanceView, { clearedForMs, controllerIdleMs, config }: Restart): VmAction | undefined {
  if (controllerIdleMs < config.touchAfterMs && clearedForMs < MAX_POSTPONED * config.touchAfterMs) return undefined
  const count = touchesOf(vmi.annotations[TOUCH_ANNOTATION])
  return clearedForMs >= config.touchAfterMs * 2 ** count ? { kind: 'touch-vmi', count } : undefined
}

/** The annotation's value: when, and how often so far. */
export const touchText = (isoTime: string, count: number): string => `${isoTime} ${count + 1}`
function touchesOf(text: string | undefined): number {
  if (text === undefined) return 0
  const count = Number(text.split(' ')[1])
  return Number.isInteger(count) && count > 0 ? Math.min(count, 20) : 1
}

/** The VM has no instance, or only the old Failed one. */
function byRunStrategy(record: VmRecord, vm: VirtualMachineView, vmi: VirtualMachineInstanceView | undefined, restart: Restart): Fate {
  const { clearedForMs, config } = restart
  const isStartAsked = record.startAsked || vm.stateChanges.includes('Start')
  // Someone had deleted the instance before the fence: a stop, unless a start is queued behind it.
  if (record.phaseBefore === STOPPING_PHASE && !isStartAsked && ['RerunOnFailure', 'Manual'].includes(vm.runStrategy)) {
    // A start that was queued is gone from the VM a moment before its instance is seen.
    const mayStart = vmi === undefined && clearedForMs < config.startSafetyNetMs
    return fate(mayStart ? 'Starting' : 'RunStrategy', 'it was being stopped when its node was fenced')
  }
  switch (vm.runStrategy) {
    case 'Always':
      return byController(record, vm, config)
    case 'RerunOnFailure': {
      const isLost = vmi === undefined && !isStartAsked && clearedForMs >= config.startSafetyNetMs
      return isLost ? fate('Starting', 'its queued start was lost', { kind: 'start' }) : byController(record, vm, config)
    }
    case 'Manual':
      if (isFinal(record.phaseBefore)) return fate('RunStrategy', 'Manual, and it was not running')
      if (isStartAsked) return fate('Starting', 'its start was requested')
      return fate('Starting', 'Manual, and it was running: started', { kind: 'start' })
    case 'Once':
      if (vmi === undefined) return byController(record, vm, config)
      if (config.onceVms === 'restart') return fate('Starting', 'Once, and the policy is to restart', { kind: 'delete-vmi', uid: vmi.uid })
      return fate('RunStrategy', 'runStrategy Once: not started again (failover.onceVms is "leave")')
    case 'WaitAsReceiver':
      // KubeVirt keeps this strategy after a migration from another cluster, unless an annotation restores the original one.
      return record.phaseBefore === 'Running'
        ? fate('Failed', 'it ran with runStrategy WaitAsReceiver, which never restarts it: set its runStrategy to Always')
        : fate('RunStrategy', 'runStrategy WaitAsReceiver: it waits for a migration from elsewhere')
    default:
      return fate('Failed', `unknown runStrategy "${vm.runStrategy}"`)
  }
}

/** virt-controller creates the new instance by itself. */
function byController({ uid }: VmRecord, { startFailure: backoff }: VirtualMachineView, config: FailoverConfig): Fate {
  if (backoff === undefined) return fate('Starting', 'virt-controller is creating its new instance')
  if (backoff.vmiUid !== uid) return fate('Starting', `start back-off until ${backoff.retryAfter}, after ${backoff.count} failed starts`)
  // The only failure was caused by the fence, so the back-off can be skipped.
  const message = `start back-off until ${backoff.retryAfter}, because it was starting when its node was fenced`
  return fate('Starting', message, config.skipStartBackoff && backoff.count <= 1 ? { kind: 'skip-backoff' } : undefined)
}
