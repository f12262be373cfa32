/**
 * Whether this agent sees what runs on its node. "No pods found" must never be read as "nothing runs": the kubelet's directory or its cgroups may be
 * elsewhere, and the usual ones be there and empty. The agent is a pod of this node itself, so it has to find itself in both. Adapter.
 */
import { access } from 'node:fs/promises'
import { join } from 'node:path'
import { directoriesIn, isPopulated, podCgroups, populatedOutside, whyUnusable } from './cgroup-tree.ts'
import { leadsOwnGroup } from './process-group.ts'

export interface ContainmentConfiguration {
  readonly form: 'cgroup' | 'processGroup'
  readonly kubeletDirectory: string
  /** Where cgroup v2 is mounted. */
  readonly cgroupRoot: string
  /** Of the agent's own pod; empty: not known, and then nothing is verified. */
  readonly podUid: string
  /** CSI drivers whose volumes no other node can write. */
  readonly localDrivers: readonly string[]
}

/**
 * Why nobody can say what runs here, and what to set; undefined: all pods are seen.
 *
 * @throws the system's error where something cannot be read: then nobody can say either.
 */
export async function whyBlind(configuration: ContainmentConfiguration): Promise<string | undefined> {
  const { form, kubeletDirectory, cgroupRoot, podUid } = configuration
  // With process groups, the first release let the agent run outside any pod. The recorded groups then identify the directory.
  if (podUid === '' && form === 'processGroup' && (await hasProcessGroups(join(kubeletDirectory, 'pods')))) return undefined
  if (podUid === '')
    return 'the agent does not know its own pod: set ROOMFENCE_CONTAINMENT_POD_UID from metadata.uid, as deploy/30-agent.yaml has it'
  const directoryOf = (uid: string): string => join(kubeletDirectory, 'pods', uid)
  const elsewhere = `set containment.kubeletDirectory (chart: host.kubeletDirectory) to the kubelet's --root-dir`
  if (!(await isThere(directoryOf(podUid))))
    return `${join(kubeletDirectory, 'pods')} does not show the agent's own pod ${podUid}, so it is not this kubelet's: ${elsewhere}`
  if (form === 'processGroup')
    return (await leadsOwnGroup(directoryOf(podUid)))
      ? undefined
      : `${directoryOf(podUid)}/pgid is not the agent's own process group: who starts the agent has to write it`
  const unusable = await whyUnusable(cgroupRoot)
  if (unusable !== undefined) return unusable
  const cgroups = await podCgroups(cgroupRoot)
  if (!(await isPopulated(cgroups.get(podUid) ?? [])))
    return `${cgroupRoot} does not show the agent's own pod ${podUid} running: set containment.cgroupRoot (chart: host.cgroupDirectory) to where the kubelet's cgroups are`
  const outside = await populatedOutside(cgroupRoot)
  if (outside !== undefined)
    return `${outside} has processes of Kata's pods, outside of the kubelet's cgroups: set sandbox_cgroup_only = true in Kata's configuration.toml`
  for (const [uid, folders] of cgroups) {
    // Looked at once more after its directory was not found: the pod may have ended meanwhile.
    if (!(await isThere(directoryOf(uid))) && (await isPopulated(folders)))
      return `pod ${uid} runs, and ${join(kubeletDirectory, 'pods')} does not show it: is there another kubelet? Else ${elsewhere}`
  }
  return undefined
}

async function hasProcessGroups(pods: string): Promise<boolean> {
  for (const uid of await directoriesIn(pods)) if (await isThere(join(pods, uid, 'pgid'))) return true
  return false
}

const isThere = async (path: string): Promise<boolean> => {
  try {
    await access(path)
    return true
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false
    throw error
  }
}
