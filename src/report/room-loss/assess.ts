/** The one answer to "May this room be lost now?", for `check --pre`, `drill`, `status` and the gauges (docs/operations.md). Pure. */
import { contactOf, coordinator, isHeard, suspects } from '../../consensus/protocol/contact.ts'
import type { NodeId, Room } from '../../consensus/protocol/ids.ts'
import {
  consentedNodes,
  isMajority,
  type Member,
  type Membership,
  nodeVoter,
  roomsWithoutVote,
  votesOf,
  witnessVoter,
} from '../../consensus/protocol/membership.ts'
import type { Statement } from '../../consensus/protocol/messages.ts'
import { roomText } from '../../consensus/protocol/reasons.ts'
import { hasPermit } from '../../consensus/protocol/running.ts'
import type { State } from '../../consensus/protocol/state.ts'
import { isWitnessInReach } from '../../consensus/protocol/witness-view.ts'
import type { StorageEntry } from '../../consensus/wire/storage-report.ts'
import type { DatastoreStatus } from '../../domain/datastore/runtime/run-datastore.ts'
import { lastReplicasInLoss } from '../../domain/drbd/site/last-replicas.ts'
import type { StorageStatus } from '../../domain/drbd/runtime/storage-status.ts'
import { type Findings, flatten } from '../check.ts'
import { asArmed, type Configured } from './as-armed.ts'
import { problem, type RoomProblem, withSeverity } from './problems.ts'

export interface RoomLoss {
  readonly room: string
  /** `yes`: its loss would need no operator. */
  readonly verdict: 'yes' | 'no' | 'unknown'
  /** The verdict is `yes`. */
  readonly isSurvivable: boolean
  /** Nothing runs there: it is lost already, or out of service. */
  readonly isFenced: boolean
  readonly obstacles: readonly RoomProblem[]
  /** What could not be checked. */
  readonly unknowns: readonly RoomProblem[]
  /** In dry run, where the verdict is always `no`: the answer if the site were armed. */
  readonly ifArmed?: RoomLoss
}

/** What an agent knows without reading the cluster. */
export interface LossFacts {
  readonly state: State
  readonly nowMs: number
  readonly configured?: Configured
  readonly storage: Pick<StorageStatus, 'volumes'>
  /** A node's recent report on its replicas in the present epoch, if any. */
  readonly reported?: (node: NodeId) => readonly StorageEntry[] | undefined
  /** Undefined where this node has no instance of it. */
  readonly datastore?: DatastoreStatus | undefined
  /** The nodes that run a datastore instance. */
  readonly instanceNodes?: readonly string[]
}

interface Loss extends LossFacts {
  readonly membership: Membership
  readonly room: string
  readonly lost: readonly Member[]
  /** The unfenced members of other rooms. */
  readonly remaining: readonly Member[]
  /** The DRBD resources that only VMs use which stay off anyway. */
  readonly idle: ReadonlySet<string>
}

type Found = Findings<RoomProblem>

const namesOf = (members: readonly Member[]): readonly string[] => members.map(({ node }) => node)

export const roomsIn = ({ durable }: State): readonly Room[] => [...new Set(durable.membership?.members.map(({ room }) => room))].sort()

/**
 * @param surveyed the result of `clusterProblems`. Undefined if this agent has none of this epoch.
 * @param agent absent before the installation
 */
