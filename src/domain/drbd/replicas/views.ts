/** Builds the input of the DRBD planners from the protocol state, the peers' reports and the agent's memory. Pure. */
import { hasConsented } from '../../../consensus/protocol/consent.ts'
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { fencedNodes, type Member, memberOf, type Membership } from '../../../consensus/protocol/membership.ts'
import { nodeProof } from '../../../consensus/protocol/proof.ts'
import type { State } from '../../../consensus/protocol/state.ts'
import type { StorageReports } from '../../../consensus/wire/storage-report.ts'
import type { ConnectionView } from '../connections.ts'
import { optionsOf } from '../freeze-mode.ts'
import { isDetached, isDiskless, isDisklessPeer, type Resource } from '../model.ts'
import type { ShownResource } from '../show.ts'
import type { SurvivorView } from '../survivor-view.ts'
import { afterRecovery } from './blackout.ts'
import type { Connects } from './connects.ts'
import { statedPeers } from './freeze-statements.ts'
import { leavingNodes, reportedBehindAtMs, reportedBy } from './reports.ts'
import { approvedBy, lastAcks, settledPeers } from './settled.ts'
import type { KeptReplicas } from './stored-replicas.ts'

export interface PlanFacts {
  readonly state: State
  readonly kept: KeptReplicas
  readonly reports: StorageReports
  /** Unfenced nodes whose replica of a resource opens the data gate. */
  readonly goodReplicas: (resource: string) => ReadonlySet<string>
  /** Whether the `storage` proof of a resource holds. */
  readonly isProvedByStorage: (resource: string) => boolean
  /** Whether a workload now uses a device that this agent promoted for a leaving node. */
  readonly isInUse: (resource: Resource) => boolean
  /** See `ConnectionView`. */
  readonly tried: (resource: string) => ReadonlySet<string>
  readonly ordered: Connects['ordered']
  /** Whether the last command for a resource failed. */
  readonly hasFailed?: (resource: string) => boolean
  /** When the present membership was learned. */
  readonly learnedAtMs: number
  /** When this process first read DRBD's state. */
  readonly firstReadAtMs: number
  readonly staleReads: 'wait' | 'allow'
  readonly nowMs: number
}

const NOBODY: ReadonlySet<string> = new Set()

/** Time for a peer to close its connections, or to report in a new epoch. */
const GRACE_MS = 5_000

export function connectionView(facts: PlanFacts, membership: Membership, resource: Resource): ConnectionView {
  const { state, kept } = facts
  const { name } = resource
  const fenced = new Set<string>(fencedNodes(membership))
  const members = membership.members.map(({ node }) => node)
  const unfenced = members.filter((node) => !fenced.has(node))
  const isFenced = fenced.has(state.self.node)
  const { level, isVerified } = state.process.containment
  const killed = membership.members.filter((member) => hasKilled(facts, member)).map(({ node }) => node)
  const demoted = killed.filter((node) => isIdle(facts, membership, name, node))
  const mayRejoin = (node: NodeId): boolean =>
    (demoted.includes(node) && (isFenced || mayBeRead(facts, membership, resource, node))) || isInGrace(facts, resource, node)
  return {
    resource,
    standing: isFenced ? (level === 'kill' && isVerified ? 'killed' : 'fenced') : 'unfenced',
    members: new Set(members),
    fenced,
    rejoining: new Set(killed.filter(mayRejoin)),
    confirmedSecondary: new Set([...demoted, ...unfenced]),
    touched: kept.touched.get(name) ?? NOBODY,
    returning: returningPeers(facts, membership, resource),
    tried: facts.tried(name),
    newest: isFenced ? new Set(unfenced.filter((node) => mayDiscardFor(facts, membership, name, node))) : NOBODY,
    approvedBy: approvedBy(kept.approved.get(name), membership),
  }
}

/** A fenced node that is reachable and has killed its workloads for its present fence. */
function hasKilled({ state, nowMs }: PlanFacts, { node, standing, lastFence, incarnation }: Member): boolean {
  const contact = standing === 'fenced' ? state.process.contacts.get(node) : undefined
  if (!contact?.statement || contact.incarnation !== incarnation) return false
  return contact.statement.killedEpoch >= lastFence && nowMs - contact.heardAtMs <= state.timings.detectMs
}

/** Whether a node reports in the present epoch that it is not Primary. */
export const isIdle = ({ reports, nowMs }: PlanFacts, membership: Membership, resource: string, node: string): boolean =>
  reportedBy(reports, membership, node as NodeId, nowMs)?.every((entry) => entry.resource !== resource || !entry.isPrimary) === true

/**
 * A new epoch voids all reports. A peer that is shutting down, or that was already reconnected, stays connected meanwhile if DRBD shows it as Secondary:
 * a forced disconnect would freeze the writer.
 */
