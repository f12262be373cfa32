/**
 * Forced epochs, which are chosen without a majority of the previous votes (docs/protocol/operator.md, "A forced epoch"). Every rule in which they differ from
 * ordinary epochs is here. Pure.
 *
 * - An operator confirms that the missing voters are dead, and the remaining voters continue.
 * - In a *recovery* no voter remains, so nodes without a vote take over.
 * - An *overruling* epoch answers a forced epoch that declared live nodes dead.
 */
import { statedKill } from './consent.ts'
import { contactOf, isHeard } from './contact.ts'
import { formatOf } from './formats.ts'
import type { Epoch, NodeId } from './ids.ts'
import {
  type Cause,
  type Confirmation,
  confirmationIn,
  digestOf,
  isMajority,
  type Member,
  memberOf,
  type Membership,
  nextEpoch,
  type VoterKey,
  type Votes,
  votesBeforeOf,
  votesOf,
} from './membership.ts'
import type { State } from './state.ts'

/** A forced epoch is numbered this far ahead, so that it outranks whatever the dead nodes chose before they died. */
export const FORCED_STEP = 2 ** 20

export const isForced = ({ cause }: Membership): boolean => cause.kind === 'forced'

/** How many forced steps `epoch` is ahead of `now`. */
export const forcedStepsTo = (now: Membership, epoch: number): number => Math.round((epoch - now.epoch) / FORCED_STEP)

function numberAfter(now: Membership, cause: Cause): Epoch {
  if (cause.kind !== 'forced') return (now.epoch + 1) as Epoch
  return (now.epoch + FORCED_STEP * (1 + forcedStepsTo(now, cause.overrules ?? now.epoch))) as Epoch
}

/** Whether `next` has the number that may be chosen after `now`. */
export const isSuccessor = (now: Membership, next: Membership): boolean => next.epoch === numberAfter(now, next.cause)

const hasQuorum = (before: Votes, next: Membership, has: (voter: VoterKey) => boolean): boolean =>
  (isForced(next) || isMajority(before, has)) && isMajority(votesOf(next), has)

/** Whether these voters may choose `next`: majorities of the votes before and after it, or for a forced epoch of its own votes alone. */
export const isDecidedBy = (now: Membership, next: Membership, has: (voter: VoterKey) => boolean): boolean =>
  hasQuorum(votesOf(now), next, has)

/** Whether the epoch is installed once these voters have learned it. */
export const isInstalledBy = (membership: Membership, has: (voter: VoterKey) => boolean): boolean =>
  hasQuorum(votesBeforeOf(membership), membership, has)

/** The confirmation that replaced the votes for the node's fence; undefined if a majority chose that fence. */
export function forcedConfirmation(membership: Membership, node: NodeId): Confirmation | undefined {
  const confirmed = confirmationIn(membership, memberOf(membership, node)?.lastFence ?? 0)
  return confirmed?.hasMajority === true ? undefined : confirmed
}

/** The epoch that the node's last fence followed. For an overruling epoch the result is too high, so no earlier statement of the node counts. */
export const epochBeforeFence = (membership: Membership, node: NodeId): number =>
  (memberOf(membership, node)?.lastFence ?? 0) - (forcedConfirmation(membership, node) ? FORCED_STEP : 1)

/** Nodes that were fenced already are fenced anew: the other side may have un-fenced them, so an old kill proves nothing. */
function force(now: Membership, cause: Extract<Cause, { kind: 'forced' }>, lost: readonly NodeId[], heirs: readonly NodeId[]): Membership {
  const epoch = numberAfter(now, cause)
  const members = now.members.map((member): Member => {
    if (heirs.includes(member.node)) return { ...member, standing: 'voting', isInMaintenance: false }
    return lost.includes(member.node) || member.standing === 'fenced' ? { ...member, standing: 'fenced', lastFence: epoch } : member
  })
  return nextEpoch(now, { members, cause, confirmed: { by: cause.by, nodes: cause.nodes } }, epoch)
}

/** @param heirs the nodes that get the votes in a recovery */
export const forcedEpoch = (now: Membership, dead: readonly NodeId[], by: string, heirs: readonly NodeId[] = []): Membership =>
  force(now, { kind: 'forced', nodes: dead, by }, dead, heirs)

/** Whether no voter remains without these nodes. */
export const needsRecovery = ({ members }: Membership, dead: readonly NodeId[]): boolean =>
  members.every(({ node, standing }) => standing !== 'voting' || dead.includes(node))

/** Whether a recovery fenced the node: all voters of that time were declared dead. */
export function isFencedByRecovery(membership: Membership, node: NodeId): boolean {
  const confirmed = forcedConfirmation(membership, node)
  const fence = confirmed && membership.fenceVotes.find((one) => one.confirmed === confirmed)
  return fence?.votes.every(([voter]) => ['witness', ...(confirmed?.nodes ?? [])].some((name) => voter.startsWith(`${name}/`))) === true
}

