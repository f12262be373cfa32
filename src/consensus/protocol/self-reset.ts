/**
 * When a node that cannot be contained resets itself (docs/protocol/containment.md). Peers derive their timed proof from what the node
 * has stated, so it delays or skips a reset only after a majority has acked a statement that allows for it. Pure.
 */
import { formatOf } from './formats.ts'
import { isMajority, votesOf } from './membership.ts'
import { changeDurable, type Outbox } from './outbox.ts'
import { newTerms } from './process.ts'
import { isOut, type State } from './state.ts'

/** Agents of earlier formats neither wait for an unmount nor add a grace period to their timed proof. */
export const GRACE_FORMAT = 3
/** A coordinator of an earlier format cannot start a VM before the other pods of its node, so the VM would wait for the long period too. */
const LONG_GRACE_FORMAT = 4
/** Longer than a switch needs to restart. The node still resets before Kubernetes evicts its pods, after about 340 s. */
export const LONG_GRACE_MS = 240_000

/**
 * The period to state. Without a permit it stays as it is: a voter could count a shorter one from its last ack, and find that it has
 * already passed.
 */
function wantedGraceMs({ process: { workloads, terms }, timings }: State, format: number, hasPermit: boolean): number {
  if (!workloads.hasOpenVolumes || format < GRACE_FORMAT) return 0
  const longMs = hasPermit ? (format >= LONG_GRACE_FORMAT && workloads.longGraceMs) || 0 : terms.graceMs
  return Math.max(timings.unmountGraceMs, longMs)
}

/** Runs before each tick's heartbeat, so that the state is saved before a new watchdog is stated. */
export function reviewTerms(state: State, out: Outbox, hasPermit: boolean): void {
  const { process, durable, epoch } = state
  const { membership } = durable
  if (!membership) return
  // The witness stores no statements, so its acks do not count. The node's own vote does: no proof uses its own door.
  const isAcked = (): boolean => isMajority(votesOf(membership), (voter) => voter === epoch.ownVoter || process.terms.ackedBy.has(voter))
  const before = process.terms
  before.isAcked ||= isAcked()
  const graceMs = wantedGraceMs(state, formatOf(membership), hasPermit)
  if (process.watchdogMs !== process.terms.watchdogMs) process.terms = newTerms(process.sequence + 1, process.watchdogMs, graceMs)
  else if (graceMs !== process.terms.graceMs)
    process.terms = newTerms(process.sequence + 1, process.watchdogMs, graceMs, Math.min(graceMs, grantedGraceMs(state)))
  const { terms } = process
  terms.isAcked ||= isAcked()
  if (process.watchdogMs !== undefined) process.hasNeverStatedWatchdog = false
  const isWatchdogWithdrawn =
    process.watchdogMs === undefined && (durable.isWatchdogWithdrawn || (process.workloads.isBlind && (terms.isAcked || isNewcomer(state))))
  if (isWatchdogWithdrawn !== durable.isWatchdogWithdrawn) changeDurable(state, out, { isWatchdogWithdrawn })
}

/** An empty state directory is not enough: peers may hold the statement of an earlier incarnation. */
const isNewcomer = ({ process, self, epoch: { own } }: State): boolean =>
  process.hasNeverStatedWatchdog && (own === undefined || (own.incarnation === self.incarnation && own.lastFence <= 0))

/** A fenced node has killed its VMs, so it has no reason to wait long. It keeps stating the long period, which errs on the safe side. */
const usedGraceMs = ({ epoch, timings }: State, graceMs: number): number =>
  epoch.own?.standing === 'fenced' ? Math.min(graceMs, timings.unmountGraceMs) : graceMs

/** Every majority has a voter that counts at least this period. */
export const grantedGraceMs = ({ process: { terms } }: State): number => (terms.isAcked ? terms.graceMs : terms.unackedGraceMs)

/** Until when the watchdog may be petted although the kernel can still write to a volume. */
export function graceUntilMs(state: State): number {
  const { containment, permitSeenAtMs } = state.process
  return containment.isUnmounting ? permitSeenAtMs + usedGraceMs(state, grantedGraceMs(state)) : -Infinity
}

