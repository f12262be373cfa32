/** The proposer's half of choosing an epoch (docs/protocol/choosing.md, "Arbitrate"): prepare, ask the witness last, accept, send. Pure. */
import { acceptedValues, compareBallots } from './acceptor.ts'
import { hasStatedVersion, isHeard } from './contact.ts'
import { lateSignOfLife, mayBeOutnumbered, mayHaveBeenCutOff, MISSED_READS } from './cut-off.ts'
import type { Attempt } from './epoch.ts'
import { isDecidedBy } from './forced.ts'
import type { NodeId } from './ids.ts'
import { learn } from './learning.ts'
import {
  consentedNodes,
  digestOf,
  isMajority,
  memberOf,
  type Membership,
  newlyFenced,
  nodeVoter,
  type VoterKey,
  votesOf,
  witnessVoter,
} from './membership.ts'
import type { AcceptedAnswer, Ballot, PromiseAnswer, Refusal, Register, WitnessAnswer } from './messages.ts'
import { askWitness, changeDurable, note, type Outbox, send } from './outbox.ts'
import { timeoutFactor } from './slow-saves.ts'
import type { State } from './state.ts'

/** How long a proposer waits for promises before it concludes that the witness's vote is needed, in heartbeats. */
const PROMISE_WAIT_HEARTBEATS = 0.6
const MAX_BACKOFF_DOUBLINGS = 3
/** A node that cannot finish a value waits this many linger periods for the nodes that can. */
const OTHERS_FINISH_LINGERS = 3

function random(state: State): number {
  let x = state.process.random || 0x9e3779b9
  x ^= x << 13
  x ^= x >>> 17
  x ^= x << 5
  state.process.random = x >>> 0
  return state.process.random / 4294967296
}

export function propose(state: State, out: Outbox, now: Membership, proposal: Membership, isFinishing: boolean, nowMs: number): void {
  const ballot: Ballot = {
    round: Math.max(state.durable.round, state.process.vetoedRound) + 1,
    node: state.self.node,
    incarnation: state.self.incarnation,
  }
  changeDurable(state, out, { round: ballot.round })
  state.epoch.attempt = {
    ballot,
    proposal,
    isFinishing,
    startedAtMs: nowMs,
    phase: 'prepare',
    phaseAtMs: nowMs,
    value: proposal,
    highest: undefined,
    hasAdopted: false,
    asked: new Set(),
    askedAtMs: nowMs,
    promises: new Set(),
    unbound: new Set(),
    ruledOut: 'no',
    accepts: new Set(),
    witnessRequestId: 0,
    swappedAtMs: undefined,
  }
  note(out, isFinishing ? 'finishing' : 'proposing', describe(now, proposal))
  ask(state, out, now, state.epoch.attempt, proposal, isFinishing)
  if (isFinishing) for (const value of acceptedValues(state, proposal.epoch)) ask(state, out, now, state.epoch.attempt, value, true)
}

/** Asks each voter of either membership once. A discovered value may have other voters than the proposal. */
function ask(state: State, out: Outbox, now: Membership, attempt: Attempt, value: Membership, isFinishing: boolean): void {
  for (const node of voterNodes(now, value)) {
    if (attempt.asked.has(node)) continue
    attempt.asked.add(node)
    send(state, out, node, { kind: 'prepare', ballot: attempt.ballot, proposal: value, isFinishing })
  }
}

const describe = (now: Membership, next: Membership): string => {
  const fenced = newlyFenced(now, next)
  return `epoch ${next.epoch}: ${next.cause.kind}${fenced.length > 0 ? ` of ${fenced.join(', ')}` : ''}`
}

/** The voters of either membership, except those that the proposal fences without their consent. */
function voterNodes(now: Membership, next: Membership): readonly NodeId[] {
  const votes = [votesOf(now), votesOf(next)]
  const consented = consentedNodes(next)
  const nodes = new Set<NodeId>()
  for (const membership of [now, next])
    for (const member of membership.members) {
      const voter = nodeVoter(member.node, member.incarnation)
      if (!votes.some((vote) => vote.has(voter))) continue
      if (memberOf(next, member.node)?.standing !== 'fenced' || consented.has(member.node)) nodes.add(member.node)
    }
  return [...nodes]
}

