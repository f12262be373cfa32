/**
 * Notifies the agent of a shutdown while the kubelet, the runtime and the network still work. It is a shell script, so it does not depend
 * on the installed program. Pure.
 */
import { join } from 'node:path'

export const HOST_STOP_UNIT = 'roomfence-host-stop.service'

/** The time that the agent gets to kill, consent and exit. */
const WAIT_SECONDS = 30

const quoted = (text: string): string => `'${text.replaceAll("'", `'\\''`)}'`

/**
 * With `watch`, it runs from the boot on and keeps the marker equal to logind's announcement, which precedes the kubelet's graceful shutdown.
 * Without an argument, it writes the marker and ends the agent that uses this state directory.
 */
export const hostStopScript = (stateDirectory: string): string => `#!/bin/sh
# Written by roomfence. Run by ${HOST_STOP_UNIT} when this host shuts down.
state=${quoted(stateDirectory)}
mark() {
  cat /proc/sys/kernel/random/boot_id > "$state/host-stopping.new" && mv "$state/host-stopping.new" "$state/host-stopping"
}
if [ "$1" = watch ]; then
  # A soft reboot keeps the boot id.
  rm -f "$state/host-stopping"
  logind=org.freedesktop.login1
  # CRI-O lets systemd stop containers in no order with this unit. The lock delays the shutdown until the marker is written.
  lock() {
    systemd-inhibit --what=shutdown --mode=delay --who=roomfence --why='the agent must learn of the shutdown' sleep infinity &
    holder=$!
  }
  unlock() {
    [ -z "$holder" ] || { kill "$holder"; wait "$holder"; } 2>/dev/null
    holder=
  }
  busctl monitor --match "type='signal',interface='$logind.Manager',member='PrepareForShutdown'" | {
    lock
    while read -r line; do
      case $line in *PrepareForShutdown*) ;; *) continue ;; esac
      # Any client can send the signal, so ask logind itself.
      case $(busctl get-property $logind /org/freedesktop/login1 $logind.Manager PreparingForShutdown) in
        'b true') mark; unlock ;;
        'b false') rm -f "$state/host-stopping"; [ -n "$holder" ] || lock ;;
      esac
    done
    unlock
  }
  exit 0
fi
# Older systemd reports "starting" during a shutdown if the boot never finished.
[ "$(systemctl is-system-running)" = stopping ] || systemctl list-jobs | grep -q ' shutdown.target  *start' || exit 0
mark
for process in /proc/[0-9]*; do
  files=$process/root
  [ "$files/var/lib/roomfence" -ef "$state" ] && [ -e "$files/app/roomfence.mjs" ] || continue
  tr '\\0' ' ' < "$process/cmdline" | grep -q 'roomfence.mjs agent ' || continue
  echo "roomfence: this host stops, and its agent leaves"
  kill -TERM "\${process#/proc/}"
  waited=0
  while [ -e "$process" ] && [ "$waited" -lt ${WAIT_SECONDS} ]; do sleep 1; waited=$((waited + 1)); done
  [ -e "$process" ] && echo "roomfence: the agent has not ended within ${WAIT_SECONDS} s"
done
exit 0
`

/** The unit starts after the kubelet and the runtime, so systemd stops it before them. */
export const hostStopUnit = (stateDirectory: string, kubelets: readonly string[]): string => `# Written by roomfence. Taken away with it.
[Unit]
Description=roomfence: notify the agent of a host shutdown
ConditionPathExists=${join(stateDirectory, 'boot-guard', 'host-stop')}
RequiresMountsFor=${stateDirectory}
After=network-online.target dbus.service containerd.service crio.service ${kubelets.join(' ')}

[Service]
Type=simple
RemainAfterExit=yes
ExecStart=-/bin/sh ${join(stateDirectory, 'boot-guard', 'host-stop')} watch
ExecStop=/bin/sh ${join(stateDirectory, 'boot-guard', 'host-stop')}
TimeoutStopSec=${WAIT_SECONDS + 10}
StandardOutput=journal+console

[Install]
WantedBy=multi-user.target
`
