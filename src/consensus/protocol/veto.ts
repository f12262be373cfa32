/** The reasons for which a voter refuses to prepare a change (docs/protocol/choosing.md, "Veto"). */
import { formatVeto, isTooOld } from './agreement.ts'
import { brakedBy, brakeText, holdsWorkloads } from './brake.ts'
import { agreesTo } from './consent.ts'
import { contactOf, lastLifeMs, signOfLife } from './contact.ts'
import { forcedVeto, isForced } from './forced.ts'
import { formatOf } from './formats.ts'
import type { NodeId, Room } from './ids.ts'
import {
  confirmationIn,
  consentedNodes,
  isSameVotes,
  maySpeakForRoom,
  type Membership,
  memberOf,
  newlyFenced,
  votesOf,
} from './membership.ts'
import { openOrder, orderJustOver } from './power-orders.ts'
import { roomText } from './reasons.ts'
import type { State } from './state.ts'
import { maxFenceMs } from './timings.ts'

/** @returns why this voter refuses, or undefined. Positive evidence of life always vetoes; unknown is never read as dead. */
export function vetoOf(state: State, now: Membership, next: Membership, nowMs: number): string | undefined {
  if (state.brakes.isDryRun) return `${state.self.node} is in dry run: it decides and records, and votes for nothing`
  if (next.clusterId !== now.clusterId) return 'another cluster'
  const fenced = newlyFenced(now, next)
  const againstFence = fenced.length > 0 ? fenceVeto(state, now, next, fenced, nowMs) : undefined
  if (isForced(next)) return forcedVeto(state, now, next, againstFence) ?? emptyVeto(next) ?? openOrder(state, next)
  const reasons = [
    againstFence,
    unfenceVeto(state, now, next, nowMs),
    roomVoteVeto(now, next),
    witnessVeto(state, now, next, nowMs),
    joinVeto(state, now, next, nowMs),
    emptyVeto(next),
    stagedVeto(state, now, next, nowMs),
    formatVeto(state, now, next, nowMs),
    openOrder(state, next),
    orderJustOver(state, now, next, nowMs),
  ]
  return reasons.find((reason) => reason !== undefined)
}

function fenceVeto(state: State, now: Membership, next: Membership, fenced: readonly NodeId[], nowMs: number): string | undefined {
  const { detectMs } = state.timings
  if (!agreesTo(state, next)) return `${state.self.node} is alive and agrees to its own fence only once it has killed for it`
  const lost = fenced.filter((node) => !consentedNodes(next).has(node))
  if (lost.length === 0) return undefined
  // Suspension and brakes apply to fences for silence, not to nodes that an operator confirmed dead.
  const isConfirmed = confirmedBy(next)
  const silent = lost.filter((node) => !isConfirmed(node))
  if (now.fencingPausedBy !== null && silent.length > 0) return `fencing is suspended by ${now.fencingPausedBy}: roomfence resume`
  const braked = brakedBy(next, silent, state.brakes.maxFencedShareOfRoom)
  if (braked && !holdsWorkloads(now)) return brakeText(braked)
  if (nowMs - state.process.awakeSinceMs < detectMs)
    return `${state.self.node} has not listened for ${detectMs} ms yet (started or was late)`
  return lost.map((node) => signOfLife(state, node, nowMs)).find((life) => life !== undefined)
}

/** Of the nodes that `next` fences, those whose death an operator confirmed. */
function confirmedBy(next: Membership): (node: NodeId) => boolean {
  const nodes = confirmationIn(next, next.epoch)?.nodes ?? []
  return (node) => nodes.includes(node)
}

/**
 * A room can fail in stages, and should then be fenced as a whole. A change of votes in between would invalidate the room's earlier
 * statements. The veto lasts no longer than a room's fence takes, so that silent nodes cannot block changes for ever.
 */
function stagedVeto(state: State, now: Membership, next: Membership, nowMs: number): string | undefined {
  if (isSameVotes(votesOf(now), votesOf(next))) return undefined
  const { timings, process } = state
  const rooms = Map.groupBy(
    now.members.filter(({ standing, isInMaintenance }) => standing !== 'fenced' && !isInMaintenance),
    ({ room }) => room,
  )
  const remaining = [...rooms].map(([room, members]) => ({
    room,
    nodes: members.filter(({ node }) => memberOf(next, node)?.standing !== 'fenced'),
  }))
  if (remaining.some(({ nodes }) => nodes.length === 0)) return undefined
  const silentMs = (node: NodeId): number =>
    node === state.self.node ? 0 : nowMs - Math.max(lastLifeMs(contactOf(state, node)), process.awakeSinceMs)
  const falling = remaining.find(({ nodes }) => {
    const silences = nodes.map(({ node }) => silentMs(node))
    return Math.min(...silences) > 2 * timings.heartbeatMs && Math.max(...silences) <= maxFenceMs(timings)
  })
  return falling && `${roomText(falling.room)} is falling silent: if it is lost, it is fenced first, and whole`
}

