/** The limits under which a VM may stall. Each applies only if it is true of the world, and if the agents tell the operator so. */
import { hasExited, isAgentless, isRestarting } from '../../../consensus/protocol/agentless.ts'
import { isBeyondBrake } from '../../../consensus/protocol/brake.ts'
import { isWaitingForRooms } from '../../../consensus/protocol/cold-start.ts'
import { lacksVotes, waitingFences } from '../../../consensus/protocol/fence-proposal.ts'
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import {
  isMajority,
  isSameVotes,
  type Member,
  memberOf,
  type Membership,
  nodeVoter,
  votesBeforeOf,
  votesOf,
  weightsOf,
} from '../../../consensus/protocol/membership.ts'
import { nodeProof } from '../../../consensus/protocol/proof.ts'
import { hasMajority, hasPermit } from '../../../consensus/protocol/running.ts'
import { isInQuarantine, type State } from '../../../consensus/protocol/state.ts'
import { isWitnessUntaught } from '../../../consensus/protocol/witness-view.ts'
import { waitsForOperator } from '../world/agent-storage.ts'
import { readClock } from '../world/clock.ts'
import { placementSeenBy, storagePasses } from '../world/links.ts'
import { endTo, type Mesh } from '../world/mesh.ts'
import type { SimNode, World } from '../world/world.ts'
import { isConfirmed } from './confirmed.ts'
import type { Exception } from './exceptions.ts'
import type { Group } from './group.ts'
import { maxHeardAgeMs, historyOf, mayReach } from './history.ts'
import { durableOf, isUndecidable } from './lost.ts'
import { isFencedInTruth } from './writers.ts'

/** A healthy node in a majority, on which a VM ought to run. */
export interface Waiter {
  readonly world: World
  readonly node: SimNode
  readonly state: State
  readonly group: Group
  readonly latest: Membership
}

const mayRun = (world: World, { state, clock }: SimNode): boolean =>
  state !== undefined && hasPermit(state, readClock(clock, world.timeline.nowMs))

/** The nodes whose fence waits for an operator, according to `status`. */
const waiting = (state: State): readonly NodeId[] => {
  const { membership } = state.durable
  return membership ? waitingFences(state, membership, state.process.lastTickMs).flatMap(({ nodes }) => nodes) : []
}

/** One agent's report is enough, because others may hear fewer nodes. */
const isWaitedFor = ({ world }: Waiter, { name }: SimNode): boolean =>
  world.nodes.some((node) => node.state !== undefined && mayRun(world, node) && waiting(node.state).includes(name))

const hasJustBooted = (world: World, node: SimNode): boolean =>
  readClock(node.clock, world.timeline.nowMs) - node.bootedAtMs < node.timings.bootGraceMs + node.timings.detectNodeMs

/** An epoch was begun and is not chosen, or the group lacks the votes to install the last one. */
function isEpochUnfinished({ world, group, latest }: Waiter): boolean {
  const accepted = [world.witness.register.accepted, ...world.nodes.map((node) => durableOf(node)?.accepted)]
  const isKnown = (voter: string): boolean => group.voters.has(voter)
  return accepted.some((one) => (one?.membership.epoch ?? -1) > latest.epoch) || !isMajority(votesBeforeOf(latest), isKnown)
}

/** More than the allowed share of the peer's room is missing, and the rest of it lives. */
function isBraked({ world, group, latest }: Waiter, peer: SimNode): boolean {
  const room = memberOf(latest, peer.name)?.room
  const members = latest.members.filter((member) => member.room === room)
  const counted = members.filter(({ isInMaintenance }) => !isInMaintenance)
  const missing = counted.filter(({ node, incarnation }) => !group.voters.has(nodeVoter(node, incarnation)))
  const isAlive = ({ node, standing }: Member): boolean => {
    const other = world.nodeByName.get(node)
    if (standing === 'fenced' || other === peer || !other?.state) return false
    return group.nodes.some(({ index }) => mayReach(world, other.index, index))
  }
  return members.some(isAlive) && missing.length > world.options.brakes.maxFencedShareOfRoom * counted.length
}

/** No node is in contact with half of the votes that reach the witness, so no side is the larger one. */
function isEveryGroupOutnumbered({ world, latest }: Waiter): boolean {
  const weightOf = (nodes: readonly SimNode[]): number =>
    nodes.reduce((sum, { name, incarnation }) => sum + (votesOf(latest).get(nodeVoter(name, incarnation)) ?? 0), 0)
  const asking = world.nodes.filter(({ state, index }) => state && mayReach(world, index, world.witnessSite))
  const heardBy = (node: SimNode): readonly SimNode[] =>
    asking.filter((other) => other === node || world.network.contactSinceMs(node.index, other.index) !== Infinity)
  return latest.witness?.isVoting === true && asking.every((node) => 2 * weightOf(heardBy(node)) < weightOf(asking))
}

/** This looks like a restart of the switches, during which nobody may be fenced. */
export const waitsForSwitches = (waiter: Waiter, peers: readonly SimNode[]): boolean =>
  isEveryGroupOutnumbered(waiter) && peers.some((peer) => isWaitedFor(waiter, peer))

/** Its agent announced an exit, and no successor has had the time and the means to withdraw that. */
const isAbsent = ({ timeline }: World, peer: SimNode): boolean =>
  peer.announcedExitAtMs !== undefined &&
  (peer.startedAtMs <= peer.announcedExitAtMs ||
    peer.exitedInBoot !== undefined ||
    timeline.nowMs - peer.startedAtMs < peer.timings.restartMs)