export function assessRoomLoss(room: string, surveyed: readonly RoomProblem[] | undefined, agent?: LossFacts): RoomLoss {
  const membership = agent?.state.durable.membership
  if (agent?.state.brakes.isDryRun === true && membership) {
    // An armed site would have fenced a silent room by now. What its replicas look like without that fence predicts nothing.
    const isLost = suspects(agent.state, membership, agent.nowMs).rooms.some((one) => one === room)
    const ifArmed = isLost ? assessRoomLoss(room, [problem('LostInDryRun', [room])]) : assessRoomLoss(room, surveyed, asArmed(agent))
    const obstacles = [problem('VotersInDryRun', []), ...ifArmed.obstacles]
    return ifArmed.isFenced ? ifArmed : { ...ifArmed, verdict: 'no', isSurvivable: false, obstacles, ifArmed }
  }
  const running = membership?.members.filter(({ standing }) => standing !== 'fenced') ?? []
  const lost = running.filter((member) => member.room === room)
  const idle = new Set(surveyed?.flatMap(({ code, subject = [] }) => (code === 'VolumesOfOffVms' ? subject : [])))
  const loss = agent &&
    membership && { ...agent, membership, room, lost, idle, remaining: running.filter((member) => member.room !== room) }
  const found = flatten(loss ? agentProblems(loss, surveyed) : surveyed)
  const [obstacles, unknowns] = [withSeverity('obstacle', found), withSeverity('unknown', found)]
  const verdict = obstacles.length > 0 ? 'no' : unknowns.length > 0 ? 'unknown' : 'yes'
  // Releases list a missing permit among the obstacles.
  const listed = unknowns[0]?.code === 'NoPermit' ? { obstacles: unknowns, unknowns: [] } : { obstacles, unknowns }
  return { room, verdict, isSurvivable: verdict === 'yes', isFenced: loss?.lost.length === 0, ...listed }
}

function agentProblems(loss: Loss, surveyed: readonly RoomProblem[] | undefined): Found {
  const { state, membership, nowMs, room, lost, remaining } = loss
  const { node } = state.self
  if (lost.length === 0) return []
  if (!hasPermit(state, nowMs)) return problem('NoPermit', [node])
  if (remaining.length === 0) return lastRoom(loss)
  return [
    suspension(membership),
    [votesMissing, apiOutOfReach, unproved, unconfirmed, onlyHere, datastoreLost].map((rule) => rule(loss)),
    surveyed ?? problem('NotCounted', [room], node, coordinator(state, nowMs) ?? node),
  ]
}

function lastRoom({ membership, room }: Loss): Found {
  const others = membership.members.filter((member) => member.room !== room)
  const inMaintenance = others.filter(({ isInMaintenance }) => isInMaintenance)
  if (others.length === 0) return problem('NoOtherRoom', [room])
  const haveConsented = others.every(({ node }) => consentedNodes(membership).has(node))
  return inMaintenance.length > 0
    ? problem('OthersInMaintenance', namesOf(inMaintenance), room)
    : problem('OthersFenced', namesOf(others), room, haveConsented)
}

/** Only the nodes with an instance know the state of the datastore, and only a standby can lack something. */
function datastoreLost({ state: { self }, lost, datastore, instanceNodes = [] }: Loss): Found {
  const isLost = (node: string): boolean => lost.some((member) => member.node === node)
  if (!datastore) return instanceNodes.some(isLost) && problem('DatastoreUnseen', instanceNodes, self.node)
  const { role, other, unmet } = datastore
  const blocker = unmet?.find(({ node, effect }) => effect !== 'risks' && !isLost(node))
  return [
    role !== 'unknown' && isLost(role === 'primary' ? self.node : other) && standbyLag(datastore),
    blocker && problem('TakeoverBlocked', [blocker.node], blocker),
  ]
}

export const standbyLag = ({ isInSync, weakness }: DatastoreStatus): RoomProblem | undefined =>
  isInSync ? undefined : problem('StandbyLagging', [], weakness)

export const suspension = ({ fencingPausedBy }: Membership): RoomProblem | undefined =>
  fencingPausedBy === null ? undefined : problem('FencingSuspended', [], fencingPausedBy)

/** Every report uses this judgement of the witness. Only `voting` means that its vote would count now. */
export function witnessState(state: State, nowMs: number): 'voting' | 'no-vote' | 'silent' | 'none' {
  const seat = state.durable.membership?.witness
  // In dry run, a configured witness is asked, but gets no seat.
  if (!seat && !(state.brakes.isDryRun && state.process.witness.isConfigured)) return 'none'
  if (!isWitnessInReach(state, nowMs)) return 'silent'
  return seat?.isVoting === true && !state.process.witness.isStale ? 'voting' : 'no-vote'
}

