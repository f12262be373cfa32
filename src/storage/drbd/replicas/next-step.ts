/** What DRBD's planners are given, from the protocol's state, the others' reports and what is remembered; and the step that they name. Pure. */
import type { NextStep } from '../commands.ts'
import type { KnownDrbd } from '../drbdsetup.ts'
import { doubtAboutData } from '../doubt.ts'
import { optionsOf } from '../freeze-mode.ts'
import { type LoserView, planLoser } from '../loser.ts'
import { planFollowing, planStayer } from '../leaving.ts'
import type { Resource } from '../model.ts'
import type { ShownResource } from '../show.ts'
import { planSurvivor, planThawWithoutTieBreaker, planUnlockWithoutTieBreaker } from '../survivor.ts'
import type { SurvivorView } from '../survivor-view.ts'
import type { StorageReports } from '../../../evidence/storage-report.ts'
import { hasConsented } from '../../../protocol/consent.ts'
import type { NodeId } from '../../../protocol/ids.ts'
import { fencedNodes, memberOf, type Membership } from '../../../protocol/membership.ts'
import { isReliable } from '../../../protocol/running.ts'
import { nodeProof } from '../../../protocol/proof.ts'
import type { State } from '../../../protocol/state.ts'
import type { KeptReplicas } from './kept-replicas.ts'
import type { Connects } from './connects.ts'
import { statedPeers } from './freeze-statements.ts'
import { leavingNodes, reportedBy } from './reports.ts'
import { approvedBy, lastAcks, settledPeers } from './settled.ts'

export interface PlanFacts {
  readonly state: State
  readonly kept: KeptReplicas
  readonly reports: StorageReports
  /** Unfenced nodes whose replica of a resource opens the data gate. */
  readonly goodReplicas: (resource: string) => ReadonlySet<string>
  /** The `storage` proof of a resource holds. */
  readonly isProvedByStorage: (resource: string) => boolean
  /** A device that this agent took for a moment, and that somebody has opened since. */
  readonly isOpenElsewhere: (resource: string) => boolean
  /** As in the survivor's view. */
  readonly tried: (resource: string) => ReadonlySet<string>
  readonly ordered: Connects['ordered']
  /** When the present membership was learned. */
  readonly learnedAtMs: number
  readonly staleReads: 'wait' | 'allow'
  readonly nowMs: number
}

export function nextStep(facts: PlanFacts, snapshot: KnownDrbd, resource: Resource): NextStep {
  const { state, kept } = facts
  const { membership } = state.durable
  if (state.process.broken) return { kind: 'wait', reason: 'this agent has an error of its own and must be restarted' }
  if (!membership || !isReliable(state)) return { kind: 'wait', reason: 'no membership on disk yet' }
  const fenced = fencedNodes(membership)
  if (fenced.includes(state.self.node)) return planLoser(loserView(facts, membership, resource))
  const back = followAgain(facts, membership, resource) ?? joinReturning(facts, membership, resource)
  if (back !== undefined) return back
  const leaving = leavingNodes(state, facts.nowMs)
  const isTaken = kept.taken.has(resource.name) && !facts.isOpenElsewhere(resource.name)
  const stay = planStayer({
    resource,
    self: state.self.node,
    leaving,
    isTaken,
  })
  if (stay !== undefined) return stay
  const shown = snapshot.shown.find((one) => one.name === resource.name)
  const memory = kept.memory.get(resource.name)
  if (fenced.length === 0 && (kept.touched.get(resource.name)?.size ?? 0) === 0 && !kept.quorum.has(resource.name))
    return (
      planThawWithoutTieBreaker(resource, shown, memory) ??
      unlockWithoutTieBreaker(facts, membership, resource, shown) ?? { kind: 'done', outcome: 'nothing is fenced' }
    )
  // Who only holds the device for a moment has written nothing, and has the newest data no more than any other.
  const view = survivorView(facts, membership, isTaken ? { ...resource, role: 'Secondary' } : resource, shown)
  const step = planSurvivor(view)
  if (step.kind === 'run') return step
  // Others may be fenced for ever, and a tie-breaker is lost all the same.
  const thaw = planThawWithoutTieBreaker(view.resource, shown, memory)
  if (thaw !== undefined) return thaw
  if (step.kind !== 'done') return step
  return doubtWithoutLosers(view) ?? unlockWithoutTieBreaker(facts, membership, resource, shown) ?? step
}

