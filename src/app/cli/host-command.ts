/** Writes a script that runs roomfence on the host without a container tool such as crictl. */
import { join } from 'node:path'
import type { Configuration } from '../../domain/config/schema.ts'
import { replaceContent } from '../../lib/disk/files.ts'
import { SAFE_EXIT_FLAGS } from '../boot-guard/host-files.ts'

export interface HostCommand {
  readonly stateDirectory: string
  /** The agent's own pod. */
  readonly podUid: string
  /** The path inside the agent's container. */
  readonly configFile: string
}

const quoted = (text: string): string => `'${text.replaceAll("'", `'\\''`)}'`

const scriptOf = ({ podUid, configFile }: HostCommand): string => `#!/bin/sh
# Written by roomfence's agent at each start. Runs the agent's own program in its container, where its configuration and its control socket are:
#   roomfence status
# Where that does not run, the host agent may.
no_agent=2
export ROOMFENCE_COMMAND="$(readlink -f "$0")"
run() {
  config=yes
  case " $* " in
    *' --config '* | '  ' | ' -'* | ' complete '*) config= ;;
  esac
  for process in /proc/[0-9]*; do
    grep -qs -e ${quoted(`pod${podUid}`)} -e ${quoted(`pod${podUid.replaceAll('-', '_')}`)} "$process/cgroup" || continue
    files=$process/root
    [ -e "$files/app/roomfence.mjs" ] || continue
    while IFS= read -r variable; do export "$variable"; done <<VARIABLES
$(tr '\\0' '\\n' < "$process/environ")
VARIABLES
    [ -z "$config" ] || set -- "$@" --config ${quoted(configFile)}
    exec nsenter --target "\${process#/proc/}" --mount --pid --net --ipc --uts /usr/local/bin/roomfence "$@"
  done
  guard=$(dirname "$(readlink -f "$0")")/boot-guard
  if [ -e "$guard/agent/roomfence.yaml" ]; then
    [ -z "$config" ] || set -- "$@" --config "$guard/agent/roomfence.yaml"
    exec "$guard/node" ${SAFE_EXIT_FLAGS} "$guard/roomfence.mjs" "$@"
  fi
  echo "roomfence: the agent's container does not run on this host" >&2
  exit $no_agent
}
# A restart of the agent kills every process in its container, so the wait of check-reboot is continued from here.
seconds= before=
[ "$1" != check-reboot ] || for word; do
  case "$before $word" in
    *' --wait') seconds=3600 ;;
    '--wait '[0-9]*) seconds=$word ;;
    *' --wait='*) seconds=\${word#*=} ;;
  esac
  before=$word
done
case $seconds in '' | 0* | *[!0-9]*) run "$@" ;; esac
no_agent=69 killed=137 deadline=$(($(date +%s) + seconds))
while :; do
  (run "$@" --wait="$seconds")
  code=$?
  [ $code = $no_agent ] || [ $code = $killed ] || exit $code
  sleep 1
  seconds=$((deadline - $(date +%s)))
  [ $seconds -gt 0 ] || exit 2
done
`

/** Replaces the script atomically, because it may be running. Returns its path. */
export async function writeHostCommand(command: HostCommand): Promise<string> {
  const file = join(command.stateDirectory, 'roomfence')
  await replaceContent(file, scriptOf(command), 0o755)
  return file
}

/** Where the agent is a pod. A failure, such as a full disk, must not stop the agent. */
export async function keepHostCommand({ stateDirectory, containment }: Configuration, configFile: string): Promise<void> {
  const { form, podUid } = containment
  if (form !== 'cgroup' || podUid === '') return
  try {
    await writeHostCommand({ stateDirectory, podUid, configFile })
  } catch (error) {
    process.stderr.write(`roomfence: no command for this host: ${error instanceof Error ? error.message : 'unknown'}\n`)
  }
}
