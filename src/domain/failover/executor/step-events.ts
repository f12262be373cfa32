/** Turns plans and steps into progress and Kubernetes Events: each thing reported once, when it changes. */
import { isTransient, type KubeError } from '../../../lib/kubernetes/errors.ts'
import type { EventRecorder, EventSubject } from '../../../lib/kubernetes/events.ts'
import type { Clock } from '../../../lib/time/clock.ts'
import { flappingNote } from '../../unfence/flapping.ts'
import type { CommittedFence, Fence, FenceStatus, VmRecord } from '../fence/fence.ts'
import { FENCED_TAINT_KEY, fullName } from '../fence/names.ts'
import { attachmentNote } from '../plan/attachments.ts'
import type { Plan } from '../plan/plan.ts'
import type { PodVerdict } from '../plan/pod-verdict.ts'
import type { Snapshot } from '../plan/snapshot.ts'
import type { Step } from '../plan/steps.ts'
import type { StepOutcome } from './execute-step.ts'
import type { FailoverProgress } from './progress.ts'
import { isDelete } from './refusals.ts'

export interface StepEvents {
  /** @param before the Fence as it was read or written last */
  planned(plan: Plan, before: Fence, vms: Snapshot['vms']): void
  /** @param started what ran elsewhere before the API server was set back in time */
  setBack(started: readonly VmRecord[], snapshot: Snapshot): void
  stepDone(step: Step, outcome: StepOutcome): void
  stepFailed(step: Step, error: KubeError, reason: string): void
}

/** The reason of every Event that calls an operator. */
export const OPERATOR_NEEDED = 'OperatorNeeded'

interface StepEventsOptions {
  readonly committed: CommittedFence
  readonly clock: Clock
  readonly onProgress: FailoverProgress
  readonly events: Pick<EventRecorder, 'write'>
}

interface StepEventsContext extends StepEventsOptions {
  /** Whether this has not been reported before. A countdown in the reason does not make it new. */
  readonly isNew: (subject: string, reason?: string) => boolean
  /** The held workloads that have no Event yet, by uid, with the time at which they were held. */
  readonly heldAtMs: Map<string, number>
}

export function createStepEvents(options: StepEventsOptions): StepEvents {
  const reported = new Set<string>()
  const isNew = (subject: string, reason = ''): boolean => {
    const key = `${subject}|${reason.replace(/\d+/g, '#')}`
    if (reported.has(key)) return false
    reported.add(key)
    return true
  }
  const context: StepEventsContext = { ...options, isNew, heldAtMs: new Map() }
  return {
    planned: (plan, before, vms) => {
      emitWorkloads(plan.status, before.status, vms, context)
      emitHeld(plan, vms, context)
      emitOperator(plan.status, before, context)
      emitVerdicts(plan.verdicts, context)
      emitUnplaced(plan, context)
      emitFlapping(plan.status, context)
      emitAttachments(plan.status, context)
    },
    setBack: (started, snapshot) => {
      if (started.length > 0) emitDoubled(started, snapshot, context)
    },
    stepDone: (step, outcome) => {
      emitDone(step, outcome, context)
    },
    stepFailed: (step, error, reason) => {
      if (!isNew(`failed ${step.key}`, reason)) return
      const atMs = options.clock.nowMs()
      options.onProgress({ kind: 'step-failed', step: step.kind, subject: subjectOf(step), code: error.code, reason, atMs })
      if (!isDelete(step) || isTransient(error)) return
      const { namespace, name, uid } = step.pod
      const subject = { apiVersion: 'v1', kind: 'Pod', namespace, name, uid }
      options.events.write({ subject, type: 'Warning', reason: 'FenceBlocked', action: 'Block', note: `it cannot be deleted: ${reason}` })
    },
  }
}

const nodeSubject = (node: string, uid: string): EventSubject => ({ apiVersion: 'v1', kind: 'Node', name: node, uid })

function workloadSubject({ kind, namespace, name, uid }: VmRecord, vms: Snapshot['vms']): EventSubject {
  if (kind === 'Pod') return { apiVersion: 'v1', kind, namespace, name, uid }
  const ownUid = kind === 'VirtualMachine' ? (vms.get(`${namespace}/${name}`)?.uid ?? '') : uid
  return { apiVersion: 'kubevirt.io/v1', kind, namespace, name, uid: ownUid }
}

function emitWorkloads(status: FenceStatus, before: FenceStatus, vms: Snapshot['vms'], context: StepEventsContext): void {
  const statesBefore = new Map(before.workloads.map((workload) => [workload.uid, workload.state]))
  for (const workload of status.workloads) {
    if (statesBefore.get(workload.uid) !== workload.state && context.isNew(`${workload.state} workload ${workload.uid}`, workload.reason))
      emitWorkload(workload, workloadSubject(workload, vms), context)
  }
}

