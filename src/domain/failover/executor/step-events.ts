/** Reports the changes of a failover, each of them once: as progress for logs and metrics, and as Kubernetes Events. */
import { isTransient, type KubeError } from '../../../lib/kubernetes/errors.ts'
import { type EventNote, type EventSubject, nodeSubject } from '../../../lib/kubernetes/events.ts'
import { flappingNote } from '../../unfence/flapping.ts'
import type { CommittedFence, Fence, FenceStatus, VmRecord, WorkloadState } from '../fence/fence.ts'
import { FENCED_TAINT_KEY, fullName } from '../fence/names.ts'
import type { Proof } from '../fence/proofs.ts'
import { attachmentNote } from '../plan/attachments.ts'
import type { Plan } from '../plan/plan.ts'
import type { Snapshot } from '../plan/snapshot.ts'
import { isDelete, type Step } from '../plan/steps.ts'
import type { StepOutcome } from './execute-step.ts'

/** The kinds are the labels of a metric, and the fields those of a log line. */
export type FailoverEvent = Readonly<
  | { kind: 'fence-recorded'; fence: string; isResumed: boolean }
  | { kind: 'node-tainted'; node: string; taint: 'fenced' | 'out-of-service' }
  | { kind: 'step-done'; step: string; subject: string; outcome: StepOutcome }
  | { kind: 'step-failed'; step: string; subject: string; code: string; reason: string }
  | { kind: 'waiting-for-proof'; node: string; workload: string; reason: string; readyInMs: number | undefined }
  | { kind: 'pod-cleared'; pod: string; node: string; proof: Proof['kind'] | 'none' }
  | { kind: 'lease-released'; lease: string; holder: string }
  | { kind: 'vm-ordered'; vm: string; proof: Proof['kind'] }
  | { kind: 'vm-running'; vm: string; node: string }
  | { kind: 'vm-settled'; vm: string; state: WorkloadState; reason: string }
  | { kind: 'vm-unplaced'; vm: string; reason: string }
  | { kind: 'pod-unplaced'; pod: string; reason: string }
  | { kind: 'blocked' | 'skipped' | 'moved' | 'deferred'; workload: string; reason: string }
  /** After a rollback, the API server shows the old instance instead of the restarted one. `node` is empty if unknown. */
  | { kind: 'doubled'; workload: string; node: string; reason: string }
  | { kind: 'volume-attachment-stuck'; volumeAttachment: string; node: string; reason: string }
  /** `path` cannot be listed or watched. */
  | { kind: 'not-seen'; path: string; reason: string }
  | { kind: 'flapping'; fencesBefore: number; unfenceNotBefore: string }
  | { kind: 'operator-needed'; reason: string; next: string }
  | { kind: 'api-unavailable'; reason: string; retryInMs: number }
  | { kind: 'event-dropped' | 'refused'; reason: string }
  | { kind: 'finished' }
>

/** The reason of every Event that calls an operator. */
export const OPERATOR_NEEDED = 'OperatorNeeded'

/** The reasons of the Events, with their actions. Each is a Warning, except for `FenceRecovered`. */
const ACTIONS = {
  Fenced: 'Fence',
  OutOfService: 'Fence',
  Flapping: 'Fence',
  FenceBlocked: 'Block',
  FenceRecovered: 'Recover',
  FenceNotRecovered: 'Recover',
  Doubled: 'Recover',
  MovedByOthers: 'Move',
  FenceUnplaced: 'Place',
  VolumeAttachmentStuck: 'Detach',
  [OPERATOR_NEEDED]: 'Wait',
}
type EventReason = keyof typeof ACTIONS

type Entering = readonly [progress: (name: string, record: VmRecord) => FailoverEvent, event?: EventReason]

/** What is reported when a record enters a state. The Event of a held workload can come later. */
const ON_ENTERING: Readonly<Record<WorkloadState, Entering | undefined>> = {
  waiting: undefined,
  ordered: undefined,
  cleared: undefined,
  held: [(workload, { reason }) => ({ kind: 'blocked', workload, reason })],
  skipped: [(workload, { reason }) => ({ kind: 'skipped', workload, reason })],
  moved: [(workload, { reason }) => ({ kind: 'moved', workload, reason }), 'MovedByOthers'],
  running: [(vm, { newNode }) => ({ kind: 'vm-running', vm, node: newNode }), 'FenceRecovered'],
  stopped: [(vm, { state, reason }) => ({ kind: 'vm-settled', vm, state, reason })],
  failed: [(vm, { state, reason }) => ({ kind: 'vm-settled', vm, state, reason }), 'FenceNotRecovered'],
}

