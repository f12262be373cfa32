/** Operator requests to an agent: what speaks against it here, before it is given to the protocol (docs/protocol/operator.md). Pure. */
import { otherTimes, whoLacks } from '../../protocol/agreement.ts'
import { isHeard, signOfLife } from '../../protocol/contact.ts'
import { formatOf, type FormatRange } from '../../protocol/formats.ts'
import type { NodeId } from '../../protocol/ids.ts'
import { fencedNodes, type Membership, memberOf } from '../../protocol/membership.ts'
import { lacksVotes } from '../../protocol/fence-proposal.ts'
import { hasPermit } from '../../protocol/running.ts'
import type { State } from '../../protocol/state.ts'
import { lastReplicas, type ReplicaReport } from './last-replicas.ts'
import type { ClusterRequest, Named, RequestOf, RequestReply } from './request.ts'

const reject = (reason: string): RequestReply => ({ isAccepted: false, reason })

/** To what comes by the control socket or by an OperatorRequest. */
export function replyTo(
  state: State,
  request: ClusterRequest,
  nowMs: number,
  reported: (node: NodeId) => readonly ReplicaReport[] | undefined,
): RequestReply {
  switch (request.kind) {
    case 'suspend-fencing':
      return replyToSuspension(state, request, nowMs)
    case 'raise-format':
      return replyToRaise(state, request, nowMs)
    case 'maintenance':
      return withoutLastReplica(replyToMaintenance(state, request, nowMs), request, state, reported)
    case 'unfence':
      return replyToUnfence(state, request)
    case 'confirm-dead':
    default:
      return replyToConfirmation(state, request, nowMs)
  }
}

/** Whether the membership has what was requested for these nodes. */
export function isDone(request: ClusterRequest, nodes: readonly NodeId[], membership: Membership, { most }: FormatRange): boolean {
  const named = membership.members.filter(({ node }) => nodes.includes(node))
  switch (request.kind) {
    case 'suspend-fencing':
      return request.isSuspended === (membership.fencingPausedBy !== null)
    case 'raise-format':
      return formatOf(membership) >= most
    case 'maintenance':
      return named.every(({ isInMaintenance }) => isInMaintenance === request.isOn)
    case 'unfence':
      return named.every(({ standing }) => standing !== 'fenced')
    case 'confirm-dead':
    default:
      return named.every(({ standing }) => standing === 'fenced')
  }
}

function withoutBasis(state: State, by: string, who = 'say who asks for it'): string | undefined {
  if (state.process.broken)
    return `${state.self.node} has an error of its own (see its log) and does nothing until it is restarted: ask another node`
  if (!state.durable.membership) return `${state.self.node} knows no membership yet: run roomfence init`
  return by.trim() === '' ? `by is empty: ${who}` : undefined
}

/** Some that are heard, to be asked in this one's place. */
function whoGoesOn({ members }: Membership, state: State, nowMs: number): string {
  const names = members.filter(({ node, standing }) => standing !== 'fenced' && isHeard(state, node, nowMs)).map(({ node }) => node)
  return names.length > 0 ? `, as ${names.slice(0, 3).join(' or ')} (from a workstation: ROOMFENCE_NODE=${names[0]})` : ''
}

/** What holds for every request that takes an epoch of the majority. */
function withoutMajority(state: State, by: string, nowMs: number): string | undefined {
  const { membership } = state.durable
  const reason = withoutBasis(state, by)
  if (reason !== undefined || !membership) return reason
  if (memberOf(membership, state.self.node)?.standing === 'fenced')
    return `${state.self.node} is fenced: ask a node that goes on${whoGoesOn(membership, state, nowMs)}`
  return hasPermit(state, nowMs) ? undefined : `${state.self.node} has no permit: there is no majority here that could choose it`
}

/** Suspending all fencing, and resuming it. */
export function replyToSuspension(
  state: State,
  { isSuspended, by }: { readonly isSuspended: boolean; readonly by: string },
  nowMs: number,
): RequestReply {
  const reason = withoutMajority(state, by, nowMs)
  if (reason !== undefined) return reject(reason)
  const is = state.durable.membership?.fencingPausedBy ?? undefined
  if (isSuspended === (is !== undefined))
    return { isAccepted: true, nodes: [], text: is === undefined ? 'fencing is not suspended' : `fencing is suspended by ${is}` }
  const text = isSuspended
    ? 'an epoch is requested in which fencing is suspended. Until roomfence resume nothing that is lost is replaced, and each DRBD volume in freeze mode stands still while a node with a replica of it is away'
    : 'an epoch is requested in which fencing goes on'
  return { isAccepted: true, nodes: [], text }
}

/** The newest format that this program speaks, if all others do as well. */
function replyToRaise(state: State, { by }: { readonly by: string }, nowMs: number): RequestReply {
  const reason = withoutMajority(state, by, nowMs)
  const { membership } = state.durable
  if (reason !== undefined || !membership) return reject(String(reason))
  const { most } = state.formats
  if (formatOf(membership) >= most) return { isAccepted: true, nodes: [], text: `format ${formatOf(membership)} is in use` }
  const lacking = whoLacks(state, membership, most, nowMs)
  if (lacking.length > 0)
    return reject(`format ${most} is not spoken by ${lacking.join(', ')}: install the version of this node there first`)
  const others = membership.times ? [] : otherTimes(state, membership, nowMs)
  if (others.length > 0)
    return reject(`the configurations say different times: roomfence check names them, and format ${most} waits until all say the same`)
  return {
    isAccepted: true,
    nodes: [],
    text: `an epoch is requested that uses format ${most}. The version of roomfence before cannot be installed again after that`,
  }
}

