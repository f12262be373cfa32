/**
 * The one report of an agent. It says what is true now, whether an operator must act, and what happened. The text of `roomfence status`,
 * its JSON, the page, the metrics and the published ConfigMap only render it. Pure.
 */
import { coordinator } from '../../consensus/protocol/contact.ts'
import { nodeProof } from '../../consensus/protocol/proof.ts'
import { firstNames, roomText } from '../../consensus/protocol/reasons.ts'
import { hasPermit } from '../../consensus/protocol/running.ts'
import { maxFenceMs } from '../../consensus/protocol/timings.ts'
import type { Stall } from '../../domain/failover/fence/fence.ts'
import { fullName } from '../../domain/failover/fence/names.ts'
import type { Incident } from '../../domain/failover/outcome/losses.ts'
import { newestOutage, type Outage, withoutFenced } from '../../domain/failover/outcome/outages.ts'
import type { Advice } from '../../lib/problem.ts'
import { isAllInFreezeMode, type RoomLoss } from '../room-loss/assess.ts'
import { DRY_RUN } from '../room-loss/problems.ts'
import { type Resync, resyncOf } from '../volumes.ts'
import { type AgentFacts, type ClusterCount, roomLosses } from './agent-facts.ts'
import type { Condition } from './condition.ts'
import { type Site, type SiteNode, siteOf, type SiteRoom, VM_STATES } from './site.ts'
import { strandedVms } from './stranded.ts'
import { durationText, plural } from './vm-lines.ts'

export interface Overview {
  /** The agent that made it. */
  readonly node: string
  /** The configured name of the cluster, or else its id. */
  readonly cluster?: string
  /** `act`: an operator is needed. `wait`: something is under way, and has a known end. `unknown`: this agent cannot tell. */
  readonly answer: 'ok' | 'wait' | 'act' | 'unknown'
  /** Sentences: the rooms, the VMs, and what happens next. */
  readonly summary: readonly string[]
  /** What to do now. With the answer `wait`, what to do if the wait does not end. */
  readonly steps: readonly Advice[]
  /** What can wait. */
  readonly later: readonly Advice[]
  /** Why the site is not protected, although nothing is urgent. */
  readonly exposure?: string
  readonly site: Site
  readonly roomLosses: readonly RoomLoss[]
  /** Newest first. */
  readonly incidents: readonly Incident[]
  /** The VMs that stand still now, or did so recently, with or without a fence. */
  readonly stalls: readonly Stall[]
  /** The incidents without a Fence, newest first. */
  readonly outages?: readonly Outage[]
  readonly spare?: ClusterCount['spare']
  readonly resync?: Resync | undefined
}

const MAX_LISTED_STALLS = 200
/** After a room has been silent for this long, a wait that has only just begun is no reason to hope. */
const OVERDUE_SECONDS = 30
/** DRBD and the agents judge their replicas within this time after a fence. */
const JUDGED_AFTER_MS = 10_000

/** The incidents that are not over. If there are none, the newest, unless it would distract from something that happens now. */
export function currentIncidents({ incidents, outages = [], answer }: Overview) {
  const current = {
    incidents: incidents.filter(({ unfenced, counts }) => !unfenced || counts.down + counts.starting > 0),
    outages: outages.filter(({ isOpen }) => isOpen),
  }
  if (current.incidents.length + current.outages.length > 0 || answer !== 'ok') return current
  return newestOutage(outages, incidents)
    ? { incidents: [], outages: outages.slice(0, 1) }
    : { incidents: incidents.slice(0, 1), outages: [] }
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

const epochAgeMs = ({ state, nowMs }: AgentFacts): number => nowMs - state.epoch.learnedAtMs

/** Whether nodes are fenced, and this agent has not read their Fence. */
const isFenceUnread = ({ state, losses }: AgentFacts): boolean =>
  !state.brakes.isDryRun &&
  (state.durable.membership?.members ?? []).some(
    ({ standing, lastFence, isInMaintenance }) =>
      standing === 'fenced' && !isInMaintenance && losses?.fences.some(({ epoch }) => epoch === lastFence) !== true,
  )

/** The work in progress that needs no operator, and has a known end. */
function underWay(known: AgentFacts, site: Site, isFenceWaiting: boolean, isAnyStranded: boolean): readonly string[] {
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
    return isDue && !state.brakes.isDryRun ? [`Unless it is heard again, ${subject} is fenced within ${Math.ceil(leftMs / 1_000)} s.`] : []
  }
  const isUnread = isFenceUnread(known) && epochAgeMs(known) < 1_000 * OVERDUE_SECONDS
  const isExecuting = isUnread || losses?.fences.some(({ phase }) => phase === 'Recorded' || phase === 'Acting' || phase === 'Waiting')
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
  return [
    ...site.rooms.flatMap(fencedIn),
    ...(starting > 0 && !isAnyStranded ? [restart] : isExecuting ? ['The failover is under way.'] : []),
  ]
}

