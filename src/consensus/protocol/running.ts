/**
 * Decides whether this node may run workloads and pet its watchdog, and sets its containment (docs/protocol/permit.md,
 * docs/protocol/containment.md).
 */
import { isWaitingForRooms } from './cold-start.ts'
import { hasConsented, wantsFence } from './consent.ts'
import { whyNotUnderstood } from './formats.ts'
import { isMajority, nodeVoter, votesOf } from './membership.ts'
import { changeDurable, contain, note, type Outbox } from './outbox.ts'
import { addGrant, permitUntilMs } from './permit.ts'
import { type BrokenInvariant, type ContainmentLevel, newContainment } from './process.ts'
import { graceUntilMs, resetDeferredUntilMs, slowKillUntilMs } from './self-reset.ts'
import { isFenceExpected } from './shutdown.ts'
import { type Input, isInQuarantine, isOut, proofTimesOf, type State } from './state.ts'
import { quarantineMs } from './timings.ts'

/** Until when this node may run, monotonic ms; `-Infinity`: it may not. */
export function mayRunUntilMs(state: State): number {
  const isWaiting = isInQuarantine(state) || hasConsented(state) || isWaitingForRooms(state, state.process.lastTickMs)
  return isWaiting ? -Infinity : grantedUntilMs(state)
}

/** Until when a majority of this epoch's voters acks this node, or -Infinity. This alone is not a permit. */
function ackedUntilMs({ durable: { membership }, epoch }: State): number {
  if (!membership) return -Infinity
  epoch.grantedUntilMs ??= permitUntilMs(votesOf(membership), epoch.grants)
  return Math.max(epoch.grantedUntilMs, epoch.carriedUntilMs)
}

export const isAcked = (state: State, nowMs: number): boolean => ackedUntilMs(state) > nowMs

/** In a boot without a permit, the survivors wait for the kubelet. In any other they rely on the timed proof, which starts at the last ack. */
export const mayKeepHeldMounts = (state: State, nowMs: number): boolean =>
  state.durable.bootId !== state.self.bootId || isAcked(state, nowMs)

function grantedUntilMs(state: State): number {
  const membership = state.durable.membership
  if (!membership || state.process.broken || state.epoch.hasConflict || !state.epoch.isUnderstood || mustKill(state)) return -Infinity
  if (state.epoch.own?.incarnation !== state.self.incarnation) return -Infinity
  return ackedUntilMs(state)
}

export const hasPermit = (state: State, nowMs: number): boolean => mayRunUntilMs(state) > nowMs

/** A majority acks it: it has a permit, or lacks one only because it consented to its fence, or waits for the rooms after a blackout. */
export const hasMajority = (state: State, nowMs: number): boolean => !isInQuarantine(state) && grantedUntilMs(state) > nowMs

/** Records since when a majority acks this node. Only that time counts when it judges whether others are stranded. */
export function reviewMajority(state: State, nowMs: number): void {
  const { process } = state
  if (grantedUntilMs(state) <= nowMs) process.majoritySinceMs = Infinity
  else if (process.majoritySinceMs === Infinity) process.majoritySinceMs = nowMs
}

/** The agent's state is on disk and no invariant is broken, so other modules may act on it. */
export const isReliable = ({ disk, process }: State): boolean => process.broken === undefined && disk.persistedVersion >= disk.version

/** Fenced now, or fenced in an epoch that it skipped and has not killed for. */
export function mustKill(state: State): boolean {
  const member = state.epoch.own
  if (!member) return false
  return member.standing === 'fenced' || (member.lastFence > 0 && member.lastFence > state.durable.killedEpoch)
}

/**
 * The quarantine counts from the first majority of acks. Only then has a majority learned the un-fence, so that an uninformed agent cannot
 * renew its permit.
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
  // A deleted pod may run elsewhere by now, and a kubelet without the API server would still restart it here.
  if (quarantine.askedAtMs === -Infinity)
    note(out, 'quarantine', 'the quarantine is over; it runs again when the API server confirms that its pods are still bound to it', [
      member.node,
    ])
  quarantine.askedAtMs = nowMs
  out.push({ kind: 'check-bound', lastFence: quarantine.lastFence })
}

/**
 * The quarantine is over, and the permit waits only for the API server to confirm the local pods. The datastore must not wait for this,
 * because the API server depends on it.
 */
export const waitsForApiAlone = (state: State, nowMs: number): boolean => waitsForApiUntilMs(state) > nowMs

