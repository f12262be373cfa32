/** Learning an epoch, and knowing that it is installed (docs/protocol/membership.md, "Learning", "Installed"). Pure. */
import { contactOf } from './contact.ts'
import { type FenceView, type FormerVotes, newEpoch, newFence } from './epoch.ts'
import { epochBeforeFence, isInstalledBy, isRefuted } from './forced.ts'
import { isUnderstood, whyNotUnderstood } from './formats.ts'
import type { NodeId } from './ids.ts'
import { lostWatchdogs } from './lost-watchdogs.ts'
import { digestOf, isSameVotes, type Membership, memberOf, nodeVoter, votesBeforeOf, votesOf, witnessVoter } from './membership.ts'
import { changeDurable, emitLearned, note, type Outbox, send } from './outbox.ts'
import { standingOrders } from './power-orders.ts'
import type { ProcessState } from './process.ts'
import { standingDeaths } from './proof.ts'
import { grantSelf, hasPermit, mayRunUntilMs, reviewContainment } from './running.ts'
import type { Requests, State } from './state.ts'
import { timesInForce } from './timings.ts'

/** Adopts a higher epoch and its doors, and saves it first. Lower epochs are ignored. */
export function learn(state: State, out: Outbox, membership: Membership, nowMs: number): void {
  const before = state.durable.membership
  if (before && before.clusterId !== membership.clusterId) {
    if (!state.epoch.hasConflict) note(out, 'conflict', `a membership of another cluster (${membership.clusterId}) was offered and refused`)
    return
  }
  if (before && membership.epoch <= before.epoch) {
    if (membership.epoch === before.epoch && digestOf(membership) !== digestOf(before)) declareConflict(state, out, membership)
    return
  }
  if (before && isRefuted(state, before, membership, hasPermit(state, nowMs) ? state.process.majoritySinceMs : Infinity))
    return reject(state, out, membership)
  state.timings = timesInForce(state.configured, membership)
  const fences = fencesOf(state, before, membership, nowMs)
  const next = newEpoch({
    nowMs,
    self: state.self,
    membership,
    isUnderstood: isUnderstood(membership, state.formats),
    isInstalled: false,
    hasAccepted: false,
    carriedUntilMs: Math.min(mayRunUntilMs(state), nowMs + state.timings.permitMs),
    votesSinceEpoch: votesSince(state, before, membership),
    formerVotes: formerVotes(state, before, membership),
    fences,
  })
  const confirmedDeaths = standingDeaths(state.durable.confirmedDeaths, membership)
  const watchdogs = lostWatchdogs(state, membership, fences)
  const powerOrders = standingOrders(state.durable.powerOrders, membership)
  changeDurable(state, out, { membership, promised: undefined, accepted: undefined, confirmedDeaths, watchdogs, powerOrders })
  // A wait that was stretched for slow disks ends with its epoch. It would delay the next fence by half a minute.
  if (state.epoch.slowAttempts > 0) state.process.nextAttemptAtMs = Math.min(state.process.nextAttemptAtMs, nowMs + state.timings.attemptMs)
  state.epoch = next
  beginInProcess(state.process, before, membership, nowMs)
  // A node without state gets a grace period only at its own genesis. In any later epoch, its workloads may already run elsewhere.
  if (!before) state.process.graceFromMs = isOwnGenesis(state, membership) ? nowMs : -Infinity
  answerRequests(state.requests, membership)
  grantSelf(state)
  note(out, 'learned', `epoch ${membership.epoch} (${membership.cause.kind})`)
  if (!next.isUnderstood) {
    const why = whyNotUnderstood(membership, state.formats)
    note(out, 'not-understood', `epoch ${membership.epoch}: ${why.reason}; ${why.next}`)
  }
  emitLearned(state, out, { kind: 'learned', membership, before })
  reviewContainment(state, out, nowMs)
  noteInstalled(state, out, nowMs)
}

function reject({ epoch }: State, out: Outbox, forced: Membership): void {
  if (forced.epoch <= (epoch.rejected?.epoch ?? -1)) return
  epoch.rejected = forced
  note(
    out,
    'forced-rejected',
    `epoch ${forced.epoch} declares this node dead, but it has run without a gap: the nodes that forced it will be fenced`,
  )
}

const isOwnGenesis = ({ self }: State, membership: Membership): boolean =>
  membership.cause.kind === 'genesis' && memberOf(membership, self.node)?.incarnation === self.incarnation

/** Keeps the views of continuing fences, and starts empty ones for new fences. */
function fencesOf(state: State, before: Membership | undefined, membership: Membership, nowMs: number): ReadonlyMap<NodeId, FenceView> {
  const { attempt } = state.epoch
  const isProposer = attempt?.phase === 'accept' && digestOf(attempt.value) === digestOf(membership)
  // The proposer knows when the previous epoch was installed. Other nodes count from now.
  const floorMs = isProposer ? state.epoch.installedAtMs : Math.max(state.process.startedAtMs, nowMs)
  const fences = new Map<NodeId, FenceView>()
  for (const { node, standing, lastFence } of membership.members) {
    if (standing !== 'fenced') continue
    const view = state.epoch.fences.get(node)
    // Compare epochs, not standings. This node may have missed an un-fence, and evidence for the old fence proves nothing about the new
    // one.
    const isSame = before !== undefined && memberOf(before, node)?.lastFence === lastFence
    if (view && isSame) fences.set(node, view)
    else {
      const fencedFrom = epochBeforeFence(membership, node)
      const { votesSinceEpoch, formerVotes: former } = state.epoch
      fences.set(
        node,
        before?.epoch === fencedFrom ? newFence(nowMs, floorMs, votesSinceEpoch, former) : newFence(nowMs, floorMs, fencedFrom),
      )
    }
  }
  return fences
}