/** Kills took up to 5.7 s on busy nodes. One that takes this long hangs, and only a reset lets the node return. */
const SLOW_KILL_MS = 30_000

/**
 * Until when a kill may go on unverified. A node whose pods are paused and whose volumes are closed is as harmless as any paused node, so
 * its timed proof holds. Each look at the pods may take `killMs`, and must confirm the pause again.
 */
export const slowKillUntilMs = ({ process: { containment }, timings }: State): number =>
  Math.min(containment.pausedAtMs + 2 * timings.killMs, containment.targetSinceMs + Math.max(SLOW_KILL_MS, timings.killMs))

/**
 * Nothing pets during a late pause, so the stated watchdog resets the node within its timed proof. A starved agent therefore has the
 * watchdog's whole timeout. After that the agent resets the node itself, in case the watchdog has failed.
 */
function latePauseUntilMs({ process: { containment, watchdogMs = 0, withdrawal } }: State): number {
  const isLeftToWatchdog = containment.target === 'pause' && !containment.isUnmounting && withdrawal === undefined
  return isLeftToWatchdog ? containment.targetSinceMs + watchdogMs : -Infinity
}

const SLOW_CHECK_TIMEOUT_MS = 20_000

/**
 * In two cases a slow check is no reason for a reset. A booting host is slow, and a reset would only repeat the boot. A fenced node that has
 * killed and is empty has nothing left to stop. A new agent there gets the time to find that out: it might have started much later, so no
 * proof can depend on its speed. An open watchdog is not petted meanwhile, and fires on time.
 */
function slowCheckUntilMs(state: State): number {
  const { process } = state
  const { workloads, containment } = process
  if (workloads.isBlind || containment.isUnmounting) return -Infinity
  const hasKilled = isOut(state)
  if (hasKilled && workloads.isEmpty === true && !workloads.hasOpenVolumes) return containment.targetSinceMs + SLOW_CHECK_TIMEOUT_MS
  return (process.isFreshBoot || hasKilled) && !process.hasHadPermit ? process.startedAtMs + SLOW_CHECK_TIMEOUT_MS : -Infinity
}

/** The node is not reset before this time, although its containment is overdue. */
export const resetDeferredUntilMs = (state: State): number => Math.max(slowCheckUntilMs(state), containedByMs(state))

function containedByMs(state: State): number {
  const { process, durable, timings } = state
  if (process.watchdogMs !== undefined) return Math.max(graceUntilMs(state), slowKillUntilMs(state), latePauseUntilMs(state))
  // From here on this process has stated no watchdog. One that an earlier process left armed is not petted, and fires on time.
  if (process.workloads.isBlind)
    return durable.isWatchdogWithdrawn || process.workloads.areHeld ? Infinity : process.startedAtMs + timings.permitMs
  if (!process.containment.isUnmounting) return slowKillUntilMs(state)
  return (
    (process.hasHadPermit ? process.permitSeenAtMs : process.startedAtMs) +
    usedGraceMs(state, Math.max(timings.unmountGraceMs, process.terms.graceMs))
  )
}

// The watchdog timeout that a node states, and on which its peers base the timed proof. Pure.

/**
 * The longer of the driver's timeout and what `roomfence watchdog-test` measured. Some boards with Intel's TCO timer reset only at its second
 * expiry, so it counts twice until it has been measured.
 */
export function resetsAfterMs(
  { timeoutMs, identity }: { readonly timeoutMs: number; readonly identity?: string | undefined },
  measured: { readonly timeoutMs: number; readonly afterMs: number } | undefined,
): number {
  if (!measured) return identity === 'iTCO_wdt' ? 2 * timeoutMs : timeoutMs
  // The timeout may have changed since the test, and the delay may be a constant or a factor.
  return Math.ceil(
    Math.max(timeoutMs, timeoutMs + measured.afterMs - measured.timeoutMs, (timeoutMs * measured.afterMs) / measured.timeoutMs),
  )
}
