/** Chooses the next step for one DRBD resource on this node. Pure. */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { fencedNodes, type Membership } from '../../../consensus/protocol/membership.ts'
import { isReliable } from '../../../consensus/protocol/running.ts'
import { isFree, type NextStep } from '../commands.ts'
import { targetState } from './connections.ts'
import type { KnownDrbd } from '../adapter/drbdsetup.ts'
import { planStayer } from './leaving.ts'
import { planAutoPromote, planLoser } from './loser.ts'
import { type Connection, hasDisk, isConnectedUpToDate, isConsistent, isDiskless, isDisklessPeer, named, type Resource } from '../model.ts'
import {
  mayLoseMore,
  planRemoval,
  planThawWithoutTieBreaker,
  planTieBreakerLeaving,
  planUnlockWithoutTieBreaker,
} from './diskless-peers.ts'
import type { ShownResource } from '../adapter/show.ts'
import { afterCut, heldPeers, planHold, unattendedReplicas, waitingWriters } from './hold.ts'
import { planNewGeneration } from './new-generation.ts'
import { planPause } from './pauses.ts'
import { planBitmapUuid, planCopy, planOwnReads, planReads, planReconnect, planResume, planRetry } from './repair.ts'
import { readAtMsOf } from '../adapter/snapshot.ts'
import type { SurvivorView } from './survivor-view.ts'
import { doubtAboutData, planPromotion, planSurvivor } from './survivor.ts'
import { planConsistentSource, planPromotedSource } from './consistent-source.ts'
import { isOnItsWay } from './return-order.ts'
import { planGenerationCheck, planQuorumPolicy } from '../volume/kept-generation.ts'
import { withoutStaleMarks } from '../volume/stale-marks.ts'
import { judgeReplica } from '../volume/verdict.ts'
import { leavingNodes } from '../site/reports.ts'
import { connectionView, holdOf, mayRetry, repairView, type PlanFacts, reportOn, survivorView } from './views.ts'

