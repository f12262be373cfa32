/** Stand-in of virt-controller's VM controller: what each runStrategy does with its instance, start backoff, and the VM's status. */
import {
  amend,
  conditionOf,
  isReady,
  isTerminating,
  isVmiFinal,
  keyOf,
  locationOf,
  read,
  type RunStrategy,
  splitKey,
  type StateChangeRequest,
  type VirtualMachine,
  type VirtualMachineInstance,
  withCondition,
} from './objects.ts'
import { CONTROLLER_LATENCY_MS, FOREGROUND_FINALIZER, VM_FINALIZER } from './vmi-controller.ts'
import { type ClusterContext, createWorkQueue, type Stop, stopAll, timestamp, watch } from './work-queue.ts'

const FIRST_BACKOFF_MS = 10_000
const MAX_BACKOFF_MS = 300_000

const runStrategyOf = (vm: VirtualMachine): RunStrategy => vm.spec.runStrategy ?? (vm.spec.running === true ? 'Always' : 'Halted')

export type Action = { readonly start: true } | { readonly stop: true; readonly andRestart?: true }

/** The action that a VM's run strategy requires, if any (vm.go, syncRunStrategy). The caller checks the backoff. */
export function wantedAction(vm: VirtualMachine, vmi: VirtualMachineInstance | undefined): Action | undefined {
  const strategy = runStrategyOf(vm)
  const [request] = vm.status?.stateChangeRequests ?? []
  const isStopAsked = request?.action === 'Stop' && vmi !== undefined && request.uid === vmi.metadata.uid
  const isStartAsked = request?.action === 'Start'
  const isGoing = vmi !== undefined && isTerminating(vmi)
  switch (strategy) {
    case 'Always':
      if (vmi === undefined) return { start: true }
      return !isGoing && (isStopAsked || isVmiFinal(vmi)) ? { stop: true } : undefined
    case 'RerunOnFailure':
      // Coming from another strategy it starts; after that only on request, which a failure makes for itself.
      if (vmi === undefined) return isStartAsked || vm.status?.runStrategy !== strategy ? { start: true } : undefined
      if (isGoing || !(isStopAsked || isVmiFinal(vmi))) return undefined
      return vmi.status?.phase === 'Failed' ? { stop: true, andRestart: true } : { stop: true }
    case 'Manual':
      if (vmi === undefined) return isStartAsked ? { start: true } : undefined
      return !isGoing && isStopAsked ? { stop: true } : undefined
    case 'Halted':
      return vmi !== undefined && !isGoing ? { stop: true } : undefined
    case 'Once':
    case 'WaitAsReceiver':
      break
  }
  return vmi === undefined ? { start: true } : undefined
}

/** The requests that are not done yet. A start is done when an instance is there that is not on its way out. */
export function openRequests(
  requests: readonly StateChangeRequest[],
  vmi: VirtualMachineInstance | undefined,
): readonly StateChangeRequest[] {
  const [first] = requests
  const isDone =
    first?.action === 'Stop'
      ? vmi === undefined || vmi.metadata.uid !== first.uid
      : first !== undefined && vmi !== undefined && !isTerminating(vmi)
  return isDone ? requests.slice(1) : requests
}

function printableStatus(vm: VirtualMachine, vmi: VirtualMachineInstance | undefined, isBackingOff: boolean): string {
  const phase = vmi?.status?.phase
  const migration = vmi?.status?.migrationState
  if (isTerminating(vm)) return 'Terminating'
  if (vmi !== undefined && isTerminating(vmi) && !isVmiFinal(vmi)) return 'Stopping'
  if (phase === 'Running' && migration?.startTimestamp !== undefined && migration.endTimestamp === undefined) return 'Migrating'
  if (phase === 'Running') return 'Running'
  if (vmi !== undefined && conditionOf(vmi, 'Synchronized')?.reason === 'FailedPvcNotFound' && phase === 'Pending')
    return 'ErrorPvcNotFound'
  if (vmi !== undefined && phase === 'Scheduling' && conditionOf(vmi, 'PodScheduled')?.reason === 'Unschedulable')
    return 'ErrorUnschedulable'
  if (isBackingOff && (vmi === undefined || isVmiFinal(vmi))) return 'CrashLoopBackOff'
  if (phase === 'WaitingForSync') return 'WaitingForReceiver'
  return vmi !== undefined && !isVmiFinal(vmi) ? 'Starting' : 'Stopped'
}

/** An instance that ended without ever having run counts as a failed start. */
const hasFailedEarly = (vmi: VirtualMachineInstance): boolean =>
  isVmiFinal(vmi) && !(vmi.status?.phaseTransitionTimestamps ?? []).some(({ phase }) => phase === 'Running')

