/** The recent fences and their VMs, in a form of bounded size. Pure. */
import type { Fence } from '../fence/fence.ts'
import { compareText, fenceId, fullName } from '../fence/names.ts'
import type { Survivor } from './survivors.ts'
import { byAttention, lastSeenAtOf, type VmOutcome, type VmState } from './vm-outcome.ts'

export interface FenceSummary {
  readonly fence: string
  /** The rooms, or the nodes if no whole room was fenced. */
  readonly subject: string
  /** `planned`: every node stopped its workloads and asked for the fence, as in a maintenance or a shutdown. */
  readonly cause: 'loss' | 'planned'
  readonly startedAt: string
  readonly counts: Readonly<Record<VmState, number>>
  readonly longestDownSeconds: number
  readonly unfenced?: { readonly at: string; readonly by: string }
}

export interface Losses {
  /** Newest first. */
  readonly fences: readonly FenceSummary[]
  /** The VMs of the newest fence and of all that stand, and every VM that is still down. Those that need attention come first. */
  readonly vms: readonly VmOutcome[]
  /** Includes the VMs that did not fit into the list. */
  readonly counts: FenceSummary['counts']
}

export interface FenceOutcomes {
  readonly fence: Fence
  readonly outcomes: readonly VmOutcome[]
  readonly survivors?: readonly Survivor[] | undefined
}

export const MAX_FENCES = 20
export const MAX_LISTED_VMS = 200

function countsOf(outcomes: readonly VmOutcome[]): FenceSummary['counts'] {
  const counts = { down: 0, starting: 0, off: 0, running: 0 }
  for (const { state } of outcomes) counts[state] += 1
  return counts
}

export const noLosses: Losses = { fences: [], vms: [], counts: countsOf([]) }

export const isMissing = ({ state }: VmOutcome): boolean => state === 'down' || state === 'starting'

export function fenceSummary({ fence, outcomes }: FenceOutcomes): FenceSummary {
  const { spec, status, createdAt } = fence
  const last = status.phase === 'Unfenced' ? status.unfenced.at(-1) : undefined
  return {
    fence: fenceId(spec.epoch),
    subject: (spec.rooms.length > 0 ? spec.rooms : spec.nodes).join(', '),
    cause: spec.nodes.every((node) => spec.consented?.includes(node)) ? 'planned' : 'loss',
    startedAt: spec.nodes.map((node) => lastSeenAtOf(fence, node)).sort(compareText)[0] ?? createdAt,
    counts: countsOf(outcomes),
    longestDownSeconds: outcomes.reduce((longest, { downSeconds = 0 }) => Math.max(longest, downSeconds), 0),
    ...(last && { unfenced: { at: last.at, by: last.by } }),
  }
}

/** @param older summaries of fences whose VMs are no longer followed */
export function lossesOf(followed: readonly FenceOutcomes[], older: readonly FenceSummary[] = []): Losses {
  const oldestFirst = followed.filter(({ fence }) => !fence.spec.dryRun).toSorted((a, b) => a.fence.spec.epoch - b.fence.spec.epoch)
  const listed = oldestFirst.flatMap(({ fence, outcomes }, index) =>
    fence.status.phase !== 'Unfenced' || index === oldestFirst.length - 1 ? outcomes : outcomes.filter(isMissing),
  )
  // A VM that was lost twice is listed with the later fence.
  const vms = [...new Map(listed.map((vm) => [fullName(vm), vm])).values()].sort(byAttention)
  const fences = [...oldestFirst.map(fenceSummary), ...older].sort((a, b) => Date.parse(b.startedAt) - Date.parse(a.startedAt))
  return { fences: fences.slice(0, MAX_FENCES), vms: vms.slice(0, MAX_LISTED_VMS), counts: countsOf(vms) }
}
