/**
 * The one report of an agent. It says what is true now, whether an operator must act, and what happened. The text of `roomfence status`,
 * its JSON, the page, the metrics and the published ConfigMap only render it. Pure.
 */
import { nodeProof } from '../../consensus/protocol/proof.ts'
import { firstNames, roomText } from '../../consensus/protocol/reasons.ts'
import { hasPermit } from '../../consensus/protocol/running.ts'
import { maxFenceMs } from '../../consensus/protocol/timings.ts'
import type { Stall } from '../../domain/failover/fence/fence.ts'
import { fullName } from '../../domain/failover/fence/names.ts'
import type { Incident } from '../../domain/failover/outcome/losses.ts'
import type { Protection } from '../../domain/failover/outcome/protection.ts'
import type { Advice } from '../../lib/problem.ts'
import { isAllInFreezeMode, type RoomLoss } from '../room-loss/assess.ts'
import { type AgentFacts, roomLosses } from './agent-facts.ts'
import { adviceLines, inColumns } from './columns.ts'
import type { Condition } from './condition.ts'
import { type Site, type SiteNode, siteOf, type SiteRoom, VM_STATES } from './site.ts'
import { durationText, incidentLines, plural, protectionLines } from './vm-lines.ts'

export interface Overview {
  /** The agent that made it. */
  readonly node: string
  /** `act`: an operator is needed. `wait`: something is under way. `unknown`: this agent cannot tell. */
  readonly answer: 'ok' | 'wait' | 'act' | 'unknown'
  /** Sentences: the rooms, the VMs, and what happens next. */
  readonly summary: readonly string[]
  /** What to do now. With the answer `wait`, what to do if the wait does not end. */
  readonly steps: readonly Advice[]
  /** What can wait. */
  readonly later: readonly Advice[]
  readonly site: Site
  readonly roomLosses: readonly RoomLoss[]
  /** Newest first. */
  readonly incidents: readonly Incident[]
  /** The VMs that stand still now, or did so recently, with or without a fence. */
  readonly stalls: readonly Stall[]
}

const MAX_LISTED_STALLS = 200
/** After a room has been silent for this long, a wait that has only just begun is no reason to hope. */
const OVERDUE_SECONDS = 30

/** The incidents that are not over. If there are none, the newest, unless it would distract from something that happens now. */
export function currentIncidents({ incidents, answer }: Overview): readonly Incident[] {
  const current = incidents.filter(({ unfenced, counts }) => !unfenced || counts.down + counts.starting > 0)
  return current.length > 0 || answer !== 'ok' ? current : incidents.slice(0, 1)
}

/** Conditions with the same next step are shown together. */
const byNextStep = (advice: readonly Advice[]): readonly Advice[] =>
  [...Map.groupBy(advice, ({ next }) => next)].map(([next, group]) => ({
    reason: [...new Set(group.map(({ reason }) => reason))].join('; '),
    next,
  }))

const STATE_PHRASES = {
  running: '',
  resyncing: 'back, and resyncing',
  paused: 'paused, without a majority',
  silent: 'silent and not fenced',
  maintenance: 'in maintenance',
  fenced: 'fenced',
} as const

function roomSentences({ room, state, silentSeconds, nodes }: SiteRoom): readonly string[] {
  const sentence = (names: readonly string[], of: SiteNode['state'], seconds: number | undefined): string =>
    of === 'silent'
      ? `${firstNames(names)} ${names.length === 1 ? 'has' : 'have'} been silent for ${durationText(seconds)} and ${names.length === 1 ? 'is' : 'are'} not fenced.`
      : `${firstNames(names)} ${names.length === 1 ? 'is' : 'are'} ${STATE_PHRASES[of]}.`
  if (state === 'running') return []
  if (state !== 'degraded' && (state !== 'resyncing' || nodes.every((one) => one.state === state)))
    return [sentence([room], state, silentSeconds)]
  const groups = Map.groupBy(
    nodes.filter((one) => one.state !== 'running'),
    (one) => one.state,
  )
  return [...groups].map(([of, group]) =>
    sentence(
      group.map(({ node }) => node),
      of,
      Math.min(...group.map((one) => one.silentSeconds ?? 0)),
    ),
  )
}

