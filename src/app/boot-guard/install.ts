/** Puts the boot guard on the host: program, settings and units of systemd, in force from the next boot on. Adapter. */
import { lstatSync, mkdirSync, readdirSync, readlinkSync, rmSync, symlinkSync } from 'node:fs'
import { copyFile, readdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { replaceContent, replaceFile } from '../../lib/disk/files.ts'
import { HOST_AGENT_UNIT, hostAgentUnit } from './host-agent.ts'
import { type BootGuardSettings, isProgramOnHost, programVersion, SAFE_EXIT_FLAGS, versionFileIn } from './host-files.ts'
import { sleepMaskedFile } from './host-safeguards.ts'

// Notifies the agent of a shutdown while the kubelet, the runtime and the network still work. It is a shell script, so it does not depend
// on the installed program. Pure.

const HOST_STOP_UNIT = 'roomfence-host-stop.service'

/** The time that the agent gets to kill, consent and exit. */
const WAIT_SECONDS = 30

const quoted = (text: string): string => `'${text.replaceAll("'", `'\\''`)}'`

/**
 * With `watch`, it runs from the boot on and keeps the marker equal to logind's announcement, which precedes the kubelet's graceful shutdown.
 * Without an argument, it writes the marker and ends the agent that uses this state directory.
 */
const hostStopScript = (stateDirectory: string): string => `#!/bin/sh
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
const hostStopUnit = (stateDirectory: string, kubelets: readonly string[]): string => `# Written by roomfence. Taken away with it.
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

export interface Installation {
  /** As the host has them. */
  readonly settings: BootGuardSettings
  /** Where the state directory is seen from here. */
  readonly stateDirectory: string
  /** Where units are written to; undefined: beside the program, for an operator to take. */
  readonly unitsDirectory: string | undefined
  readonly node: string
  readonly bundle: string
}

const GUARD_UNIT = 'roomfence-boot-guard.service'
export const UNITS: readonly string[] = [GUARD_UNIT, HOST_STOP_UNIT, HOST_AGENT_UNIT]

/** Whatever may start pods, by distribution. An order with a unit that is not there means nothing. */
const KUBELETS: readonly string[] = [
  'kubelet.service',
  'k3s.service',
  'k3s-agent.service',
  'rke2-server.service',
  'rke2-agent.service',
  'k0scontroller.service',
  'k0sworker.service',
  'snap.microk8s.daemon-kubelite.service',
]

const unitOf = ({ stateDirectory, kubeletDirectory }: BootGuardSettings): string => {
  const directory = join(stateDirectory, 'boot-guard')
  return `# Written by roomfence. Taken away with it: remove ${stateDirectory}, and this file.
[Unit]
Description=roomfence: pods with shared storage are held after a boot until this node's agent has taken over
ConditionPathExists=${directory}/node
RequiresMountsFor=${stateDirectory} ${kubeletDirectory}
Before=${KUBELETS.join(' ')}
# A host that is too slow for it would start it for ever, and get slower.
StartLimitIntervalSec=300
StartLimitBurst=3

[Service]
Type=notify
NotifyAccess=all
ExecStart=${directory}/node ${SAFE_EXIT_FLAGS} ${directory}/roomfence.mjs boot-guard --settings ${directory}/settings.json
# The kubelet does not wait for longer than this.
TimeoutStartSec=30
Restart=on-failure
StandardOutput=journal+console

[Install]
WantedBy=multi-user.target
`
}

/** @returns where the units were written. */
export async function installBootGuard({ settings, stateDirectory, unitsDirectory, node, bundle }: Installation): Promise<string> {
  const directory = join(stateDirectory, 'boot-guard')
  mkdirSync(directory, { recursive: true, mode: 0o700 })
  if (!isProgramOnHost(directory, bundle)) {
    await copyLibraries(join(dirname(node), 'lib'), join(directory, 'lib'))
    await replaceFile(join(directory, 'node'), async (aside) => copyFile(node, aside))
    await replaceFile(join(directory, 'roomfence.mjs'), async (aside) => copyFile(bundle, aside))
    // The host agent needs them.
    for (const thread of threadsBeside(bundle))
      await replaceFile(join(directory, thread), async (aside) => copyFile(join(dirname(bundle), thread), aside))
    await replaceContent(versionFileIn(directory), programVersion(bundle))
  }
  await replaceContent(join(directory, 'settings.json'), `${JSON.stringify(settings, undefined, 2)}\n`)
  await replaceContent(join(directory, 'host-stop'), hostStopScript(settings.stateDirectory))
  const units = unitsDirectory ?? directory
  await replaceContent(join(units, GUARD_UNIT), unitOf(settings))
  await replaceContent(join(units, HOST_STOP_UNIT), hostStopUnit(settings.stateDirectory, KUBELETS))
  await replaceContent(join(units, HOST_AGENT_UNIT), hostAgentUnit(settings.stateDirectory, GUARD_UNIT))
  if (unitsDirectory !== undefined) for (const unit of UNITS) enable(unitsDirectory, unit)
  if (unitsDirectory !== undefined && maskSleep(unitsDirectory)) await replaceContent(sleepMaskedFile(stateDirectory), '')
  else if (unitsDirectory !== undefined) rmSync(sleepMaskedFile(stateDirectory), { force: true })
  return units
}

/** Programs of their own (deploy/build.ts). */
const threadsBeside = (bundle: string): readonly string[] => readdirSync(dirname(bundle)).filter((name) => name.endsWith('-worker.mjs'))

/** As `systemctl enable` does it. */
function enable(unitsDirectory: string, unit: string): void {
  const wants = join(unitsDirectory, 'multi-user.target.wants')
  mkdirSync(wants, { recursive: true })
  rmSync(join(wants, unit), { force: true })
  symlinkSync(join('..', unit), join(wants, unit))
}

/** Every kind of sleep requires this target. An administrator's own unit of that name stays. @returns whether it is masked */
function maskSleep(unitsDirectory: string): boolean {
  const target = join(unitsDirectory, 'sleep.target')
  if (!lstatSync(target, { throwIfNoEntry: false })) symlinkSync('/dev/null', target)
  return lstatSync(target).isSymbolicLink() && readlinkSync(target) === '/dev/null'
}

/** conda-forge's build of Node loads its libraries from `lib` beside it. The official build has none. */
async function copyLibraries(from: string, to: string): Promise<void> {
  for (const name of await readdir(from).catch(() => [])) {
    mkdirSync(to, { recursive: true })
    await replaceFile(join(to, name), async (aside) => copyFile(join(from, name), aside))
  }
}