/** Until when the node has acks while it waits only for the API server. Otherwise -Infinity. */
export function waitsForApiUntilMs(state: State): number {
  const { quarantine, lastTickMs } = state.process
  const isOver = isInQuarantine(state) && quarantine?.lastFence === state.epoch.own?.lastFence && quarantine?.askedAtMs !== -Infinity
  return isOver && !hasConsented(state) && !wantsFence(state) && !isWaitingForRooms(state, lastTickMs) ? grantedUntilMs(state) : -Infinity
}

/** The pods are checked after the quarantine, so that no action of the fence can follow the check. */
export function onBound(state: State, out: Outbox, lastFence: number, nowMs: number): void {
  if (state.process.quarantine?.lastFence !== lastFence || state.process.quarantine.askedAtMs === -Infinity || !isInQuarantine(state))
    return
  changeDurable(state, out, { freedEpoch: lastFence })
  reviewContainment(state, out, nowMs)
}

/** Whether the node must kill its workloads, because it is fenced or wants to be. */
export const isKilling = (state: State): boolean => mustKill(state) || hasConsented(state) || wantsFence(state)

function targetLevel(state: State, nowMs: number): ContainmentLevel {
  if (isKilling(state)) return 'kill'
  if (!state.durable.membership) return state.process.isFreshBoot ? 'pause' : 'none'
  // A room that was declared dead and boots may have all the acks of its old epoch before it hears of the forced one.
  if (state.process.isFreshBoot && !state.process.hasHadPermit && nowMs - state.process.startedAtMs < state.timings.detectMs) return 'pause'
  if (hasPermit(state, nowMs)) return 'none'
  if (isInQuarantine(state)) return 'pause'
  return isStarting(state, nowMs) ? 'none' : 'pause'
}

/**
 * After a restart or at genesis, running workloads have no known permit. The agent asks for one before it pauses them, and does not pet
 * meanwhile. Once contained, they need a permit: an un-fence during the grace period must not release them.
 */
export const isStarting = (state: State, nowMs: number): boolean =>
  state.process.containment.target === 'none' &&
  !state.process.hasHadPermit &&
  !state.epoch.hasConflict &&
  state.epoch.isUnderstood &&
  nowMs - state.process.graceFromMs < state.timings.restartGraceMs

/** Brings containment in line with the permit. Called at every tick, and after any input that may change the permit. */
export function reviewContainment(state: State, out: Outbox, nowMs: number): void {
  reviewQuarantine(state, out, nowMs)
  if (hasPermit(state, nowMs)) state.process.permitSeenAtMs = nowMs
  const level = targetLevel(state, nowMs)
  if (level === 'none' && !state.process.hasHadPermit && hasPermit(state, nowMs)) {
    state.process.hasHadPermit = true
    if (state.durable.bootId !== state.self.bootId) changeDurable(state, out, { bootId: state.self.bootId })
    // The previous process may have paused the workloads before it died.
    if (state.process.containment.target === 'none') contain(out, 'none')
  }
  if (level !== state.process.containment.target) {
    const before = state.process.containment.target
    state.process.containment = newContainment(level, nowMs)
    contain(out, level)
    // An un-fenced node goes from kill to pause, and has not lost a permit.
    if (level === 'pause' && before === 'none') note(out, 'permit-lost', reasonToPause(state))
    if (level === 'kill') note(out, 'own-fence', reasonToKill(state), [state.self.node])
    if (level === 'none' && before !== 'none') note(out, 'permit-regained', 'a majority acked: workloads resume')
    return
  }
  const isVerified = state.process.containment.level === level && state.process.containment.isVerified
  if (level === 'kill' && isVerified) noteKilled(state, out)
  reviewShutdown(state, nowMs)
  if (level === 'none' || isVerified) return
  // This kill is voluntary, and the node keeps its permit until it is done.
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
  process.containment = { ...process.containment, targetSinceMs: nowMs, pausedAtMs: -Infinity }
  const why = process.containment.isUnmounting ? 'in time: a shared volume is still open' : 'in time'
  out.push({ kind: 'reboot', reason: `${process.containment.target} was not verified ${why}` })
}

/** After a bug the state cannot be trusted, and pausing is always safe. */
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

/** A broken process only maintains its pause, which allows it to keep petting the watchdog. */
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

/**
 * Nothing has started since the kill was verified. It therefore counts for every epoch learned since, and for the next one if this node is
 * leaving.
 */
