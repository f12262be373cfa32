/** The datastore's instance on this node, as each adapter shows it. */

/** A standby that is further behind than this is still catching up. */
export const CAUGHT_UP_BYTES = 16 * 1024 * 1024

/** PostgreSQL's settings that must not be lower on a standby than on its primary. The order is part of the wire format. */
export const STANDBY_LIMITS = [
  'max_connections',
  'max_worker_processes',
  'max_wal_senders',
  'max_prepared_transactions',
  'max_locks_per_transaction',
] as const

/** Facts about PostgreSQL for the readiness check. They may be some seconds old. */
export interface Inspection {
  readonly senderTimeoutMs: number
  readonly receiverTimeoutMs: number
  /** How long a query may hold up the replay; -1 means without limit. */
  readonly replayDelayMs: number
  readonly replayLagBytes: number
  /** Process ids of dumps and long transactions on a standby. */
  readonly longReaders: readonly number[]
  readonly mayAlterSystem: boolean
  readonly missingGrants: readonly string[]
  readonly isKineRole: boolean
  readonly freeConnections: number
  readonly isConnectionReserved: boolean
  /** A session of kine lacks the application name of the documented endpoint, which leads through HAProxy. */
  readonly hasDirectKine: boolean
  readonly hasArchive: boolean
  readonly isWalKept: boolean
  readonly badSlots: readonly string[]
  /** The start of the oldest WAL segment here, in bytes. */
  readonly oldestPosition: number
  /** The lines of check-datastore.sh, or undefined without a recent report. */
  readonly hostReport: readonly string[] | undefined
}

/** The result of one read. */
export interface InstanceReading {
  readonly role: 'primary' | 'standby'
  /** How much of the write-ahead log is here, bytes from its beginning; of a standby: on its disk. */
  readonly position: number
  /** Of a primary: how much of the log the other instance has on its disk. Undefined: it does not follow this one. */
  readonly followedTo: number | undefined
  /** Of a primary: no write is acknowledged that the other instance does not have, and that has been so for some seconds. */
  readonly isLocked: boolean
  /** Of a standby: the log comes in from the other instance at this moment. */
  readonly isFollowing: boolean
  /** Why `isLocked` does not hold, for operators; empty: it does. */
  readonly weakness: string
  /** It waits for others before it acknowledges a write; of a standby: it would as a primary. */
  readonly isWaiting: boolean
  /** `release` was done here, and `lock` not since. */
  readonly isReleased: boolean
  /** `pause` or `close` was done here, and `open` not since. */
  readonly isClosed: boolean
  /** Of a closed one: some are still connected from before, and may write. */
  readonly hasOldSessions: boolean
  /** How old the newest write is that is here, by the clock of whoever made it; undefined: nobody knows. */
  readonly newestAgoMs: number | undefined
  /** Other programs that would promote here. */
  readonly otherTools: readonly string[]
  /** The values of `STANDBY_LIMITS`. Only PostgreSQL has this field and the following ones. */
  readonly limits?: readonly number[] | undefined
  readonly isReplayPaused?: boolean | undefined
  /** A string says why the inspection failed. */
  readonly inspection?: Inspection | string | undefined
}

/**
 * - `promote`: the standby becomes the primary.
 * - `release`: the primary acknowledges writes without the other instance; `lock` takes that back.
 * - `close`: the instance lets nobody write, and ends what is connected; `open` takes that back.
 * - `pause`: the same until its next start. After a blackout no agent starts before there is an API server.
 */
export const ACTIONS = ['promote', 'release', 'lock', 'pause', 'close', 'open'] as const
export type Action = (typeof ACTIONS)[number]

/** Every action is idempotent. Its result is read back, not assumed. */
export interface Instance {
  /** Rejects where the instance does not answer in time: with a NotRunning where nobody can be connected to it. */
  readonly read: () => Promise<InstanceReading>
  /** @param mayGoOn asked once more right before the instance is told, since the way there may take a while */
  readonly act: (action: Action, mayGoOn: () => boolean) => Promise<void>
}

export class NotRunning extends Error {}