function end(state: State, out: Outbox, attempt: Attempt, reason: string, nowMs: number, extraMs = 0): void {
  state.epoch.attempt = undefined
  // Rival proposers back off for a random, growing time.
  state.epoch.failedAttempts += 1
  const isSlow = state.process.slowSaveAtMs > attempt.startedAtMs
  if (isSlow) state.epoch.slowAttempts += 1
  // A rival that outbid this attempt is just as slow, and needs time to finish.
  const isOutbid = state.durable.promised !== undefined && compareBallots(state.durable.promised, attempt.ballot) > 0
  const yieldMs = isSlow && isOutbid ? timeoutFactor(state) * state.timings.attemptMs : 0
  const factor = 2 ** Math.min(state.epoch.failedAttempts - 1, MAX_BACKOFF_DOUBLINGS)
  state.process.nextAttemptAtMs = nowMs + state.timings.heartbeatMs * (0.5 + 2 * random(state) * factor) + extraMs + yieldMs
  note(out, 'attempt-ended', `epoch ${attempt.proposal.epoch}: ${reason}`)
}

export function onPromise(state: State, out: Outbox, voter: VoterKey, message: PromiseAnswer, nowMs: number): void {
  const { attempt } = state.epoch
  if (!attempt || compareBallots(attempt.ballot, message.ballot) !== 0) return
  // The value is fixed from the swap on, because one ballot must never have two values.
  if (attempt.phase === 'accept' || attempt.phase === 'witness-swap') return
  attempt.promises.add(voter)
  if (!message.accepted) attempt.unbound.add(voter)
  else if (attempt.ruledOut === 'no') {
    adopt(attempt, message.accepted.ballot, message.accepted.membership)
    const now = state.durable.membership
    if (now && attempt.hasAdopted) ask(state, out, now, attempt, attempt.value, true)
  }
  advance(state, out, nowMs)
}

function adopt(attempt: Attempt, ballot: Ballot, value: Membership): void {
  if (value.epoch !== attempt.proposal.epoch || (attempt.highest && compareBallots(ballot, attempt.highest) <= 0)) return
  attempt.highest = ballot
  attempt.value = value
  attempt.hasAdopted = true
}

export function onRefusal(state: State, out: Outbox, from: NodeId, { ballot, reason }: Refusal, nowMs: number): void {
  const { attempt } = state.epoch
  if (!attempt || compareBallots(attempt.ballot, ballot) !== 0) return
  if (reason.code === 'ballot') {
    raiseRound(state, out, reason.promised.round)
    return end(state, out, attempt, `${from} promised a higher ballot`, nowMs)
  }
  if (reason.code === 'veto') {
    state.process.lastVeto = reason.text
    return end(state, out, attempt, `veto: ${reason.text}`, nowMs)
  }
}

function raiseRound(state: State, out: Outbox, round: number): void {
  if (round > state.durable.round) changeDurable(state, out, { round })
}

/** Advances the attempt as far as the answers allow. Called after each answer and at each tick. */
export function advance(state: State, out: Outbox, nowMs: number): void {
  const { attempt } = state.epoch
  const now = state.durable.membership
  if (!attempt || !now) return
  const allowedMs =
    timeoutFactor(state) * state.timings.attemptMs + (attempt.phase === 'prepare' ? arbitrationDelayMs(state, now, attempt) : 0)
  if (nowMs - attempt.phaseAtMs > allowedMs) return end(state, out, attempt, `no answer in phase ${attempt.phase}`, nowMs)
  const life = lateSignOfLife(state, now, attempt, nowMs)
  if (life !== undefined) return end(state, out, attempt, `veto: ${life}`, nowMs)
  if (attempt.phase === 'prepare') advancePrepare(state, out, now, attempt, nowMs)
  else if (attempt.phase === 'accept') advanceAccept(state, out, now, attempt, nowMs)
}

function advancePrepare(state: State, out: Outbox, now: Membership, attempt: Attempt, nowMs: number): void {
  const { promises, value } = attempt
  if (memberOf(value, state.self.node)?.standing === 'fenced')
    return end(
      state,
      out,
      attempt,
      'the value found fences this node: others finish it',
      nowMs,
      OTHERS_FINISH_LINGERS * state.timings.lingerMs,
    )
  // Nodes that this value would fence may promise, but never accept.
  const never = fencedVoters(value)
  const has = (voter: VoterKey): boolean => promises.has(voter) && !never.has(voter)
  if (isDecidedBy(now, value, has)) return toAccept(state, out, now, attempt, nowMs)
  const witness = now.witness?.isVoting && !state.process.witness.isStale ? witnessVoter(now.witness.incarnation) : undefined
  const hasWith = (voter: VoterKey): boolean => voter === witness || has(voter)
  if (witness === undefined || !isDecidedBy(now, value, hasWith)) return ruleOut(state, out, now, attempt, witness, nowMs)
  const isAnswered = voterNodes(now, value).every((node) => !isHeard(state, node, nowMs) || promises.has(keyOf(now, node)))
  if (!isAnswered && nowMs - attempt.startedAtMs < promiseWaitMs(state)) return
  if (mayBeOutnumbered(state, now, attempt, nowMs)) return askAgain(state, out, now, attempt, nowMs)
  if (mustWaitForOthers(state, now, attempt, nowMs) || mayHaveBeenCutOff(state, now, attempt, nowMs)) return
  // A rolled-back register is detected by the versions that the other voters of this majority remember.
  if (now.members.some((member) => promises.has(nodeVoter(member.node, member.incarnation)) && !hasStatedVersion(state, member))) return
  readWitness(state, out, now, attempt, nowMs)
}

