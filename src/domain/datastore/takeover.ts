/** Decides the next step for the datastore instance on this node (docs/protocol/datastore.md). Pure. */
import type { NodeId } from '../../consensus/protocol/ids.ts'
import { type Member, type Membership, memberOf } from '../../consensus/protocol/membership.ts'
import type { ProcessState } from '../../consensus/protocol/process.ts'
import type { YesOrNo } from '../../consensus/protocol/reasons.ts'
import { waitsForApiUntilMs } from '../../consensus/protocol/running.ts'
import type { State } from '../../consensus/protocol/state.ts'
import type { DatastoreStatement } from '../../consensus/wire/statements.ts'
import { type Action, CAUGHT_UP_BYTES, type InstanceReading } from './instance.ts'
import { forbiddingPrecondition } from './preconditions.ts'

/** A primary that was silent for this long before it was lost may have been reconfigured meanwhile. */
export const OLDEST_STATEMENT_MS = 10_000
/** A node that was silent for this long may have taken over. */
const IN_TOUCH_MS = 5_000

export const isCaughtUp = (position: number, followedTo: number): boolean => position - followedTo <= CAUGHT_UP_BYTES

/** What must survive a restart of the agent. Each field is an epoch; 0 means that there was no such fence. */
export interface StoredDatastore {
  /** Fences of the other node up to this epoch predate this record. */
  readonly sinceEpoch: number
  /** The last epoch in which the instance here was a primary that had every write; -1: never. */
  readonly newestEpoch: number
  /** The last fence of the other node for which the instance here was found to have every write that was acknowledged. */
  readonly settledFence: number
  /** The last fence for which an operator accepted a loss of writes. */
  readonly approvedFence: number
  /** The last fence for which the takeover is complete. */
  readonly releasedFence: number
  /** The epoch in which an operator allowed writes without the other instance, or -1. */
  readonly releaseAskedIn: number
}

export const newMemory = (sinceEpoch: number): StoredDatastore => ({
  sinceEpoch,
  newestEpoch: -1,
  settledFence: 0,
  approvedFence: 0,
  releasedFence: 0,
  releaseAskedIn: -1,
})

/** The last statement that this agent process received about the other instance. */
export interface HeardStatement {
  readonly statement: DatastoreStatement
  readonly atMs: number
}

export interface TakeoverFacts {
  readonly membership: Membership
  readonly self: NodeId
  /** The node with the other instance. */
  readonly other: NodeId
  readonly reading: InstanceReading
  readonly heard: HeardStatement | undefined
  /** The last sign of life of the other node or its instance; -Infinity if this process has seen none. */
  readonly otherAliveAtMs: number
  /** An operator confirmed that the other node is off, and nothing was heard of it since. */
  readonly isOtherOff: boolean
  /** This node's workloads are paused or killed, for a reason other than waiting for the API server. */
  readonly isContained: boolean
  /** As `isStarting` (securing.ts) says. */
  readonly isStarting: boolean
  /** The last action of this agent process. A read cannot distinguish a pause from a close. */
  readonly lastAction: Action | undefined
  readonly stored: StoredDatastore
  /** How much of an asynchronous primary's writes may be lost. Above 0, this node secures its instance. */
  readonly mayGiveUpMs: number
  /** When this node sent the statement that the other node last acknowledged; -Infinity if there is none. */
  readonly answeredAtMs: number
  /** The other node has acknowledged that this one no longer vouches for its standby. */
  readonly isWithdrawn: boolean
  /** When the other node has certainly stopped its secured instance; Infinity if that is unknown. */
  readonly otherStopsAtMs: number
  readonly nowMs: number
}

export type TakeoverStep =
  | { readonly kind: 'none' }
  | { readonly kind: 'act'; readonly action: Action; readonly why: string; readonly isPermitNeeded: boolean }
  /** This instance has every acknowledged write, or its loss is within the limit. Must be stored before any action. */
  | { readonly kind: 'settled'; readonly fence: number; readonly why: string; readonly isGivingUp: boolean }
  /** The takeover is complete. Must be stored. */
  | { readonly kind: 'released'; readonly fence: number }
  | {
      readonly kind: 'wait'
      readonly reason: string
      readonly next: string
      /** The data here is not needed, because the other instance is newer and takes writes. */
      readonly mayRebuild?: boolean
    }

