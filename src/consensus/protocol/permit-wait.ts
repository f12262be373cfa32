/** Why this node has no permit, and what ends that, for status and readiness (docs/protocol/permit.md). Pure. */
import { isWaitingForRooms, unheardRooms } from './cold-start.ts'
import { hasConsented } from './consent.ts'
import { coordinator, signOfLife } from './contact.ts'
import { whyNotUnderstood } from './formats.ts'
import type { Room } from './ids.ts'
import { type Member, type Membership, nodeVoter, witnessVoter } from './membership.ts'
import { firstNames, roomText } from './reasons.ts'
import type { Advice } from '../../lib/problem.ts'
import { hasPermit, isAcked, mustKill } from './running.ts'
import { isInQuarantine, type State } from './state.ts'
import { isWitnessInReach, isWitnessUntaught, seenByWitness } from './witness-view.ts'

export interface PermitWait extends Advice {
  /** It ends only when the missing nodes return, or an operator acts. */
  readonly isForOperator: boolean
}

/** @returns undefined if it has a permit, or waits for genesis. */
export function permitWait(state: State, nowMs: number): PermitWait | undefined {
  const { membership } = state.durable
  if (!membership || hasPermit(state, nowMs)) return undefined
  const unfit = whyUnfit(state, membership, nowMs)
  if (unfit) return { ...unfit, isForOperator: false }
  if (state.epoch.own?.standing === 'fenced') return fencedWait(state, membership, nowMs)
  const passing = whyNotYet(state)
  // Those waits end only with a majority.
  if (passing && (isAcked(state, nowMs) || !hasListened(state, nowMs))) return { ...passing, isForOperator: false }
  const reason = isWaitingForRooms(state, nowMs)
    ? `it booted and has not heard ${unheardRooms(state, membership).join(', ')}, which may go on by itself`
    : `it has too few votes; missing are ${missingVoters(state, membership, nowMs).join(', ')}`
  return { ...aboutSilentNodes(state, membership, reason, nowMs), isForOperator: true }
}

const hasListened = ({ epoch, timings }: State, nowMs: number): boolean => nowMs - epoch.learnedAtMs >= timings.detectMs

function whyUnfit({ self, process, epoch, formats, disk, timings }: State, membership: Membership, nowMs: number): Advice | undefined {
  if (process.broken) return { reason: 'an error of roomfence itself, see the log', next: 'restart this agent, and report the line' }
  if (epoch.hasConflict)
    return { reason: 'two memberships conflict', next: 'decide whose data stays, see "Two memberships" in docs/runbook.md' }
  if (!epoch.isUnderstood) return whyNotUnderstood(membership, formats)
  if (nowMs - (disk.waitingAfter?.sinceMs ?? nowMs) > 2 * timings.heartbeatMs)
    return {
      reason: 'it is waiting for its disk to save the state',
      next: 'check that the disk of the state directory is writable and has space',
    }
  if (epoch.own?.incarnation === self.incarnation) return undefined
  return {
    reason: 'this node is not a member with its current state directory',
    next: 'wait: the other nodes add it. If none of them is left, follow docs/remove.md and install again',
  }
}

function whyNotYet(state: State): Advice | undefined {
  if (mustKill(state)) return { reason: 'it was fenced meanwhile, and has not killed for that yet', next: 'wait: it kills by itself' }
  if (isInQuarantine(state)) return { reason: 'it was un-fenced and is in quarantine', next: 'wait: that ends by itself in a minute' }
  if (hasConsented(state)) return { reason: 'it consented to its fence', next: 'wait: it is either fenced or runs again' }
  return undefined
}

function fencedWait(state: State, membership: Membership, nowMs: number): PermitWait {
  const { self, epoch, process } = state
  const reason = `it is fenced (fence-${epoch.own?.lastFence})`
  const other = coordinator(state, nowMs)
  if (other === undefined && hasListened(state, nowMs))
    return {
      ...aboutSilentNodes(state, membership, `${reason}, and hears no node that is not`, nowMs),
      isForOperator:
        seenByWitness(
          state,
          membership.members.map(({ node }) => node),
          nowMs,
        ).length === 0,
    }
  const isMaintained = epoch.own?.isInMaintenance === true
  const where = isMaintained || !process.isApiReachable ? `, on ${other ?? 'a node that is not fenced'}` : ''
  const command = `roomfence ${isMaintained ? 'end-maintenance' : 'unfence'} --node ${self.node} --by NAME`
  return { reason, next: `when it is healthy again${where}: ${command}`, isForOperator: false }
}

/** Silence does not show which side has failed. The command is printed only where it would be accepted, and always after the instruction to look. */
function aboutSilentNodes(state: State, membership: Membership, reason: string, nowMs: number): Advice {
  const others = membership.members.filter(({ node, standing }) => node !== state.self.node && standing !== 'fenced')
  const silent = others.filter(({ node }) => signOfLife(state, node, nowMs) === undefined)
  const nodes = silent.map(({ node }) => node)
  const alive = nodes.length === 0 ? others.map(({ node }) => node) : seenByWitness(state, nodes, nowMs)
  if (nodes.length === 0 || alive.length > 0)
    return {
      reason,
      next: `the other nodes are alive (${firstNames(alive)}): check their agents, and the network and firewall between them and this node`,
    }
  const rooms = wholeRooms(membership, silent)
  const confirm = `only if they are off for good: roomfence confirm-dead ${rooms.length > 0 ? `--room ${rooms.join(',')}` : `--node ${nodes.join(',')}`} --by NAME`
  const who = rooms.length > 0 ? roomText(rooms.join(', ')) : firstNames(nodes)
  if (isWitnessUntaught(state)) return { reason, next: `bring back one more node of ${who}; ${confirm}` }
  const next = `inspect ${who} first, because they may be running. Start them, or fix the links to them; ${confirm}`
  if (isWitnessInReach(state, nowMs) || state.process.isApiReachable) return { reason, next }
  const outside = `${membership.witness ? 'the witness, ' : ''}the API server and ${who} are all silent`
  return { reason: `this ${rooms.length > 0 ? 'room' : 'node'} is probably the isolated one: ${outside}; ${reason}`, next }
}

/** The rooms that consist of exactly these members; none if a member is left over. */
function wholeRooms({ members }: Membership, some: readonly Member[]): readonly Room[] {
  const rooms = [...new Set(some.map(({ room }) => room))]
  return members.every((member) => !rooms.includes(member.room) || some.includes(member)) ? rooms : []
}

function missingVoters(state: State, membership: Membership, nowMs: number): readonly string[] {
  const nodes = membership.members
    .filter(
      ({ node, standing, incarnation }) =>
        standing === 'voting' && (state.epoch.grants.get(nodeVoter(node, incarnation)) ?? -Infinity) <= nowMs,
    )
    .map(({ node }) => node)
  const witness = witnessMissing(state, membership, nowMs)
  return witness === undefined ? nodes : [...nodes, witness]
}

function witnessMissing(state: State, { witness }: Membership, nowMs: number): string | undefined {
  if (witness?.isVoting !== true || (state.epoch.grants.get(witnessVoter(witness.incarnation)) ?? -Infinity) > nowMs) return undefined
  if (isWitnessUntaught(state)) return 'the witness, which is out of date, and too few nodes are here to update it'
  const { failure } = state.process.witness
  return isWitnessInReach(state, nowMs) ? 'the witness' : `the witness (${failure ?? 'no answer'})`
}