function emitWorkload(
  workload: VmRecord,
  subject: EventSubject,
  { committed, clock, onProgress, events, heldAtMs }: StepEventsContext,
): void {
  const atMs = clock.nowMs()
  const name = fullName(workload)
  const { state, reason, newNode, replacedBy } = workload
  switch (state) {
    case 'held':
      onProgress({ kind: 'blocked', workload: name, reason, atMs })
      heldAtMs.set(workload.uid, atMs)
      return
    case 'skipped':
      onProgress({ kind: 'skipped', workload: name, reason, atMs })
      return
    case 'moved':
      onProgress({ kind: 'moved', workload: name, reason, atMs })
      events.write({ subject, type: 'Warning', reason: 'MovedByOthers', action: 'Move', note: reason })
      return
    case 'running': {
      onProgress({ kind: 'vm-running', vm: name, node: newNode, atMs })
      const what = replacedBy === undefined ? 'runs' : `${replacedBy} runs in its place`
      const note = `${what} on ${newNode} after fence ${committed.id} of node ${workload.node}`
      events.write({ subject, type: 'Normal', reason: 'FenceRecovered', action: 'Recover', note })
      return
    }
    case 'stopped':
    case 'failed':
      onProgress({ kind: 'vm-settled', vm: name, state, reason, atMs })
      if (state === 'failed') events.write({ subject, type: 'Warning', reason: 'FenceNotRecovered', action: 'Recover', note: reason })
      return
    case 'waiting':
    case 'ordered':
    case 'cleared':
      return
    default:
      state satisfies never
  }
}

const UNLOCK_TIMEOUT_MS = 10_000

/** Every VM is held for a moment between its proof and the unlock of its volume. That is not worth a Warning. */
function emitHeld({ status, verdicts }: Plan, vms: Snapshot['vms'], { clock, events, heldAtMs }: StepEventsContext): void {
  if (heldAtMs.size === 0) return
  const pending = new Set(verdicts.flatMap(({ isPending, pod, classified }) => (isPending ? [pod.uid, classified.vmi?.uid] : [])))
  for (const workload of status.workloads) {
    const { uid, state, reason } = workload
    const atMs = heldAtMs.get(uid)
    if (atMs === undefined || (state === 'held' && pending.has(uid) && clock.nowMs() - atMs < UNLOCK_TIMEOUT_MS)) continue
    heldAtMs.delete(uid)
    const note = `blocked, not started elsewhere: ${reason}`
    if (state === 'held')
      events.write({ subject: workloadSubject(workload, vms), type: 'Warning', reason: 'FenceBlocked', action: 'Block', note })
  }
}

/** The old instance is back and will be restarted again. Only its kubelet knows the copy that already runs. */
function emitDoubled(started: readonly VmRecord[], { pods, vms, vmis }: Snapshot, context: StepEventsContext): void {
  const { clock, onProgress, events, isNew } = context
  const there = new Set([...pods, ...vmis.values()].map(({ uid }) => uid))
  for (const workload of started) {
    const { uid, node, newNode } = workload
    if (!there.has(uid) || !isNew(`doubled ${uid}`)) continue
    const where = newNode === '' ? 'elsewhere' : `on ${newNode}`
    const reason = `the API server was rolled back: it shows the instance on ${node} again, while another instance may still run ${where}`
    onProgress({ kind: 'doubled', workload: fullName(workload), node: newNode, reason, atMs: clock.nowMs() })
    events.write({ subject: workloadSubject(workload, vms), type: 'Warning', reason: 'Doubled', action: 'Recover', note: reason })
  }
}

function emitVerdicts(verdicts: readonly PodVerdict[], { clock, onProgress, isNew }: StepEventsContext): void {
  const atMs = clock.nowMs()
  for (const { kind, pod, reason, readyInMs } of verdicts) {
    if (kind === 'skipped' && isNew(`skipped ${pod.uid}`, reason)) onProgress({ kind: 'skipped', workload: fullName(pod), reason, atMs })
    if (kind === 'stuck' && isNew(`stuck ${pod.uid}`, reason)) onProgress({ kind: 'blocked', workload: fullName(pod), reason, atMs })
    if (kind === 'waiting' && isNew(`waiting ${pod.uid}`, reason)) {
      const ready = readyInMs === undefined ? {} : { readyInMs }
      onProgress({ kind: 'waiting-for-proof', node: pod.nodeName, workload: fullName(pod), reason, ...ready, atMs })
    }
  }
}