const act = (action: Action, why: string): TakeoverStep => ({ kind: 'act', action, why, isPermitNeeded: true })
/** Safe whichever room survives, so it needs no permit. */
const actAnyway = (action: 'pause' | 'close' | 'open', why: string): TakeoverStep => ({ kind: 'act', action, why, isPermitNeeded: false })

/** One thing at a time: the instance is read again after each. */
export function takeoverStep(facts: TakeoverFacts): TakeoverStep {
  const { membership, self, other } = facts
  const own = memberOf(membership, self)
  const lost = memberOf(membership, other)
  if (!own || !lost) return { kind: 'none' }
  const isOtherLost = own.standing !== 'fenced' && lost.standing === 'fenced'
  if (isOld(facts) && !(isOtherLost && isApproved(facts, lost))) return closing(facts, isOtherLost)
  if (own.standing === 'fenced' || facts.isContained) return withoutPermit(facts, lost)
  return isOtherLost ? takingOver(facts, lost, own) : together(facts)
}

/** Whether the epoch is after this node's last fence. If so, the other instance has not taken over since. */
export const isSinceFence = ({ lastFence }: Member, epoch: number): boolean => lastFence === 0 || epoch > lastFence
/** As `isSinceFence`, for an epoch that is -1 if there is none. */
const wasSinceFence = (own: Member | undefined, epoch: number): boolean => epoch > (own?.lastFence || -1)

/** The last epoch in which this instance was known to be complete, or -1. */
const lastNewest = ({ newestEpoch, settledFence, approvedFence }: StoredDatastore): number =>
  Math.max(newestEpoch, settledFence || -1, approvedFence || -1)

/** The other instance may have taken over. A stale API server would then restart pods that have run elsewhere. */
function isLeftBehind({ membership, self, reading, stored }: TakeoverFacts): boolean {
  const own = memberOf(membership, self)
  return reading.role === 'primary' && reading.followedTo === undefined && own !== undefined && !isSinceFence(own, lastNewest(stored))
}

/** A release lasts until an operator ends it or this node is fenced. */
export const isReleaseAsked = ({ membership, self, stored }: Pick<TakeoverFacts, 'membership' | 'self' | 'stored'>): boolean =>
  wasSinceFence(memberOf(membership, self), stored.releaseAskedIn)

/** Whether this is a primary from which the other instance has, or may have, taken over. */
export function isOld({
  membership,
  self,
  reading,
  heard,
  stored,
}: Pick<TakeoverFacts, 'membership' | 'self' | 'reading' | 'heard' | 'stored'>): boolean {
  if (reading.role !== 'primary' || !heard) return false
  const newest = Math.max(0, lastNewest(stored))
  if (heard.statement.wentOnFor !== null) return heard.statement.wentOnFor > newest
  // The other node has no record, as after the first start. Closing for that alone could discard the only good copy.
  const lastFence = memberOf(membership, self)?.lastFence ?? 0
  return lastFence > newest && lastFence > stored.sinceEpoch
}

/** Whether this primary has every write: the other instance follows it, or reports no writes of its own since. */
export function isNewest({ membership, self, reading, heard, stored }: TakeoverFacts): boolean {
  if (memberOf(membership, self)?.standing === 'fenced' || reading.role !== 'primary') return false
  if (reading.followedTo !== undefined) return true
  // A node in the current epoch does not take over for an earlier fence.
  if (heard?.statement.epoch !== membership.epoch) return false
  const latest = lastNewest(stored)
  // The other node has no record of earlier fences, so this instance must have been complete since its own last fence.
  if (heard.statement.wentOnFor === null) return wasSinceFence(memberOf(membership, self), latest)
  return heard.statement.wentOnFor <= latest
}

/** No client can write to it, even after a restart. */
export const isShut = ({ isClosed, hasOldSessions }: InstanceReading, lastAction: Action | undefined): boolean =>
  isClosed && !hasOldSessions && lastAction === 'close'

export type InstancePair = Pick<TakeoverFacts, 'membership' | 'self' | 'other' | 'lastAction'>

/** Only this node is fenced, so the other instance takes over once it has every write. */
export const isHandingOver = ({ membership, self, other }: InstancePair): boolean =>
  memberOf(membership, self)?.standing === 'fenced' && memberOf(membership, other)?.standing !== 'fenced'

export const isHeardNow = ({ heard, nowMs }: TakeoverFacts): boolean => heard !== undefined && nowMs - heard.atMs <= IN_TOUCH_MS

