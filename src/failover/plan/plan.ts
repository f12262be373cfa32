/**
 * Plans the next steps of a failover (docs/protocol/execution.md). The plan depends only on the cluster and the Fence, so it
 * is idempotent and any agent can continue it. Pure.
 */
import type { FenceStatus } from '../fence/fence.ts'
import { followAttachments, unreleasedNodes } from './attachments.ts'
import { classifyPods } from './classify.ts'
import { type FollowedVms, followVms } from './follow-vms.ts'
import { leaseReleases, mergeLeases } from './leases.ts'
import { firstProofsInMs, outOfServiceNodes } from './out-of-service.ts'
import type { AgeMs, PlanInput } from './plan-input.ts'
import { nextStatus, nodeRecords } from './plan-status.ts'
import type { PodVerdict } from './pod-verdict.ts'
import { recordWorkloads } from './record.ts'
import { stagesOf } from './stages.ts'
import type { Stage } from './steps.ts'
import { unplacedWorkloads } from './unplaced.ts'
import { judgePods, overtakenNodes } from './verdicts.ts'
import { vmWaves } from './waves.ts'

export interface Plan {
  /** In order. A stage marked as a barrier is wholly done before the next begins. */
  readonly stages: readonly Stage[]
  /** To be written before anything of this plan is done. */
  readonly status: FenceStatus
  /** Subjects whose waiting time counts. */
  readonly subjects: ReadonlySet<string>
  /** The time until the next timed proof. */
  readonly lookAgainInMs: number | undefined
  readonly verdicts: readonly PodVerdict[]
  readonly unplaced: FollowedVms['unplaced']
}

/** The longest wait, once all is done, for replacements that no node takes. */
const LONGEST_SETTLE_MS = 2_000

export function planFailover(given: PlanInput): Plan {
  const input = withoutUnfenced(given)
  const { snapshot, config } = input
  const overtaken = overtakenNodes(input)
  const pods = classifyPods(snapshot, config)
  const verdicts = judgePods(pods, input, overtaken)
  const { subjects, ageMs } = countAges(input)
  const outOfService = outOfServiceNodes(input, verdicts, overtaken, ageMs)
  // Both taints precede every delete, and deletes have one order across all nodes, so all of them wait.
  const cleared = outOfService.dueInMs === undefined ? verdicts : []
  const waves = vmWaves(cleared, snapshot, config, ageMs)
  const deletedNow = new Set(waves.flat().map((verdict) => verdict.pod.uid))
  const followed = followVms(input, recordWorkloads(input, pods, verdicts, deletedNow), ageMs)
  const leases = mergeLeases(input)
  const fencedLeases = leases.filter(({ node }) => !overtaken.has(node) && input.committed.nodes.some((one) => one === node))
  const releases = leaseReleases(input, fencedLeases, ageMs)
  const { eligible, releasing } = outOfService
  const proofsInMs = firstProofsInMs(input, verdicts, ageMs)
  const isAwaitingProofs = proofsInMs !== undefined && !input.committed.isDryRun
  const stages = stagesOf(input, {
    overtaken,
    verdicts,
    isAwaitingProofs,
    eligible,
    releasing,
    cleared,
    waves,
    leaseSteps: releases.steps,
    vmSteps: followed.steps,
  })
  const attachments = followAttachments(input, verdicts, ageMs)
  const unplaced = unplacedWorkloads(input, ageMs)
  const unreleased = unreleasedNodes(input, releasing, verdicts, attachments)
  const reached = nextStatus(input, {
    stages,
    verdicts,
    workloads: followed.workloads,
    nodes: nodeRecords(input, outOfService.waitingFor),
    leases,
    volumeAttachments: attachments.left,
    unplaced: unplaced.all,
    isOpen: attachments.isYoung || unplaced.isYoung || unreleased.length > 0,
    unreleased,
    overtaken,
    ageMs,
  })
  const settlesInMs = settlingMs(reached, input, ageMs)
  const readyInMs = verdicts.flatMap((verdict) => (verdict.kind === 'waiting' ? [verdict.readyInMs] : []))
  return {
    stages,
    status: settlesInMs === undefined ? reached : { ...reached, phase: 'Acting', finishedAt: '' },
    subjects,
    lookAgainInMs: soonest([...readyInMs, settlesInMs, outOfService.dueInMs, proofsInMs, releases.dueInMs]),
    verdicts,
    unplaced: followed.unplaced,
  }
}

function countAges({ nowMs, sinceMs }: PlanInput): { readonly subjects: ReadonlySet<string>; readonly ageMs: AgeMs } {
  const subjects = new Set<string>()
  const ageMs: AgeMs = (subject) => {
    subjects.add(subject)
    return nowMs - (sinceMs.get(subject) ?? nowMs)
  }
  return { subjects, ageMs }
}

/** A controller needs a moment to replace what was cleared, and the scheduler one more to say that it has no node for it. */
function settlingMs({ phase }: FenceStatus, { snapshot, committed, config }: PlanInput, ageMs: AgeMs): number | undefined {
  const isEnding = phase === 'Finished' && snapshot.recorded.phase !== 'Finished'
  if (!isEnding || committed.isDryRun) return undefined
  const leftMs = Math.min(LONGEST_SETTLE_MS, config.lookEveryMs) - ageMs('settled')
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
