/**
 * Plans the next steps of a failover (docs/protocol/execution.md). The plan depends only on the cluster and the Fence, so it
 * is idempotent and any agent can continue it. Pure.
 */
import type { VirtualMachineInstanceView } from '../../../lib/kubernetes/kubevirt.ts'
import type { FateCode, FenceStatus, VmRecord } from '../fence/fence.ts'
import { compareText, fullName } from '../fence/names.ts'
import { isUnfencedSince, unfencedSinceReason } from '../fence/taints.ts'
import { deferUntilAttachable, followAttachments, unreleasedNodes } from './attachments.ts'
import { type ClassifiedPod, classifyPods } from './classify.ts'
import type { FailoverConfig } from './config.ts'
import { deferForHeadStart } from './head-start.ts'
import { leftToKubelet } from './held-mounts.ts'
import { leaseReleases, mergeLeases } from './leases.ts'
import { withLocalVolumes } from './local-volumes.ts'
import { mayRunTwice, runsTwice } from './run-twice.ts'
import { firstProofsInMs, outOfServiceNodes } from './out-of-service.ts'
import type { AgeMs, PlanInput } from './plan-input.ts'
import { nextStatus, nodeRecords, unplacedWorkloads } from './plan-status.ts'
import { byPriority, decidePod, type PodVerdict } from './pod-verdict.ts'
import { recordWorkloads } from './record.ts'
import type { Snapshot } from './snapshot.ts'
import { stagesOf } from './stages.ts'
import type { Stage, Step } from './steps.ts'
import { advanceVm, isFinal } from './vm.ts'

export interface Plan {
  /** In order. A stage marked as a barrier is wholly done before the next begins. */
  readonly stages: readonly Stage[]
  /** To be written before anything of this plan is done. */
  readonly status: FenceStatus
  /** Subjects whose waiting time counts. */
  readonly subjects: ReadonlySet<string>
  /** The time until the next timed proof. */
  readonly requeueAfterMs: number | undefined
  readonly verdicts: readonly PodVerdict[]
  /** The VMs that cannot be started now. */
  readonly unplaced: readonly { readonly workload: string; readonly code: FateCode; readonly reason: string }[]
}

/** The longest wait, once all is done, for replacements that no node takes. */
const MAX_SETTLE_MS = 2_000
const ATTACH_POLL_MS = 500

export function planFailover(given: PlanInput): Plan {
  const input = withLocalVolumes(withoutUnfenced(given))
  const { snapshot, config } = input
  const overtaken = overtakenNodes(input)
  const pods = classifyPods(snapshot, config)
  const { subjects, ageMs } = new Ages(input)
  const verdicts = deferForHeadStart(input, deferUntilAttachable(input, judgePods(pods, input, overtaken), ageMs), ageMs)
  const isDeferring = verdicts.some(({ isDeferred }) => isDeferred)
  const outOfService = outOfServiceNodes(input, verdicts, overtaken, ageMs)
  // Both taints precede every delete, and deletes have one order across all nodes, so all of them wait.
  const due = outOfService.dueInMs === undefined ? verdicts : []
  const cleared = due.filter(({ isDeferred }) => !isDeferred)
  const waves = vmWaves(due, snapshot, config, ageMs)
  const deletedNow = new Set(waves.flat().map((verdict) => verdict.pod.uid))
  const followed = followVms(input, recordWorkloads(input, pods, verdicts, deletedNow), ageMs)
  const leases = mergeLeases(input)
  const fencedLeases = leases.filter(({ node }) => !overtaken.has(node) && input.committed.nodes.some((one) => one === node))
  const releases = leaseReleases(input, fencedLeases, ageMs)
  const { eligible, releasing } = outOfService
  const proofsInMs = firstProofsInMs(input, verdicts, ageMs)
  const isAwaitingProofs = proofsInMs !== undefined && !input.committed.isDryRun
  const findings = { overtaken, verdicts, isAwaitingProofs, eligible, releasing, cleared, waves }
  const stages = stagesOf(input, { ...findings, leaseSteps: releases.steps, vmSteps: followed.steps })
  const attachments = followAttachments(input, verdicts, ageMs)
  const unplaced = unplacedWorkloads(input, ageMs)
  const unreleased = unreleasedNodes(input, releasing, verdicts, attachments)
  const parts = {
    stages,
    verdicts,
    workloads: followed.workloads,
    nodes: nodeRecords(input, outOfService.waitingFor),
    leases,
    volumeAttachments: attachments.left,
    unplaced: unplaced.all,
    isOpen: attachments.isBeforeDeadline || unplaced.isBeforeDeadline || unreleased.length > 0 || isDeferring,
    unreleased,
    overtaken,
  }
  const reached = nextStatus(input, parts, ageMs)
  const settlesInMs = settlingMs(reached, input, ageMs)
  const readyInMs = verdicts.flatMap((verdict) => (verdict.kind === 'waiting' ? [verdict.readyInMs] : []))
  return {
    stages,
    status: settlesInMs === undefined ? reached : { ...reached, phase: 'Acting', finishedAt: '' },
    subjects,
    requeueAfterMs: soonest([
      ...readyInMs,
      settlesInMs,
      outOfService.dueInMs,
      proofsInMs,
      releases.dueInMs,
      isDeferring ? ATTACH_POLL_MS : undefined,
    ]),
    verdicts,
    unplaced: followed.unplaced,
  }
}

