/** Chooses the fence to propose, and explains why silent nodes are not fenced (docs/runbook.md, "Silent nodes are not fenced"). */
import { holdsWorkloads, whereOff, applyBrake } from './brake.ts'
import { isWaitingForRooms, unheardRooms } from './cold-start.ts'
import { isConsenting } from './consent.ts'
import { contactOf, isAwaited, isHeard, isSparedByLease, lastLifeMs, signOfLife, silentForMs, suspects, type Suspects } from './contact.ts'
import { isOutnumbered } from './cut-off.ts'
import type { NodeId } from './ids.ts'
import { type Confirmation, type Member, type Membership, nextEpoch, withStanding } from './membership.ts'
import type { Advice } from '../../lib/problem.ts'
import { roomText } from './reasons.ts'
import { hasMajority } from './running.ts'
import { timeoutFactor } from './slow-saves.ts'
import { isFresh, type State } from './state.ts'
import { maxFenceMs } from './timings.ts'

/** Fences consenting and lost nodes in one epoch, because the votes of the former may be needed to fence the latter. */
export function fenceProposal(state: State, now: Membership, silent: Suspects, nowMs: number): Membership | undefined {
  const consented = now.members
    .filter(({ node, standing }) => node !== state.self.node && standing !== 'fenced' && isConsenting(state, now, node))
    .map(({ node }) => node)
  // A veto about a silent node must not delay the fence of nodes that are shutting down.
  const isForAll = consented.length === 0 || state.epoch.failedAttempts % 2 === 0
  const lost = isForAll ? lostNodes(state, now, silent, nowMs) : undefined
  if (consented.length === 0 && !lost) return undefined
  const nodes = [...new Set([...consented, ...(lost?.nodes ?? [])])]
  const reasons = [...(consented.length > 0 ? [`${consented.join(', ')} stopped in order`] : []), ...(lost ? [lost.reason] : [])]
  return nextEpoch(now, {
    members: withStanding(now, nodes, 'fenced'),
    confirmed: lost?.confirmed,
    consented,
    cause: { kind: 'fence', nodes, by: state.self.node, reason: reasons.join('; ') },
  })
}

interface Lost {
  readonly nodes: readonly NodeId[]
  readonly reason: string
  readonly confirmed: Confirmation | undefined
}

function lostNodes(state: State, now: Membership, silent: Suspects, nowMs: number): Lost | undefined {
  if (silent.nodes.length === 0 && state.requests.confirmedDead.size === 0) return undefined
  const requested = confirmedDead(state, now, nowMs)
  // If the confirmation is wrong about one node, it is not trusted for any.
  const confirmed = requested?.nodes.some((node) => signOfLife(state, node, nowMs) !== undefined) ? undefined : requested
  const isSuspended = now.fencingPausedBy !== null
  // A lost room goes first, so that a confirmation for one of its nodes does not delay the others.
  const isForSilence = !isSuspended && !isOutnumbered(state, now, nowMs) && (silent.rooms.length > 0 || !confirmed)
  const nodes = isForSilence ? fenceable(state, now, silent) : (confirmed?.nodes ?? [])
  if (nodes.length === 0) return undefined
  const named = confirmed?.nodes.filter((node) => nodes.includes(node)) ?? []
  const who = isForSilence && silent.rooms.length > 0 ? roomText(silent.rooms.join(', ')) : nodes.join(', ')
  return {
    nodes,
    reason: isForSilence ? `${who} silent on every path` : `${who} dead, as ${confirmed?.by} confirmed`,
    confirmed: confirmed && named.length > 0 ? { by: confirmed.by, nodes: named, hasMajority: true } : undefined,
  }
}

/** The silent nodes within the brake. Once those are fenced, also the nodes beyond it that stall a volume here. */
function fenceable({ brakes, process }: State, now: Membership, silent: Suspects): readonly NodeId[] {
  const { nodes, leftOut } = applyBrake(now, silent, brakes.maxFencedShareOfRoom)
  return nodes.length > 0 || !holdsWorkloads(now) ? nodes : leftOut.filter((node) => process.stalledBy.includes(node))
}

/** The nodes that an operator recently confirmed dead. `isForcing` selects confirmations that may replace missing votes. */
export function confirmedDead(state: State, now: Membership, nowMs: number, isForcing = false): Confirmation | undefined {
  if (state.requests.confirmedDead.size === 0) return undefined
  const nodes: NodeId[] = []
  let by = ''
  for (const { node, standing } of now.members) {
    const request = state.requests.confirmedDead.get(node)
    if (!request || standing === 'fenced' || !isFresh(state, request.requestedAtMs, nowMs) || (isForcing && !request.mayForce)) continue
    nodes.push(node)
    by = request.by
  }
  return nodes.length > 0 ? { by, nodes } : undefined
}

/** Silent nodes that stay unfenced until an operator acts. */
export interface Waiting extends Advice {
  readonly nodes: readonly NodeId[]
  /** Since when the last of them is silent: this node's clock. */
  readonly sinceMs: number
}

