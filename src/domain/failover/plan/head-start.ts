/**
 * Lets the workloads of highest priority attach their volumes first (docs/operations.md, "Order and exceptions"). Pure.
 *
 * Kubernetes requests attaches in random order, and LINSTOR finishes up to ten of them together. So the order of the deletions alone does
 * not decide which VM starts first. The others lose little time, because they wait mostly while LINSTOR is busy.
 */
import type { AgeMs, PlanInput } from './plan-input.ts'
import type { PodVerdict } from './pod-verdict.ts'

/** With no more workloads than csi-attacher has workers, no attach waits in its queue. */
const ATTACHER_WORKERS = 10
const MAX_LEADERS = 5
/** The time for the leaders' proofs, their new pods and the requests to attach. */
const REQUEST_MS = 5_000
const MAX_HEAD_START_MS = 30_000

/** Equal priorities stay together. If more than five share the highest one, up to ten lead. @param priorities in descending order */
function leadersOf(priorities: readonly number[]): readonly number[] {
  const within = (count: number): readonly number[] => priorities.filter((priority) => priority > (priorities[count] ?? Infinity))
  return within(MAX_LEADERS).length > 0 ? within(MAX_LEADERS) : within(ATTACHER_WORKERS)
}

const isDue = ({ kind, isDeferred, isLeftToKubelet }: PodVerdict): boolean => kind === 'ready' && !isDeferred && !isLeftToKubelet

export function deferForHeadStart(
  { snapshot, committed }: PlanInput,
  verdicts: readonly PodVerdict[],
  ageMs: AgeMs,
): readonly PodVerdict[] {
  const attaching = verdicts.filter(
    ({ classified: { podClass, proofNeeded } }) => (podClass === 'launcher' || podClass === 'stateful') && proofNeeded.kind === 'storage',
  )
  const byWorkload = new Map([
    ...snapshot.recorded.workloads.map(({ uid, priority }) => [uid, priority] as const),
    ...attaching.map(({ pod, classified: { vmi, priority } }) => [vmi?.uid ?? pod.uid, priority] as const),
  ])
  if (committed.isDryRun || byWorkload.size <= ATTACHER_WORKERS) return verdicts
  const leaders = leadersOf([...byWorkload.values()].sort((a, b) => b - a))
  const { newAttachments = [] } = snapshot
  if (newAttachments.filter(({ state }) => state === 'attached').length >= leaders.length) return verdicts
  const limitMs = newAttachments.some(({ state }) => state === 'requested') ? MAX_HEAD_START_MS : REQUEST_MS
  if (!attaching.some(isDue) || ageMs('head start') >= limitMs) return verdicts
  // Pods without a volume wait too, because they must not take the places of the VMs.
  const mustWait = (verdict: PodVerdict): boolean =>
    isDue(verdict) && verdict.classified.podClass !== 'control' && verdict.classified.priority < Math.min(...leaders)
  const reason = 'the volumes of workloads with a higher priority are attached first'
  return verdicts.map((verdict) => (mustWait(verdict) ? { ...verdict, isDeferred: true, reason } : verdict))
}
