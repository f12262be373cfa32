/** Decides whether an operator must act, from one agent's status and the Fence objects. Pure. */
import type { Fence, OperatorNeed } from '../../../domain/failover/fence/fence.ts'
import { fenceId } from '../../../domain/failover/fence/names.ts'
import { type Losses, lossesOf } from '../../../domain/failover/outcome/losses.ts'
import { vmOutcomes } from '../../../domain/failover/outcome/vm-outcome.ts'
import type { Condition } from '../../../report/conditions/condition.ts'
import { downFindings } from '../../../report/conditions/types/vms.ts'
import { countsText, currentFences, fenceText } from '../../../report/conditions/vm-lines.ts'
import type { FencesRead } from '../../agent/queries/fences-read.ts'
import type { AgentStatus } from '../../agent/queries/status.ts'

export interface Watched extends FencesRead {
  readonly status: AgentStatus
}

export interface OperatorAnswer {
  readonly answer: 'Yes' | 'Not yet' | 'No'
  readonly because: readonly string[]
  /** The steps to take now. */
  readonly now: readonly OperatorNeed[]
  /** What can wait until morning. */
  readonly later: readonly OperatorNeed[]
}

/** A node counts as silent after this share of the time that it takes to fence a room. */
const SILENT_SHARE = 1 / 3

export interface Silence {
  /** A room, or a single node. */
  readonly name: string
  readonly isRoom: boolean
  readonly silentSeconds: number
  /** The longest time until it is fenced. */
  readonly fencedInSeconds: number
}

const present = (fences: readonly Fence[]): readonly Fence[] =>
  fences.filter(({ spec, status }) => status.phase !== 'Unfenced' && !spec.dryRun)

/** The agent's record of the VMs. Until it includes every fence that stands, the Fences alone decide. */
export function lossesSeen({ status: { losses }, fences }: Watched): Losses {
  const standing = present(fences)
  if (standing.every(({ spec }) => losses.fences.some(({ fence }) => fence === fenceId(spec.epoch)))) return losses
  const outcomesOf = (fence: Fence) => vmOutcomes({ fence, nowMs: Date.parse(fence.status.updatedAt || fence.createdAt) })
  return lossesOf(standing.map((fence) => ({ fence, outcomes: outcomesOf(fence) })))
}

/** The time since this agent last heard the node, or 0 for its own node. */
function silenceOf({ node: self, peers }: AgentStatus, node: string): number {
  if (node === self) return 0
  const peer = peers.find((one) => one.node === node)
  return peer ? Math.max(0, Math.min(peer.heardSecondsAgo, peer.storageSecondsAgo)) : Infinity
}

/** Whether the node has been silent for long enough that a fence may follow. */
export const isSilent = (status: AgentStatus, node: string): boolean =>
  silenceOf(status, node) > status.fencedAfterSeconds.room * SILENT_SHARE

/** The silent rooms and nodes that are not fenced yet. */
export function silences(status: AgentStatus): readonly Silence[] {
  const { members, fencedAfterSeconds: after } = status
  const running = members.filter(({ standing, isInMaintenance }) => standing !== 'fenced' && !isInMaintenance)
  return [...Map.groupBy(running, ({ room }) => room)].flatMap(([room, nodes]) => {
    const silent = nodes.filter(({ node }) => isSilent(status, node))
    const isRoom = silent.length === nodes.length
    const within = isRoom ? after.room : after.node
    const named = isRoom ? [{ name: String(room), nodes: silent }] : silent.map((one) => ({ name: String(one.node), nodes: [one] }))
    return named.map(({ name, nodes: ofIt }) => {
      const silentSeconds = Math.min(...ofIt.map(({ node }) => silenceOf(status, node)))
      return { name, isRoom, silentSeconds, fencedInSeconds: Math.max(0, within - silentSeconds) }
    })
  })
}

/** Conditions with the same next step are shown together. */
const byNextStep = (conditions: readonly Condition[]): readonly OperatorNeed[] =>
  [...Map.groupBy(conditions, ({ next }) => next)].map(([next, group]) => ({
    waitingFor: group.map(({ reason }) => reason).join('; '),
    next,
  }))

