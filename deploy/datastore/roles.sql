-- The database and its two roles. Run it once with psql, as a superuser, with the password in the environment variable PASSWORD.
\set ON_ERROR_STOP on
\getenv password PASSWORD

-- Writes that wait for a lost standby keep their connections. The limit leaves some for the agent, which ends that wait.
create role kine login connection limit 150 password :'password';
create database kine owner kine;

-- The login of the agent, of the scripts and of replication. It acts as kine, but does not count towards kine's limit.
create role roomfence login replication in role kine password :'password';
alter role roomfence set role kine;

\connect kine
grant pg_monitor to kine;
grant execute on function pg_promote, pg_reload_conf, pg_show_all_file_settings to kine;
grant alter system on parameter synchronous_standby_names, default_transaction_read_only to kine;
