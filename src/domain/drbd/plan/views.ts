/** Builds the input of the DRBD planners from the protocol state, the peers' reports and the agent's memory. Pure. */
import { hasConsented } from '../../../consensus/protocol/consent.ts'
import { formatOf } from '../../../consensus/protocol/formats.ts'
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { consentedNodes, fencedNodes, type Member, memberOf, type Membership, memoize } from '../../../consensus/protocol/membership.ts'
import { nodeProof } from '../../../consensus/protocol/proof.ts'
import { isKilling } from '../../../consensus/protocol/running.ts'
import type { State } from '../../../consensus/protocol/state.ts'
import { entriesFor, type Need, type StorageEntry, type StorageReports } from '../../../consensus/wire/storage-report.ts'
import type { DrbdCommand } from '../commands.ts'
import { keptPeers } from './admissions.ts'
import { type ConnectionView, targetState } from './connections.ts'
import { optionsOf } from '../volume/freeze-mode.ts'
import {
  type Connection,
  connectionTo,
  hasDisk,
  hasThirdReplica,
  isAllConnected,
  isComplete,
  isResyncTarget,
  isConnectedTo,
  isConnectedUpToDate,
  isDetached,
  isDetachedPeer,
  isDiskless,
  isDisklessPeer,
  isIncompletePeer,
  markedKib,
  type Resource,
} from '../model.ts'
import type { ShownResource } from '../adapter/show.ts'
import type { SurvivorView } from './survivor-view.ts'
import { suspectPeers } from '../volume/accusations.ts'
import type { BitmapUuid } from '../volume/bitmap-uuids.ts'
import { heldPeers } from './hold.ts'
import { awaitsGeneration, isUrgentGeneration, type NewGeneration } from './new-generation.ts'
import { canStopReads, mayStopReading, type RepairView } from './repair.ts'
import { awaitsSource } from './return-order.ts'
import { lostAtMsOf } from '../volume/memory.ts'
import { lateReplicas } from '../volume/old-generation.ts'
import type { Refusals } from '../volume/refusals.ts'
import type { Stalls } from '../volume/stalls.ts'
import type { PeerReport } from '../volume/suspicion.ts'
import { CURRENT, judgeReplica, type Verdict, type VerdictView } from '../volume/verdict.ts'
import { afterRecovery, statedPeers } from '../volume/freeze-statements.ts'
import { leavingNodes, reportedBehindAtMs, reportedBy } from '../site/reports.ts'
import {
  approvedBy,
  basesOf,
  currentSources,
  detachedPeers,
  FORMAT_WITH_VERDICTS,
  isFencedAlike,
  isStillCurrent,
  lastAcks,
} from '../volume/saved-verdicts.ts'
import type { SavedVolume } from '../volume/saved-volume.ts'
import type { KeptReplicas } from '../volume/state-file.ts'
import { DEFAULT_PING, MAX_REPLICA_WAIT_MS, MAX_SECOND_THAW_MS, NEW_EPOCH_GRACE_MS, STALE_READS_MARGIN_MS } from '../times.ts'

