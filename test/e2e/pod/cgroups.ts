/**
 * The cgroups of simulated nodes. Each node has a tree of its own in the machine's cgroup v2 hierarchy, wherever that is mounted, and it stands for the
 * whole of that node's: the kubelet's `kubepods` in it, and a pod's cgroup below.
 */
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { until } from '../../support/timing.ts'

interface Hierarchy {
  readonly folder: string
  readonly isVersion2: boolean
}

export function hierarchiesIn(mountinfo: string): readonly Hierarchy[] {
  return mountinfo.split('\n').flatMap((line) => {
    const [before = '', after = ''] = line.split(' - ')
    const folder = before.split(' ')[4]
    const type = after.split(' ')[0]
    return folder !== undefined && (type === 'cgroup' || type === 'cgroup2') ? [{ folder, isVersion2: type === 'cgroup2' }] : []
  })
}

const hierarchies = (): readonly Hierarchy[] => hierarchiesIn(readFileSync('/proc/self/mountinfo', 'utf8'))

export const hierarchyFolders = (): readonly string[] => hierarchies().map(({ folder }) => folder)

function cgroup2Folder(): string {
  const found = hierarchies().find(({ isVersion2 }) => isVersion2)
  if (found === undefined) throw new Error('no cgroup v2 hierarchy is mounted on this machine: containment cannot be run')
  return found.folder
}

export interface NodeCgroup {
  /** Stands for the node's /sys/fs/cgroup. */
  readonly folder: string
  /** The container's cgroup path for runc. */
  containerPath(podUid: string, container: string): string
  /** Folders of the pod in every hierarchy in which a runtime may make them. */
  podFolders(podUid: string): readonly string[]
  /** For a pod that is no container: made if need be. A process that is written to its `cgroup.procs` is a process of the pod. */
  workloadFolder(podUid: string): string
  /** Every process of the pod at once, containers and all. */
  kill(podUid: string): void
  /** Removes the cgroup of a finished pod that is not a container. */
  remove(podUid: string): Promise<void>
}

export function nodeCgroup(lab: string, node: string): NodeCgroup {
  const kubepods = join('/', lab, node, 'kubepods', 'burstable')
  const path = (podUid: string): string => join(kubepods, `pod${podUid}`)
  mkdirSync(join(cgroup2Folder(), kubepods), { recursive: true })
  return {
    folder: join(cgroup2Folder(), lab, node),
    containerPath: (podUid, container) => join(path(podUid), container),
    podFolders: (podUid) => hierarchyFolders().map((folder) => join(folder, path(podUid))),
    workloadFolder: (podUid) => {
      const folder = join(cgroup2Folder(), path(podUid), 'workload')
      mkdirSync(folder, { recursive: true })
      return folder
    },
    kill: (podUid) => {
      const folder = join(cgroup2Folder(), path(podUid))
      if (existsSync(folder)) writeFileSync(join(folder, 'cgroup.kill'), '1')
    },
    remove: async (podUid) => {
      const folder = join(cgroup2Folder(), path(podUid))
      await until(`${folder} has no process left`, 10_000, () => {
        for (const one of [join(folder, 'workload'), folder]) if (existsSync(one)) rmdirSync(one)
        return true
      })
    },
  }
}

const eventOf = (folder: string, name: string): string | undefined => {
  const file = join(folder, 'cgroup.events')
  return existsSync(file) ? new RegExp(`^${name} (.*)$`, 'm').exec(readFileSync(file, 'utf8'))?.[1] : undefined
}

export const isFrozen = (folder: string): boolean => eventOf(folder, 'frozen') === '1'