function noteKilled(state: State, out: Outbox): void {
  const { membership, killedEpoch } = state.durable
  if (!membership) return
  const killedFor = membership.epoch + (!mustKill(state) && wantsFence(state) ? 1 : 0)
  if (killedEpoch >= killedFor) return
  changeDurable(state, out, { killedEpoch: killedFor })
  state.process.heartbeatAtMs = -Infinity
  // A majority must have heard the new consent too, before the watchdog is closed.
  if (state.process.isHostStopping && state.process.withdrawal) withdraw(state)
}

/** The watchdog is closed once a majority has acked the next heartbeat. */
export function withdraw({ process }: State): void {
  process.withdrawal = { fromSequence: process.sequence + 1, ackedBy: new Set() }
  process.heartbeatAtMs = -Infinity
}

/**
 * A consent ends with its epoch, and the next epoch may be another node's fence. So a host that shuts down keeps its watchdog, and with it
 * the timed proof, until it knows its own fence. Only the last nodes of a cluster give it up after their consent.
 */
function reviewShutdown(state: State, nowMs: number): void {
  const { isHostStopping, withdrawal } = state.process
  if (isHostStopping && !withdrawal && (isOut(state) || (hasConsented(state) && !isFenceExpected(state, nowMs)))) withdraw(state)
}

/**
 * Whether the watchdog may be petted at this very moment; ask immediately before each pet. Between the end of the permit and a verified
 * pause nobody pets.
 */
export function mayPet(state: State, nowMs: number): boolean {
  const { target, level, isVerified } = state.process.containment
  return isPettedByPermit(state, nowMs) || (target !== 'none' && level === target && isVerified)
}

/** A node that kills voluntarily keeps its permit until it has consented. */
const isPettedByPermit = (state: State, nowMs: number): boolean => state.process.containment.target !== 'pause' && hasPermit(state, nowMs)

/**
 * The deadline for the thread that pets the watchdog. It is sent at every tick, and before any message that shortens it. `verifiedAtMs` is
 * when containment was last verified.
 */
export function mayPetUntilMs(state: State, nowMs: number, verifiedAtMs: number): number {
  if (!mayPet(state, nowMs)) return Math.min(Math.max(graceUntilMs(state), slowKillUntilMs(state)), verifiedAtMs + state.timings.killMs)
  if (!isPettedByPermit(state, nowMs)) return verifiedAtMs + state.timings.killMs
  // A loop that stalls for longer than a permit counts as dead, even if this node has all the votes.
  return Math.min(mayRunUntilMs(state), nowMs + state.timings.permitMs)
}

/** Fenced and killed, with no volume open and no workload that the kubelet could restart. Nothing here needs a watchdog. */
export function isCleared(state: State): boolean {
  const { containment, workloads } = state.process
  return isOut(state) && containment.level === 'kill' && containment.isVerified && workloads.isEmpty === true && !workloads.hasOpenVolumes
}

/**
 * No voter acks a fenced node, so it takes the voters' door statements for acks of its withdrawal. It cannot do without them: an un-fence
 * may already be under way, and a later fence would then count on the closed watchdog.
 */
export const isWithdrawingWhileFenced = (state: State): boolean => state.process.withdrawal !== undefined && isCleared(state)

/**
 * The watchdog may be closed once a majority has acked its withdrawal, or if nothing can run here. The node's own vote counts: a proof
 * never uses the fenced node's own door, so it always includes another voter that acked.
 */
export function mayCloseWatchdog(state: State): boolean {
  const membership = state.durable.membership
  if (!membership) return true
  if (!state.process.withdrawal) return false
  if (state.process.isHostStopping) {
    // The watchdog is closed only after the consent.
    if (isOut(state)) return true
    if (!hasConsented(state)) return false
  }
  const self = nodeVoter(state.self.node, state.self.incarnation)
  const { ackedBy } = state.process.withdrawal
  return isMajority(votesOf(membership), (voter) => voter === self || ackedBy.has(voter))
}

/** A voter always grants to itself. It accepts its own fence only after it has consented, and then has no permit anyway. */
export function grantSelf(state: State): void {
  if (state.epoch.ownVoter !== undefined) addGrant(state.epoch, state.epoch.ownVoter, Infinity, state.timings.permitMs)
}

/** The monotonic clock stops while the host is suspended, so every grant and every answer in transit is older than it looks. */
export function dropGrants({ epoch, process }: State, nowMs: number): void {
  epoch.grants.clear()
  epoch.grantedUntilMs = undefined
  epoch.carriedUntilMs = -Infinity
  process.sentAtMs.clear()
  process.witness.pending.clear()
  process.permitSeenAtMs = -Infinity
  process.graceFromMs = -Infinity
  process.awakeSinceMs = nowMs
}