export const backoffMs = (consecutiveFailures: number, jitter: number): number =>
  Math.min(FIRST_BACKOFF_MS * consecutiveFailures ** 2 * (1 + jitter / 2), MAX_BACKOFF_MS)

interface VmController extends ClusterContext {
  /** When a VM in backoff may start again, by its uid: the timestamp in its status is too coarse for scaled time. */
  readonly retryAt: Map<string, number>
  readonly requeue: (vm: VirtualMachine, afterMs: number) => void
}

const instanceOf = (controller: VmController, vm: VirtualMachine): VirtualMachineInstance | undefined =>
  read(controller.store, 'virtualmachineinstances', vm.metadata.namespace, vm.metadata.name)

const isBackingOff = (controller: VmController, vm: VirtualMachine): boolean => {
  if (vm.status?.startFailure === undefined) return false
  const untilMs = controller.retryAt.get(vm.metadata.uid)
  if (untilMs !== undefined) return controller.clock.nowMs() < untilMs
  return Date.parse(vm.status.startFailure.retryAfterTimestamp ?? '') > controller.clock.wallTime().getTime()
}

const createInstance = (controller: VmController, vm: VirtualMachine): void => {
  const { name, namespace, uid, generation } = vm.metadata
  const { metadata, spec } = vm.spec.template
  const isReceiver = runStrategyOf(vm) === 'WaitAsReceiver'
  const phase = isReceiver ? 'WaitingForSync' : 'Pending'
  const status = { phase, phaseTransitionTimestamps: [{ phase, phaseTransitionTimestamp: timestamp(controller) }] } as const
  const created = controller.store.create('virtualmachineinstances', {
    metadata: {
      name,
      namespace,
      labels: { ...metadata?.labels },
      annotations: { ...metadata?.annotations, 'kubevirt.io/vm-generation': String(generation ?? 1) },
      finalizers: [VM_FINALIZER, FOREGROUND_FINALIZER],
      ownerReferences: [{ apiVersion: 'kubevirt.io/v1', kind: 'VirtualMachine', name, uid, controller: true, blockOwnerDeletion: true }],
    },
    spec,
    status,
  })
  // Where the controller.store keeps status apart: the first write of it.
  amend(controller.store, 'virtualmachineinstances', locationOf(created), (vmi) => {
    vmi.status ??= structuredClone({ phase: status.phase, phaseTransitionTimestamps: [...status.phaseTransitionTimestamps] })
  })
}

const act = (controller: VmController, vm: VirtualMachine, vmi: VirtualMachineInstance | undefined): void => {
  const action = wantedAction(vm, vmi)
  if (action === undefined) return
  if ('stop' in action) {
    if (vmi === undefined) return
    controller.store.remove('virtualmachineinstances', vmi.metadata.namespace, vmi.metadata.name, { uid: vmi.metadata.uid })
    if (action.andRestart !== true) return
    amend(controller.store, 'virtualmachines', locationOf(vm), (asked) => {
      asked.status = { ...asked.status, stateChangeRequests: [{ action: 'Start' }] }
    })
    return
  }
  if (vm.status?.conditions?.some(({ type, status }) => type === 'ManualRecoveryRequired' && status === 'True')) return
  if (!isBackingOff(controller, vm)) return createInstance(controller, vm)
  const untilMs = controller.retryAt.get(vm.metadata.uid)
  controller.requeue(vm, untilMs === undefined ? 1_000 : (untilMs - controller.clock.nowMs()) / controller.timeFactor + 1)
}

const syncStartFailure = (controller: VmController, vm: VirtualMachine, vmi: VirtualMachineInstance | undefined): void => {
  const status = vm.status ?? {}
  if (vmi?.status?.phase === 'Running') delete status.startFailure
  if (vmi === undefined || !hasFailedEarly(vmi) || !['Always', 'RerunOnFailure', 'Once'].includes(runStrategyOf(vm))) return
  if (status.startFailure?.lastFailedVMIUID === vmi.metadata.uid) return
  const consecutiveFailCount = (status.startFailure?.consecutiveFailCount ?? 0) + 1
  const delayMs = backoffMs(consecutiveFailCount, Math.random()) * controller.startBackoffFactor
  controller.retryAt.set(vm.metadata.uid, controller.clock.nowMs() + delayMs)
  const retryAfterTimestamp = `${new Date(controller.clock.wallTime().getTime() + delayMs).toISOString().slice(0, 19)}Z`
  vm.status = { ...status, startFailure: { consecutiveFailCount, lastFailedVMIUID: vmi.metadata.uid, retryAfterTimestamp } }
}

