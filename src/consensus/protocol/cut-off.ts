/** Keeps an agent from taking its own lost connection for the silence of others (docs/protocol/choosing.md, "When the judge is cut off"). Pure. */
import { hasExited } from './agentless.ts'
import { contactOf, hearsOtherVoter, isHeard, lastLifeMs, signOfLife } from './contact.ts'
import type { Attempt } from './epoch.ts'
import { isForced } from './forced.ts'
import type { NodeId } from './ids.ts'
import { confirmationIn, consentedNodes, type Member, type Membership, newlyFenced, nodeVoter, votesOf } from './membership.ts'
import type { State } from './state.ts'

/** After this many missed reads, a node counts as unable to reach the witness. */
export const MISSED_READS = 2

/**
 * Called at each tick, `elapsedMs` after the last. A peer that falls silent while this node has no majority gets `detectNodeMs` to return.
 * That time runs only while this node has a majority, and is granted once for each silence, so a flapping majority uses it up too. A majority
 * in which this node is outnumbered does not count: if the witness has its own path, a small site keeps one while all switches are down.
 */
export function reviewOutage(state: State, elapsedMs: number, nowMs: number): void {
  const { durable, process, timings } = state
  const { membership } = durable
  if (!membership) return
  // Every agent starts without a majority, and may hear the witness before its peers.
  const isStarting = nowMs - process.startedAtMs <= timings.permitMs
  const isSmallerSide = !isStarting && isOutnumbered(state, membership, nowMs)
  if (isSmallerSide) process.outnumberedAtMs = nowMs
  const hasMajority = process.majoritySinceMs !== Infinity && !isSmallerSide
  if (!hasMajority && !process.hasHadPermit && isStarting) return
  for (const { node } of membership.members) {
    const contact = contactOf(state, node)
    if (hasMajority) contact.returnGraceMs = Math.max(0, contact.returnGraceMs - Math.min(elapsedMs, nowMs - process.majoritySinceMs))
    else if (lastLifeMs(contact) >= contact.outageAtMs) {
      contact.outageAtMs = nowMs
      contact.returnGraceMs = timings.detectNodeMs
    }
  }
}

/** Whether the witness hears a node that this agent does not. */
function isSeenByWitnessAlone(state: State, node: NodeId, nowMs: number): boolean {
  const { timings } = state
  const { memory, answeredAtMs } = state.process.witness
  if (!memory) return false
  const agoMs = Math.min(...memory.acks.filter((ack) => ack.node === node).map((ack) => ack.agoMs))
  // A witness that has just started may not have been asked yet.
  if (Math.min(agoMs, memory.startedAgoMs) < MISSED_READS * timings.witnessReadMs) return true
  // A node that has outlived its contact with this one may miss a few reads.
  const seenAtMs = answeredAtMs - agoMs
  return seenAtMs - lastLifeMs(contactOf(state, node)) > timings.detectMs && nowMs - seenAtMs < timings.detectNodeMs
}

/**
 * Whether the fault is on this node's side: the voters that only the witness hears outweigh those that this node hears, and one of them is
 * in its own room. Both sides have a majority with the witness, and the smaller would be the faster, because it misses a whole room. So
 * it fences nobody for silence, and states that it is stranded. The larger side needs that statement if it still hears this node.
 */
export function isOutnumbered(
  state: State,
  membership: Membership,
  nowMs: number,
  isOnThisSide = (node: NodeId): boolean => isHeard(state, node, nowMs),
): boolean {
  if (membership.witness?.isVoting !== true) return false
  let lead = 0
  let isOwnRoomSplit = false
  for (const { node, incarnation, room } of membership.members) {
    const weight = votesOf(membership).get(nodeVoter(node, incarnation)) ?? 0
    if (isOnThisSide(node)) lead += weight
    else if (weight > 0 && isSeenByWitnessAlone(state, node, nowMs)) {
      lead -= weight
      isOwnRoomSplit ||= room === state.epoch.own?.room
    }
  }
  return isOwnRoomSplit && lead < 0
}