const promiseWaitMs = ({ timings }: State): number => timings.heartbeatMs * PROMISE_WAIT_HEARTBEATS

/** A prepare or its answer may be lost. Waiting for the next attempt would use up the preferred room's head start. */
function askAgain(state: State, out: Outbox, now: Membership, attempt: Attempt, nowMs: number): void {
  if (nowMs - attempt.askedAtMs < promiseWaitMs(state)) return
  attempt.askedAtMs = nowMs
  for (const node of attempt.asked) if (!attempt.promises.has(keyOf(now, node))) attempt.asked.delete(node)
  ask(state, out, now, attempt, attempt.value, attempt.isFinishing)
}

/**
 * Handles a discovered value that can never be chosen, because the nodes that it fences refuse it and others lost their disks. If enough
 * voters accepted nothing, then no value was chosen, and their promises exclude all lower ballots. The proposal may then replace the value.
 * This applies only to a no-op, which needs no veto check.
 */
function ruleOut(state: State, out: Outbox, now: Membership, attempt: Attempt, witness: VoterKey | undefined, nowMs: number): void {
  if (!attempt.isFinishing || !attempt.hasAdopted || nowMs - attempt.phaseAtMs < state.timings.attemptMs / 2) return
  const blocks = (also: VoterKey | undefined): boolean =>
    !isMajority(votesOf(now), (voter) => voter !== also && !attempt.unbound.has(voter))
  const has = (voter: VoterKey): boolean => attempt.promises.has(voter)
  const isCertain = blocks(undefined)
  const needsWitness = !isCertain || !isDecidedBy(now, attempt.proposal, has)
  if (
    needsWitness &&
    !(witness !== undefined && blocks(witness) && isDecidedBy(now, attempt.proposal, (voter) => voter === witness || has(voter)))
  )
    return
  note(out, 'ruled-out', `epoch ${attempt.proposal.epoch}: the discovered value can never be chosen`)
  attempt.ruledOut = isCertain ? 'yes' : 'ifWitnessHoldsNone'
  attempt.value = attempt.proposal
  attempt.hasAdopted = false
  if (!needsWitness) return toAccept(state, out, now, attempt, nowMs)
  readWitness(state, out, now, attempt, nowMs)
}

function readWitness(state: State, out: Outbox, now: Membership, attempt: Attempt, nowMs: number): void {
  attempt.phase = 'witness-read'
  attempt.phaseAtMs = nowMs
  attempt.witnessRequestId = requestId(state, nowMs)
  askWitness(state, out, { kind: 'read', id: attempt.witnessRequestId, epoch: now.epoch, digest: digestOf(now) })
}

const fencedVoters = (value: Membership): ReadonlySet<VoterKey> =>
  new Set(
    value.members
      .filter(({ node, standing }) => standing === 'fenced' && !consentedNodes(value).has(node))
      .map(({ node, incarnation }) => nodeVoter(node, incarnation)),
  )

const keyOf = (membership: Membership, node: NodeId): VoterKey => {
  const member = memberOf(membership, node)
  return member ? nodeVoter(node, member.incarnation) : (`${node}/` as VoterKey)
}

/** The room that is not preferred asks later. So does a room without an API server, which could not execute the fence, and one that still resyncs. */
function arbitrationDelayMs(state: State, now: Membership, attempt: Attempt): number {
  if (newlyFenced(now, attempt.value).length === 0 && !attempt.isFinishing) return 0
  const isFirst = state.self.room === now.preferredRoom || isPreferredRoomGone(state, now)
  // It outwaits both other reasons, so the room with the newest data wins.
  const yields = state.process.isRoomBehind === true && isRivalHeard(state, now, attempt)
  return state.timings.arbitrationDelayMs * ((isFirst ? 0 : 1) + (state.process.isApiReachable ? 0 : 1.5) + (yields ? 3.5 : 0))
}