const updateStatus = (controller: VmController, vm: VirtualMachine, vmi: VirtualMachineInstance | undefined): void => {
  const now = timestamp(controller)
  amend(controller.store, 'virtualmachines', locationOf(vm), (changed) => {
    syncStartFailure(controller, changed, vmi)
    const status = changed.status ?? {}
    changed.status = status
    const requests = openRequests(status.stateChangeRequests ?? [], vmi)
    if (requests.length === 0) delete status.stateChangeRequests
    else status.stateChangeRequests = [...requests]
    if (vmi === undefined) {
      delete status.created
      if (status.runStrategy !== undefined && runStrategyOf(changed) === 'Halted') status.runStrategy = 'Halted'
    } else {
      status.created = true
      status.runStrategy = runStrategyOf(changed)
      status.observedGeneration = changed.metadata.generation ?? 1
      status.desiredGeneration = changed.metadata.generation ?? 1
    }
    if (vmi !== undefined && isReady(vmi)) status.ready = true
    else delete status.ready
    const ready = vmi === undefined ? undefined : conditionOf(vmi, 'Ready')
    const isMissing = ready === undefined
    const [reason, message] =
      vmi === undefined ? ['VMINotExists', 'VMI does not exist'] : ['VMIConditionMissing', 'VMI is missing the Ready condition']
    const own = isMissing ? ({ type: 'Ready', status: 'False', reason, message, lastProbeTime: now } as const) : ready
    const known = conditionOf(changed, 'Ready')
    const isSame = known?.status === own.status && known.reason === own.reason
    let conditions = isSame ? (status.conditions ?? []) : withCondition(status.conditions, own, now)
    if (vmi !== undefined) {
      // The VM mirrors the conditions of its instance.
      const others = (vmi.status?.conditions ?? []).filter(({ type }) => type !== 'Ready' && type !== 'PodScheduled')
      conditions = [...conditions.filter(({ type }) => type === 'Ready' || type === 'ManualRecoveryRequired'), ...others]
    }
    status.conditions = conditions
    status.printableStatus = printableStatus(changed, vmi, isBackingOff(controller, changed))
  })
}

const reconcile = (controller: VmController, key: string): void => {
  const { namespace, name } = splitKey(key)
  const vm = read(controller.store, 'virtualmachines', namespace, name)
  if (vm === undefined) return
  if (!isTerminating(vm) && !(vm.metadata.finalizers ?? []).includes(VM_FINALIZER)) {
    amend(controller.store, 'virtualmachines', locationOf(vm), (stored) => {
      stored.metadata.finalizers = [...(stored.metadata.finalizers ?? []), VM_FINALIZER]
    })
    // The resulting event reconciles the VM again.
    return
  }
  const before = instanceOf(controller, vm)
  if (before?.metadata.ownerReferences?.some(({ uid }) => uid === vm.metadata.uid) === false) return
  if (isTerminating(vm)) {
    if (before === undefined) release(controller, vm)
    else if (!isTerminating(before)) controller.store.remove('virtualmachineinstances', namespace, name, { uid: before.metadata.uid })
  } else {
    act(controller, vm, before)
  }
  // The status is of what this pass began with: the next event brings the rest.
  updateStatus(controller, vm, before === undefined ? undefined : (instanceOf(controller, vm) ?? before))
  if (before !== undefined && isVmiFinal(before)) releaseInstance(controller, before)
}

const release = (controller: VmController, vm: VirtualMachine): void => {
  amend(controller.store, 'virtualmachines', locationOf(vm), (free) => {
    free.metadata.finalizers = (free.metadata.finalizers ?? []).filter((finalizer) => finalizer !== VM_FINALIZER)
  })
}
const releaseInstance = (controller: VmController, vmi: VirtualMachineInstance): void => {
  amend(controller.store, 'virtualmachineinstances', locationOf(vmi), (free) => {
    free.metadata.finalizers = (free.metadata.finalizers ?? []).filter((finalizer) => finalizer !== VM_FINALIZER)
  })
}

export function startVmController(context: ClusterContext): Stop {
  const retryAt = new Map<string, number>()
  const controller: VmController = { ...context, retryAt, requeue: (vm, afterMs) => queue.addAfter(keyOf(vm), afterMs) }
  const queue = createWorkQueue(context, 'virt-controller vm', (key) => reconcile(controller, key), CONTROLLER_LATENCY_MS)
  const stopWatch = watch(context.store, ['virtualmachines', 'virtualmachineinstances'], ({ type, plural, object }) => {
    if (plural === 'virtualmachines' && type === 'DELETED') retryAt.delete(object.metadata.uid)
    queue.add(keyOf(object))
  })
  return stopAll(stopWatch, queue)
}
