/** What the readiness check reads from PostgreSQL and from the report of deploy/datastore/check-datastore.sh. Adapter. */
import { readFile, stat } from 'node:fs/promises'
import type { Inspection } from './instance.ts'

/** The timer runs every 30 s. */
const OLDEST_REPORT_MS = 180_000

const setting = (name: string): string => `(select setting::int from pg_settings where name = '${name}')`
const hex = (from: number): string => `('x' || lpad(substr(name, ${from}, 8), 16, '0'))::bit(64)::bigint::float8`

export const INSPECTION_QUERY = `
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
    ${setting('wal_keep_size')} > 0 or exists (select from pg_replication_slots where slot_type = 'physical' and not temporary) as "isWalKept",
    array(select slot_name::text from pg_replication_slots where wal_status = 'lost'
      or not active and restart_lsn is not null and ${setting('max_slot_wal_keep_size')} < 0) as "badSlots",
    (select min(${hex(9)} * 2 ^ 32 + ${hex(17)} * ${setting('wal_segment_size')}) from pg_ls_waldir()
      where name ~ '^[0-9A-F]{24}$') as "oldestPosition"`

export async function readHostReport(file: string): Promise<Inspection['hostReport']> {
  try {
    // The script and the agent share the host's clock.
    if (Date.now() - (await stat(file)).mtimeMs > OLDEST_REPORT_MS) return undefined
    return (await readFile(file, 'utf8')).split('\n')
  } catch {
    return undefined
  }
}