/** Everything that the plan of one volume depends on, besides its reading. */
export interface PlanFacts {
  readonly state: State
  readonly saved: SavedVolume
  readonly shown?: ShownResource | undefined
  /** See `unreadyReplicas`. */
  readonly unready: ReadonlySet<string>
  readonly stalls: Stalls
  readonly refusals: Refusals
  /** Undefined while repairs are turned off or suspended. */
  readonly copies: Pick<RepairView, 'mayCopyInFull' | 'mayCopyKeptMarks' | 'lastCopy' | 'wasJustSuspect'> | undefined
  /** See `takeTurnToReconnect`. */
  readonly dueBitmapUuid: () => readonly [peer: string, BitmapUuid] | undefined
  readonly acked: KeptReplicas['acked']
  readonly reports: StorageReports
  /** Unfenced nodes whose replica of a resource is current. */
  readonly currentReplicas: () => ReadonlySet<string>
  /** Unfenced nodes whose replica of a resource opens the data gate. */
  readonly goodReplicas: () => ReadonlySet<string>
  /** Whether the `storage` proof of a resource holds. */
  readonly isProvedByStorage: () => boolean
  /** Whether a workload now uses a device that this agent promoted for a leaving node. */
  readonly isInUse: () => boolean
  /** See `ConnectionView`. */
  readonly tried: ReadonlySet<string>
  readonly ordered: ReadonlySet<string>
  /** Whether the connection that this agent ordered has come up since, even if it is lost again. */
  readonly hasConnected?: (peer: string) => boolean
  /** This agent has killed the volume's pods, and cannot wait until they close it. */
  readonly isKilled: boolean
  /** See consistent-source.ts. */
  readonly promotedTargets?: readonly string[]
  /** See kept-generation.ts. */
  readonly checkedPeers?: ReadonlySet<string>
  readonly newGeneration?: NewGeneration | undefined
  /** See `HoldFacts`. */
  readonly hasFirewall: boolean
  readonly version?: string | undefined
  /** The last command for a resource, if it failed. */
  readonly failed: DrbdCommand['kind'] | undefined
  /** When the present membership was learned. */
  readonly learnedAtMs: number
  /** See `PeerReports`. */
  readonly firstReports?: ReadonlyMap<string, { readonly receivedAtMs: number }>
  /** When this process first read DRBD's state. */
  readonly firstReadAtMs: number
  readonly staleReads: 'wait' | 'allow'
  readonly nowMs: number
}

const NOBODY: ReadonlySet<string> = new Set()

/** Most sets of a view are empty, and a takeover builds thousands of views. */
const setOf = (nodes: readonly string[]): ReadonlySet<string> => (nodes.length === 0 ? NOBODY : new Set(nodes))

const namesOf = memoize((membership: Membership) => {
  const members = membership.members.map(({ node }) => node)
  const fenced = setOf(fencedNodes(membership))
  return { members: setOf(members), fenced, unfenced: members.filter((node) => !fenced.has(node)) }
})

/** What the fenced nodes have shown: their kill, their demotion, and that their replica may connect. */
export function fencedPeers(facts: PlanFacts, membership: Membership, resource: Resource) {
  const isFenced = namesOf(membership).fenced.has(facts.state.self.node)
  const killed: readonly string[] = membership.members.filter((member) => hasKilled(facts, member)).map(({ node }) => node)
  const demoted = killed.filter((node) => isIdle(facts, membership, resource.name, node))
  // An admission is for one connection.
  const isAdmitted = (node: string): boolean =>
    facts.ordered.has(node) &&
    (isConnectedTo(resource, node) || (facts.hasConnected?.(node) !== true && !isUrgentGeneration(facts.newGeneration, facts.nowMs)))
  const mayBeAdmitted = (node: NodeId): boolean =>
    (isAdmitted(node) || !isTooEarly(facts, membership, resource, node, demoted)) && mayBeRead(facts, membership, resource, node)
  const isAdmissible = (node: string): boolean => demoted.includes(node) && (isFenced || mayBeAdmitted(node as NodeId))
  return { killed, demoted, isAdmissible }
}

