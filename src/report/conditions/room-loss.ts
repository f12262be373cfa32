/** Evaluates what would happen if each room were lost now (docs/operations.md, "May a room be lost now?"). Pure. */
import { contactOf, coordinator, isHeard } from '../../consensus/protocol/contact.ts'
import type { NodeId, Room } from '../../consensus/protocol/ids.ts'
import {
  isMajority,
  type Member,
  type Membership,
  nodeVoter,
  roomsWithoutVote,
  votesOf,
  witnessVoter,
} from '../../consensus/protocol/membership.ts'
import { firstNames } from '../../consensus/protocol/reasons.ts'
import { hasPermit } from '../../consensus/protocol/running.ts'
import type { State } from '../../consensus/protocol/state.ts'
import { isWitnessInReach } from '../../consensus/protocol/witness-view.ts'
import type { StorageEntry } from '../../consensus/wire/storage-report.ts'
import type { DatastoreStatus } from '../../domain/datastore/runtime/run-datastore.ts'
import type { StorageStatus } from '../../domain/drbd/runtime/storage-status.ts'
import type { ClusterCount } from '../../domain/failover/capacity/capacity.ts'
import { controlPlaneProblems, type RoomProblems, type StatedControlPlane } from '../../domain/failover/capacity/control-plane.ts'
import type { Advice, Problem } from '../../lib/problem.ts'
import { adviceLines } from './columns.ts'
import { plural } from './vm-lines.ts'

export interface RoomLoss extends RoomProblems {
  readonly room: Room
  /** `yes`: its loss would need no operator. */
  readonly verdict: 'yes' | 'no' | 'unknown'
  /** The verdict is `yes`. */
  readonly isSurvivable: boolean
  /** Nothing runs there: it is lost already, or out of service. */
  readonly isFenced: boolean
}

/** What the agent's other parts know. */
export interface LossFacts {
  readonly storage: Pick<StorageStatus, 'volumes'>
  /** A node's current report on its replicas. */
  readonly reported?: (node: NodeId) => readonly StorageEntry[] | undefined
  /** Undefined where this node has no instance of it. */
  readonly datastore?: DatastoreStatus | undefined
  /** The nodes that run a datastore instance. */
  readonly instanceNodes?: readonly string[]
  /** The coordinator's count in this epoch, if this agent has it. */
  readonly count: Omit<ClusterCount, 'epoch'> | undefined
  readonly configured: { readonly controlPlane?: StatedControlPlane }
}

interface Loss {
  readonly state: State
  readonly now: Membership
  readonly nowMs: number
  readonly room: Room
  readonly lost: readonly Member[]
  /** The unfenced members of other rooms. */
  readonly remaining: readonly Member[]
}

export function roomLosses(state: State, facts: LossFacts, nowMs: number): readonly RoomLoss[] {
  const now = state.durable.membership
  if (!now) return []
  const running = now.members.filter(({ standing }) => standing !== 'fenced')
  return [...new Set(now.members.map(({ room }) => room))].sort().map((room) => {
    const lost = running.filter((member) => member.room === room)
    const loss = { state, now, nowMs, room, lost, remaining: running.filter((member) => member.room !== room) }
    const { obstacles, unknowns } = lost.length === 0 ? { obstacles: [], unknowns: [] } : problemsOf(loss, facts)
    const verdict = obstacles.some(({ code }) => code !== 'NoPermit') ? 'no' : obstacles.length + unknowns.length > 0 ? 'unknown' : 'yes'
    return { room, verdict, isSurvivable: verdict === 'yes', isFenced: lost.length === 0, obstacles, unknowns }
  })
}

type Rule = (loss: Loss, facts: LossFacts) => Advice | readonly Advice[] | undefined

/** By code, in the order in which they are printed. */
const OBSTACLES: Readonly<Record<string, Rule>> = {
  FencingSuspended: ({ now }) => suspension(now),
  VotesMissing: votesMissing,
  ApiUnreachable: apiOutOfReach,
  NoProof: unproved,
  ReplicaUnconfirmed: unconfirmed,
  NoOtherReplica: onlyHere,
  NoCapacity: unplaced,
  DatastoreLagging: datastoreLost,
  TakeoverBlocked: takeoverBlocked,
}

const UNKNOWNS: Readonly<Record<string, Rule>> = { NotCounted: notCounted, DatastoreUnseen: datastoreUnseen }