export function nextStep(facts: PlanFacts, snapshot: KnownDrbd, resource: Resource): NextStep {
  const { state, saved, stalls, refusals, copies, hasFirewall, firstReadAtMs, nowMs } = facts
  const { membership } = state.durable
  if (state.process.broken) return { kind: 'wait', reason: 'this agent has an internal error and must be restarted' }
  if (!membership || !isReliable(state)) return { kind: 'wait', reason: 'the current membership is not saved yet' }
  if (facts.isKilled)
    return { kind: 'run', command: { kind: 'secondary-force', resource: resource.name }, why: 'its killed pods still have it open' }
  const isFenced = fencedNodes(membership).includes(state.self.node)
  const step = isFenced ? planLoser(connectionView(facts, membership, resource)) : planUnfenced(facts, membership, resource, snapshot)
  const view = repairView(facts, membership, resource)
  const isBehindEvents = mayHaveLost(resource, snapshot)
  const reads = planReads(view, step.kind === 'run' && step.command.kind === 'resume-io', isBehindEvents)
  const admitted = step.kind === 'run' && step.command.kind === 'connect' ? step.command.peer : undefined
  const isReturning = (peer: string): boolean =>
    saved.touched.has(peer) && (saved.unlocked.has(peer) || state.epoch.fences.has(peer as NodeId))
  const expected = resource.connections.filter((one) => isOnItsWay(one, facts.tried)).map(({ peer }) => peer)
  const returning = new Set([...expected, ...(admitted === undefined ? [] : [admitted]), ...facts.ordered])
  const pause = planPause(view, copies && saved.suspicion?.kind, [...returning].filter(isReturning))
  const { target, level, isVerified } = state.process.containment
  const promotion = planAutoPromote({
    resource,
    shown: view.shown,
    isFenced: isFenced && !state.brakes.isDryRun,
    isDemoting: target !== 'none' && !(target === 'pause' && level === 'pause' && isVerified),
    isOff: saved.isPromoteOff === true,
    survivorReport: (peer) => (state.epoch.fences.has(peer as NodeId) ? undefined : reportOn(facts, membership, resource.name, peer)),
  })
  // Commands that keep failing take turns. But no VM may open the volume while it could read a suspect replica.
  const mayPassReads = facts.failed === 'reads-on' && reads?.command.kind === 'reads-on' && view.suspects.size + view.late.size === 0
  const first =
    (mayPassReads ? promotion : undefined) ??
    reads ??
    (facts.failed === promotion?.command.kind ? undefined : promotion) ??
    (admitted === undefined || facts.failed !== undefined ? undefined : pause)
  // Only the cut of a fenced peer is more urgent.
  if (step.kind === 'run' && (!first || step.command.kind === 'disconnect-force')) return step
  const mayConnect = (connection: Connection): boolean => mayRetry(facts, membership, resource, connection)
  const reportedAtMs = (peer: string): number => facts.reports.complete.get(peer as NodeId)?.receivedAtMs ?? -Infinity
  const generation = { resource, shown: view.shown, saved }
  const repair =
    first ??
    planHold(resource, holdOf(facts, membership, resource), { memory: saved.memory, hasFirewall, firstReadAtMs, nowMs }) ??
    (isFenced || saved.frozen?.isPaused === true || isBehindEvents ? undefined : planResume(view)) ??
    // No VM waits for a fenced replica, so its resync may continue.
    (isFenced ? undefined : planConsistentSource(resource, saved.memory, nowMs, reportedAtMs)) ??
    planPromotedSource(resource, facts.promotedTargets) ??
    planReconnect(view, stalls, nowMs) ??
    (copies && planRetry(resource, refusals, mayConnect, nowMs)) ??
    pause ??
    // DRBD outdates a source that has lost the writer, and still obeys the order.
    (isBehindEvents ? undefined : copies && planCopy(view)) ??
    planOwnReads(view, saved.suspicion?.kind, saved.prefersRemote === true) ??
    // Without freeze mode, the VM writes while the takeover still waits.
    planGenerationCheck(generation, facts.checkedPeers, (peer) => state.epoch.fences.has(peer as NodeId)) ??
    (isFenced || state.brakes.isDryRun ? undefined : planQuorumPolicy(generation)) ??
    planBitmapUuid(resource, facts.dueBitmapUuid()) ??
    promotion
  return repair ? { ...repair, isFree: isFree(step) } : step
}

/**
 * The connections whose traffic is blocked, so that `drbdadm adjust` cannot bring them back. It also holds 200 volumes at once.
 * @param reading as DRBD shows it. The firewall must judge it as the plan does, or each can hold a peer that the other waits for
 */
export function blockedConnections(
  facts: PlanFacts,
  membership: Membership,
  snapshot: KnownDrbd,
  reading: Resource,
): readonly Connection[] {
  const resource = withoutStaleMarks(reading, facts.saved.staleMarks)
  const expected = snapshot.cutAtMs && afterCut(resource, facts.saved.memory, snapshot.cutAtMs, readAtMsOf(snapshot, resource.name))
  const holdsOf = (one: Resource) => [heldPeers, waitingWriters, unattendedReplicas].map((rule) => holdOf(facts, membership, one, rule))
  const held = [...holdsOf(resource), ...(expected ? holdsOf(expected) : []), facts.unready]
  if (held.every(({ size }) => size === 0) && fencedNodes(membership).length + facts.saved.touched.size === 0) return []
  const views = [resource, ...(expected ? [expected] : [])].map((one) => connectionView(facts, membership, one))
  const isKeptOut = (peer: string): boolean =>
    views[0]?.unguarded.has(peer) === true || views.some((view) => targetState(view, peer) === 'disconnected')
  return resource.connections.filter(({ peer }) => held.some((peers) => peers.has(peer)) || isKeptOut(peer))
}