const isInGrace = ({ state, ordered, learnedAtMs, nowMs }: PlanFacts, { name, connections }: Resource, node: NodeId): boolean =>
  nowMs - learnedAtMs < GRACE_MS &&
  connections.some(({ peer, connectionState, peerRole }) => peer === node && connectionState === 'Connected' && peerRole === 'Secondary') &&
  (ordered(name).has(node) || leavingNodes(state, nowMs).has(node))

/** A node without a disk reads from any peer that calls itself UpToDate. A returning replica must therefore meet a good one first. */
function mayBeRead(facts: PlanFacts, membership: Membership, resource: Resource, node: NodeId): boolean {
  if (!isDiskless(resource) && !isDetached(resource)) return true
  const ends = reportedBy(facts.reports, membership, node, facts.nowMs)?.filter((entry) => entry.resource === resource.name) ?? []
  const hasMet = (other: string): boolean => ends.some(({ peer, isConnected }) => isConnected && peer === other)
  if (ends.every(({ isClient }) => isClient) || [...facts.goodReplicas(resource.name)].some(hasMet)) return true
  // The failed disk may have been the only good replica. DRBD finds the newest of the others once they have all met.
  return isDetached(resource) && resource.connections.every((one) => one.peer === node || isDisklessPeer(one) || hasMet(one.peer))
}

/** DRBD may have closed the connection between two nodes that were fenced together, and neither votes until it is up. */
function returningPeers({ state, kept }: PlanFacts, membership: Membership, { name, connections }: Resource): ReadonlySet<string> {
  const closed = connections.filter(({ connectionState }) => connectionState === 'StandAlone').map(({ peer }) => peer)
  const isBack = (node: string): boolean => memberOf(membership, node as NodeId)?.standing === 'observing'
  const isVoter = (node: string): boolean => memberOf(membership, node as NodeId)?.standing === 'voting'
  const wasLeft = (peer: string): boolean => kept.left.get(name)?.has(peer) === true && !hasConsented(state)
  return new Set(closed.filter((peer) => wasLeft(peer) || isBack(peer) || (isBack(state.self.node) && isVoter(peer))))
}

/**
 * `--discard-my-data` cannot be revoked. It is used only after DRBD has refused a plain connect, and only for a survivor that reports its replica as writable
 * without this node.
 */
const mayDiscardFor = (
  { state, reports, ordered, nowMs }: PlanFacts,
  membership: Membership,
  resource: string,
  survivor: NodeId,
): boolean =>
  ordered(resource).has(survivor) &&
  reportedBy(reports, membership, survivor, nowMs)?.some(
    (entry) => entry.resource === resource && entry.peer === state.self.node && entry.isUnlocked && entry.isOwnUpToDate,
  ) === true

export function survivorView(facts: PlanFacts, membership: Membership, resource: Resource, shown: ShownResource | undefined): SurvivorView {
  const { state, kept, learnedAtMs, staleReads, nowMs } = facts
  const { name } = resource
  const view = connectionView(facts, membership, resource)
  const isClient = isDiskless(resource)
  const memory = afterRecovery(membership, kept.memory.get(name) ?? new Map())
  // A diskless node relies on the same proof that allows a VM to start.
  const statedFreezeMode = isClient && facts.isProvedByStorage(name) ? view.fenced : statedPeers(kept.stated, membership, name)
  return Object.assign(view, {
    shown,
    statedFreezeMode,
    // Expensive, and needed only where freeze mode was not stated.
    provedStopped: new Set<string>(
      fencedNodes(membership).filter((node) => !statedFreezeMode.has(node) && nodeProof(state, node, nowMs).isProved),
    ),
    unlocked: kept.unlocked.get(name) ?? NOBODY,
    hasFailed: facts.hasFailed?.(name),
    leaving: leavingNodes(state, nowMs),
    memory,
    lastAcks: lastAcks(kept.acked, state, membership),
    reportedBehindAtMs: reportedBehindAtMs(facts.reports, membership, name),
    settled: settledPeers(kept.settled.get(name), membership),
    formerQuorum: kept.quorum.get(name),
    goodReplicas: isClient ? facts.goodReplicas(name) : NOBODY,
    staleReadsUntilMs:
      staleReads === 'wait' ? learnedAtMs + longestLostReadsMs(resource, shown, view.fenced) - state.timings.detectMs : undefined,
    nowMs,
  })
}

/** How long after the cut a lost Primary may still answer reads: until its kernel's ping went unanswered. */
function longestLostReadsMs({ connections }: Resource, shown: ShownResource | undefined, fenced: ReadonlySet<string>): number {
  const lost = connections.filter(({ peer }) => fenced.has(peer))
  const reads = lost.map((connection) => {
    const given = optionsOf(shown, connection)
    return (given?.pingIntMs ?? 10_000) + (given?.pingTimeoutMs ?? 500) + 200
  })
  return Math.max(0, ...reads)
}
