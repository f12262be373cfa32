/** Chooses the change that this agent proposes for the next epoch (docs/protocol/choosing.md). */
import { formatProposal, isTooOld, timesProposal } from './agreement.ts'
import { isLeaving, isStaying } from './consent.ts'
import { contactOf, hearsOtherVoter, isHeard, rankOf, type Suspects, suspects } from './contact.ts'
import { confirmedDead, fenceProposal, halfChosenSinceMs, lacksVotes, waitingFences } from './fence-proposal.ts'
import { confirmedEpoch, overrulingEpoch, unfinishedForced } from './forced.ts'
import type { NodeId } from './ids.ts'
import {
  maySpeakForRoom,
  type Member,
  type Membership,
  memberOf,
  nextEpoch,
  isMovable,
  isSameAddresses,
  withMaintenance,
  withStanding,
} from './membership.ts'
import { note, type Outbox } from './outbox.ts'
import { isSeatSeen, propose } from './proposer.ts'
import { hasMajority } from './running.ts'
import { timeoutFactor } from './slow-saves.ts'
import { isFresh, type State } from './state.ts'
import { vetoOf } from './veto.ts'
import { hearsEveryRoom, isWitnessInReach } from './witness-view.ts'

/**
 * Each rank waits this many heartbeats longer, so that usually only one agent proposes. Later ranks add less, because the last node by name
 * may be the only one that sees a loss.
 */
const STAGGER_HEARTBEATS = 0.8
const FIRST_RANKS = 5
const LATER_STAGGER_HEARTBEATS = 0.1

/** Starts at most one attempt. An unfinished value goes first, then a fence, then the requests of operators and nodes. */
export function proposeNext(state: State, out: Outbox, nowMs: number): void {
  const membership = state.durable.membership
  if (!membership || state.epoch.attempt) return
  forgetEndedOutage(state, membership, nowMs)
  if (nowMs < state.process.nextAttemptAtMs) return
  if (state.epoch.hasConflict || !state.epoch.isUnderstood) return
  const { own } = state.epoch
  if (own?.incarnation !== state.self.incarnation) return
  // A node that is leaving lets the remaining voters propose.
  if (isLeaving(state) && hearsOtherVoter(state, membership, nowMs)) return
  const unfinished = unfinishedForced(state, membership)
  if (unfinished) {
    if (lingering(state, nowMs) && isTurn(state, membership, 'finish', nowMs)) propose(state, out, membership, unfinished, true, nowMs)
    return
  }
  const forced = forcedProposal(state, membership, nowMs)
  if (forced) return proposeOnce(state, out, membership, forced, nowMs)
  if (own.standing === 'fenced') return
  const silent = hasMajority(state, nowMs) ? suspects(state, membership, nowMs) : undefined
  if (silent) noteWaiting(state, out, membership, silent, nowMs)
  if (!state.epoch.isInstalled) return
  if (lingering(state, nowMs)) {
    if (isTurn(state, membership, 'finish', nowMs))
      propose(state, out, membership, nextEpoch(membership, { cause: { kind: 'no-op' } }), true, nowMs)
    return
  }
  if (!silent || nowMs - state.process.awakeSinceMs < state.timings.heartbeatMs) return
  const proposal = nextProposal(state, membership, silent, nowMs)
  if (!proposal) {
    state.process.proposalKey = ''
    return
  }
  proposeOnce(state, out, membership, proposal, nowMs)
}

/** The backoff and the wait of one outage must not count for the next, or they would decide which room wins it. */
function forgetEndedOutage(state: State, now: Membership, nowMs: number): void {
  const { epoch, process, timings } = state
  // Not all of them, because one may have no agent.
  const hasEnded = process.proposedNodes.some((node) => isHeard(state, node, nowMs) || memberOf(now, node)?.standing === 'fenced')
  // A node that cannot finish an accepted value must keep waiting for those that can.
  if (!hasEnded || halfChosenSinceMs(state) !== Infinity || fenceProposal(state, now, suspects(state, now, nowMs), nowMs)) return
  process.proposedNodes = []
  process.proposalKey = ''
  epoch.failedAttempts = 0
  process.nextAttemptAtMs = Math.min(process.nextAttemptAtMs, nowMs + timeoutFactor(state) * timings.attemptMs)
}

/** Logs fences that a suspension or a brake holds back, in case the operator forgot about it. */
function noteWaiting(state: State, out: Outbox, now: Membership, silent: Suspects, nowMs: number): void {
  const waiting = waitingFences(state, now, nowMs, silent)
  if (waiting.length === 0) return
  const text = waiting.map(({ nodes, reason, next }) => `${nodes.join(', ')} silent, but ${reason}; ${next}`).join('. ')
  if (text === state.process.lastVeto) return
  state.process.lastVeto = text
  const nodes = waiting.flatMap((one) => one.nodes)
  note(out, 'veto', text, nodes)
}