export function connectionView(facts: PlanFacts, membership: Membership, resource: Resource): ConnectionView {
  const { state, saved, shown, nowMs } = facts
  const { name } = resource
  const { members, fenced, unfenced } = namesOf(membership)
  const { touched, memory, admissions } = saved
  const self = state.self.node
  const isFenced = fenced.has(self)
  const { level, isVerified } = state.process.containment
  const { killed, demoted, isAdmissible } = fencedPeers(facts, membership, resource)
  const reportOf = (peer: string) => reportOn(facts, membership, name, peer)
  const isHeard = (peer: string): boolean => killed.includes(peer) && reportOf(peer) !== undefined
  const kept = admissions ? keptPeers({ self, resource, shown, memory, fenced, admissions, isHeard, reportOf, nowMs }) : []
  const isUnreadable = (node: NodeId): boolean =>
    touched.has(node) && !facts.ordered.has(node) && isAway(resource, node) && !mayBeRead(facts, membership, resource, node)
  return {
    resource,
    standing: isFenced ? (level === 'kill' && isVerified ? 'killed' : 'fenced') : 'unfenced',
    members,
    fenced,
    rejoining: setOf([...kept, ...killed.filter((node) => isAdmissible(node) || isInGrace(facts, membership, resource, node as NodeId))]),
    confirmedSecondary: new Set([...demoted, ...unfenced]),
    unreadable: setOf(unfenced.filter(isUnreadable)),
    held: holdOf(facts, membership, resource),
    unguarded: unguardedPeers(facts, membership, resource),
    touched,
    returning: returningPeers(facts, membership, resource),
    ordered: facts.ordered,
    tried: facts.tried,
    thawing: saved.mirrors?.hasLostAll === true ? new Set(saved.mirrors.peers) : NOBODY,
    newest: isFenced ? new Set(unfenced.filter((node) => mayDiscardFor(facts, membership, name, node))) : NOBODY,
    approvedBy: approvedBy(saved.approval, membership),
  }
}

/** Whether a fenced node that is Secondary would harm a replica if it connected now. */
function isTooEarly(facts: PlanFacts, membership: Membership, resource: Resource, node: NodeId, demoted: readonly string[]): boolean {
  const { state, saved, tried, learnedAtMs, nowMs } = facts
  const { memory = new Map() } = saved
  const { fenced } = namesOf(membership)
  const reportOf = (peer: string) => reportOn(facts, membership, resource.name, peer)
  const mayBeFrozen = (peer: string): boolean =>
    fenced.has(peer) && !demoted.includes(peer) && (memory.get(peer)?.primaryInEpoch ?? memory.get(peer)?.wasPrimary) !== undefined
  const dependsOnThis = (peer: string): boolean =>
    hasDisk(resource, 'UpToDate') &&
    isAway(resource, peer) &&
    reportOf(peer)?.[0]?.isPrimary === true &&
    reportOf(peer)?.every(({ isPeerUpToDate, repair }) => !isPeerUpToDate && repair?.isIncomplete) === true
  // DRBD outdates a replica that reaches a Primary only through another node.
  if (reportOf(node)?.some(({ peer, isConnected }) => isConnected && (mayBeFrozen(peer) || dependsOnThis(peer)))) return true
  const [self, lost] = [state.self.node, connectionTo(resource, node)]
  if (lost === undefined) return false
  const fenceOf = (peer: string) => (fenced.has(peer) ? memberOf(membership, peer as NodeId)?.lastFence : undefined)
  const heardForMs = (peer: string): number => nowMs - Math.max(learnedAtMs, facts.firstReports?.get(peer)?.receivedAtMs ?? -Infinity)
  if (formatOf(membership) >= FORMAT_WITH_VERDICTS && awaitsSource({ resource, fenceOf, reportOf, heardForMs, tried }, lost)) return true
  if (!isStillCurrent(saved.verdict, membership, self)) return false
  const statedFreezeMode = statedPeers(saved, membership)
  return awaitsGeneration({ resource: withoutOwnPromotion(facts, resource), memory, fenced, statedFreezeMode }, facts.newGeneration, lost, {
    heardForMs: heardForMs(node),
    timedReportOf: (peer) => timedReportOn(facts, membership, resource.name, peer),
    nowMs,
  })
}

