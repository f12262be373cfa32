/**
 * The times on which the rules for DRBD volumes depend, each with what bounds it. Intervals that only trade CPU for speed, such as those
 * of reviews and retries, stay with their adapter.
 */

// Readings.

/** An older reading counts as unknown. More than two polls and a slow run of drbdsetup; by default less than `MAX_REPORTED_READING_AGE_MS`. */
export const maxReadingAgeMs = (readEveryMs: number): number => 3 * readEveryMs + 1_000
/** All options are read at this interval. Several polls, because they are large; a change that nothing announces goes unnoticed for this long. */
export const optionsEveryMs = (readEveryMs: number): number => 5 * readEveryMs
/** How long the saved state outlives its volume. Longer than a volume is down for a repair; that of a deleted one stays in the file meanwhile. */
export const MAX_GONE_DAYS = 30

// Reports of other agents.

/** The interval of unchanged reports, because datagrams can be lost. More than the cost of a report allows; well below `REPORT_AGE_MS`. */
export const REPORT_EVERY_MS = 2_000
/** Older reports are ignored. Several times `REPORT_EVERY_MS`; less than `detectNodeMs`, so a dead node has no say until its fence. */
export const REPORT_AGE_MS = 10_000
/** The age of the reading behind a report. At least the age at which a reading counts as unknown; a new connection is unconfirmed for this long. */
export const MAX_REPORTED_READING_AGE_MS = 5_000
/** Time for a peer to report in a new epoch, or to close its connections. More than `REPORT_EVERY_MS`; it delays the cut of that peer. */
export const NEW_EPOCH_GRACE_MS = 5_000

// Freeze mode and the verdict.

/** The age of a statement of freeze mode when the connection is lost. At least `REPORT_AGE_MS`; a change of options goes unnoticed for this long. */
export const MAX_STATEMENT_AGE_MS = 10_000
/** The same while the connection is steady. More than a watchdog of 30 s and a `ping-int` of 15 s; bounded above in the same way. */
export const MAX_STEADY_STATEMENT_AGE_MS = 60_000
/** A longer gap between two readings ends that steadiness. Several times `drbd.readEveryMs`; less than LINSTOR needs to change an option twice. */
export const MAX_READING_GAP_MS = 5_000
/** Without freeze mode, a takeover accepts the loss of this much time of writes. More than `permitMs`; docs/limits.md promises no more. */
export const MAX_LOST_MS = 10_000
/** How long a node that shuts down counts as unable to write. Equal to the time for which the host's unit waits for the agent. */
export const MAX_SHUTDOWN_MS = 30_000
/** Added to a ping timeout before a thaw. More than the delay of a reading; each thaw without a tie-breaker waits this much longer. */
export const PING_MARGIN_MS = 500
/** Added to the ping timeout until which a lost Primary may answer reads. More than the delay of a kernel timer; `staleReads: wait` adds it to each takeover. */
export const STALE_READS_MARGIN_MS = 200
/** DRBD's own defaults, which count if the options could not be read. */
export const DEFAULT_PING = { pingIntMs: 10_000, pingTimeoutMs: 500 } as const

// Connections.

/** How long after its loss, or its first report in an epoch, a fenced replica waits for a new data generation that this node cannot start yet. Not measured with many volumes. */
export const MAX_GENERATION_WAIT_MS = 10_000
/** How long a fenced replica waits for a newer one whose agent is back. It gets no resync meanwhile. Not measured against LINSTOR's start after a boot. */
export const MAX_SOURCE_WAIT_MS = 240_000

/** How long a returned replica stays connected without its agent. Meant to outlast the replacement of a pod, which was not measured; a further cut can make it the only source meanwhile. */
export const MAX_SILENT_ADMISSION_MS = 60_000

