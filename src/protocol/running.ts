/** May this node run, may it pet its watchdog, and what must its containment be (docs/protocol/permit.md, docs/protocol/containment.md). Pure. */
import { hasConsented, wantsFence } from './consent.ts'
import { isWaitingForRooms } from './cold-start.ts'
import { whyNotUnderstood } from './formats.ts'
import { isMajority, nodeVoter, votesOf } from './membership.ts'
import { changeDurable, contain, note, type Outbox } from './outbox.ts'
import { addGrant, permitUntilMs } from './permit.ts'
import { type BrokenInvariant, type ContainmentLevel, newContainment } from './process.ts'
import { type Input, proofTimesOf, type State } from './state.ts'
import { quarantineMs } from './timings.ts'
import { graceUntilMs, resetDeferredUntilMs } from './self-reset.ts'

/** Until when this node may run, monotonic ms; `-Infinity`: it may not. */
export function mayRunUntilMs(state: State): number {
  const isWaiting = isInQuarantine(state) || hasConsented(state) || isWaitingForRooms(state, state.process.lastTickMs)
  return isWaiting ? -Infinity : grantedUntilMs(state)
}

/** Until when the voters of the present epoch ack this node, whatever it may do with that; `-Infinity`: they are no majority. */
function ackedUntilMs({ durable: { membership }, epoch }: State): number {
  if (!membership) return -Infinity
  epoch.grantedUntilMs ??= permitUntilMs(votesOf(membership), epoch.grants)
  return Math.max(epoch.grantedUntilMs, epoch.carriedUntilMs)
}

export const isAcked = (state: State, nowMs: number): boolean => ackedUntilMs(state) > nowMs

function grantedUntilMs(state: State): number {
  const membership = state.durable.membership
  if (!membership || state.process.broken || state.epoch.hasConflict || !state.epoch.isUnderstood || mustKill(state)) return -Infinity
  if (state.epoch.own?.incarnation !== state.self.incarnation) return -Infinity
  return ackedUntilMs(state)
}

export const hasPermit = (state: State, nowMs: number): boolean => mayRunUntilMs(state) > nowMs

/** A majority acks it: it has a permit, or lacks one only because it consented to its fence, or waits for the rooms after a blackout. */
export const hasMajority = (state: State, nowMs: number): boolean => !isInQuarantine(state) && grantedUntilMs(state) > nowMs

/** Notes since when a majority acks this node: others are judged by what came of theirs meanwhile. */
export function reviewMajority(state: State, nowMs: number): void {
  const { process } = state
  if (grantedUntilMs(state) <= nowMs) process.majoritySinceMs = Infinity
  else if (process.majoritySinceMs === Infinity) process.majoritySinceMs = nowMs
}

/** What this agent knows is on disk, and nothing says that it is wrong: others may act on it. */
export const isReliable = ({ disk, process }: State): boolean => process.broken === undefined && disk.persistedVersion >= disk.version

/** Fenced now, or fenced in an epoch that it skipped and has not killed for. */
export function mustKill(state: State): boolean {
  const member = state.epoch.own
  if (!member) return false
  return member.standing === 'fenced' || (member.lastFence > 0 && member.lastFence > state.durable.killedEpoch)
}

/**
 * Un-fenced, but not yet for so long that everyone who does not know of it has lost its permit, and what it last ordered is done: such an agent
 * still takes this node's statement of its kill for a proof, and executes the fence.
 */
export function isInQuarantine(state: State): boolean {
  const member = state.epoch.own
  return !!member && member.standing !== 'fenced' && member.lastFence > 0 && member.lastFence > state.durable.freedEpoch
}

/**
 * Counts from the first majority of acks, not from the learning: only then has a majority learned the un-fence, and nobody who has not can be
 * acked by one any more.
 */
function reviewQuarantine(state: State, out: Outbox, nowMs: number): void {
  const member = state.epoch.own
  if (!member || !isInQuarantine(state) || grantedUntilMs(state) <= nowMs) return
  const waitMs = quarantineMs(proofTimesOf(state))
  if (state.process.quarantine?.lastFence !== member.lastFence) {
    state.process.quarantine = { lastFence: member.lastFence, ackedAtMs: nowMs, askedAtMs: -Infinity }
    const seconds = (waitMs / 1_000).toFixed(1)
    note(out, 'quarantine', `in quarantine for ${seconds} s, until whatever is still done for its fence has certainly ended`, [member.node])
  }
  const { timings } = state
  const { quarantine } = state.process
  if (nowMs - quarantine.ackedAtMs < waitMs || nowMs - quarantine.askedAtMs < 2 * timings.heartbeatMs) return
  // What was deleted here meanwhile may run elsewhere by now, and a kubelet that was cut off from the API server starts it again all the same.
  if (quarantine.askedAtMs === -Infinity)
    note(out, 'quarantine', 'the quarantine is over; it runs again when the API server says that what is alive here belongs here', [
      member.node,
    ])
  quarantine.askedAtMs = nowMs
  out.push({ kind: 'check-bound', lastFence: quarantine.lastFence })
}