/** @param rule of hold.ts */
export function holdOf(facts: PlanFacts, membership: Membership, resource: Resource, rule = heldPeers): ReadonlySet<string> {
  const { state, saved, shown, refusals, hasFirewall, version, firstReadAtMs, nowMs } = facts
  const { members, fenced } = namesOf(membership)
  const isUnfenced = (node: string): boolean => members.has(node) && !fenced.has(node)
  if (isAllConnected(resource) || !isUnfenced(state.self.node) || isKilling(state)) return NOBODY
  const hasVolume = ({ node }: Member): boolean => node === state.self.node || saved.memory?.has(node) === true
  const lastFence = Math.max(...membership.members.filter(hasVolume).map((member) => member.lastFence))
  const reportOf = (peer: string) => timedReportOn(facts, membership, resource.name, peer)
  return rule({
    self: state.self.node,
    resource,
    shown,
    memory: saved.memory,
    isUnfenced,
    lastFence,
    reportOf,
    hasFirewall,
    version,
    hasUnsavedMarks: saved.unsavedMarks !== undefined,
    isSuspect: saved.suspicion !== undefined,
    staleMarks: saved.staleMarks,
    refusals,
    firstReadAtMs,
    nowMs,
  })
}

/**
 * A diskless node reads from any replica that calls itself UpToDate, and only its agent prevents that (`mayBeRead`). After a boot, DRBD can
 * connect before that agent runs. So a fenced replica keeps out a diskless node until its agent reports the volume, or another
 * replica reports it as Primary. That writer may be frozen until it connects.
 */
function unguardedPeers(facts: PlanFacts, membership: Membership, resource: Resource): ReadonlySet<string> {
  const isUncompared = (one: Connection): boolean => isDetachedPeer(one) || isAway(resource, one.peer)
  const mayBeBehind = namesOf(membership).fenced.has(facts.state.self.node) && resource.connections.some(isUncompared)
  if (!mayBeBehind || !hasDisk(resource, 'UpToDate')) return NOBODY
  const reportOf = (peer: string) => reportOn(facts, membership, resource.name, peer)
  const isWriter = (peer: string): boolean =>
    resource.connections.some((one) => reportOf(one.peer)?.some((end) => end.peer === peer && end.repair?.isPeerPrimary))
  const isUnguarded = (peer: string): boolean =>
    namesOf(membership).members.has(peer) && reportOf(peer)?.[0]?.isClient !== true && !isWriter(peer)
  return setOf(resource.connections.filter((one) => isDisklessPeer(one) && isUnguarded(one.peer)).map(({ peer }) => peer))
}

const isVoterIn = (membership: Membership, node: string): boolean => memberOf(membership, node as NodeId)?.standing === 'voting'

/**
 * Whether a connection that DRBD has refused may be tried again. A split brain is left to the operator, because `--discard-my-data`
 * outlasts a disconnect: a retry would carry out a choice that the operator has cancelled.
 */
export function mayRetry(facts: PlanFacts, membership: Membership, resource: Resource, connection: Connection): boolean {
  const { peer } = connection
  const view = connectionView(facts, membership, resource)
  const [end] = reportOn(facts, membership, resource.name, peer) ?? []
  // DRBD never lets a Primary discard its data. A replica that is behind has marks after any crash or resync.
  // But DRBD also outdates the loser of a split brain that reaches the running writer through a third node.
  // And a third replica can resync one side of a split brain, which is then Inconsistent.
  const mayHaveDiverged =
    isComplete(resource) ||
    (end?.isPrimary === true ? hasDisk(resource, 'Outdated') && !end.isFrozen : hasDisk(resource, 'Outdated') || hasThirdReplica(resource))
  const mayBeSplit =
    resource.role !== 'Primary' &&
    markedKib(connection) > 0 &&
    optionsOf(facts.shown, connection)?.allowTwoPrimaries !== true &&
    end?.isOwnUpToDate !== false &&
    mayHaveDiverged
  const isLeftToDrbd = targetState(view, peer) === 'unchanged' && !view.held.has(peer) && !view.tried.has(peer)
  return isLeftToDrbd && !mayBeSplit && mayBeRead(facts, membership, resource, peer as NodeId)
}