function vmSentence({ counts }: Site, { state }: AgentFacts): string {
  if (!counts) return 'The state of the VMs is unknown.'
  const parts = VM_STATES.filter((one) => counts[one] > 0 || one === 'running').map(
    (one) => `${counts[one]} ${one === 'down' ? 'DOWN' : one}`,
  )
  return `VMs: ${parts.join(', ')}${state.process.isApiReachable ? '' : ', as last seen: no API server answers'}.`
}

/** The work in progress that needs no operator. */
function underWay(known: AgentFacts, site: Site, isFenceWaiting: boolean): readonly string[] {
  const { state, nowMs, losses } = known
  const { timings } = state
  const members = state.durable.membership?.members ?? []
  const fencedIn = ({ room, state: of, silentSeconds = 0, nodes }: SiteRoom): readonly string[] => {
    const silent = nodes.filter((one) => one.state === 'silent')
    const leftMs =
      of === 'silent'
        ? maxFenceMs(timings) - 1_000 * silentSeconds
        : timings.detectNodeMs + timings.attemptMs - 1_000 * Math.min(...silent.map((one) => one.silentSeconds ?? 0))
    const subject = of === 'silent' ? room : firstNames(silent.map(({ node }) => node))
    if (silent.length === 0) return []
    const isDue = leftMs > 0 && !isFenceWaiting && hasPermit(state, nowMs) && state.durable.membership?.fencingPausedBy === null
    return [
      isDue
        ? `Unless it is heard again, ${subject} is fenced within ${Math.ceil(leftMs / 1_000)} s.`
        : `The fence of ${subject} is waiting.`,
    ]
  }
  const fences = losses?.fences ?? []
  const isUnread = members.some(
    ({ standing, lastFence, isInMaintenance }) =>
      standing === 'fenced' && !isInMaintenance && !fences.some(({ epoch }) => epoch === lastFence),
  )
  const isExecuting =
    (isUnread && !state.brakes.isDryRun) || fences.some(({ phase }) => phase === 'Recorded' || phase === 'Acting' || phase === 'Waiting')
  const outcomes = losses?.incidents.flatMap(({ vms }) => vms).filter((vm) => vm.state === 'starting') ?? []
  const starting = isUnread ? (site.counts?.starting ?? 0) : outcomes.length
  const proofInMs = Math.max(
    0,
    ...outcomes
      .filter(({ reason }) => reason?.code === 'AwaitingProof')
      .flatMap(({ node }) => {
        const proof = members.filter((member) => member.node === node).map((member) => nodeProof(state, member.node, nowMs))[0]
        return proof && !proof.isProved && proof.readyAtMs !== undefined ? [proof.readyAtMs - nowMs] : []
      }),
  )
  // In freeze mode, the storage proof comes long before the timed one.
  const sooner = known.storage.volumes.length > 0 ? ' or sooner' : ''
  const restart =
    proofInMs > 0 && !isAllInFreezeMode(known.storage)
      ? `${plural(starting, 'VM restarts', 'VMs restart')} in about ${durationText(Math.ceil(proofInMs / 1_000))}${sooner}.`
      : `${plural(starting, 'VM is', 'VMs are')} restarting.`
  return [...site.rooms.flatMap(fencedIn), ...(starting > 0 ? [restart] : isExecuting ? ['The failover is under way.'] : [])]
}

function urgentSteps({ state, losses }: AgentFacts, conditions: readonly Condition[], isMoving: boolean): readonly Advice[] {
  const standing = losses?.fences.filter(({ unfenced }) => !unfenced) ?? []
  // If the other room has taken over, this node's lack of votes needs no action.
  const isFencedElsewhere = standing.some(({ nodes }) => nodes.includes(state.self.node))
  // Volumes stall briefly in every failover.
  const isExpected = ({ id, wait }: Condition): boolean =>
    ((wait === 'votes' || id === 'NoPermit') && isFencedElsewhere) || (id === 'StorageAlarm' && isMoving)
  const ofFences = standing.flatMap(({ fence, phase, operator, unplacedPods }): readonly Advice[] => {
    if (operator) return [{ reason: operator.waitingFor, next: operator.next }]
    const reason = `${plural(unplacedPods, 'pod finds', 'pods find')} no node after ${fence}`
    return phase === 'Finished' && unplacedPods > 0 ? [{ reason, next: `add capacity; kubectl get fence ${fence} -o yaml names them` }] : []
  })
  return byNextStep([...conditions.filter((one) => !isExpected(one)), ...ofFences])
}

