/** PostgreSQL as the datastore: read and controlled by SQL, over a new connection each time. Adapter; decides nothing. */
import { readFile, stat } from 'node:fs/promises'
import { Socket } from 'node:net'
import type { Client } from 'pg'
import { readSmallFileAsync } from '../../lib/disk/files.ts'
import { type Action, type Inspection, type Instance, type InstanceReading, NotRunning, STANDBY_LIMITS } from './instance.ts'
import { connectionUrls } from './postgres-syntax.ts'
import { isRequired } from './standby-names.ts'

// What the readiness check reads from PostgreSQL and from the report of deploy/datastore/check-datastore.sh.

/** The timer runs every 30 s. */
const OLDEST_REPORT_MS = 180_000

const setting = (name: string): string => `(select setting::int from pg_settings where name = '${name}')`
const hex = (from: number): string => `('x' || lpad(substr(name, ${from}, 8), 16, '0'))::bit(64)::bigint::float8`

const INSPECTION_QUERY = `
  with clients as (select * from pg_stat_activity where backend_type = 'client backend' and application_name <> 'roomfence'),
    usable as (select ${setting('max_connections')} - ${setting('superuser_reserved_connections')}
      - coalesce(${setting('reserved_connections')}, 0) as connections)
  select ${setting('wal_sender_timeout')} as "senderTimeoutMs",
    ${setting('wal_receiver_timeout')} as "receiverTimeoutMs",
    ${setting('max_standby_streaming_delay')} as "replayDelayMs",
    coalesce(current_setting('allow_alter_system', true)::bool, true) as "mayAlterSystem",
    array(select name from unnest('{synchronous_standby_names,default_transaction_read_only}'::text[]) name
        where not has_parameter_privilege(name, 'alter system')
      union all select proname::text from pg_proc
        where proname in ('pg_promote', 'pg_reload_conf') and not has_function_privilege(oid, 'execute')) as "missingGrants",
    not exists (select from pg_class where relname = 'kine' and pg_get_userbyid(relowner) <> current_user) as "isKineRole",
    (select connections - (select count(*) from clients) from usable)::int as "freeConnections",
    (select session_user <> current_user and rolconnlimit between 0 and connections - 5 from pg_roles, usable
      where rolname = current_user) as "isConnectionReserved",
    exists (select from clients where usename = current_user and datname = current_database() and application_name = '') as "hasDirectKine",
    array(select pid from clients where pg_is_in_recovery()
      and (application_name = 'pg_dump' or xact_start < clock_timestamp() - interval '5 s')) as "longReaders",
    (case when pg_is_in_recovery() then greatest(pg_last_wal_receive_lsn() - pg_last_wal_replay_lsn(), 0) else 0 end)::float8 as "replayLagBytes",
    current_setting('restore_command') <> '' as "hasArchive",
    ${setting('wal_keep_size')} > 0 or exists (select from pg_replication_slots where slot_type = 'physical' and not temporary) as "isWalRetained",
    array(select slot_name::text from pg_replication_slots where wal_status = 'lost'
      or not active and restart_lsn is not null and ${setting('max_slot_wal_keep_size')} < 0) as "badSlots",
    (select min(${hex(9)} * 2 ^ 32 + ${hex(17)} * ${setting('wal_segment_size')}) from pg_ls_waldir()
      where name ~ '^[0-9A-F]{24}$') as "oldestPosition"`

async function readHostReport(file: string): Promise<Inspection['hostReport']> {
  try {
    // The script and the agent share the host's clock.
    if (Date.now() - (await stat(file)).mtimeMs > OLDEST_REPORT_MS) return undefined
    return (await readFile(file, 'utf8')).split('\n')
  } catch {
    return undefined
  }
}

export interface PostgresOptions {
  /** Holds the connection string to this node's instance: it must act as the role of kine, in the database of kine. */
  readonly connectionFile: string
  /** The other instance's `application_name` as a standby. */
  readonly otherName: string
  readonly timeoutMs: number
  /** Where check-datastore.sh writes its report. */
  readonly hostReportFile: string
}