export function repairView(facts: PlanFacts, membership: Membership, resource: Resource): RepairView {
  const { state, saved, shown, copies, currentReplicas } = facts
  const reportOf = (peer: string) => reportOn(facts, membership, resource.name, peer)
  const suspects = suspectPeers(resource, saved.accused, reportOf)
  const awaitsWriter = resource.connections.some(
    ({ peer, connectionState }) =>
      connectionState !== 'Connected' && saved.memory?.get(peer)?.primaryInEpoch !== undefined && isVoterIn(membership, peer),
  )
  const { members, fenced } = namesOf(membership)
  const isAwaited = (peer: string): boolean => members.has(peer) && !fenced.has(peer) && !suspects.has(peer)
  const { mayCopyInFull = () => false, mayCopyKeptMarks, lastCopy, wasJustSuspect } = copies ?? {}
  return {
    resource,
    shown,
    self: state.self.node,
    suspects,
    reportOf,
    currentReplicas,
    mayCopyInFull,
    mayCopyKeptMarks,
    keptMarks: saved.keptMarks,
    lastCopy,
    wasJustSuspect,
    awaitsWriter,
    isJustBack: (peer) => facts.nowMs - (saved.memory?.get(peer)?.connectedAtMs ?? -Infinity) < MAX_REPLICA_WAIT_MS,
    mayThawAgain: resource.connections.some(
      ({ peer, connectionState }) =>
        connectionState !== 'Connected' && facts.nowMs - lostAtMsOf(saved.memory, peer, facts.nowMs) < MAX_SECOND_THAW_MS,
    ),
    unread: saved.unread ?? NOBODY,
    paused: saved.paused ?? NOBODY,
    mirrors: saved.mirrors?.peers,
    late: lateReplicas(saved, resource, (peer) => timedReportOn(facts, membership, resource.name, peer), shown, isAwaited),
  }
}

/** A writer admits a suspect replica for its repair, once it does not read it. If it cannot stop that, the repair must be short or under way. */
function mayAdmitSuspect({ saved, shown }: PlanFacts, resource: Resource, peer: string, state: Need | 'copying'): boolean {
  const connection = connectionTo(resource, peer)
  if (state === 'copying' || connection === undefined) return true
  if (saved.unread?.has(connection.peer) === true) return optionsOf(shown, connection)?.allowRemoteRead === false
  const isStopDue = resource.role === 'Primary' && resource.connections.some((one) => isConnectedUpToDate(one) && canStopReads(shown, one))
  return !isStopDue && state === 'marks'
}

const isAway = ({ connections }: Resource, node: string): boolean =>
  connections.some((one) => one.peer === node && one.connectionState !== 'Connected' && !isDisklessPeer(one))

/** A fenced node that is reachable and has killed its workloads for its present fence. */
function hasKilled({ state, nowMs }: PlanFacts, { node, standing, lastFence, incarnation }: Member): boolean {
  const contact = standing === 'fenced' ? state.process.contacts.get(node) : undefined
  if (!contact?.statement || contact.incarnation !== incarnation) return false
  return contact.statement.killedEpoch >= lastFence && nowMs - contact.heardAtMs <= state.timings.detectMs
}

/** A node's report on one resource in the present epoch. It is empty if the node does not have the resource. */
export function reportOn(
  { reports, nowMs }: PlanFacts,
  membership: Membership,
  resource: string,
  node: string,
): readonly StorageEntry[] | undefined {
  const entries = reportedBy(reports, membership, node as NodeId, nowMs)
  return entries && entriesFor(entries, resource)
}

function timedReportOn(facts: PlanFacts, membership: Membership, resource: string, node: string): PeerReport | undefined {
  const ends = reportOn(facts, membership, resource, node)
  return ends && { ends, receivedAtMs: facts.reports.complete.get(node as NodeId)?.receivedAtMs ?? -Infinity }
}

