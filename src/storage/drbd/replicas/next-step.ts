/** Chooses the next step for one DRBD resource on this node. Pure. */
import { fencedNodes, type Membership } from '../../../protocol/membership.ts'
import { isReliable } from '../../../protocol/running.ts'
import type { NextStep } from '../commands.ts'
import { connectionsToBe } from '../connections.ts'
import { doubtAboutData } from '../doubt.ts'
import type { KnownDrbd } from '../drbdsetup.ts'
import { planStayer } from '../leaving.ts'
import { planLoser } from '../loser.ts'
import { type Connection, isDiskless, type Resource } from '../model.ts'
import { planRepair, skippedBy } from '../skipped.ts'
import type { SurvivorView } from '../survivor-view.ts'
import { planSurvivor } from '../survivor.ts'
import { mayLoseMore, planThawWithoutTieBreaker, planTieBreakerLeaving, planUnlockWithoutTieBreaker } from '../tie-breaker.ts'
import { leavingNodes } from './reports.ts'
import { connectionView, isIdle, type PlanFacts, survivorView } from './views.ts'

export function nextStep(facts: PlanFacts, snapshot: KnownDrbd, resource: Resource): NextStep {
  const { state, kept, nowMs } = facts
  const { membership } = state.durable
  if (state.process.broken) return { kind: 'wait', reason: 'this agent has an internal error and must be restarted' }
  if (!membership || !isReliable(state)) return { kind: 'wait', reason: 'no membership on disk yet' }
  const step = fencedNodes(membership).includes(state.self.node)
    ? planLoser(connectionView(facts, membership, resource))
    : planUnfenced(facts, membership, resource, snapshot)
  return step.kind === 'run' ? step : (planRepair(resource, kept.memory.get(resource.name), nowMs) ?? step)
}

/** The connections whose traffic is blocked, so that `drbdadm adjust` cannot bring them back. */
export const blockedConnections = (facts: PlanFacts, membership: Membership, resource: Resource): readonly Connection[] =>
  fencedNodes(membership).length === 0 ? [] : connectionsToBe('disconnected', connectionView(facts, membership, resource))

function planUnfenced(facts: PlanFacts, membership: Membership, resource: Resource, snapshot: KnownDrbd): NextStep {
  const shown = snapshot.shown.find(({ name }) => name === resource.name)
  const { state, kept } = facts
  const leaving = leavingNodes(state, facts.nowMs)
  const isTaken = kept.taken.has(resource.name) && !facts.isInUse(resource)
  const help = planTieBreakerLeaving(resource, shown, leaving) ?? planStayer({ resource, self: state.self.node, leaving, isTaken })
  // A stale replica must not outdate the good one.
  const isStale = help?.kind === 'run' && help.command.kind === 'take' && skippedBy(kept.memory.get(resource.name)).length > 0
  if (help !== undefined && !isStale) return help
  if (isHealthy(facts, membership, resource)) return { kind: 'done', outcome: 'nothing is fenced' }
  // A device that was only promoted for a leaving node has not been written, so its role says nothing about its data.
  const view = survivorView(facts, membership, isTaken ? { ...resource, role: 'Secondary' } : resource, shown)
  const step = planSurvivor(view)
  const whenSafe = (resume: NextStep, connections: readonly Connection[]): NextStep =>
    mayLoseMore({ ...resource, connections }, shown, view.memory, { firstReadAtMs: facts.firstReadAtMs, readAtMs: snapshot.readAtMs })
      ? { kind: 'wait', reason: 'a peer is gone: waiting one ping timeout to see that the replicas still answer' }
      : resume
  // A fence outlasts the cut that caused it, but a fenced peer that has reconnected may be lost in a new one.
  const mayBeNewLoss = ({ peer }: Connection): boolean =>
    !view.fenced.has(peer) || (view.rejoining.has(peer) && facts.ordered(resource.name).has(peer))
  if (step.kind === 'run' && step.command.kind === 'resume-io') return whenSafe(step, resource.connections.filter(mayBeNewLoss))
  if (step.kind === 'run') return step.isFree === true && doubtWithoutLosers(view) !== undefined ? { ...step, isFree: false } : step
  // A tie-breaker can be lost while other nodes stay fenced.
  const thaw = planThawWithoutTieBreaker(view.resource, shown, view.memory)
  if (thaw !== undefined) return whenSafe(thaw, resource.connections)
  if (step.kind !== 'done') return step
  return doubtWithoutLosers(view) ?? unlockWithoutTieBreaker(facts, membership, view) ?? step
}

/** The usual case, which needs no view. */
const isHealthy = ({ kept }: PlanFacts, membership: Membership, { name, connections }: Resource): boolean =>
  fencedNodes(membership).length === 0 &&
  (kept.unlocked.get(name)?.size ?? 0) === 0 &&
  !kept.quorum.has(name) &&
  connections.every(({ connectionState }) => connectionState === 'Connected')

function unlockWithoutTieBreaker(
  facts: PlanFacts,
  membership: Membership,
  { resource, shown, fenced, memory }: SurvivorView,
): NextStep | undefined {
  // A peer whose connection was deleted may have had a replica.
  if (![...memory.keys()].every((peer) => fenced.has(peer) || resource.connections.some((one) => one.peer === peer))) return undefined
  return planUnlockWithoutTieBreaker(resource, shown, (peer) => isIdle(facts, membership, resource.name, peer))
}

/** Fenced peers that have reconnected need no takeover, but their writes may still be missing here. */
function doubtWithoutLosers(view: SurvivorView): NextStep | undefined {
  const { resource, rejoining, memory } = view
  const losers = [...rejoining].filter((peer) => memory.has(peer) || resource.connections.some((one) => one.peer === peer))
  return isDiskless(resource) || losers.length === 0 ? undefined : doubtAboutData(view, losers)
}