/** Nodes in maintenance, or out of it. */
export function replyToMaintenance(
  state: State,
  { rooms, nodes, isOn, by }: Named & { readonly isOn: boolean },
  nowMs: number,
): RequestReply {
  const reason = withoutMajority(state, by, nowMs)
  if (reason !== undefined) return reject(reason)
  const { membership } = state.durable
  const named = membership ? namedNodes(membership, rooms, nodes) : 'no membership'
  if (typeof named === 'string' || !membership) return reject(String(named))
  const left = membership.members.filter(
    ({ node, standing, isInMaintenance }) => standing === 'voting' && !isInMaintenance && !named.includes(node),
  )
  if (isOn && left.length === 0) return reject('nobody would be left to vote: leave one room out')
  const what = isOn
    ? 'is in maintenance. What is left there is killed and starts elsewhere, until roomfence end-maintenance'
    : 'is no more in maintenance. It comes back by itself when it is well'
  return { isAccepted: true, nodes: named, text: `an epoch is requested in which ${named.join(', ')} ${what}` }
}

/** A node in maintenance is out at once, with all that it alone has. */
function withoutLastReplica(
  reply: RequestReply,
  { isOn }: RequestOf<'maintenance'>,
  { durable: { membership } }: State,
  reported: (node: NodeId) => readonly ReplicaReport[] | undefined,
): RequestReply {
  if (!reply.isAccepted || !isOn || !membership) return reply
  // What is asked again is in force already, and its replicas are away for that.
  const leaving = reply.nodes.filter((node) => memberOf(membership, node)?.isInMaintenance !== true)
  const last = lastReplicas(membership, leaving, reported)
  if (last.length === 0) return reply
  return reject(
    `${leaving.join(', ')} would take the last good replica of ${last.join(', ')}: wait until another node has it in sync (drbdsetup status)`,
  )
}

/** Whether it is executed is checked by the coordinator, whose answer is on the Node (docs/protocol/operator.md). */
function replyToUnfence(state: State, { rooms, nodes, by }: Named): RequestReply {
  const { membership } = state.durable
  const reason = withoutBasis(state, by)
  if (reason !== undefined || !membership) return reject(String(reason))
  const named = namedNodes(membership, rooms, nodes)
  if (typeof named === 'string') return reject(named)
  const fenced = fencedNodes(membership).filter((node) => named.includes(node))
  if (fenced.length === 0) return { isAccepted: true, nodes: named, text: `${named.join(', ')} not fenced` }
  const maintained = fenced.filter((node) => memberOf(membership, node)?.isInMaintenance === true)
  const wanted = fenced.filter((node) => !maintained.includes(node))
  const ending = `${maintained.join(', ')} in maintenance: roomfence end-maintenance --node ${maintained.join(',')} --by ${by}`
  if (wanted.length === 0) return reject(ending)
  if (!state.process.isApiReachable)
    return reject(`${state.self.node} reaches no API server, and an un-fence needs one: ask a node that does`)
  return {
    isAccepted: true,
    nodes: wanted,
    text: `the un-fence of ${wanted.join(', ')} is requested${maintained.length > 0 ? `, and not of ${ending}` : ''}`,
  }
}

/** @returns whether the confirmation is given to the protocol, or why not and what to do; the voters may still veto by what they have heard. */
export function replyToConfirmation(state: State, { rooms, nodes, by }: Named, nowMs: number): RequestReply {
  const { membership } = state.durable
  const reason = withoutBasis(state, by, 'say who confirms it')
  if (reason !== undefined || !membership) return reject(String(reason))
  const named = namedNodes(membership, rooms, nodes)
  if (typeof named === 'string') return reject(named)
  if (named.includes(state.self.node)) return reject(`${state.self.node} is alive: it answers you`)
  if (memberOf(membership, state.self.node)?.standing === 'fenced')
    return reject(`${state.self.node} has learned its own fence in epoch ${membership.epoch}: the other side goes on, ask there`)
  const alive = evidenceOfLife(state, named, nowMs)
  if (alive !== undefined) return reject(`${alive}: rejected; switch it off first`)
  const open = named.filter((node) => memberOf(membership, node)?.standing !== 'fenced')
  if (open.length === 0)
    return { isAccepted: true, nodes: named, text: `the confirmation of ${by} is the proof of the fence of ${named.join(', ')}` }
  const what = lacksVotes(state, nowMs) ? 'a forced epoch' : 'an epoch'
  return { isAccepted: true, nodes: named, text: `${what} is requested, by the confirmation of ${by}: it fences ${open.join(', ')}` }
}

/** @returns a sentence with the evidence, or undefined. */
export function evidenceOfLife(state: State, nodes: readonly NodeId[], nowMs: number): string | undefined {
  return nodes.map((node) => signOfLife(state, node, nowMs)).find((life) => life !== undefined)
}

function namedNodes(membership: Membership, rooms: readonly string[], nodes: readonly string[]): readonly NodeId[] | string {
  const known = [...new Set(membership.members.map(({ room }) => String(room)))]
  const unknownRoom = rooms.find((room) => !known.includes(room))
  if (unknownRoom !== undefined) return `room ${unknownRoom} is not known here, only ${known.join(', ')}`
  const unknown = nodes.find((name) => !membership.members.some(({ node }) => node === name))
  if (unknown !== undefined) return `node ${unknown} is not a member: ${membership.members.map(({ node }) => node).join(', ')}`
  const named = membership.members.filter(({ node, room }) => rooms.includes(room) || nodes.includes(node)).map(({ node }) => node)
  return named.length > 0 ? named : 'no room and no node is named'
}
