/** Plans the next step for all VMs whose pods are gone; vm.ts decides for each. Pure. */
import type { VirtualMachineInstanceView } from '../../../lib/kubernetes/resources.ts'
import type { RecordedWorkload } from '../fence/fence.ts'
import { compareText, fullName } from '../fence/names.ts'
import { mayRunTwice, runsTwice } from './operator-need.ts'
import type { AgeMs, PlanInput } from './plan-input.ts'
import type { Snapshot } from './snapshot.ts'
import type { Step } from './steps.ts'
import { followVm, isFinal } from './vm.ts'

export interface FollowedVms {
  readonly workloads: readonly RecordedWorkload[]
  readonly steps: readonly Step[]
  /** They cannot be placed now, and why. */
  readonly unplaced: readonly { readonly workload: string; readonly reason: string }[]
}

export function followVms(input: PlanInput, workloads: readonly RecordedWorkload[], ageMs: AgeMs): FollowedVms {
  const { snapshot, committed, config } = input
  const fencedNodes = new Set<string>(committed.nodes)
  const podOwners = new Set(snapshot.pods.map((pod) => pod.owner?.uid))
  const replacements = replacementsBySet(snapshot, workloads)
  const ended = workloads.filter((workload) => workload.kind !== 'Pod' && hasEnded(workload, snapshot)).length
  const steps: Step[] = []
  const unplaced: { workload: string; reason: string }[] = []
  const next = workloads.map((workload): RecordedWorkload => {
    if (workload.kind === 'Pod' || workload.state !== 'ordered' || podOwners.has(workload.uid)) return workload
    const name = fullName(workload)
    const vmi = snapshot.vmis.get(name)
    const replacement = workload.set === undefined || vmi?.uid === workload.uid ? undefined : replacements.get(workload.set)?.shift()
    const clearedForMs = ageMs(`cleared ${workload.uid}`)
    const controllerIdleMs = ageMs(`ended instances ${ended}`)
    const vm = snapshot.vms.get(name)
    const followUp = followVm({ record: workload, vm, vmi, replacement, fencedNodes, clearedForMs, controllerIdleMs }, config)
    if (followUp.isUnplaced === true) unplaced.push({ workload: name, reason: followUp.reason })
    // If someone else deleted the pod, do not speed up the restart.
    if (followUp.action?.kind === 'touch-vmi' && workload.proof === '') return { ...workload, reason: followUp.reason }
    if (followUp.action !== undefined && workload.proof === '') {
      return {
        ...workload,
        state: 'failed',
        reason: `something else deleted its pod before there was a proof, so nothing more is done for it: ${followUp.reason}`,
      }
    }
    if (followUp.action !== undefined) {
      steps.push({ kind: 'vm', key: `${followUp.action.kind} ${workload.uid}`, workload, action: followUp.action, why: followUp.reason })
    }
    const { state, reason, newNode, replacedBy } = followUp
    if (state === 'running' && mayRunTwice(input, workload)) return runsTwice(workload, newNode)
    return { ...workload, state, reason, newNode, ...(replacedBy === undefined ? {} : { replacedBy }) }
  })
  return { workloads: next, steps, unplaced }
}

function hasEnded(workload: RecordedWorkload, { vmis }: Snapshot): boolean {
  const vmi = vmis.get(fullName(workload))
  return vmi?.uid !== workload.uid || isFinal(vmi.phase)
}

/** Per replica set, the new instances that are not yet matched to a lost one, running ones first. */
function replacementsBySet(
  { vmis, since }: Snapshot,
  workloads: readonly RecordedWorkload[],
): ReadonlyMap<string, VirtualMachineInstanceView[]> {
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
