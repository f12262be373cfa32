/** Finds the agent's own pod when the manifest does not pass its uid, as in the DaemonSet of the first release. */
import { join } from 'node:path'
import { directoriesIn, podCgroups, read } from './cgroup.ts'
import type { ContainmentConfiguration } from './pod-visibility.ts'
import { leadsOwnGroup } from './process-group.ts'

/** The kernel lists process ids as the reader's PID namespace sees them, so the id of another container's process never matches. */
async function containsThisProcess(cgroup: string): Promise<boolean> {
  // A threaded cgroup has no readable process list.
  const processes = await read(cgroup, 'cgroup.procs').catch(() => undefined)
  if (processes?.split('\n').includes(String(process.pid)) === true) return true
  for (const child of await directoriesIn(cgroup)) if (await containsThisProcess(join(cgroup, child))) return true
  return false
}

/** @returns the uid, or an empty string if this process runs in no visible pod */
export async function ownPodUid({ podUid, form, cgroupRoot, kubeletDirectory }: ContainmentConfiguration): Promise<string> {
  if (podUid !== '') return podUid
  if (form === 'processGroup') {
    const pods = join(kubeletDirectory, 'pods')
    for (const uid of await directoriesIn(pods)) if (await leadsOwnGroup(join(pods, uid))) return uid
    return ''
  }
  for (const [uid, cgroups] of await podCgroups(cgroupRoot)) for (const cgroup of cgroups) if (await containsThisProcess(cgroup)) return uid
  return ''
}