/** Whether a node reports in the present epoch that it is not Primary. */
const isIdle = (facts: PlanFacts, membership: Membership, resource: string, node: string): boolean =>
  reportOn(facts, membership, resource, node)?.every(({ isPrimary }) => !isPrimary) === true

/**
 * A new epoch voids all reports. A peer that has killed its workloads stays connected meanwhile if DRBD shows it as Secondary: a forced
 * disconnect would freeze the writer, and hide a skipped replica. A node that reads from that peer must have admitted it before,
 * unless that peer has consented to its fence.
 */
function isInGrace({ state, ordered, learnedAtMs, nowMs }: PlanFacts, membership: Membership, resource: Resource, node: NodeId): boolean {
  const { role, connections } = resource
  const connection = connections.find(({ peer }) => peer === node)
  if (connection === undefined || nowMs - learnedAtMs >= NEW_EPOCH_GRACE_MS) return false
  const isAdmitted = ordered.has(node)
  // An interrupted handshake can leave DRBD stuck. A writer without data cannot have left the replica behind since it admitted it.
  if (connection.connectionState === 'Connecting')
    return isAdmitted && role === 'Primary' && readsFromPeers(resource) && !connections.some(isConnectedUpToDate)
  const isSecondary = connection.connectionState === 'Connected' && connection.peerRole === 'Secondary'
  // A writer has left no replica behind when a maintenance begins.
  const isConsented = role === 'Primary' && consentedNodes(membership).has(node)
  return isSecondary && (!readsFromPeers(resource) || isAdmitted || isConsented || leavingNodes(state, nowMs).has(node))
}

const readsFromPeers = (resource: Resource): boolean => isDiskless(resource) || isDetached(resource)

/** A node without a disk reads from any peer that calls itself UpToDate. A returning replica must therefore be current, or have met one that is. */
function mayBeRead(facts: PlanFacts, membership: Membership, resource: Resource, node: NodeId): boolean {
  if (!readsFromPeers(resource)) return true
  // This agent has admitted the replica, and every write since has gone to it. It stays the newest if its source loses its disk.
  const isWrittenTo = (peer: string, hasState = isConnectedUpToDate): boolean =>
    resource.role === 'Primary' && facts.ordered.has(peer) && resource.connections.some((one) => one.peer === peer && hasState(one))
  if (isWrittenTo(node)) return true
  // The resync of a target may have just ended, and a disconnect would then cost a full copy.
  if (isWrittenTo(node, isIncompletePeer) && facts.shown && mayStopReading(repairView(facts, membership, resource))) return true
  const reportOf = (peer: string): readonly StorageEntry[] | undefined => reportOn(facts, membership, resource.name, peer)
  const ends = reportOf(node)
  if (ends === undefined) return false
  // After a boot, a node reports nothing of a replica until DRBD has brought it up.
  if (ends.length === 0) return !resource.connections.some((one) => one.peer === node && !isDisklessPeer(one))
  const hasMet = (other: string): boolean => ends.some(({ peer, isConnected }) => isConnected && peer === other)
  const suspicion = suspectPeers(resource, facts.saved.accused, reportOf).get(node)
  if (suspicion !== undefined && !mayAdmitSuspect(facts, resource, node, suspicion)) return false
  // The other replica reads the same connection, and shows whether DRBD has skipped the resync.
  const isDisputedBy = ({ peer, isConnected }: StorageEntry): boolean => {
    const end = reportOf(peer)?.find((one) => one.peer === node && !one.isClient && !one.isDetached)
    return end !== undefined && ((end.isPeerSkipped === true && suspicion === undefined) || (isConnected && !end.isConnected))
  }
  if (ends.some(isDisputedBy)) return false
  const current = facts.currentReplicas()
  // Without its report, a replica cannot dispute this one.
  const isNewest = (peer: string): boolean => current.has(peer) || (isWrittenTo(peer) && reportOf(peer) !== undefined)
  const hasMetNewest = ends.some(({ peer, isConnected }) => isConnected && isNewest(peer))
  if (ends.every(({ isClient }) => isClient) || current.has(node) || hasMetNewest) return true
  // A writer accepts only its own generation, and DRBD finds the newest of the others once they have all met.
  const others = resource.connections.filter((one) => one.peer !== node && !isDisklessPeer(one)).map(({ peer }) => peer)
  if (suspicion !== undefined || resource.role !== 'Primary' || !others.every((peer) => hasMet(peer) && reportOf(peer) !== undefined))
    return false
  // DRBD outdates a replica that reaches the writer only through another one. If all others lack data, none is current until the writer connects.
  const lacksData = (other: string): boolean =>
    reportOf(other)?.[0]?.isOwnUpToDate === false || ends.some(({ peer, isPeerSkipped }) => peer === other && isPeerSkipped === true)
  return isDetached(resource) || (others.length > 0 && others.every(lacksData))
}

