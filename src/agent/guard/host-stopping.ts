/** Whether this host is being shut down, by a file that the host's own shutdown writes (docs/protocol/operator.md, "Consent"). Adapter. */
import { readFileSync } from 'node:fs'

/** In the state directory. It has the id of the boot that ends, so that one which was left over says nothing after it. */
export const hostStoppingFile = (stateDirectory: string): string => `${stateDirectory}/host-stopping`

export function isHostStopping(stateDirectory: string, boot: string): boolean {
  try {
    return readFileSync(hostStoppingFile(stateDirectory), 'utf8').trim() === boot
  } catch {
    // Nobody said so: the agent alone ends.
    return false
  }
}
