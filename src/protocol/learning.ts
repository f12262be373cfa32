/** Learning an epoch, and knowing that it is installed (docs/protocol/membership.md, "Learning", "Installed"). Pure. */
import { isUnderstood, whyNotUnderstood } from './formats.ts'
import type { NodeId } from './ids.ts'
import { digestOf, isSameVotes, type Membership, memberOf, nodeVoter, votesBeforeOf, votesOf, witnessVoter } from './membership.ts'
import { contactOf } from './contact.ts'
import { type FenceView, type FormerVotes, newEpoch, newFence } from './epoch.ts'
import { lostWatchdogs } from './lost-watchdogs.ts'
import { changeDurable, emitLearned, note, type Outbox, send } from './outbox.ts'
import type { ProcessState } from './process.ts'
import { standingOrders } from './power-orders.ts'
import { standingDeaths } from './proof.ts'
import { grantSelf, hasPermit, mayRunUntilMs, reviewContainment } from './running.ts'
import type { Requests, State } from './state.ts'
import { timesInForce } from './timings.ts'
import { epochBeforeFence, isInstalledBy, isRefuted } from './forced.ts'

/** Takes over a higher epoch, to disk first; with it all doors. A lower one is ignored for ever. */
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
  state.epoch = next
  beginInProcess(state.process, before, membership, nowMs)
  // Of anything else than its own genesis a node without a memory knows nothing: what it runs may run elsewhere by now.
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

/** What is known of the fences that go on, and nothing yet of those that are new. */
function fencesOf(state: State, before: Membership | undefined, membership: Membership, nowMs: number): ReadonlyMap<NodeId, FenceView> {
  const { attempt } = state.epoch
  const isProposer = attempt?.phase === 'accept' && digestOf(attempt.value) === digestOf(membership)
  // Who proposed a fence knew the epoch before to be installed since then; who only learns of it counts from now.
  const floorMs = isProposer ? state.epoch.installedAtMs : Math.max(state.process.startedAtMs, nowMs)
  const fences = new Map<NodeId, FenceView>()
  for (const { node, standing, lastFence } of membership.members) {
    if (standing !== 'fenced') continue
    const view = state.epoch.fences.get(node)
    // By epoch, not by standing: who slept through an un-fence finds the node fenced as before, and what it knew of the old fence proves nothing.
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

/** What a new epoch changes of that which outlives it. */
function beginInProcess(process: ProcessState, before: Membership | undefined, membership: Membership, nowMs: number): void {
  // In sync since before it was un-fenced says nothing: its kernel may not have noticed yet that it was cut off.
  if (before)
    for (const { node, standing } of membership.members) {
      const contact = process.contacts.get(node)
      if (!contact || standing !== 'observing' || memberOf(before, node)?.standing === 'observing') continue
      if (contact.inSyncSinceMs !== Infinity) contact.inSyncSinceMs = nowMs
      // Nobody acked it while it was fenced.
      if (contact.unackedSinceMs !== Infinity) contact.unackedSinceMs = nowMs
    }
  // Who knew no members heard none, and was heard by none: the time before is nobody's silence.
  else process.awakeSinceMs = nowMs
  // What nobody could finish has kept some from acks until now.
  if (membership.cause.kind === 'forced')
    for (const contact of process.contacts.values()) if (contact.unackedSinceMs !== Infinity) contact.unackedSinceMs = nowMs
  // Said at once: until the others know that it is installed, nothing may follow it.
  process.heartbeatAtMs = -Infinity
  // And the witness is read at once: its ack in this epoch may be the one that the permit lacks.
  process.witness.askedAtMs = -Infinity
  for (const [node, { incarnation }] of process.joins)
    if (memberOf(membership, node)?.incarnation === incarnation) process.joins.delete(node)
}

function answerRequests(requests: Requests, membership: Membership): void {
  for (const node of requests.unfence.keys()) if (memberOf(membership, node)?.standing !== 'fenced') requests.unfence.delete(node)
  requests.confirmedDead.clear()
}

/** Of what happened in epochs that it slept through a node knows the votes before the last one only. */
function votesSince(state: State, before: Membership | undefined, membership: Membership): number {
  if (!isSameVotes(votesOf(membership), votesBeforeOf(membership))) return membership.epoch
  return before?.epoch === membership.epoch - 1 ? state.epoch.votesSinceEpoch : membership.epoch - 1
}

/** Only who was there knows them: what it heard meanwhile counts by them. */
function formerVotes(state: State, before: Membership | undefined, membership: Membership): FormerVotes | undefined {
  if (before?.epoch !== membership.epoch - 1) return undefined
  const votes = votesBeforeOf(membership)
  return isSameVotes(votesOf(membership), votes) ? state.epoch.formerVotes : { sinceEpoch: state.epoch.votesSinceEpoch, votes }
}

/** The same number with another content: two forced epochs. Nobody may run until an operator picks. */
export function declareConflict(state: State, out: Outbox, other: Membership): void {
  if (state.epoch.hasConflict) return
  state.epoch.hasConflict = true
  note(out, 'conflict', `two memberships of epoch ${other.epoch}: this node contains itself until an operator picks one`)
}

/** Who is known to have learned the present epoch, or a higher one. */
function hasLearned(state: State, membership: Membership): (voter: string) => boolean {
  const learned = new Set<string>([nodeVoter(state.self.node, state.self.incarnation)])
  for (const [node, contact] of state.process.contacts)
    if (contact.incarnation !== undefined && contact.epoch >= membership.epoch) learned.add(nodeVoter(node, contact.incarnation))
  const { register } = state.process.witness
  if (register && !state.process.witness.isStale && register.membership.epoch >= membership.epoch)
    learned.add(witnessVoter(register.incarnation))
  return (voter) => learned.has(voter)
}

/** Notes the moment from which the present epoch is known to be installed: majorities of both its votes and those before learned it. */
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
