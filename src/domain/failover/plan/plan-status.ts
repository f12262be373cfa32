/** The status that a plan writes into the Fence. Pure. */
import { type FenceStatus, type RecordedAttachment, type RecordedNode, type RecordedUnplaced, runsElsewhere } from '../fence/fence.ts'
import { compareText, fullName } from '../fence/names.ts'
import { evictingTaints, fencedTaint, hasTaint, isOutOfService, taintText, toleratesTaint } from '../fence/taints.ts'
import { attachmentNote } from './attachments.ts'
import { operatorNeed, refusalsOf, type Standstill, storedNeed } from './operator-need.ts'
import type { AgeMs, PlanInput } from './plan-input.ts'
import type { PodVerdict } from './pod-verdict.ts'

export function nodeRecords({ committed, snapshot, proofs }: PlanInput, waitingFor: ReadonlyMap<string, string>): readonly RecordedNode[] {
  const before = new Map(snapshot.recorded.nodes.map((node) => [node.name, node]))
  return [...committed.nodes].sort(compareText).map((name) => {
    const node = snapshot.nodes.get(name)
    const known = before.get(name)
    const answer = proofs.node(name)
    return {
      name,
      uid: known?.uid || node?.uid || '',
      bootId: known?.bootId || node?.bootId || '',
      fenced: node !== undefined && hasTaint(node.taints, fencedTaint(committed.epoch)),
      outOfService: node !== undefined && isOutOfService(node.taints),
      proof: answer.isProved ? answer.proof.kind : (known?.proof ?? ''),
      waitingFor: node === undefined ? 'its Node object does not exist' : (waitingFor.get(name) ?? ''),
    }
  })
}

/** Objects that wait for foreign finalizers or for a detach. They are reported, never forced. */
const stuckThings = (verdicts: readonly PodVerdict[], attachments: readonly RecordedAttachment[]): readonly string[] => [
  ...verdicts.flatMap((verdict) => (verdict.kind === 'stuck' ? [`pod ${fullName(verdict.pod)}: ${verdict.reason}`] : [])),
  ...attachments.filter(({ isLate }) => isLate).map(attachmentNote),
]

/** A foreign taint is evicting a pod that must stay, and roomfence cannot stop that any more. */
const endangered = ({ committed, snapshot }: PlanInput, verdicts: readonly PodVerdict[]): readonly string[] =>
  committed.nodes.flatMap((name) =>
    evictingTaints(snapshot.nodes.get(name)?.taints ?? []).flatMap((taint) => {
      const evicted = verdicts.filter(
        ({ pod, kind, classified }) =>
          pod.nodeName === name &&
          (kind === 'blocked' || classified.isToStay) &&
          !toleratesTaint(
            pod.tolerations.filter(({ tolerationSeconds }) => tolerationSeconds === undefined),
            taint,
          ),
      )
      const [first] = evicted
      return first
        ? [`the taint ${taintText(taint)} from another controller on ${name} evicts a pod that must stay: ${fullName(first.pod)}`]
        : []
    }),
  )

interface StatusParts extends Omit<Standstill, 'stuck'>, Pick<FenceStatus, 'nodes' | 'leases' | 'volumeAttachments' | 'unplaced'> {
  /** Attachments or scheduling decisions are pending. */
  readonly isOpen: boolean
}