/** The witness hears a node of another room that this attempt would fence, or has started too recently to tell. */
function isRivalHeard({ process, timings, self }: State, now: Membership, { value }: Attempt): boolean {
  const { memory } = process.witness
  const missedMs = MISSED_READS * timings.witnessReadMs
  const rivals = newlyFenced(now, value).filter((node) => memberOf(now, node)?.room !== self.room)
  if (!memory || now.witness?.isVoting !== true) return false
  return rivals.some((rival) => memory.startedAgoMs < missedMs || memory.acks.some(({ node, agoMs }) => node === rival && agoMs < missedMs))
}

/** The witness also hears no node of the preferred room, so there is no rival to wait for. Every agent reads it once per period. */
function isPreferredRoomGone({ process, timings }: State, now: Membership): boolean {
  const { memory } = process.witness
  const missedMs = MISSED_READS * timings.witnessReadMs
  if (!memory || memory.startedAgoMs < missedMs) return false
  return memory.acks.every(({ node, agoMs }) => agoMs >= missedMs || memberOf(now, node)?.room !== now.preferredRoom)
}

/**
 * Without an API server, or during a resync, the wait is long, and rivals in one room interrupt each other's attempts. It therefore counts from when this agent
 * first wanted the fence, or it would never end.
 */
function mustWaitForOthers(state: State, now: Membership, attempt: Attempt, nowMs: number): boolean {
  const delayMs = arbitrationDelayMs(state, now, attempt)
  if (state.process.isApiReachable && state.process.isRoomBehind !== true) return nowMs - attempt.startedAtMs < delayMs
  return nowMs - Math.min(attempt.startedAtMs, state.process.proposalSinceMs) < delayMs
}

export function requestId(state: State, nowMs: number, purpose: 'ack' | 'attempt' | 'teach' = 'attempt'): number {
  const id = state.process.witness.nextId
  state.process.witness.nextId += 1
  state.process.witness.pending.set(id, { sentAtMs: nowMs, purpose })
  return id
}

/** A read is not a promise: the value is swapped into the register first, and the others accept only after that swap succeeded. */
export function onWitnessAnswer(state: State, out: Outbox, answer: WitnessAnswer, nowMs: number): void {
  const { attempt } = state.epoch
  const now = state.durable.membership
  if (!attempt || !now || answer.id !== attempt.witnessRequestId) return
  // The witness may still complete the swap: `onRegisterRead` finds out.
  if (answer.kind === 'failed' && attempt.phase === 'witness-swap') return
  if (answer.kind === 'failed') return end(state, out, attempt, `the witness: ${answer.reason}`, nowMs)
  if (answer.kind === 'conflict') {
    if (answer.register.accepted) raiseRound(state, out, answer.register.accepted.ballot.round)
    return end(state, out, attempt, 'another proposer wrote to the witness first', nowMs)
  }
  if (answer.kind === 'swapped') return onSwapped(state, out, now, attempt, nowMs)
  if (attempt.phase === 'witness-read') swap(state, out, now, attempt, answer.register, nowMs)
}

function onSwapped(state: State, out: Outbox, now: Membership, attempt: Attempt, nowMs: number): void {
  if (attempt.phase !== 'witness-swap') return
  if (now.witness) attempt.accepts.add(witnessVoter(now.witness.incarnation))
  attempt.swappedAtMs = nowMs
  toAccept(state, out, now, attempt, nowMs)
}

/** After an unanswered swap, this attempt's ballot in the register is the answer. A witness that answers reads without it is still writing. */
export function onRegisterRead(state: State, out: Outbox, { accepted }: Register, nowMs: number): void {
  const { attempt } = state.epoch
  const now = state.durable.membership
  if (attempt?.phase !== 'witness-swap' || !now || state.process.witness.pending.has(attempt.witnessRequestId)) return
  if (accepted && compareBallots(accepted.ballot, attempt.ballot) === 0) onSwapped(state, out, now, attempt, nowMs)
  else state.process.slowSaveAtMs = nowMs
}

/**
 * Whether the register has an older version or incarnation than one already seen. The read is then stale, or the register was restored. A
 * newer incarnation always comes with a newer epoch.
 */
export function isOlderThanSeen(state: State, register: Register): boolean {
  const { witnessSeen: seen, membership } = state.durable
  if (seen?.incarnation === register.incarnation) return register.version < seen.version
  return isSeatSeen(state) && membership !== undefined && register.membership.epoch <= membership.epoch
}

/** Whether the register was ever seen in the incarnation that has the witness's seat. */
export const isSeatSeen = ({ durable: { witnessSeen, membership } }: State): boolean =>
  witnessSeen !== undefined && witnessSeen.incarnation === membership?.witness?.incarnation