function emitUnplaced(plan: Plan, { committed, clock, onProgress, events, isNew }: StepEventsContext): void {
  const atMs = clock.nowMs()
  for (const { workload, reason } of plan.unplaced)
    if (isNew(`unplaced ${workload}`, reason)) onProgress({ kind: 'vm-unplaced', vm: workload, reason, atMs })
  for (const { kind, namespace, name, pod, uid, reason } of plan.status.unplaced) {
    if (!isNew(`unplaced ${uid}`, reason)) continue
    if (kind === 'Pod') onProgress({ kind: 'pod-unplaced', pod: `${namespace}/${name}`, reason, atMs })
    const subject: EventSubject = { apiVersion: 'v1', kind: 'Pod', namespace, name: pod, uid }
    events.write({ subject, type: 'Warning', reason: 'FenceUnplaced', action: 'Place', note: `after fence ${committed.id}: ${reason}` })
  }
}

function emitFlapping({ flapping, nodes }: FenceStatus, { committed, clock, onProgress, events, isNew }: StepEventsContext): void {
  if (flapping === undefined || !isNew('flapping')) return
  onProgress({ kind: 'flapping', ...flapping, atMs: clock.nowMs() })
  const note = `fence ${committed.id}: ${flappingNote(flapping)}`
  for (const { name, uid } of nodes)
    events.write({ subject: nodeSubject(name, uid), type: 'Warning', reason: 'Flapping', action: 'Fence', note })
}

/** Writes one Event per need, on the Fence and on each of its nodes. */
function emitOperator({ operator, nodes }: FenceStatus, before: Fence, { clock, onProgress, events, isNew }: StepEventsContext): void {
  if (operator.next === '' || operator.next === before.status.operator.next || !isNew(`operator ${operator.next}`)) return
  onProgress({ kind: 'operator-needed', reason: operator.waitingFor, next: operator.next, atMs: clock.nowMs() })
  const fence = { apiVersion: 'roomfence.io/v1', kind: 'Fence', name: before.name, uid: before.uid }
  for (const subject of [fence, ...nodes.map(({ name }) => nodeSubject(name, name))])
    events.write({ subject, type: 'Warning', reason: OPERATOR_NEEDED, action: 'Wait', note: `${operator.waitingFor}. ${operator.next}` })
}

function emitAttachments({ volumeAttachments, nodes }: FenceStatus, { clock, onProgress, events, isNew }: StepEventsContext): void {
  const atMs = clock.nowMs()
  for (const attachment of volumeAttachments) {
    const { name, node } = attachment
    if (!attachment.isLate || !isNew(`attachment ${name}`)) continue
    const note = attachmentNote(attachment)
    onProgress({ kind: 'volume-attachment-stuck', volumeAttachment: name, node, reason: note, atMs })
    const uid = nodes.find((recorded) => recorded.name === node)?.uid ?? ''
    events.write({ subject: nodeSubject(node, uid), type: 'Warning', reason: 'VolumeAttachmentStuck', action: 'Detach', note })
  }
}

function emitDone(step: Step, outcome: StepOutcome, context: StepEventsContext): void {
  const { onProgress } = context
  const atMs = context.clock.nowMs()
  onProgress({ kind: 'step-done', step: step.kind, subject: subjectOf(step), outcome, atMs })
  if (outcome === 'dry-run') return
  if (step.kind === 'taint' && outcome === 'done') emitTaint(step, context)
  if (step.kind === 'release-lease' && outcome === 'done')
    onProgress({ kind: 'lease-released', lease: fullName(step.lease), holder: step.lease.holder, atMs })
  if (step.kind === 'delete-pod' && outcome !== 'replaced') {
    onProgress({ kind: 'pod-cleared', pod: fullName(step.pod), node: step.pod.nodeName, proof: step.proof, atMs })
    if (step.vm !== undefined && step.proof !== 'none') onProgress({ kind: 'vm-ordered', vm: step.vm, proof: step.proof, atMs })
  }
}

function emitTaint(step: Step & { readonly kind: 'taint' }, { committed, clock, onProgress, events }: StepEventsContext): void {
  const taint = step.taint.key === FENCED_TAINT_KEY ? 'fenced' : 'out-of-service'
  onProgress({ kind: 'node-tainted', node: step.node, taint, atMs: clock.nowMs() })
  events.write({
    subject: nodeSubject(step.node, step.node),
    type: 'Warning',
    reason: taint === 'fenced' ? 'Fenced' : 'OutOfService',
    action: 'Fence',
    note: `${step.taint.key}=${step.taint.value ?? ''} by fence ${committed.id}: ${taint === 'fenced' ? committed.reason : step.why}`,
  })
}

function subjectOf(step: Step): string {
  switch (step.kind) {
    case 'taint':
    case 'same-boot':
    case 'back-in-service':
    case 'exclude':
    case 'release-volumes':
      return step.node
    case 'release-lease':
      return fullName(step.lease)
    case 'tolerate':
    case 'fail-pod':
    case 'delete-pod':
      return fullName(step.pod)
    case 'vm':
      return `${fullName(step.workload)} ${step.action.kind}`
    default:
      return step satisfies never
  }
}