function problemsOf(loss: Loss, facts: LossFacts): RoomProblems {
  const { state, now, nowMs, room, remaining } = loss
  const apply = (rules: Readonly<Record<string, Rule>>): readonly Problem[] =>
    Object.entries(rules).flatMap(([code, rule]) => [rule(loss, facts) ?? []].flat().map((advice) => ({ code, ...advice })))
  if (!hasPermit(state, nowMs)) return { obstacles: apply({ NoPermit: noPermit }), unknowns: [] }
  if (remaining.length === 0) return { obstacles: apply({ LastRoom: nobodyRemaining }), unknowns: [] }
  const controlPlane = controlPlaneProblems(room, {
    found: facts.count?.controlPlane,
    stated: facts.configured.controlPlane ?? {},
    hasTakeover: (facts.instanceNodes ?? []).length > 0,
    rooms: [...new Set(now.members.map((member) => member.room))],
  })
  return { obstacles: [...controlPlane.obstacles, ...apply(OBSTACLES)], unknowns: [...controlPlane.unknowns, ...apply(UNKNOWNS)] }
}

const noPermit = ({ state }: Loss): Advice => ({
  reason: `${state.self.node} has no permit, so it cannot tell`,
  next: 'run roomfence status on a node that has a permit. If none has one, follow the step for the missing permit',
})

function notCounted({ state, nowMs, room }: Loss, { count }: LossFacts): Advice | undefined {
  if (count) return undefined
  const counter = coordinator(state, nowMs) ?? state.self.node
  const reason =
    counter === state.self.node ? 'capacity has not been checked yet' : `${state.self.node} has no current capacity check from ${counter}`
  return { reason, next: `roomfence drill ${room} checks it now` }
}

/** Only the nodes with an instance know the state of the datastore. */
function datastoreUnseen({ state, lost }: Loss, { instanceNodes = [], datastore }: LossFacts): Advice | undefined {
  return datastore || !lost.some(({ node }) => instanceNodes.includes(node))
    ? undefined
    : { reason: `${state.self.node} cannot see the datastore`, next: `run roomfence status on ${instanceNodes.join(' or ')}` }
}

/** Formatted for `--node`. */
export const namesOf = (members: readonly Member[]): string => members.map(({ node }) => node).join(',')

function nobodyRemaining({ now, room }: Loss): Advice {
  const others = now.members.filter((member) => member.room !== room)
  const inMaintenance = others.filter(({ isInMaintenance }) => isInMaintenance)
  const reason = `nothing runs in another room than ${room}`
  if (others.length === 0) return { reason: `${reason}: there is none`, next: 'give the nodes of the other room their room label' }
  return inMaintenance.length > 0
    ? {
        reason: `${reason}: in maintenance are ${namesOf(inMaintenance)}`,
        next: `roomfence end-maintenance --node ${namesOf(inMaintenance)} --by NAME`,
      }
    : {
        reason: `${reason}: fenced are ${namesOf(others)}`,
        next: `when they are repaired: roomfence unfence --node ${namesOf(others)} --by NAME`,
      }
}

/** Only a standby can lack something. */
function datastoreLost({ state, lost }: Loss, { datastore }: LossFacts): Advice | undefined {
  if (!datastore || datastore.isInSync || datastore.role === 'unknown') return undefined
  const { other, role, weakness } = datastore
  const primary = role === 'primary' ? state.self.node : other
  return lost.some(({ node }) => node === primary)
    ? {
        reason: `the datastore's standby may lack writes${weakness === null ? '' : `: ${weakness}`}`,
        next: 'repair its replication: docs/integrations/datastore.md',
      }
    : undefined
}

function takeoverBlocked({ lost }: Loss, { datastore }: LossFacts): Advice | undefined {
  const problem = datastore?.unmet?.find(({ node, effect }) => effect !== 'risks' && !lost.some((member) => member.node === node))
  return problem && { reason: `the datastore on ${problem.node} could not take over: ${problem.reason}`, next: problem.next }
}

export const suspension = (now: Membership): Advice | undefined =>
  now.fencingPausedBy === null
    ? undefined
    : { reason: `fencing is suspended by ${now.fencingPausedBy}`, next: 'roomfence resume --by NAME' }

/** Every report uses this judgement of the witness. Only `voting` means that its vote would count now. */
export function witnessState(state: State, nowMs: number): 'voting' | 'no-vote' | 'silent' | 'none' {
  const seat = state.durable.membership?.witness
  if (!seat) return 'none'
  if (!isWitnessInReach(state, nowMs)) return 'silent'
  return seat.isVoting && !state.process.witness.isStale ? 'voting' : 'no-vote'
}

