/** Pods that cannot be scheduled after a fence, with the scheduler's message. Pure. */
import type { RecordedUnplaced } from '../fence/fence.ts'
import type { AgeMs, PlanInput } from './plan-input.ts'

/** Further pods are only counted, to keep the Fence readable. */
export const UNPLACED_SHOWN = 200

export interface Unplaced {
  readonly all: readonly RecordedUnplaced[]
  /** At least one pod has not been considered by the scheduler, or has not waited long. */
  readonly isYoung: boolean
}

/** Unscheduled pods created since the fence. A launcher is reported as its VM. DaemonSet pods and gated pods are ignored. */
export function unplacedWorkloads({ snapshot, config }: PlanInput, ageMs: AgeMs): Unplaced {
  const all: RecordedUnplaced[] = []
  let isYoung = false
  for (const pod of snapshot.unbound) {
    if (pod.isTerminating || pod.isGated || pod.owner?.kind === 'DaemonSet') continue
    if (ageMs(`unbound ${pod.uid}`) < config.vmDeadlineMs) isYoung = true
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
  const key = ({ namespace, name }: RecordedUnplaced): string => `${namespace}/${name}`
  all.sort((a, b) => (key(a) < key(b) ? -1 : 1))
  return { all, isYoung }
}