/** How long one attempt waits. A standby first replays its WAL, and the promotion continues after this time. */
const PROMOTION_SECONDS = 5
const READS_PER_INSPECTION = 5
/** After this time, every session has applied a changed setting. */
const SETTLED_SECONDS = 5

/** A setting as new sessions of kine get it. Settings of a role apply at login, and the agent may have logged in under another name. */
const ofKine = (name: string): string => `lower(coalesce(
  (select split_part(entry, '=', 2) from pg_db_role_setting, unnest(setconfig) entry
    where pg_get_userbyid(setrole) = current_user and starts_with(entry, '${name}=') and session_user <> current_user
      and setdatabase in (0, (select oid from pg_database where datname = current_database()))
    order by setdatabase desc limit 1),
  current_setting('${name}')))`

const LOOK = `
  select pg_is_in_recovery() as "isStandby",
    (case when pg_is_in_recovery() then greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())
      else pg_current_wal_lsn() end - '0/0')::float8 as "position",
    exists (select from pg_stat_wal_receiver where status = 'streaming'
      and last_msg_receipt_time > clock_timestamp() - interval '${SETTLED_SECONDS} s') as "isFollowing",
    current_setting('synchronous_standby_names') as "standbyNames",
    ${ofKine('synchronous_commit')} as "commit",
    array[${STANDBY_LIMITS.map((name) => `current_setting('${name}')::int`).join(', ')}] as "limits",
    case when pg_is_in_recovery() then pg_is_wal_replay_paused() else false end as "isReplayPaused",
    pg_conf_load_time() < clock_timestamp() - interval '${SETTLED_SECONDS} s' as "isSettled",
    extract(epoch from pg_conf_load_time())::float8 as "loadedAt",
    exists (select from pg_stat_activity where backend_type = 'checkpointer'
      and wait_event in ('CheckpointerMain', 'CheckpointWriteDelay')) as "isCheckpointerAwake",
    exists (select from pg_show_all_file_settings() where name = 'synchronous_standby_names' and setting = ''
      and sourcefile like '%postgresql.auto.conf') as "isReleased",
    ${ofKine('default_transaction_read_only')}::bool as "isClosed",
    exists (select from pg_stat_activity where datname = current_database() and usename = current_user and backend_type = 'client backend'
      and pid <> pg_backend_pid() and backend_start < pg_conf_load_time()) as "hasOldSessions",
    extract(epoch from clock_timestamp() - pg_last_xact_replay_timestamp())::float8 * 1000 as "newestAgoMs",
    (select coalesce(json_agg(json_build_object('name', application_name, 'state', state, 'sync', sync_state,
      'flushed', (flush_lsn - '0/0')::float8)), '[]') from pg_stat_replication) as "standbys",
    (select coalesce(json_agg(distinct tool), '[]') from (
      select substring(lower(application_name) from '^(patroni|repmgr|pg_?auto_?failover)') as tool from pg_stat_activity
      union select substring(current_setting('shared_preload_libraries') from '(repmgr|pgautofailover)')
      union select 'CloudNativePG' where current_setting('cnpg.config_sha256', true) <> ''
    ) as tools where tool is not null) as "otherTools"`

interface Row
  extends Pick<InstanceReading, 'position' | 'isFollowing' | 'isClosed' | 'hasOldSessions' | 'otherTools' | 'limits' | 'isReplayPaused'> {
  readonly isStandby: boolean
  readonly standbyNames: string
  readonly commit: string
  readonly isSettled: boolean
  readonly loadedAt: number
  /** It waits for work, and has read the settings before. */
  readonly isCheckpointerAwake: boolean
  /** Also true if the setting is in the file but not loaded yet. */
  readonly isReleased: boolean
  // Null if this user may not read it.
  readonly newestAgoMs: number | null
  readonly standbys: readonly { readonly name: string; readonly state: string; readonly sync: string; readonly flushed: number | null }[]
}

