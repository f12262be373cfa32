/** The voter's half of choosing an epoch: promises and accepted values, on disk before they are answered (docs/protocol/choosing.md). Pure. */
import { agreesTo } from './consent.ts'
import { contactOf } from './contact.ts'
import { behindForcedVeto, isSuccessor } from './forced.ts'
import { isUnderstood } from './formats.ts'
import type { Epoch, NodeId } from './ids.ts'
import { teach } from './learning.ts'
import { knownWatchdog } from './lost-watchdogs.ts'
import { fencedNodes, memberOf, type Membership, nodeVoter, votesOf } from './membership.ts'
import type { Accept, Ballot, DoorStatement, Prepare, RefusalReason } from './messages.ts'
import { changeDurable, note, type Outbox, send } from './outbox.ts'
import { openOrder } from './power-orders.ts'
import { timeoutFactor } from './slow-saves.ts'
import type { State } from './state.ts'
import { vetoOf } from './veto.ts'

export function compareBallots(a: Ballot, b: Ballot): number {
  if (a.round !== b.round) return a.round - b.round
  if (a.node !== b.node) return a.node < b.node ? -1 : 1
  return a.incarnation < b.incarnation ? -1 : a.incarnation > b.incarnation ? 1 : 0
}

function isVoter(state: State, membership: Membership): boolean {
  return votesOf(membership).has(nodeVoter(state.self.node, state.self.incarnation))
}

/** A node votes only if it is asked to and understands both memberships. */
const mayVote = (state: State, now: Membership, next: Membership): boolean =>
  state.epoch.isUnderstood && isUnderstood(next, state.formats) && (isVoter(state, now) || isVoter(state, next))

/** The present membership if `next` may follow it; otherwise sends ours, or asks for theirs. */
function membershipBefore(state: State, out: Outbox, from: NodeId, next: Membership, nowMs: number): Membership | undefined {
  const membership = state.durable.membership
  if (!membership) return undefined
  if (next.epoch <= membership.epoch) {
    teach(state, out, from, nowMs)
    return undefined
  }
  if (!isSuccessor(membership, next)) {
    send(state, out, from, { kind: 'want', epoch: membership.epoch })
    return undefined
  }
  return membership
}

/** The values for this epoch that this voter or the witness has accepted. */
export const acceptedValues = ({ durable, process }: State, epoch: Epoch): readonly Membership[] =>
  [durable.accepted, process.witness.register?.accepted].flatMap((one) => (one?.membership.epoch === epoch ? [one.membership] : []))

export function onPrepare(state: State, out: Outbox, from: NodeId, { ballot, proposal, isFinishing }: Prepare, nowMs: number): void {
  const membership = membershipBefore(state, out, from, proposal, nowMs)
  if (!membership || !mayVote(state, membership, proposal)) return
  const refuse = (reason: RefusalReason): void => send(state, out, from, { kind: 'refusal', ballot, epoch: proposal.epoch, reason })
  const { promised } = state.durable
  if (promised && compareBallots(ballot, promised) < 0) return refuse({ code: 'ballot', promised })
  const veto =
    behindForcedVeto(state, proposal) ?? (isFinishing && !state.brakes.isDryRun ? undefined : vetoOf(state, membership, proposal, nowMs))
  if (veto !== undefined) {
    if (from !== state.self.node) note(out, 'veto', veto)
    // The proposer has promised this round to itself. Without this record, vetoed proposals could outbid a valid one for ever.
    state.process.vetoedRound = Math.max(state.process.vetoedRound, ballot.round)
    return refuse({ code: 'veto', text: veto })
  }
  changeDurable(state, out, { promised: ballot, round: Math.max(state.durable.round, ballot.round) })
  // Give the first proposer time to finish, because rivals that outbid each other delay the fence. A node that an accepted value fences
  // cannot finish it, and its retries would keep this voter waiting for ever.
  const canFinish = acceptedValues(state, proposal.epoch).every((value) => memberOf(value, from)?.standing !== 'fenced')
  if (from !== state.self.node && canFinish)
    state.process.nextAttemptAtMs = Math.max(state.process.nextAttemptAtMs, nowMs + timeoutFactor(state) * state.timings.attemptMs)
  send(state, out, from, { kind: 'promise', ballot, epoch: proposal.epoch, accepted: state.durable.accepted ?? null })
}

/** After it accepts, this voter stops acking every node that the value fences: its doors to them are closed. */
export function onAccept(state: State, out: Outbox, from: NodeId, { ballot, membership: value }: Accept, nowMs: number): void {
  const membership = membershipBefore(state, out, from, value, nowMs)
  if (!membership || !mayVote(state, membership, value)) return
  if (state.brakes.isDryRun || !agreesTo(state, value)) return
  const { promised } = state.durable
  // Checked again, because a power order may have arrived since the promise, and its sender relies on this voter.
  const open = openOrder(state, value) ?? behindForcedVeto(state, value)
  if (open !== undefined)
    return send(state, out, from, { kind: 'refusal', ballot, epoch: value.epoch, reason: { code: 'veto', text: open } })
  if (promised && compareBallots(ballot, promised) < 0)
    return send(state, out, from, { kind: 'refusal', ballot, epoch: value.epoch, reason: { code: 'ballot', promised } })
  changeDurable(state, out, {
    promised: ballot,
    accepted: { ballot, membership: value },
    round: Math.max(state.durable.round, ballot.round),
  })
  if (state.epoch.acceptedSinceMs === Infinity) state.epoch.acceptedSinceMs = nowMs
  const fenced = fencedNodes(value)
  if (fenced.length > 0) note(out, 'door-closed', `acks ${fenced.join(', ')} no more`, fenced)
  send(state, out, from, { kind: 'accepted', ballot, epoch: value.epoch })
}

/** Whether this voter may ack `node`: not once it accepted or learned a membership that fences it. */
export function isDoorOpen(state: State, node: NodeId): boolean {
  const { membership, accepted } = state.durable
  if (!membership || memberOf(membership, node)?.standing === 'fenced') return false
  return accepted === undefined || memberOf(accepted.membership, node)?.standing !== 'fenced'
}

/**
 * This voter's last acks to the nodes that the learned membership fences. A value that is only accepted does not count, because its doors
 * may reopen.
 */
export function doorStatements(state: State, nowMs: number): readonly DoorStatement[] {
  const { membership } = state.durable
  if (!membership) return []
  return fencedNodes(membership).map((node) => {
    const contact = contactOf(state, node)
    const fence = state.epoch.fences.get(node)
    return {
      node,
      ackedAgoMs: nowMs - Math.max(contact.ackedAtMs, state.process.startedAtMs),
      installedAgoMs: nowMs - (fence?.floorMs ?? nowMs),
      ...knownWatchdog(state, membership, node, fence),
    }
  })
}
