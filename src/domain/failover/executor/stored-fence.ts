/** Compares the stored Fence with what this agent knows. Pure. */
import type { CommittedFence, Fence, FenceReport, FenceStatus, RecordedOutcome, VmRecord, WorkloadState } from '../fence/fence.ts'
import { fullName } from '../fence/names.ts'

/** What was started elsewhere, or may have been. */
export const startedElsewhere = ({ workloads }: FenceStatus): readonly VmRecord[] =>
  workloads.filter(({ state }) => state === 'running' || state === 'cleared')

/** Resource versions only grow, also for a recreated object, unless the API server was rolled back. */
export const isOlder = (found: Fence, known: Fence): boolean =>
  found.uid !== known.uid || Number(found.resourceVersion) < Number(known.resourceVersion)

/** Why this agent must not execute the Fence that it found. */
export function staleReason(committed: CommittedFence, fence: Fence): FailoverResult | undefined {
  const { name, spec, status } = fence
  if (spec.clusterId !== committed.clusterId)
    return resultOf('refused', `Fence ${name} belongs to cluster "${spec.clusterId}", and this is "${committed.clusterId}"`)
  if (spec.epoch > committed.epoch)
    return resultOf('superseded', `Fence ${name} has epoch ${spec.epoch}, which is later than ${committed.epoch}`)
  return status.phase === 'Unfenced' ? resultOf('stopped', `Fence ${name} has been un-fenced`) : undefined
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

/** What the coordinator has seen of the VMs of a fence. The outcomes are by `namespace/name`. */
export interface Observed {
  readonly outcomes: Readonly<Record<string, RecordedOutcome | undefined>>
  readonly report: FenceReport
}

export function withObserved(status: FenceStatus, { outcomes, report }: Observed): FenceStatus {
  const withOutcome = (record: VmRecord): VmRecord => ({ ...record, outcome: outcomes[fullName(record)] ?? record.outcome })
  return { ...status, report, workloads: status.workloads.map((record) => (record.kind === 'Pod' ? record : withOutcome(record))) }
}

export const isChanged = (before: FenceStatus, after: FenceStatus): boolean =>
  !isSameJson({ ...before, updatedAt: '' }, { ...after, updatedAt: '' })

const mustBeKnown = ({ phase, operator, workloads }: FenceStatus): readonly unknown[] => [
  phase,
  operator.key ?? '',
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

export type FailoverResult = ReturnType<typeof resultOf>

/** `stopped` means that `stop()` or an un-fence ended the failover first. */
export function resultOf(outcome: 'finished' | 'stopped' | 'refused' | 'superseded', reason = '', status?: FenceStatus) {
  const inState = (...states: readonly WorkloadState[]) => status?.workloads.filter(({ state }) => states.includes(state)) ?? []
  const withReason = (record: VmRecord) => ({ workload: fullName(record), reason: record.reason })
  const [running, stopped] = [inState('running').map(fullName), inState('stopped').map(fullName)]
  return {
    outcome,
    reason,
    running,
    stopped,
    failed: inState('failed').map(withReason),
    blocked: inState('held', 'waiting').map(withReason),
  }
}
