#!/bin/sh
# Rebuilds this node's instance as a standby of the other one (docs/integrations/datastore.md, "Rebuild an instance").
# Nothing is deleted before the copy is complete. If the script is interrupted, run it again.
# Usage: make-anew.sh UNIT DATA_DIRECTORY CONNECTION_STRING_OF_THE_OTHER_INSTANCE NAME_OF_THE_OTHER_INSTANCE
set -eu
as_postgres() { if [ "$(id -u)" = 0 ]; then runuser -u postgres -- "$@"; else "$@"; fi; }
fail() { echo "$1" >&2; exit 1; }
[ $# = 4 ] || fail 'usage: make-anew.sh UNIT DATA_DIRECTORY CONNECTION_STRING NAME_OF_THE_OTHER_INSTANCE'

# The copy goes inside the directory, which may be a mount point. Base backups skip names with this prefix.
copy=pgsql_tmp.copy
[ -d "$2" ] || as_postgres mkdir -p "$2"
cd "$2"
exec 9< .
flock --nonblock 9 || fail "$2 is already being rebuilt"
[ -e PG_VERSION ] || [ -d $copy ] || [ -z "$(ls -A --ignore=lost+found)" ] || fail "$2 is not a PostgreSQL data directory: nothing was changed"

# Finish an interrupted exchange instead of deleting its copy, which is the only complete one here.
if [ -e PG_VERSION ] || [ ! -e $copy/complete ]; then
  # On the wrong node, this script would replace the newest data with that of a standby or a closed primary.
  [ "$(as_postgres env PGDATABASE=kine PGCONNECT_TIMEOUT=10 psql -XwAtc 'show transaction_read_only' "$3")" != on ] ||
    fail 'the other instance takes no writes, so this one may be newer: nothing was changed'
  systemctl is-active --quiet "$1" && was_active=true || was_active=false
  # A running standby could be promoted during the copy.
  systemctl stop "$1"
  rm -rf $copy
  # With a slot, the copy would acknowledge writes under the standby's name, although it may be discarded.
  if ! as_postgres pg_basebackup -D "$PWD/$copy" --no-password --no-slot --progress -R -X stream -c fast -d "$3"; then
    rm -rf $copy
    if $was_active; then systemctl start "$1" 9<&-; fi
    fail 'the copy failed, and the old data is unchanged'
  fi
  # Debian keeps this file outside the data directory.
  [ ! -f $copy/postgresql.conf ] || sed -i "s/^synchronous_standby_names.*/synchronous_standby_names = '$4'/" $copy/postgresql.conf
  touch $copy/complete
fi

# PostgreSQL does not start without PG_VERSION, so that file goes first and returns last. Hard links keep the copy whole until then.
[ ! -L pg_wal ] || echo "pg_wal was a link to $(readlink pg_wal), and is now inside $2" >&2
rm -f PG_VERSION
sync .
find . -mindepth 1 -maxdepth 1 ! -name $copy ! -name lost+found -exec rm -rf {} +
find $copy -mindepth 1 -maxdepth 1 ! -name PG_VERSION ! -name complete -exec cp --archive --link --target-directory . {} +
chmod --reference $copy .
sync --file-system .
ln $copy/PG_VERSION .
rm $copy/complete
rm -rf $copy
sync .
systemctl start "$1" 9<&-
