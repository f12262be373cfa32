/** The interface of this node's datastore instance. */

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
  readonly isWalRetained: boolean
  readonly badSlots: readonly string[]
  /** The start of the oldest WAL segment here, in bytes. */
  readonly oldestPosition: number
  /** The lines of check-datastore.sh, or undefined without a recent report. */
  readonly hostReport: readonly string[] | undefined
}

/** The result of one read. */
export interface InstanceReading {
  readonly role: 'primary' | 'standby'
  /** The position in the write-ahead log, in bytes. On a standby it is the flushed position. */
  readonly position: number
  /** On a primary: the position that the standby has flushed. Undefined if it is not connected. */
  readonly followedTo: number | undefined
  /** On a primary: every write has waited for the standby, for several seconds. */
  readonly isLocked: boolean
  /** On a standby: it is streaming from the other instance. */
  readonly isFollowing: boolean
  /** Why `isLocked` is false, or empty. */
  readonly weakness: string
  /** Replication is configured as synchronous. On a standby this applies after a promotion. */
  readonly isWaiting: boolean
  /** `release` was done here, and `lock` not since. */
  readonly isReleased: boolean
  /** `pause` or `close` was done here, and `open` not since. */
  readonly isClosed: boolean
  /** On a closed instance: earlier sessions remain, and may write. */
  readonly hasOldSessions: boolean
  /** The age of the newest write by the writer's clock, if known. */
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
  /** Rejects on a timeout, or with NotRunning if no client can be connected. */
  read(): Promise<InstanceReading>
  /** @param mayGoOn checked again just before the action, because connecting may take time */
  act(action: Action, mayGoOn: () => boolean): Promise<void>
}

export class NotRunning extends Error {}