/** The survivors must form a majority. */
function votesMissing(loss: Loss, { instanceNodes }: LossFacts): readonly Advice[] {
  const { state, now, nowMs, room, remaining } = loss
  const voters = remaining.filter(({ standing }) => standing === 'voting')
  const absent = voters.map((member) => ({ member, why: whyAbsent(state, member.node, nowMs) })).filter(({ why }) => why !== undefined)
  const present = new Set(
    voters.filter((member) => !absent.some((one) => one.member === member)).map(({ node, incarnation }) => nodeVoter(node, incarnation)),
  )
  if (now.witness && witnessState(state, nowMs) === 'voting') present.add(witnessVoter(now.witness.incarnation))
  if (isMajority(votesOf(now), (voter) => present.has(voter))) return []
  const byReason = Map.groupBy(absent, ({ why }) => why ?? '')
  const found: readonly Advice[] = [
    ...[...byReason].map(([why, ones]) => ({
      reason: `${namesOf(ones.map(({ member }) => member))} would not vote: ${why}`,
      next: NEXT[why] ?? '',
    })),
    ...roomsWithoutVote(now)
      .filter((other) => other !== room)
      .map((other) => ({ reason: `room ${other} has no vote`, next: waitForVote(now, other, instanceNodes) })),
    ...witnessMissing(loss),
  ]
  return found.length > 0 ? found : [{ reason: 'too few votes would be left', next: confirmLater(room) }]
}

const SILENT = 'not heard'
const DRY_RUN = 'dry run'
const LEAVING = 'its agent stops'
const NEXT: Readonly<Record<string, string>> = {
  [SILENT]: 'look at their agents and links: kubectl -n roomfence get pods -o wide',
  [DRY_RUN]: 'set isDryRun: false in the configuration, and restart the agents',
  [LEAVING]: 'wait until it runs again',
}

function whyAbsent(state: State, node: NodeId, nowMs: number): string | undefined {
  if (node === state.self.node) return state.brakes.isDryRun ? DRY_RUN : state.process.isLeaving ? LEAVING : undefined
  if (!isHeard(state, node, nowMs)) return SILENT
  const { statement } = contactOf(state, node)
  if (statement?.isDryRun === true) return DRY_RUN
  return statement?.isLeaving === true ? LEAVING : undefined
}

function witnessMissing({ state, nowMs, room }: Loss): readonly Advice[] {
  const witness = witnessState(state, nowMs)
  const why = state.process.witness.failure
  const because = why === undefined ? '' : ` (${why})`
  if (witness === 'none')
    return [
      { reason: 'there is no witness, and the others have too few votes without one', next: `set up a witness, or ${confirmLater(room)}` },
    ]
  if (witness === 'silent')
    return [
      {
        reason: `the witness does not answer ${state.self.node}${because}`,
        next: `start the witness or repair the route to it; otherwise, ${confirmLater(room)}`,
      },
    ]
  return witness === 'voting' ? [] : [{ reason: 'the witness answers, and has no vote yet', next: 'wait: it gets its vote back by itself' }]
}

const confirmLater = (room: Room): string => `once ${room} is lost and off: roomfence confirm-dead --room ${room} --by NAME`

/** A survivor must reach an API server, or nothing restarts. */
function apiOutOfReach({ state, remaining, nowMs }: Loss): Advice | undefined {
  const heard = remaining.filter(({ node }) => node === state.self.node || isHeard(state, node, nowMs))
  const isReaching = ({ node }: Member): boolean =>
    node === state.self.node ? state.process.isApiReachable : contactOf(state, node).statement?.isApiReachable === true
  return heard.length === 0 || heard.some(isReaching)
    ? undefined
    : {
        reason: `none of ${namesOf(heard)} reaches an API server, so nothing would start there`,
        next: 'bring the API server back: kubectl get --raw /readyz',
      }
}

/** Without a watchdog that others know of, and without freeze mode, nothing proves that a lost node has stopped. */
function unproved({ state, lost }: Loss, { storage: { volumes } }: LossFacts): Advice | undefined {
  if (volumes.length > 0 && volumes.every(({ hasFreezeMode }) => hasFreezeMode)) return undefined
  const watchdogOf = (node: NodeId): number | undefined =>
    node === state.self.node ? state.process.watchdogMs : contactOf(state, node).statement?.watchdogMs
  const without = lost.filter(({ node }) => watchdogOf(node) === undefined)
  return without.length === 0
    ? undefined
    : {
        reason: `${namesOf(without)}: no working watchdog and no freeze mode, so its VMs would wait for an operator`,
        next: 'on each of them: roomfence status -o wide, fields watchdog and storage.volumes',
      }
}