/** An un-fence needs the node's current statement of a kill for its fence. A vote needs its replicas to be in sync. */
function unfenceVeto(state: State, now: Membership, next: Membership, nowMs: number): string | undefined {
  for (const member of next.members) {
    const before = memberOf(now, member.node)
    if (!before || before.standing === member.standing || member.standing === 'fenced') continue
    if (member.node === state.self.node && before.standing === 'observing') continue
    const { statement, heardAtMs, incarnation, inSyncSinceMs } = contactOf(state, member.node)
    const isFresh = nowMs - heardAtMs < state.timings.detectMs && incarnation === member.incarnation
    if (!statement || !isFresh) return `${state.self.node} does not hear ${member.node} in incarnation ${member.incarnation}`
    if (isTooOld(state, now, member.node)) return `${member.node} has too old a version of roomfence for format ${formatOf(now)}`
    if (before.standing === 'fenced') {
      if (member.standing !== 'observing') return `${member.node} must first run without a vote`
      if (member.isInMaintenance) return `${member.node} is in maintenance: roomfence end-maintenance --node ${member.node}`
      if (statement.isLeaving) return `${member.node} stops, and says so`
      if (statement.killedEpoch < before.lastFence)
        return `${member.node} has not said that it killed its workloads under epoch ${before.lastFence} or later`
      // Another incarnation that loses its vote need not be in sync: it could not be while its peers are fenced.
    } else if (member.standing === 'voting' && (!statement.isInSync || nowMs - inSyncSinceMs < state.timings.settleMs))
      return `${member.node} is not in sync, or not for long enough`
  }
  return undefined
}

function roomVoteVeto(now: Membership, next: Membership): string | undefined {
  const votersOf = ({ members }: Membership, room: Room): number =>
    members.filter((member) => member.room === room && member.standing === 'voting').length
  for (const room of new Set(next.members.map((member) => member.room))) {
    const voters = votersOf(next, room)
    if (voters > 0 && votersOf(now, room) === 0 && !maySpeakForRoom(next.members, room, voters))
      return `${roomText(room)} votes again when more than half of its nodes are back and in sync, not with ${voters}`
  }
  return undefined
}

function witnessVeto(state: State, now: Membership, next: Membership, nowMs: number): string | undefined {
  const wasVoting = now.witness?.isVoting === true
  const isVoting = next.witness?.isVoting === true
  if (wasVoting === isVoting) return undefined
  const ackedAgoMs = nowMs - state.process.witness.ackedAtMs
  if (wasVoting && !state.process.witness.isStale && ackedAgoMs < state.timings.witnessRecentMs)
    return `the witness acked ${state.self.node} ${Math.round(ackedAgoMs)} ms ago`
  if (isVoting && nowMs - state.process.witness.answeredAtMs > state.timings.witnessRecentMs)
    return `${state.self.node} does not reach the witness`
  return undefined
}

/** At least one node must keep a vote. If the witness were the only voter, nothing could replace its seat after a restore. */
function emptyVeto({ members, cause }: Membership): string | undefined {
  // A node in maintenance is fenced as soon as it consents.
  const isOut = (member: Membership['members'][number]): boolean => member.isInMaintenance && cause.kind === 'maintenance' && cause.isOn
  return members.some((member) => member.standing === 'voting' && !isOut(member)) ? undefined : 'nobody would be left to vote'
}

function joinVeto(state: State, now: Membership, next: Membership, nowMs: number): string | undefined {
  for (const member of next.members) {
    const before = memberOf(now, member.node)
    if (before?.incarnation === member.incarnation) continue
    if (member.standing === 'voting') return `${member.node} is new and must first run without a vote`
    if (before && member.standing !== 'observing' && before.standing !== 'fenced')
      return `${member.node} changes its incarnation and its standing at once`
    const contact = contactOf(state, member.node)
    if (before && contact.incarnation === before.incarnation && nowMs - contact.heardAtMs < state.timings.detectMs)
      return `${member.node} is alive in incarnation ${before.incarnation}`
  }
  return undefined
}