function unlockWithoutTieBreaker(
  { kept, reports, nowMs }: PlanFacts,
  membership: Membership,
  resource: Resource,
  shown: ShownResource | undefined,
): NextStep | undefined {
  const { name, connections } = resource
  if (connections.every(({ connectionState }) => connectionState === 'Connected')) return undefined
  const fenced = new Set<string>(fencedNodes(membership))
  const isKnown = (peer: string): boolean => fenced.has(peer) || connections.some((one) => one.peer === peer)
  // Whose connection was taken away may have had a replica.
  if (![...(kept.memory.get(name)?.keys() ?? [])].every(isKnown)) return undefined
  const isIdle = (peer: string): boolean =>
    reportedBy(reports, membership, peer as NodeId, nowMs)?.every((entry) => entry.resource !== name || !entry.isPrimary) === true
  return planUnlockWithoutTieBreaker(resource, shown, isIdle)
}

/** A host that was about to stop stays: its consent is over, and it has left its volumes. A peer that may still write is not followed. */
function followAgain(facts: PlanFacts, membership: Membership, resource: Resource): NextStep | undefined {
  const left = facts.kept.left.get(resource.name)
  if (left === undefined || left.size === 0 || hasConsented(facts.state)) return undefined
  const harmless = harmlessLosers(facts, membership, resource.name)
  const lost = new Set<string>(fencedNodes(membership).filter((node) => !harmless.has(node)))
  return planFollowing(
    resource,
    new Set([...left].filter((peer) => !lost.has(peer))),
    'this node stays after all, and follows',
    facts.tried(resource.name),
  )
}

/** Who comes back has no vote before its replicas follow. Two that were fenced together were no survivors of one another: DRBD may keep them apart. */
function joinReturning(facts: PlanFacts, membership: Membership, resource: Resource): NextStep | undefined {
  const { state, kept } = facts
  if (resource.connections.every(({ connectionState }) => connectionState !== 'StandAlone')) return undefined
  const isBack = memberOf(membership, state.self.node)?.standing === 'observing'
  const touched = kept.touched.get(resource.name)
  const peers = membership.members.filter(({ standing }) => standing === 'observing' || (isBack && standing === 'voting'))
  return planFollowing(
    resource,
    new Set<string>(peers.map(({ node }) => node).filter((node) => touched?.has(node) !== true)),
    'back beside',
    facts.tried(resource.name),
  )
}

/** Fenced peers that have killed follow again, and nothing has to be cut off from them. But what they wrote may not be here. */
function doubtWithoutLosers(view: SurvivorView): NextStep | undefined {
  const { resource, rejoining, memory } = view
  if (resource.volumes.every(({ isClient }) => isClient)) return undefined
  const peers = new Set([...resource.connections.map(({ peer }) => peer), ...memory.keys()])
  const losers = [...peers].filter((peer) => rejoining.has(peer))
  return losers.length === 0 ? undefined : doubtAboutData(view, losers)
}

/** Of a node that is fenced: it follows the survivors again once it has killed what it ran. */
function loserView(facts: PlanFacts, membership: Membership, resource: Resource): LoserView {
  const { state, kept } = facts
  const isKilled = state.process.containment.level === 'kill' && state.process.containment.isVerified
  const survivors = isKilled ? membership.members.filter(({ standing }) => standing !== 'fenced').map(({ node }) => node) : []
  const touched = kept.touched.get(resource.name) ?? new Set()
  const harmless = touched.size === 0 ? touched : harmlessLosers(facts, membership, resource.name)
  const cutOff = fencedNodes(membership).filter((node) => touched.has(node) && !harmless.has(node))
  const isClosed = resource.connections.some(({ connectionState }) => connectionState === 'StandAlone')
  return {
    resource,
    rejoining: new Set<string>(survivors),
    cutOff: new Set<string>(cutOff),
    tried: facts.tried(resource.name),
    newest: new Set<string>(isClosed ? survivors.filter((node) => mayGiveUp(facts, membership, resource.name, node)) : []),
  }
}

/**
 * DRBD goes on giving up for a peer until it has met that one, whatever it is told meanwhile. So it is told only when it has met the peer a moment ago, and
 * closed the connection: else another replica may be the newest by then.
 */
const mayGiveUp = (facts: PlanFacts, membership: Membership, resource: string, survivor: NodeId): boolean =>
  facts.ordered(resource).has(survivor) && hasNewest(facts, membership, resource, survivor)

/** Whether a survivor says that its replica is free to be written without this node: then it was found to be the newest, or an operator has chosen it. */
const hasNewest = ({ state, reports, nowMs }: PlanFacts, membership: Membership, resource: string, survivor: NodeId): boolean =>
  reportedBy(reports, membership, survivor, nowMs)?.some(
    (entry) => entry.resource === resource && entry.peer === state.self.node && entry.isUnlocked && entry.isOwnUpToDate,
  ) === true