/** Since when a value for the next epoch is accepted, here or in the witness, and not chosen; Infinity: none is. */
export const halfChosenSinceMs = ({ durable, epoch }: State): number =>
  Math.min(durable.accepted ? epoch.acceptedSinceMs : Infinity, epoch.registerAcceptedSinceMs)

/**
 * Explains why a majority cannot choose the next epoch: it needs voters that were lost while an epoch was being chosen. Undefined if
 * progress is possible.
 */
function whyStuck(state: State, nowMs: number): string | undefined {
  const { epoch, timings } = state
  // A slow disk is about to answer.
  if (nowMs - state.process.slowSaveAtMs < timings.detectMs) return undefined
  if (!epoch.isInstalled && nowMs - epoch.learnedAtMs >= timings.detectMs)
    return 'too few nodes are known to have the last change of the membership, which must come first'
  return nowMs - halfChosenSinceMs(state) >= timeoutFactor(state) * timings.lingerMs + maxFenceMs(timings)
    ? 'a change of the membership was begun with them, and can be neither completed nor ruled out without them'
    : undefined
}

/** Whether an operator's confirmation must replace missing votes. An ordinary fence is always preferred. */
export const lacksVotes = (state: State, nowMs: number): boolean => !hasMajority(state, nowMs) || whyStuck(state, nowMs) !== undefined

export function waitingFences(state: State, now: Membership, nowMs: number, silent = suspects(state, now, nowMs)): readonly Waiting[] {
  if (state.epoch.own?.standing === 'fenced') return []
  const awaited = awaitedNodes(state, now, nowMs)
  const unread = now.members
    .filter(
      ({ node, standing }) => standing !== 'fenced' && isSparedByLease(state, node, nowMs) && signOfLife(state, node, nowMs) === undefined,
    )
    .map(({ node }) => node)
  // An outnumbered agent waits for its peers to return, so it does not suspect them.
  const missing = now.members
    .filter(({ node, standing }) => standing !== 'fenced' && !isHeard(state, node, nowMs))
    .filter(({ node }) => silentForMs(state, node, nowMs) >= state.timings.detectNodeMs)
    .map(({ node }) => node)
  const isCutOff = missing.length + silent.nodes.length > 0 && isOutnumbered(state, now, nowMs)
  if (!isCutOff && silent.nodes.length + awaited.nodes.length + unread.length === 0) return []
  const { startedAtMs } = state.process
  const waiting = (nodes: readonly NodeId[], reason: string, next: string): readonly Waiting[] => {
    const sinceMs = Math.max(...nodes.map((node) => Math.max(lastLifeMs(contactOf(state, node)), startedAtMs)))
    return nodes.length > 0 ? [{ nodes, sinceMs, reason, next }] : []
  }
  if (now.fencingPausedBy !== null)
    return waiting(silent.nodes, `fencing is suspended by ${now.fencingPausedBy}`, 'to let it go on: roomfence resume --by NAME')
  if (isCutOff)
    return waiting(
      [...new Set([...silent.nodes, ...missing])],
      `the witness still hears more of the cluster than ${state.self.node} does, so ${state.self.node} fences nobody`,
      `check the cluster network of ${state.self.node}`,
    )
  const stuck = whyStuck(state, nowMs)
  // A node that sends but does not receive is named only if no other node is missing.
  const lost = silent.nodes.filter((node) => !isHeard(state, node, nowMs))
  const unfollowed = stuck === undefined ? [] : lost.length > 0 ? lost : silent.nodes
  const leftOut = unfollowed.length > 0 ? [] : applyBrake(now, silent, state.brakes.maxFencedShareOfRoom).leftOut
  return [
    ...waiting(unfollowed, `${stuck}: it goes on when they are heard`, whereOff(unfollowed)),
    ...waiting(
      leftOut,
      `more than the share of ${state.brakes.maxFencedShareOfRoom} of a room that lives would be fenced one by one (failover.maxFencedShareOfRoom)`,
      whereOff(leftOut),
    ),
    ...waiting(awaited.nodes, awaited.reason, whereOff(awaited.nodes)),
    ...waiting(unread, 'their agents have exited, and their Leases cannot be read', whereOff(unread)),
  ]
}

/** The nodes that are still within the boot grace period. */
function awaitedNodes(state: State, now: Membership, nowMs: number): { readonly nodes: readonly NodeId[]; readonly reason: string } {
  const { self, process, timings } = state
  const listenedMs = nowMs - process.startedAtMs
  const isOpen = ({ node, standing }: Member): boolean => node !== self.node && standing !== 'fenced'
  if (isWaitingForRooms(state, nowMs) && listenedMs >= timings.detectMs) {
    const rooms = unheardRooms(state, now)
    const reason = `${self.node} booted and has not heard ${roomText(rooms.join(', '))}, which may go on by itself: nothing runs here before it is heard or fenced`
    return { nodes: now.members.filter((member) => isOpen(member) && rooms.includes(member.room)).map(({ node }) => node), reason }
  }
  const nodes =
    listenedMs < timings.detectNodeMs
      ? []
      : now.members.filter((member) => isOpen(member) && isAwaited(state, member.node, nowMs)).map(({ node }) => node)
  return { nodes, reason: `${self.node} has not heard them since it booted, and they may be booting as well (timings.bootGraceMs)` }
}