export function nextStatus(input: PlanInput, parts: StatusParts, ageMs: AgeMs): FenceStatus {
  const { snapshot, committed, isoTime, frozenVolumes } = input
  const { recorded } = snapshot
  const { verdicts, stages, overtaken } = parts
  const refusals = refusalsOf(input, stages)
  const undeleted = new Map(refusals.deletes.map((step) => [('vm' in step && step.vm) || fullName(step.pod), step.reason]))
  const workloads = parts.workloads.map((workload) => {
    const refusal = undeleted.get(fullName(workload))
    return refusal === undefined ? workload : { ...workload, reason: `its old pod cannot be deleted: ${refusal}` }
  })
  const held = workloads.filter((workload) => workload.state === 'held').length + refusals.deletes.length
  const waiting = verdicts.filter((verdict) => verdict.kind === 'waiting' || verdict.kind === 'blocked').length
  const stalled = [...endangered(input, verdicts), ...stuckThings(verdicts, parts.volumeAttachments)]
  const need = operatorNeed(input, { ...parts, stuck: stalled }, refusals, ageMs)
  const stuck = [
    ...frozenVolumes(committed.nodes).map(({ reason }) => reason),
    ...stalled,
    ...refusals.taints.map(({ node, taint, reason }) => `node ${node} cannot be tainted with ${taint}: ${reason}`),
    ...refusals.deletes.map(({ pod, reason }) => `pod ${fullName(pod)} cannot be deleted: ${reason}`),
    ...(need?.code === 'StepFailing' ? [need.reason] : []),
  ]
  const isActing = stages.length > 0 || workloads.some((workload) => workload.state === 'ordered') || parts.isOpen
  const progress = isActing ? 'Acting' : waiting > 0 || stuck.length > 0 || overtaken.size > 0 ? 'Waiting' : 'Finished'
  const phase = committed.isDryRun ? 'Recorded' : need ? 'NeedsOperator' : progress
  const refused = Object.entries(refusals).flatMap(([what, { length }]) => (length > 0 ? [`; ${length} ${what} refused`] : []))
  const vms = workloads.filter((workload) => workload.kind !== 'Pod')
  const running = vms.filter(runsElsewhere).length
  return {
    ...recorded,
    phase,
    operator: storedNeed(need),
    carriedOutBy: committed.carriedOutBy,
    message: `${committed.isDryRun ? 'dry run, nothing is done: ' : ''}${running} of ${vms.length} VMs run elsewhere; ${waiting} pods wait or are blocked; ${stuck.length} stuck; ${parts.unplaced.length} unplaced${refused.join('')}`,
    nodes: parts.nodes,
    workloads,
    leases: parts.leases,
    stuck,
    volumeAttachments: parts.volumeAttachments,
    unplaced: parts.unplaced.slice(0, UNPLACED_SHOWN),
    counts: {
      pods: verdicts.length,
      vms: vms.length,
      running,
      held,
      unplaced: parts.unplaced.length,
      volumeAttachments: parts.volumeAttachments.length,
    },
    startedAt: recorded.startedAt === '' ? isoTime : recorded.startedAt,
    finishedAt: phase === 'Finished' ? recorded.finishedAt || isoTime : '',
  }
}

// Pods that cannot be scheduled after a fence, with the scheduler's message. Pure.

/** Further pods are only counted, to keep the Fence readable. */
export const UNPLACED_SHOWN = 200

export interface Unplaced {
  readonly all: readonly RecordedUnplaced[]
  /** At least one pod has not been considered by the scheduler, or has not waited long. */
  readonly isBeforeDeadline: boolean
}

/** Unscheduled pods created since the fence. A launcher is reported as its VM. DaemonSet pods and gated pods are ignored. */
export function unplacedWorkloads({ snapshot, config }: PlanInput, ageMs: AgeMs): Unplaced {
  const all: RecordedUnplaced[] = []
  let isBeforeDeadline = false
  for (const pod of snapshot.unbound) {
    if (pod.isTerminating || pod.isGated || pod.owner?.kind === 'DaemonSet') continue
    if (ageMs(`unbound ${pod.uid}`) < config.vmDeadlineMs) isBeforeDeadline = true
    if (pod.unschedulable === undefined) continue
    const vmi = pod.owner?.kind === 'VirtualMachineInstance' ? pod.owner.name : undefined
    all.push({
      kind: vmi === undefined ? 'Pod' : snapshot.vms.has(`${pod.namespace}/${vmi}`) ? 'VirtualMachine' : 'VirtualMachineInstance',
      namespace: pod.namespace,
      name: vmi ?? pod.name,
      pod: pod.name,
      uid: pod.uid,
      owner: pod.owner === undefined ? '' : `${pod.owner.kind} ${pod.owner.name}`,
      reason: pod.unschedulable,
    })
  }
  all.sort((a, b) => compareText(fullName(a), fullName(b)))
  return { all, isBeforeDeadline }
}
