/** The preconditions of a takeover. The readiness check reports all of them, and the takeover waits for those that forbid it. Pure. */
import type { DatastoreStatement } from '../../consensus/wire/statements.ts'
import type { Advice } from '../../lib/problem.ts'
import { CAUGHT_UP_BYTES, type Inspection, type InstanceReading, STANDBY_LIMITS } from './instance.ts'

export interface UnmetPrecondition extends Advice {
  readonly id: string
  /**
   * - `forbids`: an attempt would do harm, so the takeover waits.
   * - `breaks`: the takeover is attempted, and is expected to fail.
   * - `risks`: it works now, but may not after an ordinary event.
   */
  readonly effect: 'forbids' | 'breaks' | 'risks'
}

type Check = (reading: InstanceReading, other: DatastoreStatement | undefined) => boolean | readonly string[]

interface Precondition extends UnmetPrecondition {
  /** A list gives the details, and is empty if the precondition is met. */
  readonly isUnmet: Check
}

const SETUP = 'docs/integrations/datastore.md'
const USE_SETTINGS = `install deploy/datastore/postgresql.conf: ${SETUP}`
const MAX_DELAY_MS = 5_000
const FEWEST_CONNECTIONS = 5

const inspected =
  (check: (inspection: Inspection) => ReturnType<Check>): Check =>
  ({ inspection }) =>
    typeof inspection === 'object' && check(inspection)
const onHost = (topic: string): Check =>
  inspected(({ hostReport = [] }) => hostReport.flatMap((line) => (line.startsWith(`${topic} `) ? [line.slice(topic.length + 1)] : [])))
const letsReadersDelay = ({ replayDelayMs }: Inspection): boolean => replayDelayMs < 0 || replayDelayMs > MAX_DELAY_MS

const lowerLimits = ({ limits }: InstanceReading, other: DatastoreStatement | undefined): readonly string[] =>
  STANDBY_LIMITS.flatMap((name, index) => {
    const [here = Infinity, there = 0] = [limits?.[index], other?.limits?.[index]]
    return here < there ? [`${name} is ${here} instead of ${there}`] : []
  })

/** The primary has removed WAL that this standby still needs. A standby with an archive may find it there. */
export const lacksWal = ({ role, isFollowing, position, inspection }: InstanceReading, other: DatastoreStatement | undefined): boolean =>
  role === 'standby' &&
  !isFollowing &&
  typeof inspection === 'object' &&
  !inspection.hasArchive &&
  other?.role === 'primary' &&
  position < (other.oldestPosition ?? 0)