/** Every VM is held for a moment between its proof and the unlock of its volume. That is not worth a Warning. */
const UNLOCK_TIMEOUT_MS = 10_000

export class StepEvents {
  readonly #fence: CommittedFence
  readonly #progress: (event: FailoverEvent) => void
  readonly #record: (note: EventNote) => void
  readonly #reported = new Set<string>()
  /** The held workloads that have no Event yet, by uid, with the time at which they were held. */
  readonly #heldAtMs = new Map<string, number>()

  constructor(fence: CommittedFence, progress: (event: FailoverEvent) => void, record: (note: EventNote) => void) {
    this.#fence = fence
    this.#progress = progress
    this.#record = record
  }

  /** @param before the Fence as it was read or written last */
  onPlanned(plan: Plan, before: Fence, vms: Snapshot['vms'], nowMs: number): void {
    this.#reportWorkloads(plan, before.status, vms, nowMs)
    this.#reportOperator(plan.status, before)
    this.#reportPods(plan)
    this.#reportNodes(plan.status)
  }

  /** The old instances of these restarted workloads are back, and will be restarted again. Only its kubelet knows the copy that runs. */
  onRolledBack(restarted: readonly VmRecord[], { pods, vms, vmis }: Snapshot): void {
    if (restarted.length === 0) return
    const present = new Set([...pods, ...vmis.values()].map(({ uid }) => uid))
    for (const record of restarted) {
      const { uid, node, newNode } = record
      if (!present.has(uid) || !this.#isNew('doubled', uid)) continue
      const where = newNode === '' ? 'elsewhere' : `on ${newNode}`
      const reason = `the API server was rolled back: it shows the instance on ${node} again, while another instance may still run ${where}`
      this.#progress({ kind: 'doubled', workload: fullName(record), node: newNode, reason })
      this.#write(workloadSubject(record, vms), 'Doubled', reason)
    }
  }

  onStepDone(step: Step, outcome: StepOutcome): void {
    this.#progress({ kind: 'step-done', step: step.kind, subject: subjectOf(step), outcome })
    if (step.kind === 'taint' && outcome === 'done') {
      const { node, taint, why } = step
      const isFenced = taint.key === FENCED_TAINT_KEY
      this.#progress({ kind: 'node-tainted', node, taint: isFenced ? 'fenced' : 'out-of-service' })
      const note = `${taint.key}=${taint.value ?? ''} by fence ${this.#fence.id}: ${isFenced ? this.#fence.reason : why}`
      this.#write(nodeSubject(node), isFenced ? 'Fenced' : 'OutOfService', note)
    }
    if (step.kind === 'release-lease' && outcome === 'done')
      this.#progress({ kind: 'lease-released', lease: fullName(step.lease), holder: step.lease.holder })
    if (step.kind === 'delete-pod' && (outcome === 'done' || outcome === 'gone')) {
      this.#progress({ kind: 'pod-cleared', pod: fullName(step.pod), node: step.pod.nodeName, proof: step.proof })
      if (step.vm !== undefined && step.proof !== 'none') this.#progress({ kind: 'vm-ordered', vm: step.vm, proof: step.proof })
    }
  }

  onStepFailed(step: Step, error: KubeError, reason: string): void {
    if (!this.#isNew('failed', step.key, error.code)) return
    this.#progress({ kind: 'step-failed', step: step.kind, subject: subjectOf(step), code: error.code, reason })
    if (isDelete(step) && !isTransient(error)) this.#write(podSubject(step.pod), 'FenceBlocked', `it cannot be deleted: ${reason}`)
  }

  /** A change is identified by codes and uids, never by its wording. */
  #isNew(...identity: readonly (string | boolean | undefined)[]): boolean {
    const key = identity.join(' ')
    return !this.#reported.has(key) && Boolean(this.#reported.add(key))
  }

  #write(subject: EventSubject, reason: EventReason, note: string): void {
    this.#record({ subject, type: reason === 'FenceRecovered' ? 'Normal' : 'Warning', reason, action: ACTIONS[reason], note })
  }