/** Updates the process state for a new epoch. */
function beginInProcess(process: ProcessState, before: Membership | undefined, membership: Membership, nowMs: number): void {
  // An in-sync report from before the un-fence does not count, because the node's kernel may not have noticed the disconnect yet.
  if (before)
    for (const { node, standing } of membership.members) {
      const contact = process.contacts.get(node)
      if (!contact || standing !== 'observing' || memberOf(before, node)?.standing === 'observing') continue
      if (contact.inSyncSinceMs !== Infinity) contact.inSyncSinceMs = nowMs
      // Nobody acked it while it was fenced.
      if (contact.unackedSinceMs !== Infinity) contact.unackedSinceMs = nowMs
    }
  // Without a membership this node exchanged no heartbeats, so the earlier time does not count as silence.
  else process.awakeSinceMs = nowMs
  // An unfinished value may have blocked acks to some nodes until now.
  if (membership.cause.kind === 'forced')
    for (const contact of process.contacts.values()) if (contact.unackedSinceMs !== Infinity) contact.unackedSinceMs = nowMs
  // Send a heartbeat at once, because no epoch can follow until this one is known to be installed.
  process.heartbeatAtMs = -Infinity
  // Also read the witness at once, because the permit may need its ack in this epoch.
  process.witness.askedAtMs = -Infinity
  for (const [node, { incarnation }] of process.joins)
    if (memberOf(membership, node)?.incarnation === incarnation) process.joins.delete(node)
}

function answerRequests(requests: Requests, membership: Membership): void {
  for (const node of requests.unfence.keys()) if (memberOf(membership, node)?.standing !== 'fenced') requests.unfence.delete(node)
  requests.confirmedDead.clear()
}

/** A node that missed epochs knows only the votes of the last one before this. */
function votesSince(state: State, before: Membership | undefined, membership: Membership): number {
  if (!isSameVotes(votesOf(membership), votesBeforeOf(membership))) return membership.epoch
  return before?.epoch === membership.epoch - 1 ? state.epoch.votesSinceEpoch : membership.epoch - 1
}

/** Known only to a node that took part in those epochs. Statements from that time count under those votes. */
function formerVotes(state: State, before: Membership | undefined, membership: Membership): FormerVotes | undefined {
  if (before?.epoch !== membership.epoch - 1) return undefined
  const votes = votesBeforeOf(membership)
  return isSameVotes(votesOf(membership), votes) ? state.epoch.formerVotes : { sinceEpoch: state.epoch.votesSinceEpoch, votes }
}

/** Two forced epochs have the same number. No node may run until an operator chooses one. */
export function declareConflict(state: State, out: Outbox, other: Membership): void {
  if (state.epoch.hasConflict) return
  state.epoch.hasConflict = true
  note(out, 'conflict', `two memberships of epoch ${other.epoch}: this node contains itself until an operator picks one`)
}

/** Whether a voter is known to have learned this epoch or a higher one. */
function hasLearned(state: State, membership: Membership): (voter: string) => boolean {
  const learned = new Set<string>([nodeVoter(state.self.node, state.self.incarnation)])
  for (const [node, contact] of state.process.contacts)
    if (contact.incarnation !== undefined && contact.epoch >= membership.epoch) learned.add(nodeVoter(node, contact.incarnation))
  const { register } = state.process.witness
  if (register && !state.process.witness.isStale && register.membership.epoch >= membership.epoch)
    learned.add(witnessVoter(register.incarnation))
  return (voter) => learned.has(voter)
}

/** Records when the epoch is known to be installed: majorities of both its votes and the previous ones have learned it. */
export function noteInstalled(state: State, out: Outbox, nowMs: number): void {
  const membership = state.durable.membership
  if (!membership || state.epoch.isInstalled || state.disk.persistedVersion < state.disk.version) return
  if (!isInstalledBy(membership, hasLearned(state, membership))) return
  state.epoch.isInstalled = true
  state.epoch.installedAtMs = nowMs
  changeDurable(state, out, { installedEpoch: membership.epoch })
}

/** Sends the membership to a peer that is behind, not more often than a few times a second. */
export function teach(state: State, out: Outbox, node: NodeId, nowMs: number): void {
  const membership = state.durable.membership
  const contact = contactOf(state, node)
  if (!membership || nowMs - contact.learnSentAtMs < state.timings.heartbeatMs / 2) return
  contact.learnSentAtMs = nowMs
  send(state, out, node, { kind: 'learn', membership })
}
