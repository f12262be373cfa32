/** The witness as a voter: its acks, updates of its register, and the detection of a rollback (docs/protocol/choosing.md, "The witness"). Pure. */
import { hasStatedVersion, isHeard, isMember, rankOf } from './contact.ts'
import { isWitnessMissed } from './cut-off.ts'
import { isSuccessor } from './forced.ts'
import type { NodeId } from './ids.ts'
import { declareConflict, learn } from './learning.ts'
import { digestOf, lastFenceOf, type Member, memberOf, type Membership, nodeVoter, votesOf, weightsOf, witnessVoter } from './membership.ts'
import type { Register, WitnessAnswer, WitnessMemory } from './messages.ts'
import { askWitness, changeDurable, note, type Outbox } from './outbox.ts'
import { addGrant } from './permit.ts'
import { isOlderThanSeen, isSeatSeen, onRegisterRead, onWitnessAnswer, requestId } from './proposer.ts'
import { hasMajority } from './running.ts'
import { proofTimesOf, type State } from './state.ts'
import { certainlyByMs } from './timings.ts'

/** A request that is not answered within this many read periods is forgotten. */
const FORGET_PERIODS = 8

export function pollWitness(state: State, out: Outbox, nowMs: number): void {
  const { witness } = state.process
  const membership = state.durable.membership
  if (!membership || !(membership.witness || witness.isConfigured)) return
  const everyMs = state.timings.witnessReadMs
  if (nowMs - witness.askedAtMs < everyMs) return
  witness.askedAtMs = nowMs
  for (const [id, { sentAtMs }] of witness.pending) if (nowMs - sentAtMs > everyMs * FORGET_PERIODS) witness.pending.delete(id)
  askWitness(state, out, { kind: 'read', id: requestId(state, nowMs, 'ack'), epoch: membership.epoch, digest: digestOf(membership) })
}

export function onWitness(state: State, out: Outbox, answer: WitnessAnswer, nowMs: number): void {
  const { witness } = state.process
  const request = witness.pending.get(answer.id)
  if (!request) return
  witness.pending.delete(answer.id)
  if (answer.kind === 'failed') {
    witness.failure = answer.reason
    witness.currentSinceMs = Infinity
    if (answer.isEmpty) createRegister(state, out, nowMs)
  } else {
    if (isWitnessMissed(state, nowMs)) witness.backAtMs = nowMs
    witness.heardAtMs = nowMs
    witness.failure = undefined
    witness.answeredAtMs = Math.max(witness.answeredAtMs, request.sentAtMs)
  }
  if (answer.kind === 'register') {
    witness.newestFormat = answer.formats?.most ?? 1
    witness.memory = answer.memory
  }
  if (answer.kind === 'register' || answer.kind === 'conflict') {
    if (isOvertaken(state, answer.register, request.sentAtMs)) witness.currentSinceMs = Math.min(witness.currentSinceMs, nowMs)
    else {
      see(state, out, answer.register, nowMs)
      if (answer.kind === 'register' && answer.isCounted) onCountedRead(state, answer.register, request.sentAtMs)
      if (answer.kind === 'register' && answer.memory) hearLastAcks(state, answer.register, answer.memory, nowMs)
    }
  } else if (answer.kind === 'swapped') rememberVersion(state, out, witness.register?.incarnation ?? '', answer.version, nowMs)
  if (request.purpose === 'attempt') onWitnessAnswer(state, out, answer, nowMs)
  else if (answer.kind === 'register') onRegisterRead(state, out, answer.register, nowMs)
}

/** No seat ever has this incarnation. */
const UNSEATED = 'unseated'

/**
 * Gives an empty witness a register without a vote, because it has forgotten whatever its predecessor accepted. It then gets a vote like a restored witness: by
 * an epoch that the nodes choose without it. The next read shows the result.
 */
function createRegister(state: State, out: Outbox, nowMs: number): void {
  const { membership } = state.durable
  if (!membership || !hasMajority(state, nowMs)) return
  askWitness(state, out, { kind: 'swap', id: 0, expectedVersion: 0, register: { incarnation: UNSEATED, membership, accepted: null } })
}

/**
 * The read began before a peer reported a newer version. The register was either written since or rolled back. The answer is ignored, and
 * the next read shows which.
 */
const isOvertaken = (state: State, register: Register, sentAtMs: number): boolean =>
  isOlderThanSeen(state, register) && sentAtMs < state.process.witness.seenAtMs