const PRECONDITIONS: readonly Precondition[] = [
  {
    id: 'manager',
    effect: 'forbids',
    reason: 'another tool also promotes this datastore, so roomfence does not, to avoid two primaries',
    next: 'let only one tool manage it: docs/integrations/datastore.md, "Other failover tools"',
    isUnmet: ({ otherTools }) => otherTools,
  },
  {
    id: 'limits',
    effect: 'forbids',
    reason: 'the standby has lower limits than the primary, so a promotion would shut it down',
    next: 'raise these settings on the standby, and restart it',
    isUnmet: (reading, other) => reading.role === 'standby' && lowerLimits(reading, other),
  },
  {
    id: 'limits-unknown',
    effect: 'forbids',
    reason: 'the standby has paused its replay, possibly because its limits are too low for a promotion',
    next: 'if it was paused on purpose, run select pg_wal_replay_resume(); otherwise raise any setting that the log of PostgreSQL names, and restart the standby',
    isUnmet: ({ isReplayPaused }, other) => isReplayPaused === true && other?.limits === undefined,
  },
  {
    id: 'wal-lost',
    effect: 'breaks',
    reason: 'the standby cannot follow, because the primary has removed WAL that it needs',
    next: 'rebuild it: docs/integrations/datastore.md, "Rebuild an instance"',
    isUnmet: lacksWal,
  },
  {
    id: 'readers',
    effect: 'breaks',
    reason: 'a dump or long query on the standby can hold up a promotion',
    next: `end it with pg_terminate_backend, or ${USE_SETTINGS}`,
    isUnmet: inspected((found) => letsReadersDelay(found) && found.longReaders.map((pid) => `pid ${pid}`)),
  },
  {
    id: 'alter-system',
    effect: 'breaks',
    reason: 'allow_alter_system is off, so the agent can neither release nor close the instance',
    next: 'set allow_alter_system = on, and reload PostgreSQL',
    isUnmet: inspected(({ mayAlterSystem }) => !mayAlterSystem),
  },
  {
    id: 'grants',
    effect: 'breaks',
    reason: 'the agent lacks privileges in PostgreSQL',
    next: 'run the grants of deploy/datastore/roles.sql on the primary',
    isUnmet: inspected(({ missingGrants }) => missingGrants),
  },
  {
    id: 'disk',
    effect: 'breaks',
    reason: 'the disk of PostgreSQL is almost full',
    next: 'free space or grow the disk, but delete nothing in pg_wal',
    isUnmet: onHost('disk'),
  },
  {
    id: 'streaming',
    effect: 'risks',
    reason: 'the standby receives no WAL',
    next: 'check that the primary runs, and read the log of PostgreSQL on the standby',
    isUnmet: (reading, other) =>
      reading.limits !== undefined && reading.role === 'standby' && !reading.isFollowing && !lacksWal(reading, other),
  },
  {
    id: 'replay-paused',
    effect: 'risks',
    reason: 'the standby has paused its replay',
    next: 'if it was paused on purpose, run select pg_wal_replay_resume(); otherwise raise any setting that the log of PostgreSQL names, and restart the standby',
    isUnmet: ({ isReplayPaused }, other) => isReplayPaused === true && other?.limits !== undefined,
  },
  {
    id: 'replay-lag',
    effect: 'risks',
    reason: 'the standby is catching up, and a promotion would wait for its replay',
    next: 'wait; if the lag grows, check its disk, its queries and recovery_min_apply_delay',
    isUnmet: inspected(({ replayLagBytes }) => replayLagBytes > CAUGHT_UP_BYTES && [`${Math.round(replayLagBytes / 2 ** 20)} MB behind`]),
  },
  {
    id: 'primary-limits',
    effect: 'risks',
    reason: 'the primary has lower limits than the standby, so it could not follow after a takeover',
    next: 'give both instances the same settings',
    isUnmet: (reading, other) => reading.role === 'primary' && lowerLimits(reading, other),
  },
  {
    id: 'role',
    effect: 'risks',
    reason: 'the agent does not act as the owner of the kine table, so it may miss the sessions of kine',
    next: 'use the roles of deploy/datastore/roles.sql',
    isUnmet: inspected(({ isKineRole }) => !isKineRole),
  },
  {
    id: 'connections',
    effect: 'risks',
    reason: 'PostgreSQL has almost no free connections',
    next: 'find their users in pg_stat_activity, and give those roles a connection limit',
    isUnmet: inspected(({ freeConnections }) => freeConnections < FEWEST_CONNECTIONS),
  },
  {
    id: 'reserve',
    effect: 'risks',
    reason: 'kine can use up the connections that the agent needs for a takeover',
    next: 'give the agent its own login, and kine a connection limit, as in deploy/datastore/roles.sql',
    isUnmet: inspected(({ isConnectionReserved }) => !isConnectionReserved),
  },
  {
    id: 'cancel',
    effect: 'risks',
    reason: 'kine does not use the documented endpoint, so a cancelled write may become visible before the standby has it',
    next: `connect it through HAProxy: ${SETUP}`,
    isUnmet: inspected(({ hasDirectKine }) => hasDirectKine),
  },
  {
    id: 'settings',
    effect: 'risks',
    reason: 'timeouts of PostgreSQL are disabled or longer than 5 s',
    next: USE_SETTINGS,
    isUnmet: inspected((found) => [
      ...Object.entries({ wal_sender_timeout: found.senderTimeoutMs, wal_receiver_timeout: found.receiverTimeoutMs }).flatMap(
        ([name, ms]) => (ms === 0 || ms > MAX_DELAY_MS ? [name] : []),
      ),
      ...(letsReadersDelay(found) ? ['max_standby_streaming_delay'] : []),
    ]),
  },
  {
    id: 'wal-kept',
    effect: 'risks',
    reason: 'wal_keep_size is 0, so a standby that was away for some minutes cannot follow',
    next: USE_SETTINGS,
    isUnmet: inspected(({ isWalRetained, hasArchive }) => !isWalRetained && !hasArchive),
  },
  {
    id: 'slots',
    effect: 'risks',
    reason: 'a replication slot has lost its WAL, or is unused and can fill the disk',
    next: 'drop it with pg_drop_replication_slot, or set max_slot_wal_keep_size',
    isUnmet: inspected(({ badSlots }) => badSlots),
  },
  {
    id: 'login',
    effect: 'risks',
    reason: 'the host cannot log in to the other instance',
    next: 'check its password file, and pg_hba.conf of the other instance',
    isUnmet: onHost('login'),
  },
  {
    id: 'hold',
    effect: 'risks',
    reason: 'an old primary would start open after a takeover',
    next: `install hold-datastore.conf: ${SETUP}`,
    isUnmet: onHost('hold'),
  },
  {
    id: 'directory',
    effect: 'risks',
    reason: 'the data directory cannot be copied or replaced',
    next: 'correct what journalctl -u check-datastore names',
    isUnmet: onHost('directory'),
  },
  {
    id: 'host-check',
    effect: 'risks',
    reason: 'the host has not checked its logins, data directory and hold in the last three minutes',
    next: `enable check-datastore.timer: ${SETUP}`,
    isUnmet: inspected(({ hostReport }) => hostReport === undefined),
  },
  {
    id: 'inspection',
    effect: 'risks',
    reason: 'the readiness of PostgreSQL cannot be read',
    next: 'check its free connections, and the grants of deploy/datastore/roles.sql',
    isUnmet: ({ inspection }) => typeof inspection === 'string' && [inspection],
  },
]

/** Of the instance on this node, most serious first. */
export const unmetPreconditions = (reading: InstanceReading, other: DatastoreStatement | undefined): readonly UnmetPrecondition[] =>
  PRECONDITIONS.flatMap(({ id, effect, reason, next, isUnmet }) => {
    const found = isUnmet(reading, other)
    if (found === true) return [{ id, effect, reason, next }]
    return found === false || found.length === 0 ? [] : [{ id, effect, reason: `${reason} (${found.join('; ')})`, next }]
  })

export const forbiddingPrecondition = (reading: InstanceReading, other: DatastoreStatement | undefined): Advice | undefined =>
  unmetPreconditions(reading, other).find(({ effect }) => effect === 'forbids')

/** Of the other instance. Its node sends only the ids. */
export const reportedPreconditions = ({ role, unmet = [] }: DatastoreStatement): readonly UnmetPrecondition[] =>
  role === 'unknown'
    ? [{ id: 'running', effect: 'breaks', reason: 'the agent cannot read its instance', next: 'run roomfence status on that node' }]
    : PRECONDITIONS.flatMap(({ id, effect, reason, next }) => (unmet.includes(id) ? [{ id, effect, reason, next }] : []))