export const witnessCanVote = (state: State, nowMs: number): boolean => witnessState(state, nowMs) === 'voting'

/** The survivors must form a majority. */
function votesMissing(loss: Loss): Found {
  const { state, membership, nowMs, room, remaining, instanceNodes } = loss
  const voters = Map.groupBy(
    remaining.filter(({ standing }) => standing === 'voting'),
    ({ node }) => whyAbsent(state, node, nowMs),
  )
  const present = new Set(voters.get(undefined)?.map(({ node, incarnation }) => nodeVoter(node, incarnation)))
  if (membership.witness && witnessCanVote(state, nowMs)) present.add(witnessVoter(membership.witness.incarnation))
  if (isMajority(votesOf(membership), (voter) => present.has(voter))) return []
  const witness = witnessState(state, nowMs)
  const found = flatten([
    [...voters].map(([code, members]) => code && problem(code, namesOf(members))),
    roomsWithoutVote(membership).map(
      (other) => other !== room && problem('RoomWithoutVote', [other], waitForVote(membership, other, instanceNodes)),
    ),
    witness === 'none' && problem('NoWitness', [], room),
    witness === 'silent' && problem('WitnessSilent', [state.self.node], state.process.witness.failure, room),
    witness === 'no-vote' && problem('WitnessWithoutVote'),
  ])
  return found.length > 0 ? found : problem('TooFewVotes', [], room)
}

/** What a node last stated of itself, also if it is this one. */
export function statedBy(
  state: State,
  node: NodeId,
): Partial<Pick<Statement, 'isDryRun' | 'isLeaving' | 'isApiReachable' | 'watchdogMs' | 'graceMs'>> {
  if (node !== state.self.node) return contactOf(state, node).statement ?? {}
  const { isLeaving, isApiReachable, watchdogMs, terms } = state.process
  return { isDryRun: state.brakes.isDryRun, isLeaving, isApiReachable, watchdogMs, graceMs: terms.graceMs }
}

export const isPresent = (state: State, node: NodeId, nowMs: number): boolean => node === state.self.node || isHeard(state, node, nowMs)

function whyAbsent(state: State, node: NodeId, nowMs: number) {
  if (!isPresent(state, node, nowMs)) return 'VotersSilent'
  const { isDryRun = false, isLeaving = false } = statedBy(state, node)
  return isDryRun ? 'VotersInDryRun' : isLeaving ? 'VotersLeaving' : undefined
}

/** A survivor must reach an API server, or nothing restarts. */
function apiOutOfReach({ state, remaining, nowMs }: Loss): Found {
  const heard = remaining.filter(({ node }) => isPresent(state, node, nowMs))
  return heard.length > 0 && !heard.some(({ node }) => statedBy(state, node).isApiReachable) && problem('ApiUnreachable', namesOf(heard))
}

/** Without a watchdog that others know of, and without freeze mode, nothing proves that a lost node has stopped. */
function unproved({ state, lost, storage }: Loss): Found {
  const without = lost.filter(({ node }) => statedBy(state, node).watchdogMs === undefined)
  return !isAllInFreezeMode(storage) && without.length > 0 && problem('NoProof', namesOf(without))
}

export const isAllInFreezeMode = ({ volumes }: LossFacts['storage']): boolean =>
  volumes.length > 0 && volumes.every(({ hasFreezeMode }) => hasFreezeMode)

/** A replica can take over only after the writer has confirmed that it is complete. */
function unconfirmed({ state, room, lost, idle, storage: { volumes } }: Loss): Found {
  const names = new Set(namesOf(lost))
  const unsure = volumes
    .filter(({ resource, unconfirmedBy }) => !idle.has(resource) && unconfirmedBy.some((peer) => names.has(peer)))
    .map(({ resource }) => resource)
  return state.self.room !== room && unsure.length > 0 && problem('ReplicaUnconfirmed', unsure, state.self.node)
}

