/** Tracks which peers were heard and which are silent (docs/protocol/choosing.md, "Suspicion"). */
import { hasExited, isAgentless, isRestarting } from './agentless.ts'
import { isLeaving } from './consent.ts'
import { formatOf } from './formats.ts'
import type { NodeId, Room } from './ids.ts'
import { isMajority, type Member, memberOf, type Membership, nodeVoter, votesOf } from './membership.ts'
import type { Contact } from './process.ts'
import { isInQuarantine, type State } from './state.ts'
import { hostSilenceMs } from './timings.ts'

export function contactOf(state: State, node: NodeId): Contact {
  const known = state.process.contacts.get(node)
  if (known) return known
  const fresh: Contact = {
    heardAtMs: -Infinity,
    aliveAtMs: -Infinity,
    unforcedAtMs: -Infinity,
    absence: undefined,
    exitEndedAtMs: -Infinity,
    storageAtMs: -Infinity,
    ackedAtMs: -Infinity,
    statement: undefined,
    consentedSinceMs: Infinity,
    incarnation: undefined,
    copiedAs: undefined,
    epoch: -1,
    versionStatedAs: new Set(),
    inSyncSinceMs: Infinity,
    startedAtMs: -Infinity,
    unackedSinceMs: Infinity,
    outageAtMs: -Infinity,
    returnGraceMs: 0,
    learnSentAtMs: -Infinity,
    setup: undefined,
    setupAtMs: -Infinity,
  }
  state.process.contacts.set(node, fresh)
  return fresh
}

/** Two agents run as that node, one on a copied state directory. Their messages cannot be told apart. */
export const isCopied = (state: State, node: NodeId, incarnation: string): boolean =>
  state.process.contacts.get(node)?.copiedAs === incarnation

export const isHeard = (state: State, node: NodeId, nowMs: number): boolean =>
  node === state.self.node || nowMs - contactOf(state, node).heardAtMs <= state.timings.detectMs

/** Whether the node has told this process which register version it has seen. */
export function hasStatedVersion(state: State, { node, incarnation }: Member): boolean {
  const contact = contactOf(state, node)
  return node === state.self.node || contact.versionStatedAs.has(incarnation)
}

/** The last sign of life on any path: a message, or a DRBD connection that is up. */
export const lastLifeMs = (contact: Contact): number => Math.max(contact.heardAtMs, contact.aliveAtMs, contact.storageAtMs)

/**
 * Since when the node has been unheard, if it cannot have a permit: all unheard nodes and the witness together are no majority. Its disk may be full, or a
 * firewall may drop its packets, while its kernel keeps DRBD connected. A node whose agent has exited needs no permit, so it is exempt.
 */
function unheardSinceMs(state: State, node: NodeId, nowMs: number): number {
  const { membership } = state.durable
  const contact = contactOf(state, node)
  if (!membership || nowMs - contact.heardAtMs < state.timings.strandedMs || hasExited(contact)) return Infinity
  const heard = new Set(
    membership.members.filter((member) => isHeard(state, member.node, nowMs)).map((member) => nodeVoter(member.node, member.incarnation)),
  )
  return isMajority(votesOf(membership), (voter) => !heard.has(voter)) ? Infinity : contact.heardAtMs
}

/**
 * For `strandedMs` the node has had no majority, while this node has had one and was not outnumbered. It either states that itself, or is
 * unheard. It runs nothing, and would stay so for ever, so its signs of life do not protect it.
 */
function isStranded(state: State, node: NodeId, nowMs: number): boolean {
  const { durable, process, timings } = state
  const sinceMs = Math.min(contactOf(state, node).unackedSinceMs, unheardSinceMs(state, node, nowMs))
  if (nowMs - sinceMs < timings.strandedMs) return false
  if (nowMs - Math.max(process.majoritySinceMs, process.awakeSinceMs, process.outnumberedAtMs) < timings.strandedMs) return false
  const member = durable.membership && memberOf(durable.membership, node)
  return member !== undefined && member.standing !== 'fenced'
}

/** Whether the node's room has agents that did not exit, and all of them are silent. It is then lost or cut off, and a Lease must not block its fence. */
function isRoomCutOff(state: State, node: NodeId, nowMs: number): boolean {
  const { membership } = state.durable
  const room = membership && memberOf(membership, node)?.room
  const agents =
    membership?.members.filter((one) => one.room === room && one.standing !== 'fenced' && !hasExited(contactOf(state, one.node))) ?? []
  return (
    agents.length > 0 &&
    agents.every((one) => one.node !== state.self.node && silentForMs(state, one.node, nowMs) >= state.timings.detectMs)
  )
}

/** Whether its Lease was being renewed when it was last read. While the API server is down, that keeps it from suspicion, but an operator may confirm its death. */
export const isSparedByLease = (state: State, node: NodeId, nowMs: number): boolean =>
  isAgentless(state, node, state.process.contacts.get(node)?.absence?.readAtMs ?? nowMs) && !isRoomCutOff(state, node, nowMs)

