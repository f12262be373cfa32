/** Finds and reads the kubelet's cgroup v2 tree. Adapter. */
import { access, readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'

/** The kubelet nests at most: its own root, kubepods, the QoS class, the pod; kind and k3d put one more above. */
const DEEPEST = 6

/**
 * The cgroups of all pods by uid, in the systemd form (`kubepods-burstable-pod<uid with _>.slice`) and the cgroupfs form (`pod<uid>`).
 * A pod that is not among them has no process, given that `whyUnusable` found the kubelet's tree.
 */
export async function podCgroups(cgroupRoot: string): Promise<ReadonlyMap<string, readonly string[]>> {
  const found = new Map<string, readonly string[]>()
  await walkTree(cgroupRoot, (podUid, path) => found.set(podUid, [...(found.get(podUid) ?? []), path]))
  return found
}

/** The root and every cgroup in which the kubelet creates pod cgroups. */
export const podParents = (cgroupRoot: string): Promise<readonly string[]> => walkTree(cgroupRoot, () => undefined)

async function walkTree(cgroupRoot: string, onPod: (podUid: string, path: string) => void): Promise<readonly string[]> {
  const parents: string[] = []
  const walk = async (directory: string, depth: number): Promise<void> => {
    parents.push(directory)
    const names = await directoriesIn(directory)
    await Promise.all(
      names.map(async (name) => {
        const path = join(directory, name)
        const podUid = podUidIn(name)
        if (podUid !== undefined) onPod(podUid, path)
        else if (depth < DEEPEST && leadsToPods(name)) await walk(path, depth + 1)
      }),
    )
  }
  await walk(cgroupRoot, 0)
  return parents
}

function podUidIn(name: string): string | undefined {
  const matched = /(?:^|-)pod([0-9A-Za-z_-]+)(\.slice)?$/.exec(name)
  return matched?.[2] === undefined ? matched?.[1] : matched[1]?.replaceAll('_', '-')
}

const leadsToPods = (name: string): boolean => /kube|^burstable$|^besteffort$/.test(name)

export async function whyUnusable(cgroupRoot: string): Promise<string | undefined> {
  if ((await read(cgroupRoot, 'cgroup.procs')) === undefined || (await read(cgroupRoot, 'cgroup.subtree_control')) === undefined) {
    return `${cgroupRoot} is no cgroup v2: boot with systemd.unified_cgroup_hierarchy=1, or set containment.cgroupRoot`
  }
  const trees = (await directoriesIn(cgroupRoot)).filter(leadsToPods)
  if (trees.length === 0) return `${cgroupRoot} holds no kubepods: is containment.cgroupRoot the host's, and did the kubelet ever start?`
  for (const tree of trees) {
    if (!(await exists(join(cgroupRoot, tree, 'cgroup.kill')))) return `${tree} has no cgroup.kill: Linux 5.14 or newer is needed`
  }
  return undefined
}

/** Whether any of the cgroups, or one below, has a process. */
export async function isPopulated(directories: readonly string[]): Promise<boolean> {
  const events = await Promise.all(directories.map((directory) => read(directory, 'cgroup.events')))
  return events.some((text) => text !== undefined && !/^populated 0$/m.test(text))
}

/** By default, Kata runs its hypervisors in a cgroup beside `kubepods`. Returns that cgroup if it has processes. */
export async function populatedOutside(cgroupRoot: string): Promise<string | undefined> {
  const found = (await directoriesIn(cgroupRoot)).filter((name) => name.startsWith('kata')).map((name) => join(cgroupRoot, name))
  for (const directory of found) if (await isPopulated([directory])) return directory
  return undefined
}

export const directoriesIn = async (path: string): Promise<readonly string[]> => {
  const entries = await readdir(path, { withFileTypes: true }).catch(whenGone([]))
  return entries.filter((entry) => entry.isDirectory()).map((entry) => entry.name)
}

/** Returns undefined if the cgroup is gone. */
export const read = (directory: string, file: string): Promise<string | undefined> =>
  readFile(join(directory, file), 'utf8').catch(whenGone<string | undefined>(undefined))

export const write = (directory: string, file: string, text: string): Promise<void> =>
  // Without O_CREAT, so that a wrong path creates no file.
  writeFile(join(directory, file), text, { flag: 'r+' }).catch(whenGone<void>(undefined))

const exists = (path: string): Promise<boolean> =>
  access(path).then(
    () => true,
    () => false,
  )

const whenGone =
  <T>(value: T) =>
  (error: NodeJS.ErrnoException): T => {
    // ENODEV: the cgroup was removed while its file was open.
    if (error.code === 'ENOENT' || error.code === 'ENODEV') return value
    throw error
  }
