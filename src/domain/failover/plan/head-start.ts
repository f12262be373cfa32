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
  const priorities = [...byWorkload.values()].sort((a, b) => b - a)
  const leaders = priorities.slice(0, MAX_LEADERS).filter((priority) => priority !== priorities.at(-1))
  const { newAttachments = [] } = snapshot
  if (newAttachments.filter(({ state }) => state === 'attached').length >= leaders.length) return verdicts
  const ready = attaching.filter(({ kind, isDeferred, isLeftToKubelet }) => kind === 'ready' && !isDeferred && !isLeftToKubelet)
  const limitMs = newAttachments.some(({ state }) => state === 'requested') ? MAX_HEAD_START_MS : REQUEST_MS
  if (ready.length === 0 || ageMs('head start') >= limitMs) return verdicts
  const followers = new Set(ready.filter(({ classified }) => classified.priority < Math.min(...leaders)))
  const reason = 'the volumes of workloads with a higher priority are attached first'
  return verdicts.map((verdict) => (followers.has(verdict) ? { ...verdict, isDeferred: true, reason } : verdict))
}