function needsNow({ status, fences }: Watched, losses: Losses, isMoving: boolean): readonly OperatorNeed[] {
  const { node, conditions } = status
  // If the other room has taken over, this node's lack of votes needs no action.
  const isFencedElsewhere = present(fences).some(({ spec }) => spec.nodes.includes(node))
  // Volumes stall briefly in every failover.
  const isExpected = ({ id, wait }: Condition): boolean => (wait === 'votes' && isFencedElsewhere) || (id === 'StorageAlarm' && isMoving)
  const needs = [
    ...byNextStep(conditions.filter((one) => one.isUrgent && !isExpected(one))),
    ...downFindings(losses).map(({ reason, next }) => ({ waitingFor: reason, next })),
    ...present(fences).flatMap(({ name, status: { phase, operator, counts } }) => [
      ...(phase === 'NeedsOperator' ? [operator] : []),
      ...(phase === 'Finished' && counts.unplaced > 0
        ? [
            {
              waitingFor: `${counts.unplaced} pods find no node after ${name}`,
              next: `make room, or add nodes: kubectl get fence ${name} -o yaml`,
            },
          ]
        : []),
    ]),
  ]
  return [...new Map(needs.map(({ waitingFor, next }) => [next, { waitingFor, next }])).values()]
}

const about = (seconds: number): string => `${Math.ceil(seconds)} s`

/** The work in progress that needs no operator. */
function underWay(watched: Watched, losses: Losses): readonly string[] {
  const { status, fences, problem } = watched
  const { node, members, epoch, permitRemainingSeconds, permitWait, proofs } = status
  if (epoch === null) return ['roomfence has not begun: roomfence init']
  const isFenced = members.some((one) => one.node === node && one.standing === 'fenced')
  const soon = proofs.flatMap(({ readyInSeconds }) => (readyInSeconds === null ? [] : [readyInSeconds]))
  return [
    ...silences(status).map(
      ({ name, silentSeconds, fencedInSeconds }) =>
        `${name} has been silent for ${about(silentSeconds)}. Unless it is heard again, it is fenced in ${about(fencedInSeconds)} at most.`,
    ),
    ...currentFences(losses).flatMap((summary) => {
      const phase = present(fences).find(({ spec }) => fenceId(spec.epoch) === summary.fence)?.status.phase ?? 'Finished'
      const isOver = (phase === 'Finished' || phase === 'NeedsOperator') && summary.counts.starting === 0
      const hasVms = Object.values(summary.counts).some((count) => count > 0)
      return isOver ? [] : [`${summary.fence} is under way.${hasVms ? ` ${countsText(summary)}` : ''}`]
    }),
    ...(soon.length === 0 ? [] : [`It will be certain in ${about(Math.max(...soon))} that the fenced nodes have stopped.`]),
    ...(isFenced
      ? [`${node} is fenced itself, and cannot tell. Open this page on a node that runs.`]
      : permitRemainingSeconds > 0
        ? []
        : [`${node} may run nothing at the moment: ${permitWait?.reason ?? 'it has no permit'}.`]),
    ...unseen(watched).map((name) => `${name} is chosen. What runs again is not known here yet.`),
    ...((problem !== '' && members.some(({ standing }) => standing === 'fenced')) || status.lossesProblem !== null
      ? [`The state of the VMs is unknown here: ${problem || status.lossesProblem}.`]
      : []),
  ]
}

/** Fences that were decided, but whose objects this agent has not read yet. */
const unseen = ({ status: { members, isDryRun }, fences }: Watched): readonly string[] =>
  isDryRun
    ? []
    : [
        ...new Set(
          members.flatMap(({ standing, lastFence, isInMaintenance }) =>
            standing === 'fenced' && !isInMaintenance ? [`fence-${lastFence}`] : [],
          ),
        ),
      ].filter((name) => !fences.some((fence) => fence.name === name))

function allIsWell({ status }: Watched, losses: Losses): readonly string[] {
  const fenced = losses.fences.filter(({ unfenced }) => !unfenced).map(fenceText)
  const isSpare = status.roomLosses.every(({ isSurvivable }) => isSurvivable) && !status.conditions.some(({ id }) => id === 'VmUnprotected')
  return fenced.length > 0 ? fenced : [isSpare ? 'All is well. Either room may be lost now.' : 'Nothing is down, and nothing waits.']
}

export function verdictOf(watched: Watched): OperatorAnswer {
  const losses = lossesSeen(watched)
  const moving = underWay(watched, losses)
  const now = needsNow(watched, losses, moving.length > 0)
  const later = byNextStep(watched.status.conditions.filter(({ severity }) => severity !== 'info'))
  if (now.length > 0) return { answer: 'No', because: moving, now, later: [] }
  return moving.length > 0
    ? { answer: 'Not yet', because: moving, now: [], later: [] }
    : { answer: 'Yes', because: allIsWell(watched, losses), now: [], later }
}