  #reportWorkloads({ status, verdicts }: Plan, before: FenceStatus, vms: Snapshot['vms'], nowMs: number): void {
    const statesBefore = new Map(before.workloads.map(({ uid, state }) => [uid, state]))
    const unlocking = new Set(verdicts.flatMap(({ isPending, pod, classified }) => (isPending ? [pod.uid, classified.vmi?.uid] : [])))
    for (const record of status.workloads) {
      const { uid, state, reason, node, newNode, replacedBy } = record
      const [progress, event] = (statesBefore.get(uid) !== state && ON_ENTERING[state]) || []
      if (progress && state === 'held') this.#heldAtMs.set(uid, nowMs)
      if (progress && this.#isNew('entered', state, uid)) {
        this.#progress(progress(fullName(record), record))
        const recovery = `${replacedBy ? `${replacedBy} runs in its place` : 'runs'} on ${newNode} after fence ${this.#fence.id} of node ${node}`
        if (event) this.#write(workloadSubject(record, vms), event, state === 'running' ? recovery : reason)
      }
      const heldForMs = nowMs - (this.#heldAtMs.get(uid) ?? Infinity)
      if (state === 'held' && heldForMs >= (unlocking.has(uid) ? UNLOCK_TIMEOUT_MS : 0) && this.#isNew('blocked', uid))
        this.#write(workloadSubject(record, vms), 'FenceBlocked', `blocked, not started elsewhere: ${reason}`)
    }
  }

  /** Writes one Event per need, on the Fence and on each of its nodes. */
  #reportOperator({ operator: { key, waitingFor, next }, nodes }: FenceStatus, before: Fence): void {
    if (!key || key === before.status.operator.key || !this.#isNew('operator', key)) return
    this.#progress({ kind: 'operator-needed', reason: waitingFor, next })
    const fence = { apiVersion: 'roomfence.io/v1', kind: 'Fence', name: before.name, uid: before.uid }
    for (const subject of [fence, ...nodes.map(({ name }) => nodeSubject(name))])
      this.#write(subject, OPERATOR_NEEDED, `${waitingFor}. ${next}`)
  }

  #reportPods({ verdicts, unplaced, status }: Plan): void {
    for (const { kind, pod, reason, readyInMs, isDeferred } of verdicts) {
      const workload = fullName(pod)
      if ((kind === 'skipped' || kind === 'stuck') && this.#isNew(kind, pod.uid))
        this.#progress({ kind: kind === 'stuck' ? 'blocked' : kind, workload, reason })
      if (isDeferred && this.#isNew('deferred', pod.uid)) this.#progress({ kind: 'deferred', workload, reason })
      // A wait is reported again when it gets a known end, or needs an operator.
      if (kind === 'waiting' && this.#isNew(kind, pod.uid, readyInMs === undefined, status.operator.key))
        this.#progress({ kind: 'waiting-for-proof', node: pod.nodeName, workload, reason, readyInMs })
    }
    for (const { workload, code, reason } of unplaced)
      if (this.#isNew('unplaced', workload, code)) this.#progress({ kind: 'vm-unplaced', vm: workload, reason })
    for (const { kind, namespace, name, pod, uid, reason } of status.unplaced) {
      if (!this.#isNew('unplaced', uid)) continue
      if (kind === 'Pod') this.#progress({ kind: 'pod-unplaced', pod: `${namespace}/${name}`, reason })
      this.#write(podSubject({ namespace, name: pod, uid }), 'FenceUnplaced', `after fence ${this.#fence.id}: ${reason}`)
    }
  }

  #reportNodes({ flapping, volumeAttachments, nodes }: FenceStatus): void {
    if (flapping && this.#isNew('flapping')) {
      this.#progress({ kind: 'flapping', ...flapping })
      for (const { name, uid } of nodes)
        this.#write(nodeSubject(name, uid), 'Flapping', `fence ${this.#fence.id}: ${flappingNote(flapping)}`)
    }
    for (const attachment of volumeAttachments) {
      const { name, node, isLate } = attachment
      if (!isLate || !this.#isNew('attachment', name)) continue
      const reason = attachmentNote(attachment)
      this.#progress({ kind: 'volume-attachment-stuck', volumeAttachment: name, node, reason })
      this.#write(nodeSubject(node, nodes.find((one) => one.name === node)?.uid), 'VolumeAttachmentStuck', reason)
    }
  }
}

function podSubject({ namespace, name, uid }: Pick<VmRecord, 'namespace' | 'name' | 'uid'>): EventSubject {
  return { apiVersion: 'v1', kind: 'Pod', namespace, name, uid }
}

function workloadSubject(record: VmRecord, vms: Snapshot['vms']): EventSubject {
  const { kind, namespace, name } = record
  const uid = kind === 'VirtualMachine' ? (vms.get(fullName(record))?.uid ?? '') : record.uid
  return kind === 'Pod' ? podSubject(record) : { apiVersion: 'kubevirt.io/v1', kind, namespace, name, uid }
}

function subjectOf(step: Step): string {
  if (step.kind === 'vm') return `${fullName(step.workload)} ${step.action.kind}`
  return 'node' in step ? step.node : fullName('pod' in step ? step.pod : step.lease)
}