function isReportedAbsent({ world, state }: Waiter, { name }: SimNode): boolean {
  const isUnread = (node: SimNode): boolean => {
    const contact = node.state?.process.contacts.get(name)
    return contact !== undefined && hasExited(contact) && mayRun(world, node) && placementSeenBy(world, node) === undefined
  }
  return (
    isRestarting(state, name, state.process.lastTickMs) ||
    world.nodes.some((node) => (node.state && isAgentless(node.state, name, node.state.process.lastTickMs)) || isUnread(node))
  )
}

/** Whether a majority of the peer's voters heard of its watchdog under the votes of its fence, and still runs the same agents. */
function isWatchdogKnown({ world, group, latest }: Waiter, peer: SimNode): boolean {
  const { chosen, chosenAtMs } = world.observer
  const { votes, epoch = 0 } = latest.fenceVotes.find((fence) => fence.epoch === memberOf(latest, peer.name)?.lastFence) ?? {}
  if (!votes || world.options.watchdogMs === undefined || world.options.array?.watchdogs?.[peer.name] === 'dead') return false
  const changes = [...chosen.values()].filter((one) => one.epoch < epoch && !isSameVotes(votesOf(one), votesBeforeOf(one)))
  const sinceMs = Math.max(peer.startedAtMs, peer.announcedExitAtMs ?? 0, ...changes.map((one) => chosenAtMs.get(one.epoch) ?? 0))
  const hasHeard = (node: SimNode): boolean =>
    (historyOf(world, node).peers[peer.index]?.togetherAtMs ?? -Infinity) > Math.max(node.startedAtMs, sinceMs + maxHeardAgeMs(world))
  return group.nodes.every(hasHeard) && isMajority(weightsOf(votes), (voter) => group.voters.has(voter))
}

export function lacksProof(waiter: Waiter, peer: SimNode): boolean {
  const { world, state } = waiter
  if (!isFencedInTruth(world, peer.index) || isWatchdogKnown(waiter, peer)) return false
  const proof = nodeProof(state, peer.name, state.process.lastTickMs)
  return !proof.isProved && proof.readyAtMs === undefined
}

/** The peer lives and needs no fence, but DRBD cannot reach it. */
function isStorageCut({ world, node }: Waiter, peer: SimNode): boolean {
  const isInUse = mayRun(world, peer) || (peer.state && isInQuarantine(peer.state) && placementSeenBy(world, peer) === undefined)
  return isInUse === true && !storagePasses(world, node.index, peer.index)
}

/** Reasons that concern the VM's own node. */
const ownExcuses: readonly (readonly [Exception, (waiter: Waiter) => boolean])[] = [
  ['dryRun', ({ world }) => world.options.brakes.isDryRun],
  [
    'bootGrace',
    ({ world, node, state }) =>
      hasJustBooted(world, node) && isWaitingForRooms(state, state.process.lastTickMs) && waiting(state).length > 0,
  ],
  ['untaughtWitness', ({ world, state, latest }) => world.witness.register.membership.epoch < latest.epoch && isWitnessUntaught(state)],
  ['undecidable', ({ world }) => isUndecidable(world)],
  [
    'halfChosenEpoch',
    (waiter) => {
      const { state } = waiter
      const { lastTickMs } = state.process
      return isEpochUnfinished(waiter) && hasMajority(state, lastTickMs) && lacksVotes(state, lastTickMs) && waiting(state).length > 0
    },
  ],
]

/** Reasons that concern a peer which the VM waits for. */
const peerExcuses: readonly (readonly [Exception, (waiter: Waiter, peer: SimNode) => boolean])[] = [
  ['suspended', ({ world, latest }, peer) => latest.fencingPausedBy !== null && !isFencedInTruth(world, peer.index)],
  ['absentAgent', (waiter, peer) => isAbsent(waiter.world, peer) && isReportedAbsent(waiter, peer)],
  ['brake', (waiter, peer) => isBraked(waiter, peer) && isWaitedFor(waiter, peer)],
  ['bootGrace', (waiter, peer) => waiter.group.nodes.some((node) => hasJustBooted(waiter.world, node)) && isWaitedFor(waiter, peer)],
  ['halfChosenEpoch', (waiter, peer) => isEpochUnfinished(waiter) && isWaitedFor(waiter, peer)],
  ['noProof', lacksProof],
  ['storagePath', isStorageCut],
]

/** @param hasStorageProof the VM needs no other proof */
export function excuseFor(waiter: Waiter, peers: readonly SimNode[], hasStorageProof = false): Exception | undefined {
  const possible = peerExcuses.filter(([exception]) => exception !== 'noProof' || !hasStorageProof)
  const [exception] =
    possible.find(([, holds]) => peers.some((peer) => holds(waiter, peer))) ?? ownExcuses.find(([, holds]) => holds(waiter)) ?? []
  return exception
}

/** The brake keeps the VMs of a node that was fenced beyond it from restarting. */
export const isHeldByBrake = ({ world, latest }: Waiter, host: SimNode): boolean =>
  isFencedInTruth(world, host.index) && isBeyondBrake(latest, host.name, world.options.brakes.maxFencedShareOfRoom)

/** The agent of this node, or of a replica that it would read, asks for an operator, and could not have known better. */
export function lacksConfirmation(world: World, volume: Mesh, index: number): boolean {
  const own = volume.sides.find(({ node }) => node === index)
  const isRead = (node: number): boolean => own?.disk !== 'UpToDate' && (!own || endTo(own, node)?.connection === 'Connected')
  return volume.sides.some(
    (side) =>
      (side === own || isRead(side.node)) &&
      waitsForOperator(world.nodes[side.node]?.storage, volume) !== undefined &&
      !isConfirmed(world, volume, side),
  )
}
