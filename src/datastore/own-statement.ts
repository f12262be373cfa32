/** Builds this node's statement about its instance (docs/protocol/datastore.md). Pure. */
import type { DatastoreStatement } from '../evidence/datastore-statement.ts'
import { JSON_NULL } from '../protocol/json.ts'
import { memberOf } from '../protocol/membership.ts'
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
    vouchesFor: isVouched ? other : JSON_NULL,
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
  return role === 'primary' ? lastFence : JSON_NULL
}
