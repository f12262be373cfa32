/** Checks that the agent sees all pods of its node. Adapter. */
import { join } from 'node:path'
import { exists } from '../../lib/disk/files.ts'
import { leadsOwnGroup } from './process-group.ts'
import { directoriesIn, isPopulated, podCgroups, populatedOutside, whyUnusable } from './cgroup.ts'

export interface ContainmentConfiguration {
  readonly form: 'cgroup' | 'processGroup'
  readonly kubeletDirectory: string
  /** Where cgroup v2 is mounted. */
  readonly cgroupRoot: string
  /** The agent's own pod. Nothing is verified while it is empty. */
  readonly podUid: string
  /** CSI drivers whose volumes no other node can write. */
  readonly localDrivers: readonly string[]
}

/** Returns why the agent cannot see all pods, and what to set. @throws the system's error if a file cannot be read. */
export async function whyBlind(configuration: ContainmentConfiguration): Promise<string | undefined> {
  const { form, kubeletDirectory, cgroupRoot, podUid } = configuration
  // With process groups, the first release let the agent run outside any pod. The recorded groups then identify the directory.
  if (podUid === '' && form === 'processGroup' && (await hasProcessGroups(join(kubeletDirectory, 'pods')))) return undefined
  if (podUid === '')
    return 'the agent does not know its own pod: set ROOMFENCE_CONTAINMENT_POD_UID from metadata.uid, as deploy/30-agent.yaml has it'
  const directoryOf = (uid: string): string => join(kubeletDirectory, 'pods', uid)
  const elsewhere = `set containment.kubeletDirectory (chart: host.kubeletDirectory) to the kubelet's --root-dir`
  if (!(await exists(directoryOf(podUid))))
    return `${join(kubeletDirectory, 'pods')} does not show the agent's own pod ${podUid}, so it is not this kubelet's: ${elsewhere}`
  if (form === 'processGroup')
    return (await leadsOwnGroup(directoryOf(podUid)))
      ? undefined
      : `${directoryOf(podUid)}/pgid is not the agent's own process group: the program that starts the agent must write it`
  const unusable = await whyUnusable(cgroupRoot)
  if (unusable !== undefined) return unusable
  const cgroups = await podCgroups(cgroupRoot)
  if (!(await isPopulated(cgroups.get(podUid) ?? [])))
    return `${cgroupRoot} does not show the agent's own pod ${podUid} running: set containment.cgroupRoot (chart: host.cgroupDirectory) to where the kubelet's cgroups are`
  const outside = await populatedOutside(cgroupRoot)
  if (outside !== undefined)
    return `${outside} has processes of Kata's pods, outside of the kubelet's cgroups: set sandbox_cgroup_only = true in Kata's configuration.toml`
  for (const [uid, folders] of cgroups) {
    // Check the cgroup last, because the pod may have just ended.
    if (!(await exists(directoryOf(uid))) && (await isPopulated(folders)))
      return `pod ${uid} runs, and ${join(kubeletDirectory, 'pods')} does not show it: is there another kubelet? Else ${elsewhere}`
  }
  return undefined
}

async function hasProcessGroups(pods: string): Promise<boolean> {
  for (const uid of await directoriesIn(pods)) if (await exists(join(pods, uid, 'pgid'))) return true
  return false
}
