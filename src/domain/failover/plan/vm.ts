/**
 * The next step for a VM whose pods are deleted (docs/operations.md, "Virtual machines"). It never stops a VM, and deletes only the failed
 * instance of a Once VM. It judges by the instance's uid, phase and node, because printableStatus is unreliable. Pure.
 */
import type { VirtualMachineInstanceView, VirtualMachineView } from '../../../lib/kubernetes/resources.ts'
import type { VmRecord, WorkloadState } from '../fence/fence.ts'
import { TOUCH_ANNOTATION } from '../fence/names.ts'
import type { FailoverConfig } from './config.ts'

export type VmAction =
  | { readonly kind: 'start' }
  /** The failed instance of a Once VM: its VM makes another. */
  | { readonly kind: 'delete-vmi'; readonly uid: string }
  /** Writes an annotation that makes virt-controller reconcile the instance. `count` is the number of earlier touches. */
  | { readonly kind: 'touch-vmi'; readonly count: number }
  | { readonly kind: 'skip-backoff' }

export interface VmFollowUp {
  readonly state: WorkloadState
  readonly reason: string
  readonly newNode: string
  readonly action?: VmAction
  /** It cannot be placed now; it is waited for, and reported. */
  readonly isUnplaced?: boolean
  /** For an instance of a replica set: the name of its replacement. */
  readonly replacedBy?: string
}

export interface VmSituation {
  readonly record: VmRecord
  readonly vm: VirtualMachineView | undefined
  readonly vmi: VirtualMachineInstanceView | undefined
  /** For an instance of a replica set: a new instance that replaces no other. */
  readonly replacement?: VirtualMachineInstanceView | undefined
  readonly fencedNodes: ReadonlySet<string>
  /** How long its pods have been gone, as far as this agent saw. */
  readonly clearedForMs: number
  /** How long ago virt-controller last ended an old instance of this fence. */
  readonly controllerIdleMs: number
}

/** Recorded instead of its phase: the instance was being deleted when the fence was recorded. */
export const STOPPING_PHASE = 'Terminating'

/** Recorded instead of its phase: the kubelet's graceful shutdown ended it, which KubeVirt reports like a shutdown from inside the guest. */
export const NODE_SHUTDOWN_PHASE = 'NodeShutdown'

export const isFinal = (phase: string): boolean => phase === 'Failed' || phase === 'Succeeded'

export function followVm(situation: VmSituation, config: FailoverConfig): VmFollowUp {
  const { record, vm, vmi, fencedNodes, clearedForMs } = situation
  const wait: Wait = (reason, action) =>
    clearedForMs > config.vmDeadlineMs && action === undefined
      ? {
          state: 'failed',
          reason: `not running ${Math.round(config.vmDeadlineMs / 1_000)} s after it was cleared: ${reason}`,
          newNode: '',
        }
      : { state: 'ordered', reason, newNode: '', ...(action === undefined ? {} : { action }) }
  const settled: Settled = (state, reason) => ({ state, reason, newNode: '' })

  const survivor = survivorOf(vmi, fencedNodes)
  if (survivor !== undefined) return { state: 'running', reason: '', newNode: survivor }
  if (record.kind === 'VirtualMachineInstance') return followLoneInstance(situation, wait, settled, config)
  if (vm === undefined) return settled('stopped', 'its VirtualMachine is gone')
  if (vm.isTerminating) return settled('stopped', 'its VirtualMachine is being deleted')
  if (vmi !== undefined && vmi.uid !== record.uid) return followNewInstance(vmi, vm, wait, settled)
  if (vmi !== undefined && !isFinal(vmi.phase)) {
    return vmi.isTerminating ? wait('its old instance is being deleted') : waitForController(vmi, situation, config)
  }
  if (vmi?.phase === 'Succeeded' && vm.runStrategy !== 'Always' && record.phaseBefore !== NODE_SHUTDOWN_PHASE)
    return settled('stopped', 'its guest had shut down')
  if (vm.isManualRecoveryNeeded) return settled('failed', 'KubeVirt asks for manual recovery (condition ManualRecoveryRequired)')
  if (vmi?.isTerminating === true) return wait('its old instance is being deleted')
  return startAgain(situation, vm, wait, settled, config)
}

type Wait = (reason: string, action?: VmAction) => VmFollowUp
type Settled = (state: 'stopped' | 'failed', reason: string) => VmFollowUp

/** Waits without a limit, because a Manual VM can start only when virt-controller is back. A long wait is reported. */
function waitForController(vmi: VirtualMachineInstanceView, situation: VmSituation, config: FailoverConfig): VmFollowUp {
  const action = touch(vmi, situation, config)
  return {
    state: 'ordered',
    reason: 'its pod is gone, but virt-controller has not yet marked its old instance as Failed',
    newNode: '',
    ...(action === undefined ? {} : { action }),
    ...(situation.clearedForMs > config.vmDeadlineMs ? { isUnplaced: true } : {}),
  }
}

/** The instance's node, unless it is fenced. */
function survivorOf(vmi: VirtualMachineInstanceView | undefined, fencedNodes: ReadonlySet<string>): string | undefined {
  if (vmi?.postCopyNode !== undefined && fencedNodes.has(vmi.postCopyNode)) return undefined
  return vmi === undefined || vmi.phase !== 'Running' || vmi.nodeName === '' || fencedNodes.has(vmi.nodeName) ? undefined : vmi.nodeName
}