interface Situation {
  readonly facts: PlanFacts
  readonly membership: Membership
  readonly resource: Resource
  readonly shown: ShownResource | undefined
  readonly snapshot: KnownDrbd
  /** This agent promoted the device for a leaving node, and nothing uses it. */
  readonly isTaken: boolean
}

interface Takeover extends Situation {
  readonly view: SurvivorView
  /** The step of `planSurvivor`. */
  readonly step: NextStep
}

/** The planners after the loss of a peer. The first that has a step decides, and if none has, the survivor's plan is done. */
const AFTER_A_LOSS: readonly ((takeover: Takeover) => NextStep | undefined)[] = [
  // However long the takeover took, its last step precedes the return of a fenced replica.
  (takeover) => (isReturnDue(takeover) ? newGeneration(takeover) : undefined),
  // Other commands come first, because a fenced peer must be disconnected before anything is thawed.
  survivorCommand,
  // A tie-breaker can be lost while the survivor's plan waits for other nodes, so its thaw precedes that wait.
  thawWithoutTieBreaker,
  // Nothing is unlocked while the takeover waits or is blocked.
  ({ step }) => (step.kind === 'done' ? undefined : step),
  // A fenced peer that has reconnected needs no takeover, but the volume stays locked while its writes may be missing.
  ({ view }) => doubtWithoutLosers(view),
  // This opens the volume to a new writer, so it needs all of the above to be settled.
  ({ facts, membership, view }) => unlockWithoutTieBreaker(facts, membership, view),
  // This node releases the VM only afterwards. A start that another survivor releases can still meet the promotion.
  newGeneration,
]

function planUnfenced(facts: PlanFacts, membership: Membership, resource: Resource, snapshot: KnownDrbd): NextStep {
  const shown = named(snapshot.shown, resource.name)
  const isTaken = facts.saved.isTaken === true && !facts.isInUse()
  const situation = { facts, membership, resource, shown, snapshot, isTaken }
  // A node that shuts down is still connected, so its volumes look healthy.
  const help = helpLeavingPeer(situation)
  if (help !== undefined) return help
  const step: NextStep = isHealthy(facts, membership, resource) ? { kind: 'done', outcome: 'nothing is fenced' } : planAfterLoss(situation)
  if (step.kind !== 'done' || (isTaken && resource.role === 'Primary')) return step
  return planWithoutComparison(situation) ?? planRemoval({ resource, shown, formerQuorum: facts.saved.formerQuorum }) ?? step
}

/** After a boot, or beside a failed disk, DRBD cannot tell whether this replica is the newest, although no takeover is due. */
function planWithoutComparison({ facts, membership, resource, shown }: Situation): NextStep | undefined {
  const isComplete = resource.connections.every((one) => isConnectedUpToDate(one) || isDisklessPeer(one))
  if (isComplete && !isConsistent(resource)) return undefined
  const view = survivorView(facts, membership, resource, shown)
  const verdict = judgeReplica(view)
  if (verdict.kind === 'unknown' && view.detached.size > 0) return verdict.doubt
  return verdict.kind === 'current' && isConsistent(resource) ? planPromotion(view) : undefined
}

function planAfterLoss(situation: Situation): NextStep {
  const { facts, membership, resource, shown, isTaken } = situation
  // A device that was only promoted for a leaving node has not been written, so its role says nothing about its data.
  const view = survivorView(facts, membership, isTaken ? { ...resource, role: 'Secondary' } : resource, shown)
  const takeover = { ...situation, view, step: planSurvivor(view) }
  return AFTER_A_LOSS.reduce<NextStep | undefined>((step, planner) => step ?? planner(takeover), undefined) ?? takeover.step
}

function helpLeavingPeer({ facts: { state, saved, nowMs }, resource, shown, isTaken }: Situation): NextStep | undefined {
  const leaving = leavingNodes(state, nowMs)
  const help = planTieBreakerLeaving(resource, shown, leaving) ?? planStayer({ resource, self: state.self.node, leaving, isTaken })
  // A stale replica must not outdate the good one.
  const isStale = help?.kind === 'run' && help.command.kind === 'take' && saved.suspicion !== undefined
  return isStale ? undefined : help
}