/** A replica can take over only after the writer has confirmed that it is complete. */
function unconfirmed({ state, room, lost }: Loss, { storage: { volumes } }: LossFacts): Advice | undefined {
  if (state.self.room === room) return undefined
  const names = new Set<string>(lost.map(({ node }) => node))
  const unsure = volumes.filter(({ unconfirmedBy }) => unconfirmedBy.some((peer) => names.has(peer))).map(({ resource }) => resource)
  return unsure.length === 0
    ? undefined
    : {
        reason: `${unsure.join(', ')}: it is not certain that the replica on ${state.self.node} has all writes`,
        next: 'wait some seconds after a connect, and for a resync: drbdsetup status',
      }
}

/** Volumes that this node writes and that have no current replica on these members. */
function withoutReplicaOn(members: readonly Member[], volumes: LossFacts['storage']['volumes']): readonly string[] {
  const nodes = new Set<string>(members.map(({ node }) => node))
  return volumes
    .filter(
      ({ role, hasSkippedPeer = false, currentPeers }) =>
        (role === 'Primary' || hasSkippedPeer) && currentPeers?.every((peer) => !nodes.has(peer)) === true,
    )
    .map(({ resource }) => resource)
}

/** Counts per room. Fenced rooms are left out. */
export function volumesWithoutReplica({ self, durable }: State, volumes: LossFacts['storage']['volumes']): ReadonlyMap<Room, number> {
  const running = (durable.membership?.members ?? []).filter(({ standing, room }) => standing !== 'fenced' && room !== self.room)
  return new Map([...Map.groupBy(running, ({ room }) => room)].map(([room, members]) => [room, withoutReplicaOn(members, volumes).length]))
}

/** The same for another node, from its report. */
function reportedWithoutReplicaOn(members: readonly Member[], entries: readonly StorageEntry[] = []): readonly string[] {
  const nodes = new Set<string>(members.map(({ node }) => node))
  const isCurrent = ({ peer, isConnected, isPeerUpToDate, isPeerSkipped = false }: StorageEntry): boolean =>
    nodes.has(peer) && isConnected && isPeerUpToDate && !isPeerSkipped
  const written = Map.groupBy(
    entries.filter(({ isPrimary }) => isPrimary),
    ({ resource }) => resource,
  )
  return [...written].flatMap(([resource, ends]) => (ends.some(isCurrent) ? [] : [resource]))
}

/** Only the writer knows that a volume has no replica elsewhere. */
function onlyHere({ state, lost, remaining }: Loss, { storage: { volumes }, reported }: LossFacts): Advice | undefined {
  const ofNode = ({ node }: Member): readonly string[] =>
    node === state.self.node ? withoutReplicaOn(remaining, volumes) : reportedWithoutReplicaOn(remaining, reported?.(node))
  const names = [...new Set(lost.flatMap(ofNode))]
  return names.length === 0
    ? undefined
    : {
        reason: `${firstNames(names)}: no other room has a replica that is UpToDate`,
        next: 'drbdsetup status: connect the replica there, or wait for its resync; else make one there',
      }
}

function unplaced({ room }: Loss, { count }: LossFacts): Advice | undefined {
  const pods = count?.unplacedPods[room] ?? 0
  return pods === 0
    ? undefined
    : { reason: `${plural(pods, 'pod', 'pods')} would find no node`, next: `roomfence drill ${room} names them and the reasons` }
}

/** What a room needs to regain its votes. */
export function waitForVote({ members }: Membership, room: Room, instanceNodes: readonly string[] = []): string {
  const counted = members.filter((member) => member.room === room && !member.isInMaintenance)
  const fenced = counted.filter(({ standing }) => standing === 'fenced').map(({ node }) => node)
  const away = fenced.length > 0 ? `; fenced are ${fenced.join(', ')}: put a node that will not return into maintenance` : ''
  const [holder] = counted.filter(({ node }) => instanceNodes.includes(node))
  const among = holder ? `, ${holder.node} with the datastore among them` : ''
  return `room ${room} votes again when ${Math.floor(counted.length / 2) + 1} of its ${counted.length} nodes are back and in sync${among}${away}`
}

/** One line per room, followed by the reasons for a "no". */
export function lossLines(losses: readonly RoomLoss[]): readonly string[] {
  if (losses.length === 0) return ['No room may be lost yet: roomfence has not begun. Next: roomfence init']
  return losses.flatMap(({ room, isFenced, verdict, obstacles, unknowns }) => [
    `May room ${room} be lost now? ${isFenced ? 'It is fenced already: nothing runs there.' : VERDICT_WORDS[verdict]}`,
    ...adviceLines(obstacles.length > 0 ? obstacles : unknowns),
  ])
}

const VERDICT_WORDS = { yes: 'Yes.', no: 'NO:', unknown: 'Unknown:' } as const