/** Whether the member has killed its workloads for its fence, or is not fenced. */
function hasKilled(state: State, { node, standing, lastFence }: Member): boolean {
  const killedEpoch = node === state.self.node ? statedKill(state) : (contactOf(state, node).statement?.killedEpoch ?? -1)
  return standing !== 'fenced' || killedEpoch >= lastFence
}

/** The members that take over in a recovery: this node and all that it hears. Returns a sentence if it may not begin one. */
export function heirsOf(state: State, now: Membership, dead: readonly NodeId[], nowMs: number): readonly NodeId[] | string {
  const isPresent = ({ node, incarnation }: Member): boolean => {
    if (node === state.self.node) return incarnation === state.self.incarnation
    const contact = contactOf(state, node)
    // An earlier version would veto the recovery, so it stays fenced.
    return isHeard(state, node, nowMs) && incarnation === contact.incarnation && (contact.setup?.formats.most ?? 1) >= 3
  }
  const others = now.members.filter(({ node }) => !dead.includes(node))
  const missing = others.filter((member) => member.standing !== 'fenced' && (member.standing === 'voting' || !isPresent(member)))
  if (missing.length > 0) return `${missing.map(({ node }) => node).join(', ')} may still run: ask there, or name them too if they are off`
  const heirs = others.filter(isPresent)
  const busy = heirs.find((member) => !hasKilled(state, member))
  return busy ? `${busy.node} has not killed its workloads yet: wait for that, or switch it off` : heirs.map(({ node }) => node)
}

/** The forced epoch that an operator's confirmation asks for; undefined if this node may not propose it. */
export function confirmedEpoch(state: State, now: Membership, { nodes, by }: Confirmation, nowMs: number): Membership | undefined {
  if (!needsRecovery(now, nodes)) return state.epoch.own?.standing === 'fenced' ? undefined : forcedEpoch(now, nodes, by)
  if (!nodes.every((node) => state.requests.confirmedDead.get(node)?.isRecovery === true)) return undefined
  const heirs = heirsOf(state, now, nodes, nowMs)
  return typeof heirs === 'string' ? undefined : forcedEpoch(now, nodes, by, heirs)
}

const unfencedIn = ({ members }: Membership): readonly NodeId[] =>
  members.filter(({ standing }) => standing !== 'fenced').map(({ node }) => node)

/**
 * Whether `offered` follows from a confirmation that this node knows to be false, because it has held its permit without a gap since it last heard the forcing
 * nodes. A permit alone is not enough: a room that really was off can boot behind a cut link and get one.
 *
 * @param permitSinceMs Infinity if it has no permit
 */
export function isRefuted(state: State, now: Membership, offered: Membership, permitSinceMs: number): boolean {
  if (forcedStepsTo(now, offered.epoch) < 1 || formatOf(now) < 3 || state.brakes.isDryRun) return false
  // An overruling epoch declares nobody dead, and is never rejected.
  if (!forcedConfirmation(offered, state.self.node)?.nodes.length) return false
  return unfencedIn(offered).every((node) => node !== state.self.node && contactOf(state, node).unforcedAtMs >= permitSinceMs)
}

/** Outranks the rejected epoch, and fences its side. That side ran on permits of its own, so the fence records no votes from which a timed proof could follow. */
export function overrulingEpoch(now: Membership, rejected: Membership): Membership {
  const next = force(now, { kind: 'forced', nodes: [], by: 'roomfence', overrules: rejected.epoch }, unfencedIn(rejected), [])
  return { ...next, fenceVotes: next.fenceVotes.map((fence) => ({ ...fence, votes: [] })) }
}

/** A forced value that was accepted here or by the witness, and that this node may finish. */
export const unfinishedForced = ({ durable, process, self }: State, now: Membership): Membership | undefined =>
  [durable.accepted?.membership, process.witness.register?.accepted?.membership].find(
    (value) => value && isForced(value) && isSuccessor(now, value) && memberOf(value, self.node)?.standing !== 'fenced',
  )

/** A forced value may have been chosen by voters outside every ordinary majority, so a voter never exchanges it for a lower one. */
export const behindForcedVeto = ({ durable: { accepted } }: State, value: Membership): string | undefined =>
  accepted && isForced(accepted.membership) && value.epoch < accepted.membership.epoch
    ? 'a forced epoch was accepted here and comes first'
    : undefined

/** @param againstFence this voter's objection to fencing those nodes for silence */
export function forcedVeto(state: State, now: Membership, next: Membership, againstFence: string | undefined): string | undefined {
  const { cause } = next
  // An overruling epoch fences nodes that are known to be alive.
  if (cause.kind !== 'forced' || cause.overrules !== undefined) return undefined
  if (againstFence !== undefined) return againstFence
  const heirs = needsRecovery(now, cause.nodes) ? unfencedIn(next) : []
  if (digestOf(next) !== digestOf(forcedEpoch(now, cause.nodes, cause.by, heirs)))
    return 'a forced epoch fences the nodes that an operator named, and changes nothing else'
  return state.epoch.own && !hasKilled(state, state.epoch.own) ? `${state.self.node} has not killed its workloads yet` : undefined
}