/** A multiple of `touchAfterMs`: one minute by default. */
const MAX_POSTPONED = 12

/** Each touch passes KubeVirt's webhooks. So touches back off, and they wait while virt-controller works through other instances. */
function touch(
  vmi: VirtualMachineInstanceView,
  { clearedForMs, controllerIdleMs }: VmSituation,
  config: FailoverConfig,
): VmAction | undefined {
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

/** An instance without a VirtualMachine is replaced only if it belongs to a replica set. */
function followLoneInstance(situation: VmSituation, wait: Wait, settled: Settled, config: FailoverConfig): VmFollowUp {
  const { record, vmi, replacement, fencedNodes } = situation
  if (vmi !== undefined && vmi.uid === record.uid && !isFinal(vmi.phase)) {
    return vmi.isTerminating ? wait('it is being deleted') : waitForController(vmi, situation, config)
  }
  if (record.set === undefined)
    return settled('failed', 'an instance without a VirtualMachine: nothing starts it again, so create it again if it is needed')
  if (replacement === undefined || isFinal(replacement.phase)) return wait('its replica set has not created a replacement yet')
  const survivor = survivorOf(replacement, fencedNodes)
  if (survivor !== undefined)
    return {
      state: 'running',
      reason: `its replica set runs ${replacement.name} in its place`,
      newNode: survivor,
      replacedBy: replacement.name,
    }
  if (replacement.unschedulable !== undefined)
    return { ...wait(`its replacement ${replacement.name} cannot be scheduled: ${replacement.unschedulable}`), isUnplaced: true }
  return wait(`its replacement ${replacement.name} is ${replacement.phase === '' ? 'Pending' : replacement.phase}`)
}

function followNewInstance(vmi: VirtualMachineInstanceView, vm: VirtualMachineView, wait: Wait, settled: Settled): VmFollowUp {
  if (vmi.unschedulable !== undefined) return { ...wait(`it cannot be scheduled: ${vmi.unschedulable}`), isUnplaced: true }
  if (vmi.phase === 'Succeeded') return settled('stopped', 'its new instance was shut down')
  if (vmi.phase === 'Failed' && (vm.runStrategy === 'Manual' || vm.runStrategy === 'Once'))
    return settled('failed', 'its new instance failed')
  if (vmi.syncFailure !== undefined) return { ...wait(`KubeVirt cannot start it: ${vmi.syncFailure.message}`), isUnplaced: true }
  return wait(`its new instance is ${vmi.phase === '' ? 'Pending' : vmi.phase}`)
}

/** The VM has no instance, or only the old Failed one. */
function startAgain(
  { record, vmi, clearedForMs }: VmSituation,
  vm: VirtualMachineView,
  wait: Wait,
  settled: Settled,
  config: FailoverConfig,
): VmFollowUp {
  const isComing = (): VmFollowUp => {
    const backoff = vm.startFailure
    if (backoff === undefined) return wait('virt-controller is creating its new instance')
    if (backoff.vmiUid !== record.uid) return wait(`start back-off until ${backoff.retryAfter}, after ${backoff.count} failed starts`)
    // The only failure was caused by the fence, so the back-off can be skipped.
    const reason = `start back-off until ${backoff.retryAfter}, because it was starting when its node was fenced`
    return wait(reason, config.skipStartBackoff && backoff.count <= 1 ? { kind: 'skip-backoff' } : undefined)
  }
  const isStartQueued = vm.stateChanges.includes('Start')
  // Someone had deleted the instance before the fence: a stop, unless a start is queued behind it.
  const wasStopped = record.phaseBefore === STOPPING_PHASE && !isStartQueued && !record.startAsked
  const stays = (): VmFollowUp =>
    // A start that was queued is gone from the VM a moment before its instance is seen.
    vmi === undefined && clearedForMs < config.startSafetyNetMs
      ? wait('it was being stopped when its node was fenced')
      : settled('stopped', 'it was being stopped when its node was fenced')
  switch (vm.runStrategy) {
    case 'Always':
      return isComing()
    case 'RerunOnFailure': {
      if (wasStopped) return stays()
      const isLost = vmi === undefined && !isStartQueued && !record.startAsked && clearedForMs >= config.startSafetyNetMs
      return isLost ? wait('its queued start was lost', { kind: 'start' }) : isComing()
    }
    case 'Manual':
      if (wasStopped) return stays()
      if (isFinal(record.phaseBefore)) return settled('stopped', 'Manual, and it was not running')
      if (record.startAsked || isStartQueued) return wait('its start was requested')
      return wait('Manual, and it was running: started', { kind: 'start' })
    case 'Once':
      if (vmi === undefined) return isComing()
      if (config.onceVms === 'restart') return wait('Once, and the policy is to restart', { kind: 'delete-vmi', uid: vmi.uid })
      return settled('stopped', 'runStrategy Once: not started again (failover.onceVms is "leave")')
    case 'Halted':
      return settled('stopped', 'runStrategy Halted')
    case 'WaitAsReceiver':
      // KubeVirt keeps this strategy after a migration from another cluster, unless an annotation restores the original one.
      return record.phaseBefore === 'Running'
        ? settled('failed', 'it ran with runStrategy WaitAsReceiver, which never restarts it: set its runStrategy to Always')
        : settled('stopped', 'runStrategy WaitAsReceiver: it waits for a migration from elsewhere')
    default:
      return settled('failed', `unknown runStrategy "${vm.runStrategy}"`)
  }
}