/**
 * Clients with target_session_attrs=read-write then move on to the other instance. Only the sessions of kine's role may be ended. Commits that wait for
 * the standby are ended last, because their rows become visible then.
 */
const closeWith = (value: 'on' | 'yes'): readonly string[] => [
  `alter system set default_transaction_read_only = '${value}'`,
  'select pg_reload_conf()',
  `select pg_terminate_backend(pid) from pg_stat_activity
    where datname = current_database() and usename = current_user and backend_type = 'client backend' and pid <> pg_backend_pid()
    order by wait_event is not distinct from 'SyncRep'`,
]

const COMMANDS: Readonly<Record<Action, readonly string[]>> = {
  promote: [`select pg_promote(true, ${PROMOTION_SECONDS}) as "isPromoted"`],
  release: ["alter system set synchronous_standby_names = ''", 'select pg_reload_conf()'],
  lock: ['alter system reset synchronous_standby_names', 'select pg_reload_conf()'],
  // PostgreSQL treats both values alike. deploy/datastore/hold-datastore.sh reverts this one.
  pause: closeWith('yes'),
  close: closeWith('on'),
  open: ['alter system reset default_transaction_read_only', 'select pg_reload_conf()'],
}

export class Postgres implements Instance {
  readonly #options: PostgresOptions
  readonly #checkpointer = new CheckpointerWatch()
  #latest: InstanceReading['inspection']
  #reads = 0

  constructor(options: PostgresOptions) {
    this.#options = options
  }

  async read(): Promise<InstanceReading> {
    return connected(this.#options, this.#options.timeoutMs, async (client) => {
      const [row] = (await client.query<Row>(LOOK)).rows
      return {
        ...readingOf(row && { ...row, isSettled: this.#checkpointer.hasTakenEffect(row) }, this.#options.otherName),
        inspection: this.#inspection(),
      }
    })
  }

  async act(action: Action, mayGoOn: () => boolean): Promise<void> {
    return connected(this.#options, this.#options.timeoutMs + (action === 'promote' ? PROMOTION_SECONDS * 1_000 : 0), async (client) => {
      if (!mayGoOn()) throw new Error(`${action}: cancelled, because this node may no longer do it`)
      for (const command of COMMANDS[action]) {
        const [row] = (await client.query<{ readonly isPromoted?: boolean }>(command)).rows
        if (row?.isPromoted === false)
          throw new Error(
            `the standby was not promoted within ${PROMOTION_SECONDS} s: it is still replaying WAL, or a query holds up the replay`,
          )
      }
    })
  }

  /** Returns the latest inspection. It runs beside the reads, so that it can never delay a takeover. */
  #inspection(): InstanceReading['inspection'] {
    const inspect = async (client: Client): Promise<void> => {
      const [row] = (await client.query<Inspection>(INSPECTION_QUERY)).rows
      this.#latest = row && { ...row, hostReport: await readHostReport(this.#options.hostReportFile) }
    }
    if (this.#reads++ % READS_PER_INSPECTION === 0)
      connected(this.#options, this.#options.timeoutMs, inspect).catch((error: unknown) => (this.#latest = String(error)))
    return this.#latest
  }
}

/**
 * Whether the current settings have taken effect. Sessions follow a flag that only the checkpointer sets, and it reads no settings while it
 * waits for a disk (PostgreSQL's syncrep.c, UpdateSharedMemoryConfig).
 */
export class CheckpointerWatch {
  #takenAt: number | undefined

