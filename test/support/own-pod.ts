/** The agent's own pod on a simulated node whose pods are process groups: an agent that does not find itself there verifies nothing. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** For `containment.podUid`. */
export const OWN_POD_UID = 'agent'

/** This process's group, for an agent that has none of its own. */
function ownGroup(): number {
  const stat = readFileSync('/proc/self/stat', 'utf8')
  return Number(stat.slice(stat.lastIndexOf(')') + 2).split(' ')[2])
}

export function createOwnPod(kubeletDirectory: string, processGroup = ownGroup()): void {
  const directory = join(kubeletDirectory, 'pods', OWN_POD_UID)
  mkdirSync(directory, { recursive: true })
  writeFileSync(join(directory, 'pgid'), `${processGroup}\n`)
}