function survivorView(facts: PlanFacts, membership: Membership, resource: Resource, shown: ShownResource | undefined): SurvivorView {
  const { state, kept, learnedAtMs, staleReads, nowMs } = facts
  const { name } = resource
  const fenced = fencedNodes(membership)
  const harmless = harmlessLosers(facts, membership, name)
  const returned = membership.members.filter(({ node, standing }) => standing !== 'fenced' && node !== state.self.node)
  const isClient = resource.volumes.every((volume) => volume.isClient)
  // Dear to know, and only who has no disk depends on it.
  const good: ReadonlySet<string> = isClient ? facts.goodReplicas(name) : new Set()
  const rejoining = isClient ? followersOf(good, harmless, facts, membership, name) : harmless
  // Who has no disk goes by the answers that order a start.
  const statedFreezeMode = isClient && facts.isProvedByStorage(name) ? new Set<string>(fenced) : statedPeers(kept.stated, membership, name)
  const lostReadsMs = longestLostReadsMs(resource, shown, new Set<string>(fenced))
  return {
    resource,
    shown,
    members: new Set<string>(membership.members.map(({ node }) => node)),
    fenced: new Set<string>(fenced),
    rejoining,
    statedFreezeMode,
    // Asked for only where freeze mode was not stated, and it is the dearest to know.
    provedStopped: new Set<string>(fenced.filter((node) => !statedFreezeMode.has(node) && nodeProof(state, node, nowMs).isProved)),
    confirmedSecondary: new Set([...harmless, ...returned.map(({ node }) => node)]),
    touched: kept.touched.get(name) ?? new Set(),
    tried: facts.tried(name),
    unlocked: kept.unlocked.get(name) ?? new Set(),
    memory: kept.memory.get(name) ?? new Map(),
    lastAcks: lastAcks(kept.acked, state, membership),
    settled: settledPeers(kept.settled.get(name), membership),
    formerQuorum: kept.quorum.get(name),
    approvedBy: approvedBy(kept.approved.get(name), membership),
    goodReplicas: good,
    staleReadsUntilMs: staleReads === 'wait' ? learnedAtMs + lostReadsMs - state.timings.detectMs : undefined,
    nowMs,
  }
}

/**
 * Those of the harmless losers that a node without a disk may read from: what they have was compared with a good replica, or they have none. One that calls
 * itself UpToDate, and has not met the others yet, may be the only one of which DRBD knows that.
 */
function followersOf(
  good: ReadonlySet<string>,
  harmless: ReadonlySet<string>,
  { reports, nowMs }: PlanFacts,
  membership: Membership,
  resource: string,
): ReadonlySet<string> {
  const follows = (node: string): boolean => {
    const entries = reportedBy(reports, membership, node as NodeId, nowMs)?.filter((entry) => entry.resource === resource) ?? []
    return entries.every(({ isClient }) => isClient) || entries.some(({ peer, isConnected }) => isConnected && good.has(peer))
  }
  return new Set([...harmless].filter(follows))
}

/** Fenced nodes that killed and hold nothing Primary: they may follow again, resync included, before anyone asks for their un-fence. */
function harmlessLosers({ state, reports, nowMs }: PlanFacts, membership: Membership, resource: string): ReadonlySet<string> {
  const isHarmless = ({ node, standing, lastFence, incarnation }: Membership['members'][number]): boolean => {
    const contact = state.process.contacts.get(node)
    if (standing !== 'fenced' || !contact?.statement || contact.incarnation !== incarnation) return false
    if (contact.statement.killedEpoch < lastFence || nowMs - contact.heardAtMs > state.timings.detectMs) return false
    const entries = reportedBy(reports, membership, node, nowMs)
    return entries?.every((entry) => entry.resource !== resource || !entry.isPrimary) === true
  }
  return new Set<string>(membership.members.filter(isHarmless).map(({ node }) => node))
}

/** How long after the cut a lost Primary may still answer reads: until its kernel's ping went unanswered. */
function longestLostReadsMs({ connections }: Resource, shown: ShownResource | undefined, fenced: ReadonlySet<NodeId | string>): number {
  const lost = connections.filter(({ peer }) => fenced.has(peer))
  const reads = lost.map((connection) => {
    const given = optionsOf(shown, connection)
    return (given?.pingIntMs ?? 10_000) + (given?.pingTimeoutMs ?? 500) + 200
  })
  return Math.max(0, ...reads)
}