/** Notes each subject whose age a plan reads, so that the failover keeps its clock running. */
class Ages {
  readonly subjects = new Set<string>()
  readonly #input: PlanInput

  constructor(input: PlanInput) {
    this.#input = input
  }

  readonly ageMs: AgeMs = (subject) => {
    const { nowMs, sinceMs } = this.#input
    this.subjects.add(subject)
    return nowMs - (sinceMs.get(subject) ?? nowMs)
  }
}

/** A controller needs a moment to replace what was cleared, and the scheduler one more to say that it has no node for it. */
function settlingMs({ phase }: FenceStatus, { snapshot, committed, config }: PlanInput, ageMs: AgeMs): number | undefined {
  const isEnding = phase === 'Finished' && snapshot.recorded.phase !== 'Finished'
  if (!isEnding || committed.isDryRun) return undefined
  const leftMs = Math.min(MAX_SETTLE_MS, config.lookEveryMs) - ageMs('settled')
  return leftMs > 0 ? leftMs : undefined
}

function soonest(waitsMs: readonly (number | undefined)[]): number | undefined {
  const known = waitsMs.flatMap((waitMs) => waitMs ?? [])
  return known.length === 0 ? undefined : Math.max(0, Math.min(...known))
}

/** Removes un-fenced nodes from the fence. */
function withoutUnfenced(input: PlanInput): PlanInput {
  const left = new Set(input.snapshot.recorded.unfenced.map((entry) => entry.node))
  if (left.size === 0) return input
  return {
    ...input,
    committed: { ...input.committed, nodes: input.committed.nodes.filter((node) => !left.has(node)) },
    snapshot: {
      ...input.snapshot,
      pods: input.snapshot.pods.filter((pod) => !left.has(pod.nodeName)),
      volumeAttachments: input.snapshot.volumeAttachments.filter((attachment) => !left.has(attachment.nodeName)),
    },
  }
}

// Decisions across pods: the pods of a VM are deleted together, and un-fenced nodes are left alone. Pure.

/** Nodes with a later un-fence that the Fence does not show yet. Their pods still count, because a VM waits for all of its pods. */
const overtakenNodes = ({ committed, snapshot, isUnfenced }: PlanInput): ReadonlyMap<string, string> =>
  new Map(
    committed.nodes.flatMap((name) => {
      const annotations = snapshot.nodes.get(name)?.annotations ?? {}
      if (isUnfencedSince(annotations, committed)) return [[name, unfencedSinceReason(name, annotations)]]
      return isUnfenced?.(name) === true ? [[name, 'it is no longer fenced, and is left alone']] : []
    }),
  )

/** Nodes of which perhaps only the agent has crashed: they are Ready, and no watchdog will reset them. Even their pods without storage wait. */
const readyWithoutProof = ({ committed, snapshot, proofs }: PlanInput): ReadonlyMap<string, string> =>
  new Map(
    committed.nodes.flatMap((name) => {
      const answer = snapshot.nodes.get(name)?.isReady === true ? proofs.node(name) : undefined
      return answer?.isProved === false && answer.readyInMs === undefined ? [[name, `its node is still Ready: ${answer.reason}`]] : []
    }),
  )