function proposeOnce(state: State, out: Outbox, membership: Membership, proposal: Membership, nowMs: number): void {
  if (proposal.cause.kind === 'fence') state.process.proposedNodes = proposal.cause.nodes
  if (!isTurn(state, membership, `${proposal.cause.kind}:${JSON.stringify(proposal.cause)}`, nowMs)) return
  // An agent does not propose a value that it would veto itself.
  const veto = vetoOf(state, membership, proposal, nowMs)
  if (veto !== undefined) {
    state.process.nextAttemptAtMs = nowMs + 2 * state.timings.heartbeatMs
    if (veto !== state.process.lastVeto)
      note(out, state.brakes.isDryRun ? 'would-propose' : 'veto', `epoch ${proposal.epoch} (${proposal.cause.kind}): ${veto}`)
    state.process.lastVeto = veto
    return
  }
  propose(state, out, membership, proposal, false, nowMs)
}

/** Whether a value was accepted, here or in the witness, and has not been learned within `lingerMs`. */
const lingering = (state: State, nowMs: number): boolean => nowMs - halfChosenSinceMs(state) > timeoutFactor(state) * state.timings.lingerMs

function isTurn(state: State, membership: Membership, key: string, nowMs: number): boolean {
  if (state.process.proposalKey !== key) {
    state.process.proposalKey = key
    state.process.proposalSinceMs = nowMs
  }
  return nowMs - state.process.proposalSinceMs >= turnAfterMs(rankOf(state, membership, nowMs), state.timings)
}

const turnAfterMs = (rank: number, { heartbeatMs }: State['timings']): number =>
  heartbeatMs * (STAGGER_HEARTBEATS * Math.min(rank, FIRST_RANKS) + LATER_STAGGER_HEARTBEATS * Math.max(0, rank - FIRST_RANKS))

function nextProposal(state: State, now: Membership, silent: Suspects, nowMs: number): Membership | undefined {
  // The last voter is leaving. It proposes no fence, but must admit other nodes, or its maintenance would never end.
  if (isLeaving(state)) return maintenanceProposal(state, now, nowMs) ?? joinProposal(state, now, nowMs) ?? votesProposal(state, now, nowMs)
  // The fence of consenting nodes may need a vote that a lost incarnation still holds.
  // That incarnation becomes silent after a while, and the brake may keep it from being fenced.
  const isJoinFirst = silent.nodes.every((node) => state.process.joins.has(node)) && state.epoch.failedAttempts % 2 === 1
  return (
    suspensionProposal(state, now, nowMs) ??
    (isJoinFirst ? joinProposal(state, now, nowMs) : undefined) ??
    fenceProposal(state, now, silent, nowMs) ??
    stayProposal(state, now) ??
    // Joins go first. Voters veto an un-fence until they know the node's new address, and the witness's return may need a vote that a lost
    // incarnation holds.
    joinProposal(state, now, nowMs) ??
    unfenceProposal(state, now, nowMs) ??
    maintenanceProposal(state, now, nowMs) ??
    witnessProposal(state, now, nowMs) ??
    votesProposal(state, now, nowMs) ??
    formatProposal(state, now, nowMs) ??
    timesProposal(state, now, nowMs)
  )
}

/** A node that meant to leave but stays needs a new epoch: to run again after its consent, and to lose the taint that it has set. */
const stayProposal = (state: State, now: Membership): Membership | undefined =>
  state.process.taintEpoch === now.epoch + 1 ||
  now.members.some(({ node, standing }) => standing !== 'fenced' && isStaying(state, now, node))
    ? nextEpoch(now, { cause: { kind: 'no-op' } })
    : undefined

/** A forced epoch needs neither a permit nor an installed epoch. An operator's confirmation forces one only if no ordinary fence is possible. */
function forcedProposal(state: State, now: Membership, nowMs: number): Membership | undefined {
  if (state.epoch.rejected && hasMajority(state, nowMs)) return overrulingEpoch(now, state.epoch.rejected)
  const confirmed = confirmedDead(state, now, nowMs, true)
  return confirmed && lacksVotes(state, nowMs) ? confirmedEpoch(state, now, confirmed, nowMs) : undefined
}

function suspensionProposal(state: State, now: Membership, nowMs: number): Membership | undefined {
  const request = state.requests.suspension
  if (!request || !isFresh(state, request.requestedAtMs, nowMs) || request.isSuspended === (now.fencingPausedBy !== null)) return undefined
  const { isSuspended, by } = request
  return nextEpoch(now, {
    fencingPausedBy: isSuspended ? by : null,
    cause: { kind: isSuspended ? 'pause-fencing' : 'resume-fencing', by },
  })
}

/** One direction and one operator's request at a time; the rest follows in the next epoch. */
function maintenanceProposal(state: State, now: Membership, nowMs: number): Membership | undefined {
  if (state.requests.maintenance.size === 0) return undefined
  const open = now.members.flatMap(({ node, isInMaintenance }) => {
    const request = state.requests.maintenance.get(node)
    return request && isFresh(state, request.requestedAtMs, nowMs) && request.isOn !== isInMaintenance ? [{ node, request }] : []
  })
  const [first] = open
  if (!first) return undefined
  const { isOn, by } = first.request
  const nodes = open.filter(({ request }) => request.isOn === isOn && request.by === by).map(({ node }) => node)
  return nextEpoch(now, { members: withMaintenance(now, nodes, isOn), cause: { kind: 'maintenance', nodes, isOn, by } })
}