/**
 * DRBD may have closed the connection between two nodes that were fenced together, and neither votes until it is up. It also closes a
 * diskless writer's connection to its last replica if that becomes Outdated, and the writer then stays frozen.
 */
function returningPeers(facts: PlanFacts, membership: Membership, resource: Resource): ReadonlySet<string> {
  const { state, saved } = facts
  const closed = resource.connections.filter(({ connectionState }) => connectionState === 'StandAlone').map(({ peer }) => peer)
  const isBack = (node: string): boolean => memberOf(membership, node as NodeId)?.standing === 'observing'
  const isVoter = (node: string): boolean => isVoterIn(membership, node)
  const wasLeft = (peer: string): boolean => saved.left?.has(peer) === true && !hasConsented(state)
  const isFrozenClient = resource.role === 'Primary' && isDiskless(resource) && resource.suspended.fencing
  const isNeeded = (peer: string): boolean =>
    isFrozenClient && isVoter(peer) && isAway(resource, peer) && mayBeRead(facts, membership, resource, peer as NodeId)
  return setOf(closed.filter((peer) => wasLeft(peer) || isNeeded(peer) || isBack(peer) || (isBack(state.self.node) && isVoter(peer))))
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
  ordered.has(survivor) &&
  reportedBy(reports, membership, survivor, nowMs)?.some(
    (entry) => entry.resource === resource && entry.peer === state.self.node && entry.isUnlocked && entry.isOwnUpToDate,
  ) === true

function verdictView(facts: PlanFacts, membership: Membership, resource: Resource): VerdictView {
  const { state, saved } = facts
  const { name } = resource
  const memory = afterRecovery(membership, saved.memory ?? new Map())
  const reportOf = (peer: string) => reportOn(facts, membership, name, peer)
  const detached = detachedPeers({ resource, membership, reportOf })
  const { members, fenced } = namesOf(membership)
  const { settled, covered, dependent } = basesOf(saved.verdict, membership, state.self.node)
  const isKnown = ({ peer }: StorageEntry): boolean =>
    peer === state.self.node || connectionTo(resource, peer) !== undefined || memory.has(peer)
  const isAlike = (one: Connection): boolean =>
    isComplete(one) && isConnectedTo(resource, one.peer) && isFencedAlike(saved.verdict, membership, state.self.node, one.peer)
  const targets = resource.connections.filter(isIncompletePeer).map(({ peer }) => peer)
  const isReporting = (target: string): boolean => reportOf(target)?.[0] !== undefined && reportOf(target)?.every(isKnown) === true
  return {
    resource,
    memory,
    reportingTargets: setOf(targets.filter(isReporting)),
    isSuspect: saved.suspicion !== undefined,
    detached,
    hasCurrentSource: detached.size > 0 && currentSources({ resource, memory, membership, reportOf }).length > 0,
    members,
    fenced,
    approvedBy: approvedBy(saved.approval, membership),
    settled,
    covered,
    dependent: detached.size > 0 ? new Set([...dependent, ...resource.connections.filter(isAlike).map(({ peer }) => peer)]) : dependent,
    statedFreezeMode: statedPeers(saved, membership),
    unlocked: saved.unlocked,
    lastAcks: lastAcks(facts.acked, state, membership),
    reportedBehindAtMs: reportedBehindAtMs(facts.reports, membership, name),
    consentedSinceMs: (peer) => state.process.contacts.get(peer as NodeId)?.consentedSinceMs ?? Infinity,
  }
}

const FENCED: Verdict = { kind: 'unknown', doubt: { kind: 'wait', reason: 'this node is fenced, or about to be' } }

/** The verdict on this node's replica. */
export function verdictOf(facts: PlanFacts, membership: Membership, resource: Resource): Verdict {
  const { state, saved } = facts
  const { volumes, connections } = resource
  if (isDiskless(resource)) return { kind: 'no-disk' }
  if (isKilling(state)) return FENCED
  // The usual case needs no view.
  const { verdict, memory } = saved
  const isUnchanged =
    isStillCurrent(verdict, membership, state.self.node) &&
    volumes.length > 0 &&
    volumes.every(({ diskState }) => diskState === 'UpToDate') &&
    memory?.size === connections.length &&
    !saved.suspicion &&
    connections.every(({ peer, connectionState }) => connectionState === 'Connected' && !state.epoch.fences.has(peer as NodeId))
  if (isUnchanged) return CURRENT
  return judgeReplica(verdictView(facts, membership, withoutOwnPromotion(facts, resource)))
}

/** A device that this agent only promoted has not been written, so its role says nothing about its data. */
function withoutOwnPromotion(facts: PlanFacts, resource: Resource): Resource {
  return facts.saved.isTaken && !facts.isInUse() ? { ...resource, role: 'Secondary' } : resource
}

export function survivorView(facts: PlanFacts, membership: Membership, resource: Resource, shown: ShownResource | undefined): SurvivorView {
  const { state, saved, learnedAtMs, staleReads, nowMs } = facts
  const view = Object.assign(connectionView(facts, membership, resource), verdictView(facts, membership, resource))
  // A diskless node or a resync target relies on the same proof that allows a VM to start.
  const statedFreezeMode =
    (isDiskless(resource) || isResyncTarget(resource)) && facts.isProvedByStorage() ? view.fenced : view.statedFreezeMode
  return Object.assign(view, {
    shown,
    statedFreezeMode,
    // Expensive, and needed only where freeze mode was not stated.
    provedStopped: setOf(fencedNodes(membership).filter((node) => !statedFreezeMode.has(node) && nodeProof(state, node, nowMs).isProved)),
    hasFailed: facts.failed !== undefined,
    leaving: leavingNodes(state, nowMs),
    migrationSource: saved.migration?.source,
    formerQuorum: saved.formerQuorum,
    goodReplicas: readsFromPeers(resource) || isResyncTarget(resource) ? facts.goodReplicas() : NOBODY,
    staleReadsUntilMs:
      staleReads === 'wait' ? learnedAtMs + maxLostReadsMs(resource, shown, view.fenced) - state.timings.detectMs : undefined,
    nowMs,
  })
}

/** How long after the cut a lost Primary may still answer reads: until its kernel's ping went unanswered. */
function maxLostReadsMs({ connections }: Resource, shown: ShownResource | undefined, fenced: ReadonlySet<string>): number {
  const lost = connections.filter(({ peer }) => fenced.has(peer))
  const reads = lost.map((connection) => {
    const given = optionsOf(shown, connection)
    return (given?.pingIntMs ?? DEFAULT_PING.pingIntMs) + (given?.pingTimeoutMs ?? DEFAULT_PING.pingTimeoutMs) + STALE_READS_MARGIN_MS
  })
  return Math.max(0, ...reads)
}