function onCountedRead(state: State, register: Register, sentAtMs: number): void {
  const { witness } = state.process
  const membership = state.durable.membership
  const seat = membership?.witness
  if (!membership || !seat || witness.isStale || register.incarnation !== seat.incarnation) return
  if (register.membership.epoch !== membership.epoch || digestOf(register.membership) !== digestOf(membership)) return
  if (register.accepted && memberOf(register.accepted.membership, state.self.node)?.standing === 'fenced') return
  witness.ackedAtMs = Math.max(witness.ackedAtMs, sentAtMs)
  if (seat.isVoting) addGrant(state.epoch, witnessVoter(seat.incarnation), sentAtMs, state.timings.permitMs)
}

/**
 * Records the witness's last acks to fenced nodes. Its start time bounds the acks that it has forgotten. Only the witness that had the vote
 * counts, and only after its door has closed, because it may have acked after an earlier answer.
 */
function hearLastAcks(state: State, register: Register, { acks, startedAgoMs }: WitnessMemory, nowMs: number): void {
  const { membership } = state.durable
  if (!membership || !hasTakenEpoch(register, membership)) return
  for (const [node, fence] of state.epoch.fences) {
    const votes = lastFenceOf(membership, node)?.votes
    if (fence.witnessDoorAtMs === undefined || !votes || !weightsOf(votes).has(witnessVoter(register.incarnation))) continue
    const agoMs = Math.min(...acks.filter((ack) => ack.node === node).map((ack) => ack.agoMs), startedAgoMs)
    // Each answer is delayed in transit, so the earliest bound is the most accurate.
    fence.witnessAckedAtMs = Math.min(fence.witnessAckedAtMs ?? Infinity, nowMs - agoMs)
    fence.witnessDoorAtMs = Math.min(fence.witnessDoorAtMs, certainlyByMs(proofTimesOf(state), agoMs, nowMs))
  }
}

/** Whether the register holds the epoch, either learned or as the accepted value. */
const hasTakenEpoch = ({ membership, accepted }: Register, present: Membership): boolean =>
  [membership, accepted?.membership].some((one) => one?.epoch === present.epoch && digestOf(one) === digestOf(present))

/** Processes a register: its membership, its accepted value, and whether it was rolled back. */
function see(state: State, out: Outbox, register: Register, nowMs: number): void {
  const { witness } = state.process
  const membership = state.durable.membership
  if (!membership) return
  if (register.membership.clusterId !== membership.clusterId) {
    witness.failure = 'it serves another cluster'
    return
  }
  if (isOlderThanSeen(state, register)) {
    if (!witness.isStale)
      note(
        out,
        'witness-stale',
        `the witness went back from version ${nameOf(state.durable.witnessSeen)} to ${nameOf(register)}: it was restored from a backup and loses its vote`,
      )
    // Also restarted after a failed read, or the witness would never regain its vote.
    if (!witness.isStale || witness.currentSinceMs === Infinity) witness.currentSinceMs = nowMs
    witness.isStale = true
    witness.register = register
    state.epoch.registerAcceptedSinceMs = Infinity
    // A higher epoch was certainly chosen, so it is learned even from a stale register.
    if (register.membership.epoch > membership.epoch) learn(state, out, register.membership, nowMs)
    return
  }
  rememberVersion(state, out, register.incarnation, register.version, nowMs)
  witness.register = register
  if (witness.isStale) {
    witness.isStale = false
    witness.currentSinceMs = nowMs
  }
  const seat = membership.witness
  if (register.membership.epoch > membership.epoch) return learn(state, out, register.membership, nowMs)
  if (register.membership.epoch === membership.epoch) {
    if (digestOf(register.membership) !== digestOf(membership)) return declareConflict(state, out, register.membership)
    if (register.incarnation === seat?.incarnation) for (const fence of state.epoch.fences.values()) fence.witnessDoorAtMs ??= nowMs
  }
  if (witness.currentSinceMs === Infinity) witness.currentSinceMs = nowMs
  const isPending = register.accepted !== null && register.accepted.membership.epoch > membership.epoch
  if (!isPending) state.epoch.registerAcceptedSinceMs = Infinity
  else if (state.epoch.registerAcceptedSinceMs === Infinity) state.epoch.registerAcceptedSinceMs = nowMs
}

const nameOf = (register: Pick<Register, 'incarnation' | 'version'> | undefined): string =>
  register ? `${register.incarnation}.${register.version}` : ''