/** Why this agent's view is not enough for an answer. */
function blindSpot({ state, lossesProblem, inventory }: AgentFacts, { rooms }: Site): string | undefined {
  const { node } = state.self
  const nodes = rooms.flatMap((room) => room.nodes)
  const isOut = (one: SiteNode): boolean => one.state === 'fenced' || one.state === 'maintenance'
  if (nodes.some((one) => one.node === node && isOut(one))) return `${node} is out of service and cannot tell. Ask a node that runs.`
  if (!state.process.isApiReachable) return `${node} reaches no API server, so it cannot tell whether VMs start or stop.`
  if (lossesProblem !== undefined) return `${node} cannot tell what happened to the VMs: ${lossesProblem}.`
  if (inventory?.isOutdated === true) return `${node} may have missed changes of the VMs, and is reading them again.`
  return inventory ? undefined : `${node} has not read the VMs yet.`
}

export function overviewOf(known: AgentFacts, conditions: readonly Condition[]): Overview {
  const { state, losses, stalls = [] } = known
  const site = siteOf(known)
  const facts = {
    node: state.self.node,
    site,
    roomLosses: roomLosses(known),
    incidents: losses?.incidents ?? [],
    stalls: stalls.slice(-MAX_LISTED_STALLS),
  }
  if (!state.durable.membership)
    return {
      ...facts,
      answer: 'wait',
      summary: ['roomfence has not begun.'],
      steps: [{ reason: 'there is no membership', next: 'roomfence init' }],
      later: [],
    }
  // These call an operator only after some seconds, but their next step is known at once.
  const pending = conditions.filter(
    ({ id, isUrgent, severity }) => !isUrgent && severity === 'fail' && (id === 'SilentNotFenced' || id === 'NoPermit'),
  )
  const moving = underWay(
    known,
    site,
    conditions.some(({ id }) => id === 'SilentNotFenced'),
  )
  const isOverdue = site.rooms.some(({ silentSeconds = 0 }) => silentSeconds >= OVERDUE_SECONDS)
  const urgent = urgentSteps(
    known,
    conditions.filter((one) => one.isUrgent || (isOverdue && pending.includes(one))),
    moving.length > 0,
  )
  const blind = blindSpot(known, site)
  const { frozen = 0, paused = 0, unknown = 0, down = 0 } = site.counts ?? {}
  const isUnsettled =
    moving.length > 0 || frozen + paused + unknown > 0 || site.rooms.some(({ nodes }) => nodes.some((one) => one.state === 'paused'))
  const downStep =
    down > 0 && urgent.length === 0
      ? [{ reason: `${plural(down, 'VM is', 'VMs are')} down`, next: 'roomfence status gives the reasons' }]
      : []
  const steps = [...urgent, ...downStep]
  const answer = steps.length > 0 ? 'act' : blind === undefined ? (isUnsettled ? 'wait' : 'ok') : 'unknown'
  const rooms = site.rooms.flatMap(roomSentences)
  // The last room may not be lost, and the remedy is the return of the other one, which has a condition of its own.
  const isLastRoom = facts.roomLosses.some(({ isFenced }) => isFenced) && conditions.some(({ id }) => id === 'AwaitingUnfence')
  const isRepeated = ({ id }: Condition): boolean => id === 'RoomNotSurvivable' && isLastRoom
  const later = answer === 'ok' ? byNextStep(conditions.filter((one) => one.severity !== 'info' && !isRepeated(one))) : []
  const isIdle = answer === 'wait' ? pending.length === 0 : answer === 'ok' && later.length === 0
  const summary = [
    ...(rooms.length > 0 ? rooms : ['All rooms run.']),
    ...(site.witness === 'silent' ? ['The witness does not answer.'] : []),
    vmSentence(site, known),
    ...(blind === undefined ? [] : [blind]),
    ...(answer === 'act' ? [] : moving),
    ...(isIdle ? ['Nothing to do.'] : answer === 'ok' ? ['Nothing is urgent.'] : []),
  ]
  return { ...facts, answer, summary, steps: answer === 'act' ? steps : byNextStep(pending), later }
}

