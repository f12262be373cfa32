/** The recent fences and their VMs, in a form of bounded size. Pure. */
import type { EarlyVm, Fence, FenceStatus, OperatorAction, OperatorNeed, RecordedDrill, Stall, VmState } from '../fence/fence.ts'
import { fenceId, fullName, compareText } from '../fence/names.ts'
import { actionsDuring, isPlanned, lastSeenAtOf } from './fence-report.ts'
import { byAttention, countsOf, longestDownSeconds, type Survivor, type VmOutcome } from './vm-outcome.ts'

export interface FenceSummary {
  readonly fence: string
  readonly epoch: number
  readonly reason: string
  readonly rooms: readonly string[]
  readonly nodes: readonly string[]
  /** Those of its nodes that have not been un-fenced. */
  readonly stillFenced: readonly string[]
  readonly phase: FenceStatus['phase']
  /** What the failover needs from an operator, if anything. */
  readonly operator?: OperatorNeed
  readonly unplacedPods: number
  /** An operator confirmed that nodes are off. */
  readonly confirmed?: { readonly at: string; readonly by: string }
  /** When operators suspended or resumed fencing. Absent if they did not. */
  readonly actions?: readonly OperatorAction[]
  /** The rooms, or the nodes if no whole room was fenced. */
  readonly subject: string
  /** `planned`: every node stopped its workloads and asked for the fence, as in a maintenance or a shutdown. */
  readonly cause: 'loss' | 'planned'
  readonly drill?: RecordedDrill
  /** The last sign of life, and the time of the fence. */
  readonly startedAt: string
  readonly fencedAt: string
  readonly counts: Readonly<Record<VmState, number>>
  readonly longestDownSeconds: number
  readonly unfenced?: { readonly at: string; readonly by: string }
}

export interface Losses {
  /** Newest first. */
  readonly fences: readonly FenceSummary[]
  readonly incidents: readonly Incident[]
  /** The VMs of the newest incident and of all that stand, and every VM that is still down. Those that need attention come first. */
  readonly vms: readonly VmOutcome[]
  /** Includes the VMs that did not fit into the list. */
  readonly counts: FenceSummary['counts']
}

export interface FenceOutcomes {
  readonly fence: Fence
  readonly outcomes: readonly VmOutcome[]
  readonly early?: readonly EarlyVm[]
  readonly stalls?: readonly Stall[]
  /** The default is what the Fence has recorded. */
  readonly actions?: readonly OperatorAction[]
  readonly survivors?: readonly Survivor[] | undefined
  /** The nodes that the membership has un-fenced since. The Fence records that a little later. */
  readonly returned?: readonly string[]
}

export const MAX_FENCES = 20
export const MAX_LISTED_VMS = 200

export const noLosses: Losses = { fences: [], incidents: [], vms: [], counts: countsOf([]) }

export const isMissing = ({ state }: VmOutcome): boolean => state === 'down' || state === 'starting'

export function fenceSummary({ fence, outcomes, actions = actionsDuring(fence, []), returned = [] }: FenceOutcomes): FenceSummary {
  const { spec, status, createdAt } = fence
  const starts = [...spec.nodes.map((node) => lastSeenAtOf(fence, node)), ...outcomes.map(({ lastSeenAt }) => lastSeenAt)]
  const last = status.phase === 'Unfenced' ? status.unfenced.at(-1) : undefined
  return {
    fence: fenceId(spec.epoch),
    epoch: spec.epoch,
    reason: spec.reason,
    rooms: spec.rooms,
    nodes: spec.nodes,
    stillFenced: last ? [] : spec.nodes.filter((node) => !returned.includes(node) && !status.unfenced.some((one) => one.node === node)),
    phase: status.phase,
    ...(status.phase === 'NeedsOperator' && { operator: status.operator }),
    unplacedPods: status.counts.unplaced,
    ...(status.confirmation?.reply === 'Accepted' && { confirmed: { at: status.confirmation.at, by: status.confirmation.by } }),
    ...(actions.length > 0 && { actions }),
    fencedAt: status.startedAt || createdAt,
    subject: (spec.rooms.length > 0 ? spec.rooms : spec.nodes).join(', '),
    cause: isPlanned(fence) ? 'planned' : 'loss',
    ...(status.drill && { drill: status.drill }),
    startedAt: starts.sort((a, b) => Date.parse(a) - Date.parse(b))[0] ?? createdAt,
    counts: countsOf(outcomes),
    longestDownSeconds: longestDownSeconds(outcomes),
    ...(last && { unfenced: { at: last.at, by: last.by } }),
  }
}

