/** Writes a script that runs roomfence on the host without a container tool such as crictl. */
import { join } from 'node:path'
import { SAFE_EXIT_FLAGS } from '../boot-guard/node-flags.ts'
import type { Configuration } from '../config/schema.ts'
import { replaceContent } from '../disk/replace-file.ts'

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
exit 1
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
