/** What the two nodes state about their instances of the datastore. Pure. */
import { memberOf } from '../../consensus/protocol/membership.ts'
import type { DatastoreStatement } from '../../consensus/wire/statements.ts'
import type { InstanceReading } from './instance.ts'
import { lacksWal, reportedPreconditions, type UnmetPrecondition, unmetPreconditions } from './preconditions.ts'
import {
  type HeardStatement,
  type InstancePair,
  isHandingOver,
  isHeardNow,
  isReleaseAsked,
  isShut,
  type StoredDatastore,
  type TakeoverFacts,
} from './takeover.ts'

// Builds this node's statement about its instance (docs/protocol/datastore.md). Pure.

/** The log position since which a primary has acknowledged nothing alone; undefined if it does now. */
export type LockedSince = number | undefined

export function lockedSince(
  before: LockedSince,
  reading: InstanceReading,
  pair: InstancePair & Pick<TakeoverFacts, 'stored'>,
): LockedSince {
  const { role, position } = reading
  const isLocked = reading.isLocked && !isReleaseAsked(pair)
  return role === 'primary' && (isLocked || (isHandingOver(pair) && isShut(reading, pair.lastAction))) ? (before ?? position) : undefined
}

export interface Speaker extends InstancePair {
  readonly stored: StoredDatastore
  readonly sequence: number
  readonly isSecuring: boolean
  readonly heard: HeardStatement | undefined
}

/** It vouches only once the writes from before the lock have arrived too. */
export function datastoreStatement(reading: InstanceReading | undefined, since: LockedSince, speaker: Speaker): DatastoreStatement {
  const { membership, other, sequence } = speaker
  const { role = 'unknown', position = 0, followedTo } = reading ?? {}
  const isVouched = since !== undefined && followedTo !== undefined && followedTo >= since
  return {
    kind: 'datastore',
    sequence,
    epoch: membership.epoch,
    role,
    vouchesFor: isVouched ? other : null,
    position,
    confirmed: followedTo ?? 0,
    wentOnFor: role === 'standby' ? 0 : wentOnFor(speaker, role),
    isLast: role === 'primary' && reading !== undefined && isHandingOver(speaker) && isShut(reading, speaker.lastAction),
    isOpen: role === 'primary' && reading?.isClosed === false,
    isSecured: speaker.isSecuring,
    answers: speaker.heard?.statement.sequence ?? 0,
  }
}

/** A takeover counts from when it was decided. For a fence that predates the record, a primary assumes that it took over. */
function wentOnFor({ membership, other, stored }: Speaker, role: DatastoreStatement['role']): DatastoreStatement['wentOnFor'] {
  const { sinceEpoch, settledFence, approvedFence } = stored
  const known = Math.max(settledFence, approvedFence)
  const lastFence = memberOf(membership, other)?.lastFence ?? 0
  if (lastFence <= known || lastFence > sinceEpoch) return known
  return role === 'primary' ? lastFence : null
}

// The last statement of the other node about its instance of the datastore. Pure.

export interface OtherStatement extends HeardStatement {
  /** Identifies the sender's process. Sequences are comparable only within one. */
  readonly life: string
}

/** In a power loss the instance may stop just before its agent. That agent's last report must not erase the statement before it. */
const STATEMENT_GRACE_MS = 10_000

/** The last statements of this node, by sequence. */
export type Sent = Map<number, { readonly atMs: number; readonly isVouching: boolean }>

const MAX_SENT = 32

export function noteSent(sent: Sent, { sequence, vouchesFor }: Pick<DatastoreStatement, 'sequence' | 'vouchesFor'>, atMs: number): void {
  sent.set(sequence, { atMs, isVouching: vouchesFor !== null })
  const [oldest] = sent.keys()
  if (sent.size > MAX_SENT && oldest !== undefined) sent.delete(oldest)
}

/** When this process sent the statement that the other node has acknowledged. */
export const answeredAtMs = (sent: Sent, heard: HeardStatement | undefined): number =>
  sent.get(heard?.statement.answers ?? 0)?.atMs ?? -Infinity

/** Whether the other node has acknowledged a statement that vouches for nobody, and no vouching one is in flight. */
export function isWithdrawn(sent: Sent, heard: HeardStatement | undefined): boolean {
  const answered = heard?.statement.answers ?? 0
  return sent.has(answered) && [...sent].every(([sequence, { isVouching }]) => sequence < answered || !isVouching)
}

/** Ignores a statement that arrives out of order, so that a withdrawn one cannot return. */
export function afterStatement(
  before: OtherStatement | undefined,
  statement: DatastoreStatement,
  life: string,
  atMs: number,
): OtherStatement | undefined {
  if (before?.life === life && before.statement.sequence >= statement.sequence) return before
  const isStillValid = statement.role === 'unknown' && before?.life === life && atMs - before.atMs < STATEMENT_GRACE_MS
  return isStillValid ? before : { statement, life, atMs }
}

// The continuous readiness check: what the two nodes report to each other and to operators, and when a standby must be rebuilt. Pure.

export interface ReadinessProblem extends UnmetPrecondition {
  readonly node: string
}

/** A standby that has just started first replays its own WAL, and its position is too low until then. */
const STALLED_MS = 10_000

export function readinessStatement(
  reading: InstanceReading | undefined,
  other: DatastoreStatement | undefined,
): Pick<DatastoreStatement, 'limits' | 'oldestPosition' | 'unmet'> {
  if (reading?.limits === undefined) return {}
  const { limits, inspection } = reading
  const unmet = unmetPreconditions(reading, other).map(({ id }) => id)
  return { limits, oldestPosition: typeof inspection === 'object' ? inspection.oldestPosition : 0, unmet }
}

/** Of both instances. */
export function readinessProblems(facts: TakeoverFacts): readonly ReadinessProblem[] {
  const { self, other, reading, heard } = facts
  const here = unmetPreconditions(reading, heard?.statement)
  const there = heard && isHeardNow(facts) ? reportedPreconditions(heard.statement) : []
  return [...here.map((one) => Object.assign({ node: self }, one)), ...there.map((one) => Object.assign({ node: other }, one))]
}

export class LostWalDetector {
  #stuck: { readonly position: number; readonly sinceMs: number } | undefined

  /** Whether this standby has been stuck without WAL for a while, and the other instance takes writes and will continue to. */
  mustRebuild(facts: TakeoverFacts): boolean {
    const { reading, heard, membership, other, nowMs } = facts
    const isServed = isHeardNow(facts) && heard?.statement.isOpen === true && memberOf(membership, other)?.standing !== 'fenced'
    if (!isServed || reading.otherTools.length > 0 || !lacksWal(reading, heard.statement)) this.#stuck = undefined
    else if (this.#stuck?.position !== reading.position) this.#stuck = { position: reading.position, sinceMs: nowMs }
    return this.#stuck !== undefined && nowMs - this.#stuck.sinceMs >= STALLED_MS
  }
}