/** A recent sign of life as a sentence, or undefined. It vetoes the node's fence. */
export function signOfLife(state: State, node: NodeId, nowMs: number): string | undefined {
  if (isAgentless(state, node, nowMs) && !isRoomCutOff(state, node, nowMs)) return `${node} has no agent, but its kubelet renews its Lease`
  if (isStranded(state, node, nowMs)) return undefined
  const contact = contactOf(state, node)
  const agoMs = Math.round(nowMs - lastLifeMs(contact))
  if (agoMs >= state.timings.detectMs) return undefined
  return Math.max(contact.heardAtMs, contact.aliveAtMs) >= contact.storageAtMs
    ? `${state.self.node} heard ${node} ${agoMs} ms ago`
    : `${state.self.node} has a DRBD connection to ${node} that is up`
}

/** How long `node` has been silent. Time in which this agent was stalled or not running does not count. */
export function silentForMs(state: State, node: NodeId, nowMs: number): number {
  if (isStranded(state, node, nowMs)) return Math.max(state.timings.detectMs, state.timings.detectNodeMs)
  const sinceMs = Math.max(lastLifeMs(contactOf(state, node)), state.process.awakeSinceMs)
  const isDeaf = state.process.droppedAtMs > sinceMs && !hearsOthers(state, node, nowMs)
  // At least half of the time counts, so that an endless flood cannot prevent the fence of a dead room.
  return (nowMs - sinceMs) / (isDeaf ? 2 : 1)
}

/** Whether half of the nodes in the other rooms are heard normally. If so, few packets were dropped here. */
function hearsOthers(state: State, node: NodeId, nowMs: number): boolean {
  const members = state.durable.membership?.members ?? []
  const ownRoom = members.find((member) => member.node === node)?.room
  const others = members.filter((member) => member.room !== ownRoom && member.standing !== 'fenced' && member.node !== state.self.node)
  const heard = others.filter((member) => nowMs - contactOf(state, member.node).heardAtMs <= 2 * state.timings.heartbeatMs)
  return others.length > 0 && heard.length * 2 >= others.length
}

const hasStatedLeaving = (state: State, node: NodeId): boolean => contactOf(state, node).statement?.isLeaving === true

/** Other nodes, and LINSTOR on this one, may still be starting. */
export const isBooting = ({ process, timings }: State, nowMs: number): boolean => nowMs - process.bootedAtMs < timings.bootGraceMs

/** This node booted recently and has not heard that node yet, so that node may be booting too. */
export const isAwaited = (state: State, node: NodeId, nowMs: number): boolean =>
  isBooting(state, nowMs) && lastLifeMs(contactOf(state, node)) === -Infinity

/** This node has regained its majority, and has not heard that node since it was cut off itself. Its switch port may be the next to return. */
function mayStillReturn(state: State, node: NodeId): boolean {
  const contact = contactOf(state, node)
  return state.process.majoritySinceMs !== Infinity && contact.returnGraceMs > 0 && lastLifeMs(contact) < contact.outageAtMs
}

/** While some nodes of a room may be booting, the others represent it, with the detection time for a single node. */
function isRoomSilent(state: State, members: readonly Member[], nowMs: number): boolean {
  const known = members.filter(({ node }) => !isAwaited(state, node, nowMs))
  const { detectMs, detectNodeMs } = state.timings
  const forMs = known.length < members.length ? detectNodeMs : detectMs
  return known.length > 0 && known.every(({ node }) => silentForMs(state, node, nowMs) >= forMs)
}

/**
 * Its DRBD connections ended together with its heartbeats, so this is not a restart of the agent. The time counts from the last
 * heartbeat, because DRBD needs a moment to notice the loss.
 */
function isHostSilent(state: State, node: NodeId, nowMs: number): boolean {
  const { timings, process } = state
  const { heardAtMs, aliveAtMs, storageAtMs } = contactOf(state, node)
  const lastHeardMs = Math.max(heardAtMs, aliveAtMs)
  const isTogether = Math.abs(storageAtMs - lastHeardMs) <= timings.detectMs
  if (timings.detectHostMs === undefined || !isTogether || silentForMs(state, node, nowMs) < timings.detectMs) return false
  // Heartbeats that this node has dropped or slept through prove nothing.
  return nowMs - Math.max(lastHeardMs, process.awakeSinceMs, process.droppedAtMs) >= hostSilenceMs(timings)
}

export interface Suspects {
  readonly nodes: readonly NodeId[]
  /** Rooms in which every node is silent. */
  readonly rooms: readonly Room[]
}

const nobody: Suspects = { nodes: [], rooms: [] }