// The overview as text, for `roomfence status` and for the published status. Pure.

/** One line per room, followed by the reasons for a "no". */
export function lossLines(losses: readonly RoomLoss[]): readonly string[] {
  if (losses.length === 0) return ['No room may be lost yet: roomfence has not begun. Next: roomfence init']
  return losses.flatMap(({ room, isFenced, verdict, obstacles, unknowns }) => [
    `May ${roomText(room)} be lost now? ${isFenced ? 'It is fenced already: nothing runs there.' : VERDICT_WORDS[verdict]}`,
    ...adviceLines(obstacles.length > 0 ? obstacles : unknowns),
  ])
}

const VERDICT_WORDS = { yes: 'Yes.', no: 'NO:', unknown: 'Unknown:' } as const

/** The VMs that do not run, except those that an incident lists. */
function vmLines({ site, incidents }: Overview, maxRows: number): readonly string[] {
  const listed = new Set(incidents.flatMap(({ vms }) => vms.filter(({ state }) => state === 'down').map(fullName)))
  const vms = site.vms?.filter((vm) => !['running', 'starting', 'off'].includes(vm.state) && !listed.has(fullName(vm))) ?? []
  const rows = vms.slice(0, maxRows).map((vm) => [fullName(vm), vm.state === 'down' ? 'DOWN' : vm.state, vm.node, vm.reason ?? ''])
  const more = vms.length > maxRows ? [`And ${vms.length - maxRows} more.`] : []
  return vms.length === 0 ? [] : [...inColumns([['VM', 'STATE', 'NODE', 'REASON'], ...rows]), ...more, '']
}

const isRoomOut = ({ rooms }: Site): boolean => rooms.some(({ state }) => state === 'silent' || state === 'paused' || state === 'fenced')

/** The conditions that the overview does not state already. @param hasDetails keeps those that belong to every failover */
export function otherConditions({ answer, steps, site }: Overview, conditions: readonly Condition[], hasDetails: boolean) {
  const isStated = ({ id, next }: Condition): boolean =>
    id === 'RoomNotSurvivable' || id === 'FailoverRunning' || steps.some((step) => step.next === next)
  // In the first second of a failover, an agent may still be reading the VMs.
  const isReading = answer === 'unknown' && !conditions.some(({ id }) => id === 'ApiUnreachable')
  // While a failover needs no operator, these would read like orders.
  const isDetail = ({ id, severity }: Condition): boolean =>
    id === 'ProofPending'
      ? answer === 'wait' || isReading || severity === 'info'
      : answer === 'wait' && isRoomOut(site) && (id === 'AwaitingUnfence' || (id === 'VolumeNotice' && severity === 'info'))
  return conditions.filter((one) => !isStated(one) && (hasDetails || !isDetail(one)))
}

/** @param hasAll lists every VM of an incident and of the forecast, and the forecast also during an outage */
export function overviewLines(overview: Overview, protection: Protection | undefined, maxRows: number, hasAll: boolean): readonly string[] {
  const { answer, summary, steps, site } = overview
  const heading = answer === 'act' ? 'AN OPERATOR IS NEEDED: this does not resolve by itself.' : 'If that does not change:'
  // While a room is lost, what a second loss would do only distracts.
  const isOutage = answer !== 'ok' && isRoomOut(site)
  return [
    `NOW: ${summary.join(' ')}`,
    ...(steps.length === 0 ? [] : [heading, ...adviceLines(steps)]),
    '',
    ...vmLines(overview, maxRows),
    ...incidentLines(currentIncidents(overview), maxRows, hasAll),
    ...(isOutage && !hasAll
      ? ['No room may be lost now. The reasons: roomfence status -o wide']
      : [...lossLines(overview.roomLosses), ...protectionLines(protection, maxRows, hasAll)]),
  ]
}
