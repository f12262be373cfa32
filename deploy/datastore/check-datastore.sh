#!/bin/sh
# Checks what the agent cannot see from its pod, and writes one line for each problem to the report file. It changes nothing else.
# Usage: check-datastore.sh UNIT DATA_DIRECTORY CONNECTION_STRING_OF_THE_OTHER_INSTANCE REPORT_FILE
set -u
unit=$1 data=$2 other=$3 report=$4
export PGCONNECT_TIMEOUT=3
as_postgres() { if [ "$(id -u)" = 0 ]; then runuser -u postgres -- "$@"; else "$@"; fi; }
log_in() { # PURPOSE CONNECTION_STRING COMMAND
  answer=$(as_postgres psql --no-psqlrc --no-password --command "$3" "$2" 2>&1) || echo "login $1: $(echo "$answer" | tr -s '\n\t' ' ')"
}
free_kb() { df --output=avail -k "$1" | tail -n 1; }

case $other in
  *://*\?*) replication="$other&replication=true" ;;
  *://*) replication="$other?replication=true" ;;
  *) replication="$other replication=true dbname=replication" ;;
esac

{
  cd /
  log_in 'for queries' "$other" 'select 1'
  log_in 'for replication' "$replication" IDENTIFY_SYSTEM
  systemctl show --property ExecStartPre "$unit" | grep -q hold-datastore || echo "hold $unit does not run hold-datastore.sh"
  if as_postgres test -w "$data" -a -e "$data/PG_VERSION"; then
    [ -z "$(ls "$data/pg_tblspc")" ] || echo "directory $data has tablespaces"
    as_postgres find "$data/" -maxdepth 1 ! -readable -printf 'directory postgres cannot read %p\n'
    # A copy has no old WAL, but needs a few new segments.
    needed_kb=$(($(du -sk --exclude pg_wal "$data/" 2> /dev/null | cut -f 1) + 65536))
    [ "$(free_kb "$data")" -ge $needed_kb ] || echo "directory a copy needs $((needed_kb / 1024)) MB free in $data"
    for folder in "$data" "$data/pg_wal"; do
      [ "$(free_kb "$folder")" -ge 65536 ] || echo "disk less than 64 MB is free in $folder"
    done
  else
    echo "directory $data is not a data directory that postgres can write"
  fi
} > "$report.new"
mv "$report.new" "$report"
cat "$report"