/** Closes an old primary, so that its clients move to the other instance. */
function closing(facts: TakeoverFacts, isOtherLost: boolean): TakeoverStep {
  const { other, heard, reading, lastAction } = facts
  const isSilent = heard?.statement.role === 'unknown'
  const reason = isSilent
    ? `the local datastore instance may be outdated: the instance on ${other} may have taken over, and does not answer`
    : `the local datastore instance is outdated: the instance on ${other} has taken over`
  if (!isShut(reading, lastAction)) return actAnyway('close', reason)
  if (isOtherLost) return waiting(facts, reason)
  const next = 'rebuild it as a standby: docs/integrations/datastore.md, "Rebuild an instance"'
  const mayRebuild = isHeardNow(facts) && heard?.statement.isOpen === true
  return {
    kind: 'wait',
    reason,
    mayRebuild,
    next: isSilent ? `start the instance on ${other} first. Only if that instance accepts writes, ${next}` : next,
  }
}

/**
 * A node without a permit may miss a takeover. So its primary serves only while the other instance has visibly not taken over: then it is all that there is, for both rooms, and
 * without an API server no node could come back.
 */
function withoutPermit(facts: TakeoverFacts, { standing, lastFence }: Member): TakeoverStep {
  const { reading, heard, membership, other, stored, lastAction } = facts
  if (reading.role !== 'primary') return { kind: 'none' }
  const isFollowed = reading.followedTo !== undefined
  const isAgreed = isHeardNow(facts) && heard?.statement.epoch === membership.epoch
  // It stays closed, because an earlier agent process may have promised that to the other node.
  const isGivenAway = reading.isClosed && lastAction !== 'pause'
  if (isHandingOver(facts) && (isGivenAway || (isAgreed && isFollowed)))
    return isShut(reading, lastAction)
      ? { kind: 'none' }
      : actAnyway('close', `this node is fenced, and the instance on ${other} takes over`)
  if (facts.mayGiveUpMs > 0) return securing(facts, isAgreed)
  // The other instance cannot take over: it has not been vouched for since this one was released.
  const isAlone = standing === 'fenced' && stored.releasedFence === lastFence
  // A fenced node knows that the others continue without it.
  const isStarting = facts.isStarting && !isHandingOver(facts) && !isLeftBehind(facts)
  const mayServe = isFollowed || isHeardNow(facts) || isAlone || isStarting
  const pause = actAnyway('pause', `this node has no permit and no contact with the instance on ${other}, which may take over`)
  if (!reading.isClosed) return mayServe ? { kind: 'none' } : pause
  // After a close, a node in an earlier epoch may be taking over because of it.
  const mayOpen = isAgreed || isAlone || (isFollowed && lastAction === 'pause')
  if (mayOpen) return actAnyway('open', `the instance on ${other} has not taken over, so the local instance is the only primary`)
  return reading.hasOldSessions && lastAction === 'pause' ? pause : { kind: 'none' }
}

/** The other node measures from the last statement that it received, so this node measures from sending that statement. */
const isAnsweredNow = ({ answeredAtMs, nowMs }: TakeoverFacts): boolean => nowMs - answeredAtMs <= IN_TOUCH_MS

/** The other node takes over once this one has certainly stopped, so this primary serves only while that node answers. */
function securing(facts: TakeoverFacts, isAgreed: boolean): TakeoverStep {
  const { isClosed, hasOldSessions } = facts.reading
  if (isAnsweredNow(facts) && (isAgreed || !isClosed))
    return isClosed ? actAnyway('open', `${facts.other} answers, and has not taken over`) : { kind: 'none' }
  return isClosed && !hasOldSessions
    ? { kind: 'none' }
    : actAnyway('pause', `this node has no permit, and ${facts.other} does not answer and may take over`)
}

/** No write is possible that the other node does not expect. A node without a permit pets its watchdog only then. */
export const isSecured = (facts: TakeoverFacts): boolean =>
  facts.reading.role === 'standby' || (facts.reading.isClosed && !facts.reading.hasOldSessions) || isAnsweredNow(facts)

/** Until when the other node may still serve on the strength of an answer from this one. */
export const countedOnUntilMs = (heard: HeardStatement | undefined, clockRateError: number): number =>
  heard ? heard.atMs + ((1 + clockRateError) / (1 - clockRateError)) * IN_TOUCH_MS : Infinity