function rememberVersion(state: State, out: Outbox, incarnation: string, version: number, nowMs: number): void {
  const seen = state.durable.witnessSeen
  if (seen?.incarnation === incarnation && version <= seen.version) return
  state.process.witness.seenAtMs = nowMs
  // This costs one fsync for each swap, and swaps are rare.
  changeDurable(state, out, { witnessSeen: { incarnation, version } })
}

/** Adopts the register version that a peer has seen, so that this node also recognises a restored backup. */
export function hearWitnessVersion(state: State, out: Outbox, version: number, nowMs: number): void {
  const incarnation = state.durable.membership?.witness?.incarnation
  if (incarnation !== undefined && version >= 0) rememberVersion(state, out, incarnation, version, nowMs)
}

/**
 * Whether half of the node votes, including this node's, have reported their register version to this process. The proposer that used the
 * witness's vote is exempt, because it has already advanced the register.
 */
function mayTeach(state: State, membership: Membership): boolean {
  return state.epoch.hasWitnessVote || isHalfOfNodes(membership, (member) => hasStatedVersion(state, member))
}

/** Whether these voters have half of the node votes. The witness does not count. */
export function isHalfOfNodes(membership: Membership, has: (member: Member) => boolean): boolean {
  let [present, all] = [0, 0]
  for (const member of membership.members) {
    const weight = votesOf(membership).get(nodeVoter(member.node, member.incarnation)) ?? 0
    all += weight
    if (has(member)) present += weight
  }
  return present * 2 >= all
}

/** Whether the register lacks the present epoch, and too few nodes remain to update it. The witness then acks no node. */
export function isWitnessUntaught(state: State): boolean {
  const { membership } = state.durable
  const { register } = state.process.witness
  return membership !== undefined && register !== undefined && register.membership.epoch < membership.epoch && !mayTeach(state, membership)
}

/** Writes the learned epoch into the register. Lower ranks write sooner, so that one swap is usually enough. */
export function teachWitness(state: State, out: Outbox, nowMs: number): void {
  const membership = state.durable.membership
  const { register, isStale } = state.process.witness
  if (!membership?.witness || state.brakes.isDryRun || !state.epoch.isUnderstood) return
  if (!register || state.epoch.own?.standing === 'fenced') return
  // Only once. If the new incarnation was already seen, an older register was restored, and its lost value may have been chosen.
  const isReborn = register.incarnation !== membership.witness.incarnation && membership.witness.isVoting && !isSeatSeen(state)
  // Never swap on a stale read. On a register restored to that version, the swap would succeed and hide the rollback.
  if (!isReborn && (isStale || isOlderThanSeen(state, register) || register.membership.epoch >= membership.epoch)) return
  // Only remembered versions reveal a rollback. A node without that memory could advance the register and hide it.
  if (!isMember(membership, state.self.node, state.self.incarnation) || !mayTeach(state, membership)) return
  if ([...state.process.witness.pending.values()].some((request) => request.purpose === 'teach')) return
  const rank = rankOf(state, membership, nowMs)
  if (nowMs - state.epoch.learnedAtMs < rank * state.timings.heartbeatMs) return
  const { accepted } = register
  askWitness(state, out, {
    kind: 'swap',
    id: requestId(state, nowMs, 'teach'),
    expectedVersion: register.version,
    register: {
      incarnation: membership.witness.incarnation,
      membership,
      // Keep only a value that can still follow. An old forced value has a far higher number and would stay for ever.
      accepted: accepted && isSuccessor(membership, accepted.membership) ? accepted : null,
    },
  })
}

export const isWitnessInReach = (state: State, nowMs: number): boolean =>
  nowMs - state.process.witness.answeredAtMs <= 3 * state.timings.witnessReadMs

/** Those of the nodes that the witness has acked within the last seconds. */
export function seenByWitness(state: State, nodes: readonly NodeId[], nowMs: number): readonly NodeId[] {
  const acks = isWitnessInReach(state, nowMs) ? (state.process.witness.memory?.acks ?? []) : []
  return nodes.filter((name) => acks.some(({ node, agoMs }) => node === name && agoMs < state.timings.detectMs))
}

/** Whether this agent hears every room with an unfenced node. Only then may the witness's vote change. */
export function hearsEveryRoom(state: State, membership: Membership, nowMs: number): boolean {
  const rooms = new Map<string, boolean>()
  for (const { node, room, standing } of membership.members) {
    if (standing === 'fenced') continue
    rooms.set(room, (rooms.get(room) ?? false) || isHeard(state, node, nowMs))
  }
  return [...rooms.values()].every(Boolean)
}
