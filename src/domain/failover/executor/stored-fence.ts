/** Compares the stored Fence with what this agent knows. Pure. */
import type { CommittedFence, Fence, FenceStatus, VmRecord } from '../fence/fence.ts'
import { fullName } from '../fence/names.ts'
import type { FailoverResult } from './progress.ts'

export const emptyResult = { running: [], stopped: [], failed: [], blocked: [] } as const

/** What was started elsewhere, or may have been. */
export const startedElsewhere = ({ workloads }: FenceStatus): readonly VmRecord[] =>
  workloads.filter(({ state }) => state === 'running' || state === 'cleared')

/** Resource versions only grow, also for a recreated object, unless the API server was rolled back. */
export const isOlder = (found: Fence, known: Fence): boolean =>
  found.uid !== known.uid || Number(found.resourceVersion) < Number(known.resourceVersion)

/** Why this agent must not execute the Fence that it found. */
export function staleReason(
  committed: CommittedFence,
  fence: Fence,
): { readonly outcome: 'superseded' | 'refused' | 'stopped'; readonly reason: string } | undefined {
  if (fence.spec.clusterId !== committed.clusterId) {
    return {
      outcome: 'refused',
      reason: `Fence ${fence.name} belongs to cluster "${fence.spec.clusterId}", and this is "${committed.clusterId}"`,
    }
  }
  if (fence.spec.epoch > committed.epoch) {
    return {
      outcome: 'superseded',
      reason: `Fence ${fence.name} has epoch ${fence.spec.epoch}, which is later than ${committed.epoch}`,
    }
  }
  return fence.status.phase === 'Unfenced' ? { outcome: 'stopped', reason: `Fence ${fence.name} has been un-fenced` } : undefined
}

/** The status with what this agent has done since it was written. */
export function withStartsRequested(status: FenceStatus, startAsked: ReadonlySet<string>, released: ReadonlySet<string>): FenceStatus {
  if (startAsked.size === 0 && released.size === 0) return status
  return {
    ...status,
    workloads: status.workloads.map((workload) => (startAsked.has(workload.uid) ? { ...workload, startAsked: true } : workload)),
    leases: status.leases.map((lease) =>
      released.has(`lease ${lease.namespace}/${lease.name} ${lease.holder}`) ? { ...lease, released: true } : lease,
    ),
  }
}

export const isChanged = (before: FenceStatus, after: FenceStatus): boolean =>
  !isSameJson({ ...before, updatedAt: '' }, { ...after, updatedAt: '' })

const mustBeKnown = ({ phase, operator, workloads }: FenceStatus): readonly unknown[] => [
  phase,
  operator.next,
  workloads.filter(({ startAsked }) => startAsked).length,
  workloads.filter(({ state }) => state === 'moved').length,
]

/** Whether an operator or the next coordinator needs this change at once. */
export const isUrgent = (before: FenceStatus, after: FenceStatus): boolean => !isSameJson(mustBeKnown(before), mustBeKnown(after))

/** Ignores key order and undefined values. It runs for every plan, so it must be fast. */
function isSameJson(one: unknown, other: unknown): boolean {
  if (typeof one !== 'object' || typeof other !== 'object' || one === null || other === null) return one === other
  if (Array.isArray(one) !== Array.isArray(other)) return false
  const [ours, theirs] = [one, other] as readonly [Readonly<Record<string, unknown>>, Readonly<Record<string, unknown>>]
  return (
    Object.keys(ours).every((key) => isSameJson(ours[key], theirs[key])) &&
    Object.keys(theirs).every((key) => ours[key] !== undefined || theirs[key] === undefined)
  )
}

export function resultOf(outcome: FailoverResult['outcome'], status: FenceStatus | undefined): FailoverResult {
  const workloads = status?.workloads ?? []
  const named = (state: string) => workloads.filter((workload) => workload.state === state)
  return {
    outcome,
    reason: status?.message ?? '',
    running: named('running').map(fullName),
    stopped: named('stopped').map(fullName),
    failed: named('failed').map((workload) => ({ workload: fullName(workload), reason: workload.reason })),
    blocked: [...named('held'), ...named('waiting')].map((workload) => ({ workload: fullName(workload), reason: workload.reason })),
  }
}
