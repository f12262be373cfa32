#!/bin/sh
# Runs before PostgreSQL starts (docs/integrations/datastore.md). A primary starts read-only if the other instance may have taken over.
# Usage: hold-datastore.sh DATA_DIRECTORY CONNECTION_STRING_OF_THE_OTHER_INSTANCE [paused]
# With "paused", a primary always waits for its agent. datastore.mayGiveUpMs requires that.
[ -e "$1/standby.signal" ] && exit 0
export PGCONNECT_TIMEOUT=3
settings="$1/postgresql.auto.conf"
# PostgreSQL treats both values alike. "on" means closed, and stays. "yes" means paused, and ends at the next start.
before=$(sed -n 's/^default_transaction_read_only = //p' "$settings" | tail -n 1)

start_as() { # VALUE MESSAGE
  if [ "$before" = "'on'" ]; then
    echo 'starting closed: this instance was closed before'
  else
    echo "$2"
    # If this cannot be written, PostgreSQL must not start.
    [ "${before:-"'off'"}" = "'$1'" ] || echo "default_transaction_read_only = '$1'" >> "$settings" || exit 1
  fi
  exit 0
}

# After a blackout both instances start at once. Status 1 means that the other one is starting, and 2 that nothing answers.
for _ in $(seq 20); do
  pg_isready --quiet --dbname "$2"
  status=$?
  [ $status = 1 ] || break
  sleep 1
done

if [ $status = 2 ]; then
  other='does not answer'
else
  case $(psql --no-psqlrc --no-password --tuples-only --no-align --command 'select pg_is_in_recovery()' "$2") in
    t) other='is a standby' ;;
    f) start_as on 'starting closed: the other instance is a primary' ;;
    *) start_as yes 'starting paused: the other instance refused the login, and may be the primary. The agent decides.' ;;
  esac
fi
[ "$3" = paused ] && start_as yes 'starting paused, as configured'
start_as off "starting open: the other instance $other"