function swap(state: State, out: Outbox, now: Membership, attempt: Attempt, register: Register, nowMs: number): void {
  if (register.incarnation !== now.witness?.incarnation || state.process.witness.isStale)
    return end(state, out, attempt, 'the witness register is another one', nowMs)
  if (register.membership.epoch > now.epoch) {
    learn(state, out, register.membership, nowMs)
    return
  }
  // The swap would succeed on a register that was restored to exactly that version.
  if (isOlderThanSeen(state, register)) return end(state, out, attempt, 'the answer of the witness is older than an earlier one', nowMs)
  const accepted = register.accepted
  // The register's value may have been chosen, so a value for an earlier epoch must not replace it.
  if (accepted && accepted.membership.epoch > attempt.proposal.epoch)
    return end(state, out, attempt, 'the witness has a forced value, which comes first', nowMs)
  if (accepted && accepted.membership.epoch === attempt.proposal.epoch) {
    if (compareBallots(accepted.ballot, attempt.ballot) >= 0) {
      raiseRound(state, out, accepted.ballot.round)
      return end(state, out, attempt, 'the witness has a higher ballot', nowMs)
    }
    if (attempt.ruledOut === 'ifWitnessHoldsNone')
      return end(state, out, attempt, 'the witness has a value, too: the discovered value may have been chosen', nowMs)
    if (attempt.ruledOut === 'no') adopt(attempt, accepted.ballot, accepted.membership)
    if (memberOf(attempt.value, state.self.node)?.standing === 'fenced')
      return end(
        state,
        out,
        attempt,
        'the witness has a value that fences this node: others finish it',
        nowMs,
        OTHERS_FINISH_LINGERS * state.timings.lingerMs,
      )
  }
  const witness = witnessVoter(register.incarnation)
  // Nodes that the value fences may promise, but never accept. With too few accepts, it would stay undecided.
  const never = fencedVoters(attempt.value)
  const has = (voter: VoterKey): boolean => voter === witness || (attempt.promises.has(voter) && !never.has(voter))
  if (!isDecidedBy(now, attempt.value, has)) return end(state, out, attempt, 'no majority for the value that the witness has', nowMs)
  const life = lateSignOfLife(state, now, attempt, nowMs)
  if (life !== undefined) return end(state, out, attempt, `veto: ${life}`, nowMs)
  if (mayHaveBeenCutOff(state, now, attempt, nowMs)) return end(state, out, attempt, 'this node may have been cut off itself', nowMs)
  attempt.phase = 'witness-swap'
  attempt.phaseAtMs = nowMs
  attempt.witnessRequestId = requestId(state, nowMs)
  askWitness(state, out, {
    kind: 'swap',
    id: attempt.witnessRequestId,
    expectedVersion: register.version,
    register: { incarnation: register.incarnation, membership: now, accepted: { ballot: attempt.ballot, membership: attempt.value } },
  })
}

function toAccept(state: State, out: Outbox, now: Membership, attempt: Attempt, nowMs: number): void {
  attempt.phase = 'accept'
  attempt.phaseAtMs = nowMs
  for (const node of voterNodes(now, attempt.value))
    send(state, out, node, { kind: 'accept', ballot: attempt.ballot, membership: attempt.value })
}

export function onAccepted(state: State, out: Outbox, voter: VoterKey, message: AcceptedAnswer, nowMs: number): void {
  const { attempt } = state.epoch
  if (!attempt || attempt.phase !== 'accept' || compareBallots(attempt.ballot, message.ballot) !== 0) return
  attempt.accepts.add(voter)
  advance(state, out, nowMs)
}

function advanceAccept(state: State, out: Outbox, now: Membership, attempt: Attempt, nowMs: number): void {
  const has = (voter: VoterKey): boolean => attempt.accepts.has(voter)
  if (!isDecidedBy(now, attempt.value, has)) return
  const fenced = newlyFenced(now, attempt.value)
  if (fenced.length > 0) note(out, 'fence-chosen', describe(now, attempt.value), fenced)
  const chosen = attempt.value
  const { swappedAtMs } = attempt
  learn(state, out, chosen, nowMs)
  state.epoch.hasWitnessVote = swappedAtMs !== undefined
  // The register has held this value since the swap, so its door closed then. This must follow `learn`, which creates the fence view.
  if (swappedAtMs !== undefined)
    for (const node of fenced) {
      const fence = state.epoch.fences.get(node)
      if (fence) fence.witnessDoorAtMs = swappedAtMs
    }
  for (const member of chosen.members)
    if (member.node !== state.self.node) send(state, out, member.node, { kind: 'learn', membership: chosen })
}