/** The Fences show it before this node learns the epoch. */
const isFencedByOthers = ({ state, losses }: AgentFacts): boolean =>
  losses?.fences.some(({ unfenced, nodes }) => !unfenced && nodes.includes(state.self.node)) === true

function urgentSteps(known: AgentFacts, conditions: readonly Condition[], isMoving: boolean): readonly Advice[] {
  const standing = known.losses?.fences.filter(({ unfenced }) => !unfenced) ?? []
  // If the other room has taken over, this node's lack of votes needs no action.
  const isFencedElsewhere = isFencedByOthers(known)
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
function blindSpot(known: AgentFacts, { rooms }: Site): string | undefined {
  const { state, lossesProblem, inventory } = known
  const { node } = state.self
  const nodes = rooms.flatMap((room) => room.nodes)
  const isOut = (one: SiteNode): boolean => one.state === 'fenced' || one.state === 'maintenance'
  if (nodes.some((one) => one.node === node && isOut(one))) return `${node} is out of service and cannot tell. Ask a node that runs.`
  if (isFencedByOthers(known) && !hasPermit(state, known.nowMs))
    return `The other nodes have fenced ${node}, so it cannot tell. Ask one of them.`
  if (!state.process.isApiReachable) return `${node} reaches no API server, so it cannot tell whether VMs start or stop.`
  if (lossesProblem !== undefined) return `${node} cannot tell what happened to the VMs: ${lossesProblem}.`
  if (inventory?.isOutdated === true) return `${node} may have missed changes of the VMs, and is reading them again.`
  return inventory ? undefined : `${node} has not read the VMs yet.`
}

const NO_KNOWN_END: Advice = {
  reason: 'roomfence cannot tell when this ends',
  next: 'run roomfence status on a node of each room, and check their power and links: docs/emergency.md',
}

/** What keeps a failover from its end, although no Fence says so yet. */
function unrecordedSteps(known: AgentFacts, stranded: readonly string[]): readonly Advice[] {
  const { state, nowMs, losses } = known
  if (isFenceUnread(known) && epochAgeMs(known) >= 1_000 * OVERDUE_SECONDS)
    return [
      {
        reason: 'the failover has not begun',
        next: `run roomfence status on ${coordinator(state, nowMs) ?? 'a node that runs'}, and read its agent's log`,
      },
    ]
  const awaited = losses?.incidents.flatMap(({ vms, unfenced }) => (unfenced ? [] : vms)).filter((vm) => vm.state === 'starting') ?? []
  const vms = awaited.map(fullName).filter((vm) => stranded.includes(vm))
  if (vms.length === 0 || epochAgeMs(known) < JUDGED_AFTER_MS) return []
  return [
    {
      reason: `${firstNames(vms)} cannot restart: no node that runs has a current replica`,
      next: `bring the lost nodes back. For the other choices: roomfence volumes${vms.length === 1 ? ` ${vms.join()}` : ''}`,
    },
  ]
}

/** @returns the answer, with the steps for now or for later, and the sentences about the work in progress */
function answerOf(known: AgentFacts, conditions: readonly Condition[], site: Site, stranded: readonly string[], isBlind: boolean) {
  // These call an operator only after some seconds, but their next step is known at once.
  const pending = conditions.filter(
    ({ id, isUrgent, severity }) => !isUrgent && severity === 'fail' && (id === 'SilentNotFenced' || id === 'NoPermit'),
  )
  const isFenceWaiting = conditions.some(({ id }) => id === 'SilentNotFenced')
  const moving = underWay(known, site, isFenceWaiting, stranded.length > 0)
  const nodes = site.rooms.flatMap((room) => room.nodes)
  const isAnySilent = nodes.some(({ state }) => state === 'silent')
  // In dry run, no fence will come.
  const isOverdue =
    (known.state.brakes.isDryRun && isFenceWaiting) || site.rooms.some(({ silentSeconds = 0 }) => silentSeconds >= OVERDUE_SECONDS)
  const due = conditions.filter((one) => one.isUrgent || (isOverdue && pending.includes(one)))
  const urgent = urgentSteps(known, due, moving.length > 0 || isAnySilent)
  const { frozen = 0, paused = 0, unknown = 0, down = 0 } = site.counts ?? {}
  if (urgent.length > 0) return { answer: 'act', steps: urgent, moving: [] } as const
  if (down > 0)
    return {
      answer: 'act',
      steps: [{ reason: `${plural(down, 'VM is', 'VMs are')} down`, next: 'roomfence status gives the reasons' }],
      moving: [],
    } as const
  const steps = byNextStep(pending)
  if (isBlind) return { answer: 'unknown', steps, moving } as const
  const unrecorded = unrecordedSteps(known, stranded)
  if (unrecorded.length > 0) return { answer: 'act', steps: unrecorded, moving: [] } as const
  // A returning node pauses its VMs until its quarantine ends.
  const isReturning = nodes.some(({ state }) => state === 'resyncing')
  const isStill = frozen + unknown > 0 || isAnySilent || nodes.some(({ state }) => state === 'paused')
  if (moving.length > 0 || (!isStill && paused > 0 && isReturning)) return { answer: 'wait', steps, moving } as const
  if (!isStill && paused === 0) return { answer: 'ok', steps, moving } as const
  if (steps.length > 0) return { answer: 'wait', steps, moving } as const
  return { answer: isOverdue ? 'act' : 'unknown', steps: [NO_KNOWN_END], moving } as const
}

/** Undefined if either room could be lost, or if that is only unknown. */
function exposureOf(losses: readonly RoomLoss[], conditions: readonly Condition[]): string | undefined {
  const exposed = losses.find(({ verdict }) => verdict === 'no')
  const [obstacle] = exposed?.obstacles ?? []
  const isOfSite = obstacle?.code === 'FencingSuspended' || exposed?.ifArmed !== undefined
  const ofRoom = obstacle && (isOfSite ? obstacle.reason : `${roomText(exposed?.room ?? '')} may not be lost now`)
  return conditions.find(({ id }) => id === 'MustStayOff')?.reason ?? ofRoom
}

/** The VMs whose instance from before a loss in dry run has failed. KubeVirt does not restart a Manual or Once VM. */
const leftOff = ({ outages = [], inventory }: AgentFacts): readonly Advice[] =>
  outages
    .filter(({ cause, subject }) => cause === 'dry-run' && subject !== '')
    .slice(0, 1)
    .flatMap(({ subject, startedAt, vms }) => {
      const names = vms.map(fullName).filter((name) => {
        const instance = inventory?.instances.get(name)
        return instance?.phase === 'Failed' && Date.parse(instance.createdAt) <= Date.parse(startedAt)
      })
      const reason = `${firstNames(names)} ran before the loss of ${subject}, and ${names.length === 1 ? 'has' : 'have'} not restarted`
      return names
        .slice(0, 1)
        .map((name) => ({ reason, next: `start each VM that should run, as with virtctl start -n ${name.replace('/', ' ')}` }))
    })

export function overviewOf(known: AgentFacts, conditions: readonly Condition[]): Overview {
  const { state, configured, count, losses, stalls = [], outages = [] } = known
  const { membership } = state.durable
  const site = siteOf(known)
  const incidents = losses?.incidents ?? []
  const facts = {
    node: state.self.node,
    cluster: configured.clusterName || (membership?.clusterId ?? ''),
    site,
    roomLosses: roomLosses(known),
    resync: resyncOf(known),
    incidents,
    stalls: stalls.slice(-MAX_LISTED_STALLS),
    outages: withoutFenced(outages, incidents),
    ...(count?.spare && { spare: count.spare }),
  }
  if (!membership)
    return {
      ...facts,
      answer: 'wait',
      summary: ['roomfence has not begun.'],
      steps: [{ reason: 'there is no membership', next: 'roomfence init' }],
      later: [],
    }
  const blind = blindSpot(known, site)
  const stranded = strandedVms(known, site)
  const { answer, steps, moving } = answerOf(known, conditions, site, stranded, blind !== undefined)
  const rooms = site.rooms.flatMap(roomSentences)
  // The last room may not be lost, and the remedy is the return of the other one, which has a condition of its own.
  const isLastRoom = facts.roomLosses.some(({ isFenced }) => isFenced) && conditions.some(({ id }) => id === 'AwaitingUnfence')
  const isRepeated = ({ id, reason }: Condition): boolean => id === 'RoomNotSurvivable' && (isLastRoom || reason === DRY_RUN.reason)
  const off = answer === 'ok' ? leftOff(known) : []
  const later = answer === 'ok' ? byNextStep([...off, ...conditions.filter((one) => one.severity !== 'info' && !isRepeated(one))]) : []
  const exposure = answer === 'ok' ? exposureOf(facts.roomLosses, conditions) : undefined
  const isIdle = answer === 'wait' ? steps.length + stranded.length === 0 : answer === 'ok' && later.length === 0 && exposure === undefined
  const ofDryRun = state.brakes.isDryRun ? ['DRY RUN: the VMs of lost nodes will not restart.'] : undefined
  const summary = [
    ...(rooms.length > 0 ? rooms : ['All rooms run.']),
    ...(site.witness === 'silent' ? ['The witness does not answer.'] : []),
    vmSentence(site, known),
    ...off.map(({ reason, next }) => `${reason}. Next: ${next}.`),
    ...(blind === undefined ? [] : [blind]),
    ...moving,
    ...(ofDryRun ?? (exposure === undefined ? [] : [`Not protected: ${exposure}.`])),
    ...(isIdle ? ['Nothing to do.'] : answer === 'ok' ? ['Nothing is urgent.'] : []),
  ]
  return { ...facts, answer, summary, steps, later, ...(exposure !== undefined && { exposure }) }
}