/** @param older summaries of fences whose VMs are no longer followed */
export function lossesOf(followed: readonly FenceOutcomes[], older: readonly FenceSummary[] = []): Losses {
  const real = followed.filter(({ fence }) => !fence.spec.dryRun).toSorted((a, b) => a.fence.spec.epoch - b.fence.spec.epoch)
  const fences = [...real.map(fenceSummary), ...older].sort((a, b) => b.epoch - a.epoch).slice(0, MAX_FENCES)
  const incidents = incidentsOf(fences, real)
  const listed = incidents.flatMap(({ unfenced, vms: ofIt }, index) => (!unfenced || index === 0 ? ofIt : ofIt.filter(isMissing)))
  // A VM that was lost twice is listed with the later incident.
  const vms = [...new Map(listed.toReversed().map((vm) => [fullName(vm), vm])).values()].sort(byAttention)
  return { fences, incidents, vms: vms.slice(0, MAX_LISTED_VMS), counts: countsOf(vms) }
}

// Groups fences into incidents. One loss, maintenance or drill is one incident, however many fences it took. Pure.

export interface Incident
  extends Pick<FenceSummary, 'subject' | 'cause' | 'drill' | 'startedAt' | 'counts' | 'longestDownSeconds' | 'unfenced'> {
  /** The name of its first fence. */
  readonly id: string
  /** Oldest first. */
  readonly fences: readonly FenceSummary[]
  /** Every affected VM, those that need attention first. Empty for an old incident, until `roomfence explain` reads it. */
  readonly vms: readonly VmOutcome[]
  /** VMs outside the fenced nodes that stood still meanwhile. */
  readonly stalls: readonly Stall[]
}

/** The nodes of a room stop or fail one after the other, within this time. */
const SAME_INCIDENT_MS = 120_000

const continues = (last: FenceSummary, next: FenceSummary): boolean =>
  last.cause === next.cause &&
  Date.parse(next.startedAt) - Date.parse(last.fencedAt) <= SAME_INCIDENT_MS &&
  (last.unfenced === undefined || Date.parse(next.fencedAt) < Date.parse(last.unfenced.at))

/** @returns newest first */
export function incidentsOf(summaries: readonly FenceSummary[], followed: readonly FenceOutcomes[]): readonly Incident[] {
  const groups: FenceSummary[][] = []
  for (const summary of summaries.toSorted((a, b) => a.epoch - b.epoch)) {
    const group = groups.at(-1)
    if (group?.some((one) => continues(one, summary)) === true) group.push(summary)
    else groups.push([summary])
  }
  const byEpoch = new Map(followed.map((one) => [one.fence.spec.epoch, one]))
  const followedOf = (fences: readonly FenceSummary[]) => fences.flatMap(({ epoch }) => byEpoch.get(epoch) ?? [])
  return groups.map((fences) => incidentOf(fences, followedOf(fences))).toReversed()
}

function incidentOf(fences: readonly FenceSummary[], followed: readonly FenceOutcomes[]): Incident {
  const rooms = [...new Set(fences.flatMap((one) => one.rooms))]
  const nodes = [...new Set(fences.flatMap((one) => one.nodes))]
  // A VM can restart on a node that is fenced a moment later. The later fence has its outcome.
  const vms = [...new Map(followed.flatMap(({ outcomes }) => outcomes).map((vm) => [fullName(vm), vm])).values()].sort(byAttention)
  const lost = new Set(vms.map(fullName))
  const startedAt = fences.map((one) => one.startedAt).sort((a, b) => Date.parse(a) - Date.parse(b))[0] ?? ''
  const isOfIncident = (stall: Stall): boolean =>
    !lost.has(fullName(stall)) && !nodes.includes(stall.node) && Date.parse(stall.from) + 1_000 * stall.seconds >= Date.parse(startedAt)
  const stalls = followed.flatMap((one) => one.stalls ?? []).filter(isOfIncident)
  const ends = fences.flatMap(({ unfenced }) => unfenced ?? []).sort((a, b) => compareText(a.at, b.at))
  const unfenced = ends.length === fences.length ? ends.at(-1) : undefined
  const drill = fences.find((one) => one.drill)?.drill
  const isComplete = followed.length === fences.length
  const sum = (state: VmOutcome['state']): number => fences.reduce((total, { counts }) => total + counts[state], 0)
  return {
    id: fences[0]?.fence ?? '',
    fences,
    subject: (rooms.length > 0 ? rooms : nodes).toSorted(compareText).join(', '),
    cause: fences[0]?.cause ?? 'loss',
    ...(drill && { drill }),
    startedAt,
    counts: isComplete ? countsOf(vms) : { down: sum('down'), starting: sum('starting'), off: sum('off'), running: sum('running') },
    longestDownSeconds: Math.max(longestDownSeconds(vms), ...fences.map((one) => one.longestDownSeconds)),
    ...(unfenced && { unfenced }),
    vms,
    stalls: [...new Map(stalls.map((stall) => [`${fullName(stall)} ${stall.from}`, stall])).values()],
  }
}