/** A VM waits for all of its pods on fenced nodes: its launcher is not cleared while its migration target, or a second launcher, is not proved. */
function judgePods(pods: readonly ClassifiedPod[], input: PlanInput, overtaken: ReadonlyMap<string, string>): readonly PodVerdict[] {
  const alive = readyWithoutProof(input)
  const verdicts = pods.map((classified): PodVerdict => {
    const verdict = leftToKubelet(decidePod(classified, input), input)
    const reason =
      overtaken.get(classified.pod.nodeName) ?? (classified.proofNeeded.kind === 'none' ? alive.get(classified.pod.nodeName) : undefined)
    if (reason === undefined || verdict.kind === 'skipped') return verdict
    return { pod: classified.pod, classified, kind: 'waiting', reason, isProved: false, proof: 'none' }
  })
  const slowest = new Map<string, PodVerdict>()
  for (const verdict of verdicts) {
    const { vmi, podClass, isFinished } = verdict.classified
    if (vmi !== undefined && podClass !== 'hotplug' && !isFinished && verdict.kind !== 'ready') slowest.set(vmi.uid, verdict)
  }
  return verdicts.map((verdict) => {
    const other = slowest.get(verdict.classified.vmi?.uid ?? '')
    if (other === undefined || verdict.kind !== 'ready') return verdict
    const reason = `${fullName(other.pod)} of the same VM: ${other.reason}`
    // A pod that only waits for finalizers does not delay the others.
    if (other.kind === 'stuck') return verdict
    return {
      ...verdict,
      kind: other.kind === 'skipped' ? 'blocked' : other.kind,
      reason,
      ...(other.readyInMs === undefined ? {} : { readyInMs: other.readyInMs }),
    }
  })
}

// The order and batch size in which VM pods are deleted (docs/operations.md, "Order and exceptions"). Pure.

const isOfVm = ({ classified: { podClass } }: PodVerdict): boolean => podClass === 'launcher' || podClass === 'migration-target'
const vmOf = ({ classified, pod }: PodVerdict): string => classified.vmi?.uid ?? pod.uid

/**
 * Groups VMs by priority into waves of `waveSize`. With the readiness gate, a wave also ends where the priority changes, and it starts only
 * when the previous one is ready.
 */
function vmWaves(
  verdicts: readonly PodVerdict[],
  { recorded: { workloads: recorded }, vmis }: Pick<Snapshot, 'recorded' | 'vmis'>,
  config: FailoverConfig,
  ageMs: AgeMs,
): readonly (readonly PodVerdict[])[] {
  const ready = verdicts.filter((verdict) => verdict.kind === 'ready' && !verdict.isDeferred && isOfVm(verdict)).sort(byPriority)
  const tiers = Map.groupBy(Map.groupBy(ready, vmOf).values(), ([pod]) => (config.waveReadinessGate ? pod?.classified.priority : 0))
  const waves: PodVerdict[][] = []
  for (const vms of tiers.values())
    for (let from = 0; from < vms.length; from += config.waveSize) waves.push(vms.slice(from, from + config.waveSize).flat())
  if (!config.waveReadinessGate) return waves
  const present = new Set(verdicts.map((verdict) => verdict.classified.vmi?.uid))
  const ending = new Set(
    verdicts.flatMap(({ isLeftToKubelet, pod, classified }) => (isLeftToKubelet && pod.isTerminating ? [classified.vmi?.uid] : [])),
  )
  const isUnready = ({ state, namespace, name, replacedBy }: VmRecord): boolean =>
    state !== 'running' || vmis.get(fullName({ namespace, name: replacedBy ?? name }))?.isUnready === true
  // A clock runs only while it is read, so all of them are read, including those of VMs that are ready now.
  const awaited = recorded
    .filter(({ kind, state, uid }) => kind !== 'Pod' && (ending.has(uid) || (['ordered', 'running'].includes(state) && !present.has(uid))))
    .filter(({ uid }) => ageMs(`wave ${uid}`) < config.waveReadyMs)
  // Proofs arrive volume by volume. A VM whose proof comes a moment later must still start before those of lower priority.
  const overtaken = verdicts
    .filter((verdict) => isOfVm(verdict) && (verdict.kind === 'waiting' || verdict.kind === 'blocked' || verdict.isDeferred))
    .filter(({ classified }) => classified.priority > (ready[0]?.classified.priority ?? Infinity))
    .filter((verdict) => ageMs(`overtaken ${vmOf(verdict)}`) < config.waveReadyMs)
  const isStarting = awaited.some(isUnready) || overtaken.length > 0
  // A wave that was begun is finished whatever its first VMs do: its pods are recorded as ordered before any is deleted.
  const begun = new Set(recorded.flatMap((workload) => (workload.state === 'ordered' ? [workload.uid] : [])))
  const rest = waves.flat().filter((verdict) => begun.has(verdict.classified.vmi?.uid ?? ''))
  if (rest.length > 0) return [rest]
  return isStarting ? [] : waves.slice(0, 1)
}

