/** Records each workload before its pod is deleted, because the cluster then forgets that it ran. Pure. */
import type { VirtualMachineInstanceView, VirtualMachineView } from '../../../lib/kubernetes/kubevirt.ts'
import type { PodView } from '../../../lib/kubernetes/pod.ts'
import { isSettled, type VmRecord, type WorkloadState } from '../fence/fence.ts'
import { fullName } from '../fence/names.ts'
import { remediationTaints } from '../fence/medik8s-marks.ts'
import { evictingTaints, taintText } from '../fence/taints.ts'
import type { ClassifiedPod } from './classify.ts'
import type { PlanInput } from './plan-input.ts'
import type { PodVerdict } from './pod-verdict.ts'
import type { Snapshot } from './snapshot.ts'
import { isFinal, NODE_SHUTDOWN_PHASE, STOPPING_PHASE } from './vm.ts'

type RecordInput = Pick<PlanInput, 'snapshot' | 'committed' | 'isoTime'>

/**
 * Updates the recorded workloads and adds new ones. Facts from before the fence (uid, runStrategy, phase, node) are never overwritten.
 * `clearedNow` has the uids of the VM pods that this plan deletes.
 */
export function recordWorkloads(
  input: RecordInput,
  pods: readonly ClassifiedPod[],
  verdicts: readonly PodVerdict[],
  clearedNow: ReadonlySet<string>,
): readonly VmRecord[] {
  const { snapshot, isoTime } = input
  const known = new Map(snapshot.recorded.workloads.map((workload) => [workload.uid, workload]))
  const firstSeen = [...pods.filter(isWorthRecording).map((pod) => firstRecord(pod, isoTime)), ...podlessVmis(input, pods)]
  for (const workload of firstSeen) if (!known.has(workload.uid)) known.set(workload.uid, workload)
  const ofKnown = verdicts.filter(({ classified }) => known.has(workloadUid(classified)))
  const verdictsByUid = Map.groupBy(ofKnown, ({ classified }) => workloadUid(classified))
  const waitOf = waitsInSets(verdicts)
  return [...known.values()].map((workload) => {
    const ofIt = verdictsByUid.get(workload.uid) ?? []
    const found = ofIt.length === 0 ? withoutPods(workload, snapshot) : bringUpToDate(workload, ofIt, clearedNow)
    const reason = found.kind === 'Pod' && found.state === 'cleared' ? (waitOf(found) ?? '') : found.reason
    const next = reason === found.reason ? found : { ...found, reason }
    return next.state === workload.state && next.proof === workload.proof ? next : { ...next, at: isoTime }
  })
}

const workloadUid = ({ vmi, pod, podClass }: ClassifiedPod): string => (vmi !== undefined && podClass === 'launcher' ? vmi.uid : pod.uid)

const isWorthRecording = ({ podClass, proofNeeded, isToStay, skipped, vmi }: ClassifiedPod): boolean =>
  (podClass === 'launcher' && vmi !== undefined) ||
  isToStay ||
  (skipped === undefined && proofNeeded.kind !== 'none' && podClass !== 'hotplug')

type Facts = Pick<VmRecord, 'kind' | 'namespace' | 'name' | 'uid' | 'node' | 'at'> & Partial<VmRecord>

/** Every record begins here. A field that is missing from this list does not compile. */
export const newRecord = (facts: Facts): Required<VmRecord> => ({
  priority: 0,
  runStrategy: '',
  phaseBefore: 'Running',
  state: 'waiting',
  proof: '',
  reason: '',
  newNode: '',
  startAsked: false,
  endedAt: undefined,
  set: undefined,
  replacedBy: undefined,
  outcome: undefined,
  ...facts,
})

export const kindOf = ({ owner }: VirtualMachineInstanceView) =>
  owner?.kind === 'VirtualMachine' ? 'VirtualMachine' : 'VirtualMachineInstance'

function factsOf(vmi: VirtualMachineInstanceView, vm: VirtualMachineView | undefined): Omit<Facts, 'node' | 'at'> {
  const { namespace, name, uid, owner } = vmi
  const kind = kindOf(vmi)
  return { kind, namespace, name, uid, runStrategy: vm?.runStrategy ?? '', set: kind === 'VirtualMachine' ? undefined : owner?.uid }
}

function firstRecord({ pod, vmi, vm, priority, podClass }: ClassifiedPod, at: string): VmRecord {
  const { namespace, name, uid, nodeName: node, phase, endedAt } = pod
  if (vmi && podClass === 'launcher') {
    const before = { phaseBefore: phaseBeforeFence(vmi, pod), endedAt: isFinal(vmi.phase) ? endedAt : undefined }
    return newRecord({ ...factsOf(vmi, vm), ...before, node, priority, at })
  }
  return newRecord({ kind: 'Pod', namespace, name, uid, node, priority, runStrategy: vm?.runStrategy ?? '', phaseBefore: phase, at })
}

/**
 * A fenced node that reaches the API server may kill a VM before it is recorded, so its instance is already Failed. A guest that stopped by
 * itself has another exit code, and one that was being stopped is terminating.
 */
const isKilledByFence = (vmi: VirtualMachineInstanceView, pod: PodView): boolean =>
  vmi.phase === 'Failed' && pod.wasKilled === true && !vmi.isTerminating && !pod.isTerminating