/** How long a writer waits for a replica that is back. At least DRBD's default `connect-int`; the VM stays frozen meanwhile. */
export const RECONNECT_TIMEOUT_MS = 10_000
/** The time between two attempts to connect. More than a handshake, after which StandAlone means a refusal; a refused peer waits this long. */
export const CONNECT_RETRY_MS = 5_000
/** The same after many refusals. Long enough for an operator's two commands; a writer can stay frozen for this long after the cause has passed. */
export const MAX_CONNECT_RETRY_MS = 60_000
/** A connection that DRBD has refused for this long raises an alarm. More than the first two retries; a VM may be frozen meanwhile. */
export const REFUSED_AFTER_MS = 30_000
/** How long after one failed connection the others to that node may follow. More than `ping-int 1` and its timeout; a reconnect can wait this long. */
export const CUT_SPREAD_MS = 2_000
/** How long after a loss DRBD may still thaw a writer that had just resumed. More than the 50 ms that this took; a thaw meanwhile can read a suspect. */
export const MAX_SECOND_THAW_MS = 500
/** Time for the firewall to take effect, and for a handshake from before that to show. Below `detectMs`, so a failover finds the peer disconnected. */
export const HOLD_SETTLE_MS = 2_000
/** How long two connected replicas keep their writer out. More than a short cut and a report; a writer without an agent stays frozen this long. */
export const MAX_WRITER_WAIT_MS = 10_000
/** An agent whose last report is this much older than the loss of its replica was down before the cut. More than `REPORT_EVERY_MS` plus the recommended ping times. */
export const SILENT_BEFORE_LOSS_MS = 5_000
/** The longest hold. More than the outage of all switches that a site outlasts; the replicas stay apart for this long if the writer is gone. */
export const MAX_HOLD_MS = 240_000

// LINSTOR's changes. A command that meets one of them can hang the kernel, and each wait delays a failover.

/** More than `drbdadm adjust` needs to connect a new connection. */
export const ADJUST_TIMEOUT_MS = 10_000
/** More than `del-peer` leaves a connection StandAlone. */
export const DELETE_TIMEOUT_MS = 1_000
/** More than the time between the two `del-peer` of a detach, and than `REPORT_EVERY_MS`. */
export const NEXT_DETACH_STEP_MS = 3_000
/** More than LINSTOR needs to finish a detach once the peer has removed the resource. */
export const DETACH_MS = 60_000

// Suspect replicas.

/** How long no end may show a mark. More than DRBD's delay in marking a write, plus a reading; the replica cannot take over meanwhile. */
export const SUSPICION_SETTLE_MS = 3_000
/** How long a resync source may be Consistent after the loss of its Primary. More than DRBD needs to notice that the target is lost too. */
export const MAX_CONSISTENT_SOURCE_MS = 2_000
/** The same once the writer's agent has reported again. Well below `CUT_SPREAD_MS`, after which that agent suspects the target. */
export const AWAITED_SOURCE_MS = 500
/** A write that DRBD has held for this long hangs. More than `drbd.readEveryMs`; with one more reading, less than `SUSPICION_SETTLE_MS`. */
export const HANGING_AFTER_MS = 1_500
/** No second copy follows within this time. At least `REPORT_AGE_MS`, because an old report still asks for it; a second fault waits this long. */
export const COPY_RETRY_MS = 10_000
/** How long a full copy waits for a third replica to reconnect. More than the 21 s that this took after a hold; the replica stays suspect meanwhile. */
export const MAX_REPLICA_WAIT_MS = 30_000
/** How long a volume keeps its place for a full copy without asking. More than `REPORT_EVERY_MS`; less important copies wait this long for it. */
export const COPY_TURN_MS = 5_000
/** Kept marks that have waited this long for their copy raise an alarm. Meant to outlast the copies of all volumes, which was not measured. */
export const MAX_KEPT_MARKS_MS = 3_600_000
/** Two replicas that are not in sync and make no progress for this long are stalled. More than an exchange of bitmaps; a writer may be frozen meanwhile. */
export const STALLED_AFTER_MS = 10_000
/** How long the source of a migration may be frozen. More than a usual reconnect, after which the VM may move at once; it stalls meanwhile. */
export const MAX_FROZEN_MIGRATION_MS = 30_000

/** A restarted agent remains the target of a migration if its predecessor confirmed that so recently. */
export const MAX_SAVED_MIGRATION_AGE_MS = 60_000
/** No VM is assumed to move this soon after its target has opened the disk. More than one interval between readings, or no abort is in time. */
export const MIN_HANDOVER_MS = 2_000
/** A running resync that has copied nothing for this long makes no progress. More than DRBD's least rate needs for 128 MiB of empty blocks, which count at once; a replica is missing meanwhile. */
export const IDLE_RESYNC_MS = 600_000
/** The same if it requests nothing, and DRBD's throttle does not explain that. Two samples of its progress; a replica is missing meanwhile. */
export const QUIET_RESYNC_MS = 20_000

// Reviews.

/** An unchanged, healthy volume is at rest after this time. More than any time for which a rule waits on such a volume; each review costs CPU. */
export const AT_REST_AFTER_MS = 12_000