/** Neither node is fenced. */
function together(facts: TakeoverFacts): TakeoverStep {
  const { role, position, followedTo, isReleased, isWaiting, isClosed } = facts.reading
  // A rebuilt standby inherits the release. Undo it, so that a late promotion acknowledges nothing.
  if (role === 'standby' && isReleased) return act('lock', 'this standby was rebuilt from an instance that continued alone')
  if (!isNewest(facts)) return { kind: 'none' }
  if (isClosed) return act('open', 'the other instance has not taken over')
  const isAgreed = facts.heard?.statement.epoch === facts.membership.epoch
  if (isReleaseAsked(facts))
    return isWaiting && isAgreed && facts.isWithdrawn
      ? act('release', 'an operator requested it, and the other node knows that its standby will fall behind')
      : { kind: 'none' }
  return isReleased && followedTo !== undefined && isCaughtUp(position, followedTo)
    ? act('lock', 'the other instance has caught up: writes wait for it again')
    : { kind: 'none' }
}

const isApproved = ({ stored, isOtherOff }: TakeoverFacts, { lastFence }: Member): boolean =>
  stored.approvedFence === lastFence && isOtherOff

function takingOver(facts: TakeoverFacts, lost: Member, own: Member): TakeoverStep {
  const { reading, stored, other } = facts
  const fence = lost.lastFence
  if (stored.releasedFence === fence)
    // If the old primary still runs, hold-datastore.sh has closed this instance at its start.
    return reading.role === 'primary' && reading.isClosed
      ? act('open', `the local instance has been the primary since ${other} was fenced`)
      : { kind: 'none' }
  const forbidding = forbiddingPrecondition(reading, facts.heard?.statement)
  if (forbidding) return { kind: 'wait', reason: forbidding.reason, next: forbidding.next }
  const isAskedFor = isApproved(facts, lost)
  if (stored.settledFence !== fence && !isAskedFor) {
    const answer = hasAllWrites(facts, own, lost)
    const why = `the local instance has every write that ${other} acknowledged`
    if (answer.isSettled) return { kind: 'settled', fence, why, isGivingUp: false }
    if (isServedThere(facts, lost)) return { kind: 'none' }
    if (isLeftBehind(facts) && (!reading.isClosed || reading.hasOldSessions)) return actAnyway('pause', answer.reason)
    if (!mayBeGivenUp(facts, own) || facts.otherStopsAtMs === Infinity) return waiting(facts, answer.reason)
    if (facts.nowMs < facts.otherStopsAtMs) return { kind: 'none' }
    return {
      kind: 'settled',
      fence,
      why: `${other} has stopped, and the local instance takes over with a loss of ${lossOf(facts)}`,
      isGivingUp: true,
    }
  }
  const why = isAskedFor ? 'an operator approved the takeover' : `${other} is fenced in epoch ${fence}`
  if (reading.role === 'standby') return act('promote', why)
  if (reading.isClosed) return act('open', why)
  return reading.isWaiting ? act('release', why) : { kind: 'released', fence }
}

/** The lost node secured its primary, and the loss is within `mayGiveUpMs`. */
function mayBeGivenUp(facts: TakeoverFacts, own: Member): boolean {
  const { mayGiveUpMs, reading, heard, otherAliveAtMs } = facts
  if (mayGiveUpMs === 0 || reading.role !== 'standby' || reading.isFollowing || heard?.statement.isSecured !== true) return false
  const { role, epoch } = heard.statement
  const isFresh = isSinceFence(own, epoch) && otherAliveAtMs - heard.atMs <= OLDEST_STATEMENT_MS
  return role === 'primary' && isFresh && (lostMs(facts) ?? Infinity) <= mayGiveUpMs
}

/** The lost primary knows of its fence and still serves: it hands over as soon as the instance here follows it. */
function isServedThere(facts: TakeoverFacts, { lastFence }: Member): boolean {
  const { role, epoch, isLast } = facts.heard?.statement ?? {}
  return isHeardNow(facts) && role === 'primary' && isLast === false && epoch !== undefined && epoch >= lastFence
}

type Answer = YesOrNo<'isSettled'>
const no = (reason: string): Answer => ({ isSettled: false, reason })

/** Whether every write that was acknowledged anywhere is here. */
const hasAllWrites = (facts: TakeoverFacts, own: Member, lost: Member): Answer =>
  facts.reading.role === 'primary' ? isOnlyPrimary(facts, own) : isVouchedStandby(facts, own, lost)