/** Advances the records of the VMs whose pods are gone. */
function followVms(input: PlanInput, workloads: readonly VmRecord[], ageMs: AgeMs) {
  const { snapshot, committed, config } = input
  const podOwners = new Set(snapshot.pods.map((pod) => pod.owner?.uid))
  const replacements = replacementsBySet(snapshot, workloads)
  const ended = workloads.filter((workload) => workload.kind !== 'Pod' && hasEnded(workload, snapshot)).length
  const started = workloads.filter(({ kind, state }) => kind !== 'Pod' && state === 'running').length
  const steps: Step[] = []
  const unplaced: Plan['unplaced'][number][] = []
  const next = workloads.map((workload): VmRecord => {
    if (workload.kind === 'Pod' || workload.state !== 'ordered' || podOwners.has(workload.uid)) return workload
    const name = fullName(workload)
    const vmi = snapshot.vmis.get(name)
    const replacement = workload.set === undefined || vmi?.uid === workload.uid ? undefined : replacements.get(workload.set)?.shift()
    const seen = { vm: snapshot.vms.get(name), vmi: replacement ?? vmi, fencedNodes: committed.nodes }
    const restart = {
      config,
      clearedForMs: ageMs(`cleared ${workload.uid}`),
      controllerIdleMs: ageMs(`ended instances ${ended}`),
      lastStartMs: started === 0 ? Infinity : ageMs(`started VMs ${started}`),
    }
    const { record, fate } = advanceVm(workload, seen, restart)
    const { code, message, action } = fate
    if (code === 'Unschedulable' || code === 'KubeVirtError') unplaced.push({ workload: name, code, reason: message })
    if (record.state === 'running' && mayRunTwice(input, workload)) return runsTwice(workload, record.newNode)
    // If someone else deleted the pod, do not speed up the restart.
    if (!action || (workload.proof === '' && action.kind === 'touch-vmi')) return record
    // If its node has left this fence, the un-fence starts it.
    const hasLeft = !committed.nodes.some((node) => node === workload.node)
    const isAwaited = action.kind === 'start' && vmi?.phase === 'Failed' && restart.clearedForMs <= config.vmDeadlineMs
    if (workload.proof === '' && hasLeft && isAwaited) return record
    const unproved = `something else deleted its pod before there was a proof, so nothing more is done for it: ${message}`
    if (workload.proof === '') return { ...record, state: 'failed', reason: unproved }
    steps.push({ kind: 'vm', key: `${action.kind} ${workload.uid}`, workload, action, why: message })
    return record
  })
  return { workloads: next, steps, unplaced }
}

function hasEnded(workload: VmRecord, { vmis }: Snapshot): boolean {
  const vmi = vmis.get(fullName(workload))
  return vmi?.uid !== workload.uid || isFinal(vmi.phase)
}

/** Per replica set, the new instances that are not yet matched to a lost one, running ones first. */
function replacementsBySet({ vmis, since }: Snapshot, workloads: readonly VmRecord[]): ReadonlyMap<string, VirtualMachineInstanceView[]> {
  const sets = new Set(workloads.flatMap(({ set }) => (set === undefined ? [] : [set])))
  if (sets.size === 0) return new Map()
  const lost = new Set(workloads.map(({ uid }) => uid))
  const taken = new Set(workloads.flatMap(({ namespace, replacedBy }) => (replacedBy === undefined ? [] : [`${namespace}/${replacedBy}`])))
  const isFree = (vmi: VirtualMachineInstanceView): boolean =>
    sets.has(vmi.owner?.uid ?? '') && vmi.createdAt >= since && !lost.has(vmi.uid) && !taken.has(fullName(vmi)) && !isFinal(vmi.phase)
  const rank = (vmi: VirtualMachineInstanceView): string => `${vmi.phase === 'Running' ? '0' : '1'} ${vmi.name}`
  const free = [...vmis.values()].filter(isFree).sort((a, b) => compareText(rank(a), rank(b)))
  return Map.groupBy(free, (vmi) => vmi.owner?.uid ?? '')
}
