/** What the two nodes state about their instances of the datastore. Pure. */
import { memberOf } from '../../consensus/protocol/membership.ts'
import type { DatastoreStatement } from '../../consensus/wire/statements.ts'
import type { InstanceReading } from './instance.ts'
import {
  type HeardStatement,
  type InstancePair,
  isHandingOver,
  isReleaseAsked,
  isShut,
  type KeptDatastore,
  type TakeoverFacts,
} from './takeover.ts'

// Builds this node's statement about its instance (docs/protocol/datastore.md). Pure.

/** The log position since which a primary has acknowledged nothing alone; undefined if it does now. */
export type LockedSince = number | undefined

export function lockedSince(before: LockedSince, reading: InstanceReading, pair: InstancePair & Pick<TakeoverFacts, 'kept'>): LockedSince {
  const { role, position } = reading
  const isLocked = reading.isLocked && !isReleaseAsked(pair)
  return role === 'primary' && (isLocked || (isHandingOver(pair) && isShut(reading, pair.lastAction))) ? (before ?? position) : undefined
}

export interface Speaker extends InstancePair {
  readonly kept: KeptDatastore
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
function wentOnFor({ membership, other, kept }: Speaker, role: DatastoreStatement['role']): DatastoreStatement['wentOnFor'] {
  const { sinceEpoch, settledFence, approvedFence } = kept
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
const KEPT_MS = 10_000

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
  const isKept = statement.role === 'unknown' && before?.life === life && atMs - before.atMs < KEPT_MS
  return isKept ? before : { statement, life, atMs }
}