function isOnlyPrimary({ other, stored, heard }: TakeoverFacts, own: Member): Answer {
  const latest = lastNewest(stored)
  if (latest < 0 || !isSinceFence(own, latest))
    return no(
      latest < 0
        ? `the instance on ${other} was never seen to replicate from this one`
        : `this node was fenced in epoch ${own.lastFence}, and the local instance has not been confirmed complete since then`,
    )
  return heard?.statement.role === 'primary' && own.lastFence === 0
    ? no(`${other} reported that its instance is also a primary`)
    : { isSettled: true }
}

/** A standby cannot know whether it was in sync. Its primary can, and freezes when it is lost: so its last statement stays true. */
function isVouchedStandby({ self, other, heard, otherAliveAtMs, reading }: TakeoverFacts, own: Member, lost: Member): Answer {
  if (!heard) return no(`${other} has not reported on its instance since this agent started`)
  const { statement, atMs } = heard
  if (statement.role !== 'primary') return no(`the last report from ${other} did not show a primary`)
  if (statement.vouchesFor !== self) return no(`${other} did not confirm that the local instance has every write`)
  if (!isSinceFence(own, statement.epoch)) return no(`the last report from ${other} is older than the last fence of this node`)
  if (statement.isLast && statement.epoch < lost.lastFence) return no(`the last report from ${other} was for an earlier fence`)
  if (otherAliveAtMs - atMs > OLDEST_STATEMENT_MS)
    return no(`${other} kept running for more than ${OLDEST_STATEMENT_MS / 1_000} s after its last report`)
  // Another standby under the same name would have been vouched for in place of this one.
  return reading.position < statement.confirmed
    ? no(`the local instance lacks ${statement.confirmed - reading.position} bytes that ${other} reported as replicated`)
    : { isSettled: true }
}

function waiting(facts: TakeoverFacts, reason: string): TakeoverStep {
  const { other, isOtherOff, self } = facts
  const confirm = isOtherOff ? '' : `make sure that ${other} is off and stays off; roomfence confirm-dead --node ${other} --by NAME; then, `
  return {
    kind: 'wait',
    reason: `the datastore has accepted no writes since ${other} was fenced: ${reason}. If the local instance takes over now, it loses ${lossOf(facts)}`,
    next: `${confirm}on ${self}: roomfence use-datastore --by NAME`,
  }
}

/** The time from the newest write here to the other node's last sign of life, if known. */
function lostMs({ reading: { newestAgoMs }, otherAliveAtMs, nowMs }: TakeoverFacts): number | undefined {
  return newestAgoMs === undefined || otherAliveAtMs === -Infinity ? undefined : Math.max(0, newestAgoMs - (nowMs - otherAliveAtMs))
}

/** Describes the known loss if this instance takes over as it is. */
export function lossOf(facts: TakeoverFacts): string {
  const { reading, heard, other } = facts
  if (reading.role === 'primary') return `every write that ${other} acknowledged alone`
  const bytes =
    heard?.statement.role === 'primary' ? `${Math.max(0, heard.statement.position - reading.position)} bytes of log or more` : undefined
  const ms = lostMs(facts)
  const seconds = ms === undefined ? undefined : `${(ms / 1_000).toFixed(1)} s of writes`
  const known = [seconds, bytes].filter((one) => one !== undefined)
  return known.length === 0 ? 'an unknown amount of data' : known.join(', ')
}

// How a node without a permit secures its instance (docs/protocol/datastore.md, "Whom an instance serves"). Pure.

export interface LooksAtInstance {
  /** When it was last seen secured, or -Infinity. */
  readonly securedAtMs: number
  readonly lookEveryMs: number
}

/**
 * Until when the datastore allows a node without a permit to pet its watchdog. The caller adds `killMs`. A node that waits only for the API
 * server counts as having a permit, because its instance may be needed to start one.
 */
export const securedUntilMs = (state: State, { securedAtMs, lookEveryMs }: LooksAtInstance): number =>
  Math.max(securedAtMs + lookEveryMs, waitsForApiUntilMs(state) - state.timings.killMs)

/** How long a restarted agent has to get a permit before it pauses the instance. */
const RESTARTED_MS = 30_000

/** The node has had no permit since a recent restart, or since its boot, when other nodes may need its API server to start their agents. */
export const isStarting = ({ hasHadPermit, isFreshBoot, startedAtMs }: ProcessState, nowMs: number): boolean =>
  !hasHadPermit && (isFreshBoot || nowMs - startedAtMs < RESTARTED_MS)
