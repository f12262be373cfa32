#!/usr/bin/env bash
# The storage driver of the torture test (docs/develop/demo-storage.md). Each node is a guest of User Mode Linux, which guests.ts prepares.
set -euo pipefail
verb=$1 node=$2
shift 2
folder=$TORTURE_SITE/$node
source "$folder/guest.env"

power_off() {
  [[ -e $folder/guest.pid ]] || return 0
  kill -KILL -- "-$(<"$folder/guest.pid")" 2>/dev/null || true
  rm -f "$folder/guest.pid"
}

case $verb in
  power-on)
    power_off
    nft "add table inet roomfence_drbd_$node; delete table inet roomfence_drbd_$node"
    ulimit -c 0
    # The previous kernel may still hold the tap device for a moment.
    while [[ $(ip link show "$node") != *NO-CARRIER* ]] && ((SECONDS < 10)); do sleep 0.1; done
    TMPDIR=/dev/shm setsid taskset --cpu-list "$cpu" env LD_PRELOAD="$preload" linux.uml $kernel_arguments </dev/null >>"$folder/kernel.log" 2>&1 &
    guest=$!
    echo $guest >"$folder/guest.pid"
    # A guest that loses its power while it boots is no error.
    while kill -0 $guest 2>/dev/null; do
      timeout 1 "$remote" "$address" cat /proc/drbd 2>/dev/null && break
      sleep 0.2
    done
    ;;
  power-off) power_off ;;
  drbdsetup)
    [[ $1 =~ ^(status|show|events2|get-gi)$ ]] && exec "$remote" "$address" agent-drbdsetup "$@"
    echo "$EPOCHREALTIME drbdsetup $*" >>"$folder/commands.log"
    exec "$remote" "$address" agent-drbdsetup "$@"
    ;;
  # This host routes all packets between the guests, so it applies their rules. Debian's guest kernel lacks the family inet.
  nft) exec nft "${@//roomfence_drbd/roomfence_drbd_$node}" ;;
  cut)
    rules=$(for peer; do echo "iifname $peer oifname $node drop;"; done)
    exec nft "add table ip $node; delete table ip $node; table ip $node { chain cut { type filter hook forward priority 0; $rules }; }"
    ;;
  *) echo "unknown verb: $verb" >&2; exit 2 ;;
esac