function unfenceProposal(state: State, now: Membership, nowMs: number): Membership | undefined {
  const nodes: NodeId[] = []
  let by = ''
  for (const [node, request] of state.requests.unfence) {
    const member = memberOf(now, node)
    const { statement, incarnation } = contactOf(state, node)
    if (member?.standing !== 'fenced' || member.isInMaintenance || !isHeard(state, node, nowMs) || incarnation !== member.incarnation)
      continue
    // The request's checks were valid only at the time, so an old request is dropped and must be repeated.
    if (!isFresh(state, request.requestedAtMs, nowMs)) continue
    if (!statement || statement.isLeaving || statement.killedEpoch < member.lastFence) continue
    if (isTooOld(state, now, node)) continue
    nodes.push(node)
    by = request.by
  }
  return nodes.length === 0
    ? undefined
    : nextEpoch(now, { members: withStanding(now, nodes, 'observing'), cause: { kind: 'unfence', nodes, by } })
}

function witnessProposal(state: State, now: Membership, nowMs: number): Membership | undefined {
  const seat = now.witness
  const { witnessShiftMs, witnessReturnMs } = state.timings
  const view = state.process.witness
  if (seat?.isVoting) {
    const lostForMs = nowMs - Math.max(view.ackedAtMs, state.process.awakeSinceMs, state.epoch.learnedAtMs)
    // A register from the seat's previous incarnation is about to be rewritten. It does not count as restored again.
    const isRestored = view.isStale && (view.register?.incarnation === seat.incarnation || isSeatSeen(state))
    const isLost = lostForMs > witnessShiftMs || (isRestored && nowMs - view.currentSinceMs > 2 * state.timings.witnessReadMs)
    if (!isLost || !hearsEveryRoom(state, now, nowMs)) return undefined
    return nextEpoch(now, { witness: { ...seat, isVoting: false }, cause: { kind: 'vote-shift', witness: 'out' } })
  }
  // A witness that was added later gets a new incarnation, like one that was restored.
  const isNew = !seat || view.isStale
  const isCurrent = view.register !== undefined && (isNew || view.register.membership.epoch === now.epoch)
  if (!isCurrent || !isWitnessInReach(state, nowMs) || nowMs - view.currentSinceMs < witnessReturnMs || !hearsEveryRoom(state, now, nowMs))
    return undefined
  const incarnation = isNew ? `w${now.epoch + 1}` : seat.incarnation
  return nextEpoch(now, { witness: { incarnation, isVoting: true }, cause: { kind: 'vote-shift', witness: 'in' } })
}

/** An observing node gets its vote after it has been heard and in sync for a while. A room's first voters get theirs together. */
function votesProposal(state: State, now: Membership, nowMs: number): Membership | undefined {
  const isSettled = ({ node, incarnation }: Member): boolean => {
    if (node === state.self.node) return state.process.isInSync
    const contact = contactOf(state, node)
    return contact.incarnation === incarnation && isHeard(state, node, nowMs) && nowMs - contact.inSyncSinceMs >= state.timings.settleMs
  }
  const voteless = now.members.filter(
    ({ node, standing, isInMaintenance }) => standing === 'observing' && !isInMaintenance && !isTooOld(state, now, node),
  )
  if (voteless.length === 0) return undefined
  const nodes: NodeId[] = []
  for (const [room, members] of Map.groupBy(voteless, (member) => member.room)) {
    const settled = members.filter(isSettled)
    const hasVoters = now.members.some((other) => other.room === room && other.standing === 'voting')
    if (hasVoters || maySpeakForRoom(now.members, room, settled.length)) nodes.push(...settled.map(({ node }) => node))
  }
  return nodes.length === 0
    ? undefined
    : nextEpoch(now, { members: withStanding(now, nodes, 'voting'), cause: { kind: 'votes-back', nodes } })
}

/** Admits a new node or incarnation, or updates a member's addresses or room. A fenced node stays fenced. */
function joinProposal(state: State, now: Membership, nowMs: number): Membership | undefined {
  for (const [node, join] of state.process.joins) {
    if (nowMs - join.atMs > state.timings.detectMs) continue
    const before = memberOf(now, node)
    const isPresent = before?.incarnation === join.incarnation
    const { incarnation, addresses } = join
    const room = isPresent && !isMovable(before) ? before.room : join.room
    if (isPresent && room === before.room && isSameAddresses(before.addresses, addresses)) continue
    const member: Member = isPresent
      ? { ...before, room, addresses }
      : {
          node,
          room,
          incarnation,
          addresses,
          standing: before?.standing === 'fenced' ? 'fenced' : 'observing',
          lastFence: before?.lastFence ?? (0 as Member['lastFence']),
          isInMaintenance: before?.isInMaintenance ?? false,
        }
    return nextEpoch(now, {
      members: [...now.members.filter((other) => other.node !== node), member],
      cause: { kind: 'join', nodes: [node] },
    })
  }
  return undefined
}