const isReturnDue = ({ step, view }: Takeover): boolean =>
  step.kind === 'run' && step.command.kind === 'connect' && step.isFree === true && doubtWithoutLosers(view) === undefined

function newGeneration({ facts, view }: Takeover): NextStep | undefined {
  return facts.newGeneration?.isDue === true && !facts.isInUse() ? planNewGeneration(view, facts.state.self.node) : undefined
}

function survivorCommand(takeover: Takeover): NextStep | undefined {
  const { facts, resource, view, step } = takeover
  if (step.kind !== 'run') return undefined
  // A fence outlasts the cut that caused it, but a fenced peer that has reconnected may be lost in a new one.
  const mayBeNewLoss = ({ peer }: Connection): boolean => !view.fenced.has(peer) || (view.rejoining.has(peer) && facts.ordered.has(peer))
  if (step.command.kind === 'resume-io') return whenSafe(takeover, step, resource.connections.filter(mayBeNewLoss))
  return step.isFree === true && doubtWithoutLosers(view) !== undefined ? { ...step, isFree: false } : step
}

function thawWithoutTieBreaker(takeover: Takeover): NextStep | undefined {
  const { resource, shown, view } = takeover
  const thaw = planThawWithoutTieBreaker(view.resource, shown, view.memory)
  return thaw !== undefined ? whenSafe(takeover, thaw, resource.connections) : undefined
}

/** DRBD's events show the loss of a replica or a writer before a reading does. */
function mayHaveLost({ name, connections }: Resource, snapshot: KnownDrbd): boolean {
  const isCut = ({ peer }: Connection): boolean => (snapshot.cutAtMs?.get(peer) ?? -Infinity) >= readAtMsOf(snapshot, name)
  return connections.some((one) => (hasDisk(one, 'UpToDate') || one.peerRole === 'Primary') && isCut(one))
}

/** One cut can take several connections, and DRBD notices each by its own timer. */
function whenSafe(takeover: Takeover, resume: NextStep, connections: readonly Connection[]): NextStep {
  const { facts, resource, shown, view, snapshot } = takeover
  const readAtMs = readAtMsOf(snapshot, resource.name)
  return mayHaveLost(resource, snapshot) ||
    mayLoseMore({ ...resource, connections }, shown, view.memory, { firstReadAtMs: facts.firstReadAtMs, readAtMs })
    ? { kind: 'wait', reason: 'a peer is gone: waiting one ping timeout to see that the replicas still answer' }
    : resume
}

/** The usual case, which needs no view. */
const isHealthy = ({ saved }: PlanFacts, membership: Membership, { connections }: Resource): boolean =>
  fencedNodes(membership).length === 0 &&
  saved.unlocked.size === 0 &&
  saved.formerQuorum === undefined &&
  connections.every(({ connectionState }) => connectionState === 'Connected')

function unlockWithoutTieBreaker(facts: PlanFacts, membership: Membership, view: SurvivorView): NextStep | undefined {
  const { resource, fenced, memory } = view
  // A peer whose connection was deleted may have had a replica.
  if (![...memory.keys()].every((peer) => fenced.has(peer) || resource.connections.some((one) => one.peer === peer))) return undefined
  return planUnlockWithoutTieBreaker(view, (peer) => reportOn(facts, membership, resource.name, peer))
}

/** Fenced peers that have reconnected need no takeover, but their writes may still be missing here. */
function doubtWithoutLosers(view: SurvivorView): NextStep | undefined {
  const { resource, rejoining, memory } = view
  const hasLosers = [...rejoining].some((peer) => memory.has(peer) || resource.connections.some((one) => one.peer === peer))
  return hasLosers && !isDiskless(resource) ? doubtAboutData(view) : undefined
}