/**
 * It lacks its permit for one thing alone: its quarantine is over, and no API server has said yet what belongs here. Who is to bring the API server back may
 * not wait for that.
 */
export const waitsForApiAlone = (state: State, nowMs: number): boolean => waitsForApiUntilMs(state) > nowMs

/** Until when it has the acks of a permit for that; `-Infinity`: it waits for something else. */
export function waitsForApiUntilMs(state: State): number {
  const { quarantine, lastTickMs } = state.process
  const isOver = isInQuarantine(state) && quarantine?.lastFence === state.epoch.own?.lastFence && quarantine?.askedAtMs !== -Infinity
  return isOver && !hasConsented(state) && !wantsFence(state) && !isWaitingForRooms(state, lastTickMs) ? grantedUntilMs(state) : -Infinity
}

/** Looked up after the wait, so that nothing which was done for the fence comes later. */
export function onBound(state: State, out: Outbox, lastFence: number, nowMs: number): void {
  if (state.process.quarantine?.lastFence !== lastFence || state.process.quarantine.askedAtMs === -Infinity || !isInQuarantine(state))
    return
  changeDurable(state, out, { freedEpoch: lastFence })
  reviewContainment(state, out, nowMs)
}

function targetLevel(state: State, nowMs: number): ContainmentLevel {
  if (mustKill(state) || hasConsented(state) || wantsFence(state)) return 'kill'
  if (!state.durable.membership) return state.process.isFreshBoot ? 'pause' : 'none'
  // A room that was declared dead and boots may have all the acks of its old epoch before it hears of the forced one.
  if (state.process.isFreshBoot && !state.process.hasHadPermit && nowMs - state.process.startedAtMs < state.timings.detectMs) return 'pause'
  if (hasPermit(state, nowMs)) return 'none'
  if (isInQuarantine(state)) return 'pause'
  // An agent that was restarted on a running node finds workloads whose permit it cannot know, and genesis finds them without one: it asks before it
  // pauses, and does not pet.
  // Once contained it stays so until a permit: an un-fence within the grace must not free it.
  const isStarting =
    state.process.containment.target === 'none' &&
    !state.process.hasHadPermit &&
    !state.epoch.hasConflict &&
    state.epoch.isUnderstood &&
    nowMs - state.process.graceFromMs < state.timings.restartGraceMs
  return isStarting ? 'none' : 'pause'
}

/** Brings containment in line with the permit. Called at every tick and after whatever may have changed it. */
export function reviewContainment(state: State, out: Outbox, nowMs: number): void {
  reviewQuarantine(state, out, nowMs)
  if (hasPermit(state, nowMs)) state.process.permitSeenAtMs = nowMs
  const level = targetLevel(state, nowMs)
  if (level === 'none' && !state.process.hasHadPermit && hasPermit(state, nowMs)) {
    state.process.hasHadPermit = true
    if (state.durable.bootId !== state.self.bootId) changeDurable(state, out, { bootId: state.self.bootId })
    // The process before this one may have paused what runs here, and died.
    if (state.process.containment.target === 'none') contain(out, 'none')
  }
  if (level !== state.process.containment.target) {
    const before = state.process.containment.target
    state.process.containment = newContainment(level, nowMs)
    contain(out, level)
    // A node that is un-fenced goes through a pause until its first acks: it had no permit to lose.
    if (level === 'pause' && before === 'none') note(out, 'permit-lost', reasonToPause(state))
    if (level === 'kill') note(out, 'own-fence', reasonToKill(state), [state.self.node])
    if (level === 'none' && before !== 'none') note(out, 'permit-regained', 'a majority acked: workloads go on')
    return
  }
  const isVerified = state.process.containment.level === level && state.process.containment.isVerified
  if (level === 'kill' && isVerified) noteKilled(state, out)
  if (level === 'none' || isVerified) return
  // It kills by its own will, and has a permit until that is done.
  if (level === 'kill' && hasPermit(state, nowMs)) state.process.containment = { ...state.process.containment, targetSinceMs: nowMs }
  else rebootIfLate(state, out, nowMs)
}

function reasonToPause({ epoch, formats, durable: { membership } }: State): string {
  if (membership && !epoch.isUnderstood) return whyNotUnderstood(membership, formats).reason
  return 'the grants still valid are no majority: workloads are paused'
}

function reasonToKill(state: State): string {
  if (mustKill(state)) return `fenced in epoch ${state.durable.membership?.epoch}: workloads are killed`
  if (hasConsented(state)) return 'this node consented to its fence, and waits to hear of it: nothing runs here until then'
  const why = state.process.isHostStopping ? 'this host stops' : 'this node is in maintenance'
  return `${why}: its workloads are killed, and then it consents to be fenced`
}