function phaseBeforeFence(vmi: VirtualMachineInstanceView, pod: PodView): string {
  if (pod.wasShutDown && phaseOf(vmi) !== STOPPING_PHASE) return NODE_SHUTDOWN_PHASE
  // The source of a post-copy can fail the instance as soon as it loses its target.
  if (vmi.phase === 'Failed' && vmi.postCopyNode === pod.nodeName && pod.phase === 'Running' && !vmi.isTerminating) return 'Running'
  return isKilledByFence(vmi, pod) ? 'Running' : phaseOf(vmi)
}

const phaseOf = (vmi: VirtualMachineInstanceView): string => (vmi.isTerminating && !isFinal(vmi.phase) ? STOPPING_PHASE : vmi.phase)

/** Instances that still count as running on a fenced node without a pod, after a forced delete or an API server rollback. */
function podlessVmis({ snapshot, committed, isoTime: at }: RecordInput, pods: readonly ClassifiedPod[]): readonly VmRecord[] {
  const withPod = new Set(pods.map((pod) => pod.vmi?.uid))
  return [...snapshot.vmis.values()]
    .filter(({ uid, phase, nodeName }) => !withPod.has(uid) && !isFinal(phase) && committed.nodes.some((node) => node === nodeName))
    .map((vmi) => {
      const facts = { ...factsOf(vmi, snapshot.vms.get(fullName(vmi))), node: vmi.nodeName, phaseBefore: phaseOf(vmi), at }
      return newRecord({ ...facts, state: 'ordered', reason: 'its pod was already gone' })
    })
}

/** Its pods are gone. If it had to stay and another controller is acting on its node, it counts as moved. */
function withoutPods(workload: VmRecord, { nodes }: Snapshot): VmRecord {
  if (isSettled(workload.state)) return workload
  const node = nodes.get(workload.node)
  const taints = node?.taints ?? []
  // Medik8s may delete pods without a NoExecute taint. On a node that is back, the power loss or our own kill ended them.
  const [by] = [...evictingTaints(taints), ...(node?.isReady ? [] : remediationTaints(taints))]
  if (by && (workload.state === 'held' || workload.state === 'skipped'))
    return { ...workload, state: 'moved', reason: `another controller moved it, by the taint ${taintText(by)} on ${workload.node}` }
  return workload.kind === 'Pod' ? { ...workload, state: 'cleared', reason: '' } : { ...workload, state: 'ordered' }
}

function bringUpToDate(recorded: VmRecord, verdicts: readonly PodVerdict[], clearedNow: ReadonlySet<string>): VmRecord {
  const isBack = verdicts.some(({ kind }) => kind !== 'stuck' && kind !== 'skipped')
  if (isSettled(recorded.state) && !isBack) return recorded
  // Pods of a settled workload reappear after an API server rollback, and its failover starts again.
  const workload: VmRecord = isSettled(recorded.state)
    ? { ...recorded, state: 'waiting', newNode: '', replacedBy: undefined, startAsked: false }
    : recorded
  const [first] = verdicts
  if (first === undefined) return workload
  const open = verdicts.find((verdict) => verdict.kind !== 'ready' && verdict.kind !== 'stuck')
  if (open === undefined) {
    const proof = first.proof === 'none' ? workload.proof : first.proof
    if (first.isDeferred) return { ...workload, state: 'waiting', proof, reason: first.reason }
    // With the readiness gate a VM may be ready and yet wait for its wave.
    const isOrdered =
      workload.state === 'ordered' ||
      workload.kind === 'Pod' ||
      verdicts.some((verdict) => clearedNow.has(verdict.pod.uid) || verdict.kind === 'stuck')
    return isOrdered
      ? { ...workload, state: 'ordered', proof, reason: first.reason }
      : { ...workload, state: 'waiting', proof, reason: 'waits for the previous wave' }
  }
  const state: WorkloadState = open.kind === 'blocked' ? 'held' : open.kind === 'skipped' ? 'skipped' : 'waiting'
  return { ...workload, state, reason: open.reason, ...(open.isLeftToKubelet && open.proof !== 'none' && { proof: open.proof }) }
}

// A StatefulSet creates its pods in order by default, so a pod that must stay also holds back those with higher ordinals. Pure.

type Named = { readonly namespace: string; readonly name: string }

function placeOf({ namespace, name }: Named): { readonly set: string; readonly ordinal: number } {
  const dash = name.lastIndexOf('-')
  return { set: `${namespace}/${name.slice(0, dash)}`, ordinal: Number(name.slice(dash + 1)) }
}

/** @returns why a deleted pod may not be replaced yet, or undefined. Agents have no right to read the policy of its set. */
export function waitsInSets(verdicts: readonly PodVerdict[]): (pod: Named) => string | undefined {
  const staying = verdicts.flatMap(({ kind, pod }) =>
    kind !== 'ready' && pod.owner?.kind === 'StatefulSet' ? [{ pod, ...placeOf(pod) }] : [],
  )
  const bySet = Map.groupBy(
    staying.toSorted((a, b) => a.ordinal - b.ordinal),
    ({ set }) => set,
  )
  return (pod) => {
    const { set, ordinal } = placeOf(pod)
    const [first] = bySet.get(set) ?? []
    if (!first || !(first.ordinal < ordinal)) return undefined
    return `its StatefulSet replaces ${fullName(first.pod)} first, unless its podManagementPolicy is Parallel`
  }
}
