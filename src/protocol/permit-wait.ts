/** Why this node has no permit, and what ends that, for status and readiness (docs/protocol/permit.md). Pure. */
import { isWaitingForRooms, unheardRooms } from './cold-start.ts'
import { hasConsented } from './consent.ts'
import { whyNotUnderstood } from './formats.ts'
import type { NodeId, Room } from './ids.ts'
import { type Membership, memberOf, nodeVoter, witnessVoter } from './membership.ts'
import { hasPermit, isInQuarantine, mustKill } from './running.ts'
import type { State } from './state.ts'
import { isWitnessInReach, isWitnessUntaught } from './witness-view.ts'

export interface PermitWait {
  readonly reason: string
  /** What ends it: what comes by itself, or what an operator does. */
  readonly next: string
  /** It does not come by itself, unless those who are missing do. */
  readonly isForOperator: boolean
}

/** @returns undefined: it has a permit, or waits for genesis. */
export function permitWait(state: State, nowMs: number): PermitWait | undefined {
  const { membership } = state.durable
  if (!membership || hasPermit(state, nowMs)) return undefined
  const own = ownWait(state, membership)
  if (own) return { ...own, isForOperator: false }
  return { ...(roomsMissing(state, membership, nowMs) ?? acksMissing(state, membership, nowMs)), isForOperator: true }
}

type Wait = Omit<PermitWait, 'isForOperator'>

/** What keeps it from running whoever acks it. */
function ownWait(state: State, membership: Membership): Wait | undefined {
  const { self, process, epoch } = state
  const member = memberOf(membership, self.node)
  if (process.broken) return { reason: 'an error of roomfence itself, see the log', next: 'restart this agent, and report the line' }
  if (epoch.hasConflict)
    return { reason: 'two memberships of one epoch exist', next: 'decide whose data stays, see docs/runbook.md, "Two memberships"' }
  if (!epoch.isUnderstood) return whyNotUnderstood(membership, state.formats)
  if (member?.incarnation !== self.incarnation)
    return { reason: 'this node is no member with its present state directory', next: 'wait: the others take it in' }
  if (member.standing === 'fenced')
    return {
      reason: `it is fenced since epoch ${member.lastFence}`,
      next: `when it is well again: roomfence unfence --node ${self.node} --by NAME`,
    }
  if (mustKill(state)) return { reason: 'it was fenced meanwhile, and has not killed for that yet', next: 'wait: it kills by itself' }
  if (isInQuarantine(state)) return { reason: 'it was un-fenced and is in quarantine', next: 'wait: that ends by itself in a minute' }
  if (hasConsented(state)) return { reason: 'it consented to its fence', next: 'wait for the fence, or for an epoch without it' }
  return undefined
}

/** After a boot. */
function roomsMissing(state: State, membership: Membership, nowMs: number): Wait | undefined {
  if (!isWaitingForRooms(state, nowMs)) return undefined
  const rooms = unheardRooms(state, membership)
  return {
    reason: `it booted and has not heard ${rooms.join(', ')}, which may go on by itself`,
    next: `wait for its nodes; if they are off: roomfence confirm-dead --room ${rooms.join(',')} --by NAME`,
  }
}

/** Who would have to ack it, and why they do not. */
function acksMissing(state: State, membership: Membership, nowMs: number): Wait {
  const { grants } = state.epoch
  const silent: readonly NodeId[] = membership.members
    .filter(({ standing }) => standing === 'voting')
    .filter(({ node, incarnation }) => (grants.get(nodeVoter(node, incarnation)) ?? -Infinity) <= nowMs)
    .map(({ node }) => node)
  const witness = witnessMissing(state, membership, nowMs)
  const others = silent.filter((node) => node !== state.self.node)
  const gone = lostRooms(membership, others)
  const who = gone.length > 0 ? `--room ${gone.join(',')}` : `--node ${others.join(',') || 'NODE'}`
  const confirm = `roomfence confirm-dead ${who} --by NAME`
  const missing = [...silent, ...(witness === undefined ? [] : [witness])]
  return {
    reason: `${gone.length > 0 ? `room ${gone.join(', ')} is gone: ` : ''}too few votes ack it; missing are ${missing.join(', ')}`,
    next: isWitnessUntaught(state)
      ? `bring back one more node; if they are off for good: ${confirm}`
      : `go and look; start them or mend the links to them; if they are off for good: ${confirm}`,
  }
}

/** The rooms that these nodes are; none where they are less than a room, or more. */
function lostRooms({ members }: Membership, nodes: readonly NodeId[]): readonly Room[] {
  const rooms = [...new Set(members.filter(({ node }) => nodes.includes(node)).map(({ room }) => room))]
  const isWhole = members.every(({ node, room, standing }) => standing === 'fenced' || !rooms.includes(room) || nodes.includes(node))
  return isWhole ? rooms : []
}

function witnessMissing(state: State, { witness }: Membership, nowMs: number): string | undefined {
  if (witness?.isVoting !== true || (state.epoch.grants.get(witnessVoter(witness.incarnation)) ?? -Infinity) > nowMs) return undefined
  if (isWitnessUntaught(state)) return 'the witness, which missed the last epoch, and too few nodes are here to write it there'
  const { failure } = state.process.witness
  return isWitnessInReach(state, nowMs) ? 'the witness' : `the witness (${failure ?? 'no answer'})`
}