/** The nodes to fence: all silent rooms, or else the single nodes that were silent for `detectNodeMs` or `detectHostMs`. */
export function suspects(state: State, membership: Membership, nowMs: number): Suspects {
  const { detectMs, detectNodeMs } = state.timings
  const shortestMs = Math.min(detectMs, detectNodeMs)
  const isCandidate = ({ node, standing }: Member): boolean => node !== state.self.node && standing !== 'fenced'
  // The usual case: no node has been silent for long.
  if (!membership.members.some((member) => isCandidate(member) && silentForMs(state, member.node, nowMs) >= shortestMs)) return nobody
  const running = new Map<Room, Member[]>()
  for (const member of membership.members) {
    if (member.standing === 'fenced') continue
    const inRoom = running.get(member.room)
    if (inRoom) inRoom.push(member)
    else running.set(member.room, [member])
  }
  const nodes: NodeId[] = []
  const rooms: Room[] = []
  for (const [room, members] of running) {
    if (members.some(({ node }) => node === state.self.node || isSparedByLease(state, node, nowMs) || mayStillReturn(state, node))) continue
    if (!isRoomSilent(state, members, nowMs) || members.every((member) => isRestarting(state, member.node, nowMs))) continue
    rooms.push(room)
    nodes.push(...members.map((member) => member.node))
  }
  for (const members of running.values())
    for (const { node, room } of members)
      if (
        node !== state.self.node &&
        !rooms.includes(room) &&
        !isRestarting(state, node, nowMs) &&
        !isSparedByLease(state, node, nowMs) &&
        !isAwaited(state, node, nowMs) &&
        !mayStillReturn(state, node) &&
        (silentForMs(state, node, nowMs) >= detectNodeMs || isHostSilent(state, node, nowMs))
      )
        nodes.push(node)
  return { nodes, rooms }
}

/** Whether this agent hears another voter that is not leaving. */
export const hearsOtherVoter = (state: State, membership: Membership, nowMs: number): boolean =>
  membership.members.some(
    ({ node, standing, incarnation }) =>
      standing === 'voting' &&
      node !== state.self.node &&
      contactOf(state, node).incarnation === incarnation &&
      isHeard(state, node, nowMs) &&
      !hasStatedLeaving(state, node),
  )

/** This agent's position, by name, among the unfenced agents that it hears. Higher ranks wait longer, so that one acts first. */
export function rankOf(state: State, membership: Membership, nowMs: number): number {
  let rank = 0
  for (const { node, standing } of membership.members)
    if (standing !== 'fenced' && node < state.self.node && isHeard(state, node, nowMs) && !hasStatedLeaving(state, node)) rank += 1
  return rank
}

/** Older agents ignore a stated quarantine. If the others did not, each side could leave the work to the other. */
const QUARANTINE_FORMAT = 5

/**
 * The agent that executes a fence: the first by name that is in contact and reaches the API server. Two at once do no harm. An agent in dry
 * run is chosen only if all are, so that its record never replaces a real failover. `besides` excludes one node, to find the successor.
 */
export function coordinator(state: State, nowMs: number, besides?: NodeId): NodeId | undefined {
  const { membership } = state.durable
  const isQuarantineKnown = membership !== undefined && formatOf(membership) >= QUARANTINE_FORMAT
  let best: { readonly node: NodeId; readonly rank: number } | undefined
  for (const { node, standing } of membership?.members ?? []) {
    const isSelf = node === state.self.node
    if (standing === 'fenced' || node === besides || !isHeard(state, node, nowMs)) continue
    if (isSelf ? isLeaving(state) : hasStatedLeaving(state, node)) continue
    const statement = isSelf ? undefined : contactOf(state, node).statement
    const isActing = !(isSelf ? state.brakes.isDryRun : statement?.isDryRun === true)
    const isReaching = isSelf ? state.process.isApiReachable : statement?.isApiReachable === true
    // Executing needs a permit. A node in quarantine has none, and the brake may keep a stranded node from being fenced.
    const isUnacked = state.process.majoritySinceMs !== Infinity && nowMs - contactOf(state, node).unackedSinceMs > state.timings.detectMs
    const isFree = !isQuarantineKnown || !(isSelf ? isInQuarantine(state) : statement?.isInQuarantine === true)
    const isReady = isReaching && isFree && standing === 'voting' && (isSelf || !isUnacked)
    // This runs several times a second, and the first member is almost always the answer.
    if (isActing && isReady) return node
    const rank = (isActing ? 8 : 0) + (isReaching ? 4 : 0) + (isFree ? 2 : 0) + (isReady ? 1 : 0)
    if (best === undefined || rank > best.rank) best = { node, rank }
  }
  return best?.node
}

export function isMember(membership: Membership, node: NodeId, incarnation: string | undefined): boolean {
  return incarnation !== undefined && memberOf(membership, node)?.incarnation === incarnation
}