/** Volumes that this node writes and that have no current replica on these members. */
function withoutReplicaOn(members: readonly Member[], self: NodeId, volumes: LossFacts['storage']['volumes']): readonly string[] {
  const nodes = new Set(namesOf(members))
  return volumes
    .filter(({ role, hasSkippedPeer = false }) => role === 'Primary' || hasSkippedPeer)
    .filter(({ lacksCurrentDisk = false }) => lacksCurrentDisk || !nodes.has(self))
    .filter(({ currentPeers }) => currentPeers?.every((peer) => !nodes.has(peer)) === true)
    .map(({ resource }) => resource)
}

/** Counts per room. Fenced rooms are left out. */
export function volumesWithoutReplica({ self, durable }: State, volumes: LossFacts['storage']['volumes']): ReadonlyMap<Room, number> {
  const running = (durable.membership?.members ?? []).filter(({ standing }) => standing !== 'fenced')
  const rooms = [...Map.groupBy(running, ({ room }) => room)]
  return new Map(rooms.map(([room, members]) => [room, withoutReplicaOn(members, self.node, volumes).length]))
}

type Reports = readonly (readonly StorageEntry[] | undefined)[]

/** By room. Conditions are judged every few seconds, and an unchanged report stays the same object. */
const lastReplicasSeen = new WeakMap<Membership, Map<string, { readonly reports: Reports; readonly resources: readonly string[] }>>()

/** Every node's report counts, because a diskless writer may depend on this room from another one. */
function neededLastReplicas({ membership, room, lost, remaining, reported = () => undefined }: Loss): readonly string[] {
  const reports = membership.members.map(({ node }) => reported(node))
  const byRoom = lastReplicasSeen.get(membership)
  const seen = byRoom?.get(room)
  if (seen?.reports.every((report, index) => report === reports[index])) return seen.resources
  const stays = new Set(namesOf(remaining))
  const ends = [...lost, ...remaining].flatMap(({ node }) => reported(node) ?? [])
  // No VM waits for an unused volume that has no replica elsewhere by design.
  const isNeeded = ({ peer, isPrimary, isPeerSkipped = false, verdict }: StorageEntry): boolean =>
    isPrimary || (stays.has(peer) && (isPeerSkipped || verdict?.isPeerClient === false))
  const needed = new Set(ends.filter(isNeeded).map(({ resource }) => resource))
  const leaving = lost.map(({ node }) => node)
  const resources = lastReplicasInLoss(membership, leaving, reported).filter((resource) => needed.has(resource))
  lastReplicasSeen.set(membership, new Map(byRoom).set(room, { reports, resources }))
  return resources
}

function onlyHere(loss: Loss): Found {
  const { lost, remaining, idle, reported = () => undefined } = loss
  const last = neededLastReplicas(loss).filter((resource) => !idle.has(resource))
  const hasVolumes = [...lost, ...remaining].some(({ node }) => (reported(node)?.length ?? 0) > 0)
  const silent = hasVolumes ? lost.map(({ node }) => node).filter((node) => reported(node) === undefined) : []
  return [last.length > 0 && problem('NoOtherReplica', last), silent.length > 0 && problem('ReplicasUnreported', silent)]
}

/** What a room needs to regain its votes. */
export function waitForVote({ members }: Membership, room: Room, instanceNodes: readonly string[] = []): string {
  const counted = members.filter((member) => member.room === room && !member.isInMaintenance)
  const fenced = counted.filter(({ standing }) => standing === 'fenced').map(({ node }) => node)
  const away = fenced.length > 0 ? `; fenced are ${fenced.join(', ')}: put a node that will not return into maintenance` : ''
  const [holder] = counted.filter(({ node }) => instanceNodes.includes(node))
  const among = holder ? `, ${holder.node} with the datastore among them` : ''
  return `${roomText(room)} votes again when ${Math.floor(counted.length / 2) + 1} of its ${counted.length} nodes are back and in sync${among}${away}`
}