  hasTakenEffect({ isSettled, loadedAt, isCheckpointerAwake }: Pick<Row, 'isSettled' | 'loadedAt' | 'isCheckpointerAwake'>): boolean {
    if (isSettled && isCheckpointerAwake) this.#takenAt = loadedAt
    return this.#takenAt === loadedAt
  }
}

/** A lasting connection would keep the settings that its role had at login. */
async function connected<T>({ connectionFile }: PostgresOptions, timeoutMs: number, work: (client: Client) => Promise<T>): Promise<T> {
  const { url, withoutTls } = connectionUrls((await readSmallFileAsync(connectionFile)).trim())
  return connectedTo(url, timeoutMs, work).catch((error: unknown) => {
    if (withoutTls === undefined || !String(error).includes('does not support SSL')) throw error
    return connectedTo(withoutTls, timeoutMs, work)
  })
}

async function connectedTo<T>(connectionString: string, timeoutMs: number, work: (client: Client) => Promise<T>): Promise<T> {
  // Only nodes with an instance load the package.
  const { Client: PostgresClient } = await import('pg')
  const socket = new Socket()
  const client = new PostgresClient({
    connectionString,
    application_name: 'roomfence',
    connectionTimeoutMillis: timeoutMs,
    query_timeout: timeoutMs,
    stream: () => socket,
  })
  // The next query reports an error that occurs while idle.
  client.on('error', () => {})
  try {
    await client.connect()
    return await work(client)
  } catch (error) {
    throw isRefusal(error) ? new NotRunning(error.message, { cause: error }) : error
  } finally {
    // An orderly close would hang if the instance does.
    socket.destroy()
  }
}

/** The instance is down, starting or stopping. */
const isRefusal = (error: unknown): error is Error =>
  error instanceof Error && 'code' in error && (error.code === 'ECONNREFUSED' || error.code === '57P03')

/** Pure. */
export function readingOf(row: Row | undefined, otherName: string): InstanceReading {
  if (!row) throw new Error('no answer')
  const { isStandby, position, isFollowing, standbyNames, newestAgoMs, isReleased, isClosed, otherTools, limits, isReplayPaused } = row
  const ofOther = row.standbys.filter(({ name }) => name.toLowerCase() === otherName.toLowerCase())
  const [other] = ofOther
  const weakness = isStandby ? '' : weaknessOf(row, otherName)
  return {
    role: isStandby ? 'standby' : 'primary',
    position,
    followedTo: isStandby || ofOther.length !== 1 || other?.state !== 'streaming' ? undefined : (other.flushed ?? undefined),
    isLocked: !isStandby && weakness === '',
    isFollowing,
    weakness,
    isWaiting: standbyNames.trim() !== '',
    isReleased,
    isClosed,
    hasOldSessions: isClosed && row.hasOldSessions,
    newestAgoMs: newestAgoMs ?? undefined,
    otherTools,
    limits,
    isReplayPaused,
  }
}

const DURABLE: ReadonlySet<string> = new Set(['on', 'true', 'yes', '1', 'remote_apply'])

/** Why a write may be acknowledged that the other instance does not have. */
function weaknessOf({ standbyNames, commit, isSettled, isReleased, standbys }: Row, otherName: string): string {
  if (!isRequired(standbyNames, otherName))
    return standbyNames === ''
      ? 'synchronous_standby_names is empty: it replicates asynchronously'
      : `synchronous_standby_names is "${standbyNames}", which allows commits without ${otherName}`
  if (isReleased) return 'its configuration file turns synchronous replication off at the next reload'
  if (!DURABLE.has(commit)) return `synchronous_commit is ${commit} for the API server’s user and database: it must be on or remote_apply`
  const ofOther = standbys.filter(({ name }) => name.toLowerCase() === otherName.toLowerCase())
  if (ofOther.length === 0) return `${otherName} is not connected`
  if (ofOther.length > 1) return `${ofOther.length} standbys are connected as ${otherName}`
  if (ofOther.some(({ state, sync }) => state !== 'streaming' || (sync !== 'sync' && sync !== 'quorum')))
    return `${otherName} is still catching up`
  return isSettled ? '' : 'its settings were loaded a moment ago'
}
