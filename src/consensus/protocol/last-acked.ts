/** When a fenced node was acked last: until then it may have written (docs/protocol/freeze-mode.md). Pure; monotonic ms. */
import { mayRunWithoutAgent } from './agentless.ts'
import { forcedConfirmation, isFencedByRecovery } from './forced.ts'
import type { NodeId } from './ids.ts'
import { consentedNodes, isWitnessVoter, lastFenceOf, memberOf, type Membership, nodeVoter, weightsOf } from './membership.ts'
import { permitUntilMs } from './permit.ts'
import { stopsAtMs } from './proof.ts'
import type { State } from './state.ts'

export interface LastAck {
  /** An upper bound from the voters' statements. Clock error is left out, because it would grow with the age of the fence. */
  readonly atMs: number
  /** Enough voters have answered that the result is final. Otherwise `atMs` is when this node learned of the fence. */
  readonly isWhole: boolean
}

/**
 * The last moment at which a majority may have acked the node, or undefined if it is not fenced. A restarted voter knows only that its ack
 * preceded its start, but the other voters usually suffice.
 */
export function lastAck(state: State, node: NodeId): LastAck | undefined {
  const { membership } = state.durable
  const { epoch } = state
  const fence = epoch.fences.get(node)
  if (!membership || !fence) return undefined
  const votes = lastFenceOf(membership, node)?.votes
  if (isFencedByRecovery(membership, node))
    return { atMs: witnessedEndMs(state, node, fence.learnedAtMs) ?? fence.learnedAtMs, isWhole: true }
  // The missing voters cannot be asked. The operator who forces an epoch vouches that the survivors have the newest data.
  if (forcedConfirmation(membership, node)) return { atMs: Number.MIN_SAFE_INTEGER, isWhole: true }
  const unknown: LastAck = { atMs: fence.learnedAtMs, isWhole: false }
  if (!votes) return unknown
  const weights = weightsOf(votes)
  const witness = [...weights.keys()].find(isWitnessVoter)
  // A voter that has not answered, or is fenced too, may have acked until the end.
  const acked = new Map([...weights.keys()].map((voter) => [voter, Infinity]))
  if (witness !== undefined) acked.set(witness, fence.witnessAckedAtMs ?? Infinity)
  for (const { node: name, incarnation, standing } of membership.members) {
    const voter = nodeVoter(name, incarnation)
    if (standing !== 'fenced') acked.set(voter, fence.doors.get(voter)?.statedAckedAtMs ?? Infinity)
  }
  const atMs = permitUntilMs(weights, acked)
  return atMs === Infinity ? unknown : { atMs: Math.min(atMs, fence.learnedAtMs), isWhole: true }
}

/** Called for each heartbeat, with the kill that it states. */
export function noteKill({ durable: { membership }, epoch }: State, node: NodeId, killedEpoch: number, nowMs: number): void {
  const fence = epoch.fences.get(node)
  if (!fence || !membership) return
  fence.killSeenAtMs = killedEpoch >= (memberOf(membership, node)?.lastFence ?? 0) ? (fence.killSeenAtMs ?? nowMs) : undefined
}

/** Until when a fenced node may have written without a working agent, or -Infinity. Its workloads then do not stop when the acks do. */
export function agentlessUntilMs(state: State, membership: Membership, node: NodeId): number {
  const { process, epoch } = state
  const contact = process.contacts.get(node)
  const fence = epoch.fences.get(node)
  if (!contact || !fence) return -Infinity
  const hasKilled = (contact.statement?.killedEpoch ?? -1) >= (memberOf(membership, node)?.lastFence ?? 0)
  if (consentedNodes(membership).has(node)) return -Infinity
  // A kill does not say when the workloads stopped. Without a watchdog, the agent may have hung until then.
  if (hasKilled && stopsAtMs(state, node, -Infinity) === Infinity) return fence.killSeenAtMs ?? contact.heardAtMs
  return !hasKilled && mayRunWithoutAgent(contact) ? (fence.offSeenAtMs ?? process.lastTickMs) : contact.exitEndedAtMs
}

/** The node may have run on behind a cut. Only a witness that knew it, and that still answered when it was fenced, shows that it did not. */
function witnessedEndMs(state: State, node: NodeId, fencedAtMs: number): number | undefined {
  const { answeredAtMs, memory } = state.process.witness
  const isWitnessed = fencedAtMs - answeredAtMs < state.timings.detectMs && memory?.acks.some((ack) => ack.node === node) === true
  return isWitnessed ? lastSeenMs(state, node) : undefined
}

/** When this agent or the witness last saw the node running; undefined if neither remembers it. */
export function lastSeenMs({ process: { contacts, witness } }: State, node: NodeId): number | undefined {
  const acks = witness.memory?.acks.filter((ack) => ack.node === node) ?? []
  const atMs = Math.max(contacts.get(node)?.heardAtMs ?? -Infinity, ...acks.map(({ agoMs }) => witness.answeredAtMs - agoMs))
  return atMs === -Infinity ? undefined : atMs
}
