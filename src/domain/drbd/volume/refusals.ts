/**
 * Follows the connections that DRBD has closed after a failed handshake (docs/protocol/suspect-replicas.md, "Refused connections"). Pure.
 *
 * DRBD never tries such a connection again, although the cause often passes: during a migration, the satellites change
 * `allow-two-primaries` at different times.
 */
import { type Connection, hasDisk, type Resource } from '../model.ts'
import { CONNECT_RETRY_MS, MAX_CONNECT_RETRY_MS, REFUSED_AFTER_MS } from '../times.ts'

/** None of this is saved. */
export interface Refusal {
  /** How often it was refused since it was last up. */
  readonly count: number
  readonly sinceMs: number
  /** Undefined while it is being tried again. */
  readonly closedAtMs: number | undefined
}

export type Refusals = ReadonlyMap<string, Refusal>

/** @param isWanted no agent keeps that connection down */
export function nextRefusals(before: Refusals, { connections }: Resource, isWanted: (one: Connection) => boolean, nowMs: number): Refusals {
  const refusals = new Map<string, Refusal>()
  for (const connection of connections) {
    const { peer, connectionState, signals, isBeingSetUp } = connection
    // No event tells an operator's disconnect from the one with which DRBD aborts a resync after a promotion.
    const isClosedOnPurpose = signals?.closedWhileUp !== undefined && !hasDisk(connection, 'Inconsistent')
    if (connectionState === 'Connected' || isClosedOnPurpose || isBeingSetUp || !isWanted(connection)) continue
    const { count = 0, sinceMs = nowMs, closedAtMs } = before.get(peer) ?? {}
    if (connectionState === 'StandAlone')
      refusals.set(peer, { count: closedAtMs === undefined ? count + 1 : count, sinceMs, closedAtMs: closedAtMs ?? nowMs })
    else if (count > 0) refusals.set(peer, { count, sinceMs, closedAtMs: undefined })
  }
  return refusals.size === 0 && before.size === 0 ? before : refusals
}

/** The pauses grow, so that an operator can give the connection other options in between. */
export const isRetryDue = (refusal: Refusal | undefined, nowMs: number): boolean =>
  refusal?.closedAtMs !== undefined &&
  nowMs - refusal.closedAtMs >= Math.min(CONNECT_RETRY_MS * 2 ** (refusal.count - 1), MAX_CONNECT_RETRY_MS)

export const isRefusedForGood = (refusal: Refusal | undefined, nowMs: number): boolean =>
  nowMs - (refusal?.sinceMs ?? nowMs) >= REFUSED_AFTER_MS