/**
 * A voter that is heard may not have received the prepare, or its veto may be lost. So before the witness decides a fence for silence, only
 * the voters that have promised count for this side. So do those that may be unable to: a node with a slow disk, which sends only bare
 * signs, and one that states that it has no majority.
 */
export function mayBeOutnumbered(state: State, now: Membership, attempt: Attempt, nowMs: number): boolean {
  const { value, hasAdopted, promises, startedAtMs } = attempt
  const isForSilence = (node: NodeId): boolean =>
    !consentedNodes(value).has(node) && !confirmationIn(value, value.epoch)?.nodes.includes(node)
  const isOnThisSide = (node: NodeId): boolean => {
    const { heardAtMs, aliveAtMs, statement } = contactOf(state, node)
    const isUnable = aliveAtMs >= startedAtMs || (heardAtMs >= startedAtMs && statement?.isAcked === false)
    const hasPromised = now.members.some((one) => one.node === node && promises.has(nodeVoter(node, one.incarnation)))
    return node === state.self.node || hasPromised || isUnable
  }
  return !hasAdopted && newlyFenced(now, value).some(isForSilence) && isOutnumbered(state, now, nowMs, isOnThisSide)
}

/** The nodes that the attempt would fence without their consent, as long as no voter can have accepted that. */
function undecidedNodes(now: Membership, { phase, value, hasAdopted }: Attempt): readonly NodeId[] {
  if (hasAdopted || isForced(value) || (phase !== 'prepare' && phase !== 'witness-read')) return []
  return newlyFenced(now, value).filter((node) => !consentedNodes(value).has(node))
}

/**
 * An outage can end while its fence waits for the witness. A room with older data gives up at any sign of life. Another one waits until it
 * has exchanged acks with all its rivals, because it would lose if it gave up alone.
 */
export function lateSignOfLife(state: State, now: Membership, attempt: Attempt, nowMs: number): string | undefined {
  const { epoch, process, timings } = state
  const undecided = undecidedNodes(now, attempt)
  const isBack = ({ node, incarnation }: Member): boolean => {
    const grantedAtMs = (epoch.grants.get(nodeVoter(node, incarnation)) ?? -Infinity) - timings.permitMs
    const { ackedAtMs, heardAtMs } = contactOf(state, node)
    // Only voters ack.
    return nowMs - Math.min(grantedAtMs, epoch.ownVoter === undefined ? heardAtMs : ackedAtMs) < timings.detectMs
  }
  const rivals = now.members.filter(
    ({ node, incarnation }) =>
      undecided.includes(node) && votesOf(now).has(nodeVoter(node, incarnation)) && !hasExited(contactOf(state, node)),
  )
  const mayGiveUp = process.isRoomBehind === true || (rivals.length > 0 && rivals.every(isBack))
  return mayGiveUp ? undecided.map((node) => signOfLife(state, node, nowMs)).find((life) => life !== undefined) : undefined
}

/** One heartbeat is due within the first, and its ack within the second. */
const RETURN_HEARTBEATS = 2

/** An agent that hears no voter on its own side, and has just missed the witness too, lets its peers answer first. */
export function mayHaveBeenCutOff(state: State, now: Membership, attempt: Attempt, nowMs: number): boolean {
  const { backAtMs } = state.process.witness
  const isJustBack = isWitnessMissed(state, nowMs) || nowMs - backAtMs < RETURN_HEARTBEATS * state.timings.heartbeatMs
  return isJustBack && undecidedNodes(now, attempt).length > 0 && !hearsOtherVoter(state, attempt.value, nowMs)
}

/** The heartbeat allows for the ticks at which reads are sent. */
export const isWitnessMissed = ({ process, timings }: State, nowMs: number): boolean =>
  nowMs - process.witness.heardAtMs > MISSED_READS * timings.witnessReadMs + timings.heartbeatMs