function rebootIfLate(state: State, out: Outbox, nowMs: number): void {
  const { process, timings } = state
  if (nowMs < resetDeferredUntilMs(state)) return
  if (nowMs - process.containment.targetSinceMs <= timings.killMs) return
  process.containment = { ...process.containment, targetSinceMs: nowMs }
  const why = process.containment.isUnmounting ? 'in time: a shared volume is still open' : `within ${timings.killMs} ms`
  out.push({ kind: 'reboot', reason: `${process.containment.target} was not verified ${why}` })
}

/** An error of this program: what it knows is worth nothing any more, and a pause is what never does harm. */
export function breakDown(state: State, broken: BrokenInvariant, nowMs: number): Outbox {
  const out: Outbox = []
  const { process } = state
  process.broken = broken
  process.containment = newContainment('pause', nowMs)
  note(
    out,
    'invariant-broken',
    `an error of roomfence itself, "${broken.invariant}": ${broken.text}. This node is paused until its agent is restarted; please report this line`,
  )
  contain(out, 'pause')
  return out
}

/** All that a broken process still does: it keeps its pause, by which the watchdog is petted. */
export function stepBroken(state: State, input: Input, nowMs: number): Outbox {
  const out: Outbox = []
  const { process } = state
  if (input.kind === 'contained' && input.level === process.containment.target)
    process.containment = { ...process.containment, level: input.level, isVerified: input.isVerified }
  else if (input.kind === 'watchdog') process.watchdogMs = input.timeoutMs
  else if (input.kind === 'leaving') process.isLeaving = true
  else if (input.kind === 'tick' && !process.containment.isVerified) rebootIfLate(state, out, nowMs)
  return out
}

/** Nothing was started since the kill was verified, so it counts under every epoch learned meanwhile, and for the next where this node wants to go. */
function noteKilled(state: State, out: Outbox): void {
  const { membership, killedEpoch } = state.durable
  if (!membership) return
  const killedFor = membership.epoch + (!mustKill(state) && wantsFence(state) ? 1 : 0)
  if (killedEpoch >= killedFor) return
  changeDurable(state, out, { killedEpoch: killedFor })
  const { process } = state
  process.heartbeatAtMs = -Infinity
  // The watchdog is closed when a majority has this.
  if (process.isHostStopping) process.withdrawal = { fromSequence: process.sequence + 1, ackedBy: new Set() }
}

/**
 * Whether the watchdog may be petted at this very moment; ask immediately before each pet. Between the end of the permit and a verified
 * pause nobody pets.
 */
export function mayPet(state: State, nowMs: number): boolean {
  const { target, level, isVerified } = state.process.containment
  return isPettedByPermit(state, nowMs) || (target !== 'none' && level === target && isVerified)
}

/** A node that kills by its own will has a permit until it has consented. */
const isPettedByPermit = (state: State, nowMs: number): boolean => state.process.containment.target !== 'pause' && hasPermit(state, nowMs)

/** Fenced, and nothing runs here any more: this node may be switched off. */
export const isOut = ({ epoch: { own }, durable }: State): boolean => own?.standing === 'fenced' && durable.killedEpoch >= own.lastFence

/**
 * Until when the watchdog may be petted by another thread that knows no more than this, monotonic ms. Sent again at every tick, and before anything is sent
 * that shortens it.
 *
 * @param verifiedAtMs when the last look found what runs here contained
 */
export function mayPetUntilMs(state: State, nowMs: number, verifiedAtMs: number): number {
  if (!mayPet(state, nowMs)) return Math.min(graceUntilMs(state), verifiedAtMs + state.timings.killMs)
  if (!isPettedByPermit(state, nowMs)) return verifiedAtMs + state.timings.killMs
  // A loop that stands still for longer than a permit is no agent any more, also where this node has all the votes.
  return Math.min(mayRunUntilMs(state), nowMs + state.timings.permitMs)
}

/**
 * Whether the watchdog may be closed: the withdrawal of its protection was acked by a majority, or nothing can run anyway. Its own vote counts: no
 * proof of its end is ever made of its own statement about its door, so each has a voter in it that acked.
 */
export function mayCloseWatchdog(state: State): boolean {
  const membership = state.durable.membership
  if (!membership) return true
  if (!state.process.withdrawal) return false
  if (state.process.isHostStopping) {
    // Closed with the consent, never without it.
    if (isOut(state)) return true
    if (!hasConsented(state)) return false
  }
  const self = nodeVoter(state.self.node, state.self.incarnation)
  const { ackedBy } = state.process.withdrawal
  return isMajority(votesOf(membership), (voter) => voter === self || ackedBy.has(voter))
}

/** A voter counts its own vote while its door to itself is open: it learns a fence of itself, it never accepts one. */
export function grantSelf(state: State): void {
  if (state.epoch.ownVoter !== undefined) addGrant(state.epoch, state.epoch.ownVoter, Infinity, state.timings.permitMs)
}
