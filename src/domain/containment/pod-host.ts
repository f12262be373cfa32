/** What containment reads and changes on a node: the kubelet's directory, the mount table and the pods' processes. Adapter. */
import { CgroupControl } from './cgroup.ts'
import { type KernelFiles, type OpenVolume, OpenVolumeFinder, type VolumeMemory } from './open-volumes.ts'
import { type ContainmentConfiguration, whyBlind } from './pod-visibility.ts'
import type { ProcessControl } from './process-control.ts'
import { ProcessGroupControl } from './process-group.ts'
import { type DrbdVolume, usersOf } from './volume-users.ts'
import { foldersOfPods, FolderWatch } from './watch-folders.ts'
import { isHotplugPod, isLauncher, type Workload, WorkloadFinder } from './workloads.ts'

/** The simulator has its own. */
export interface PodHost {
  readonly control: ProcessControl
  /** The pods to contain, without the agent's own. */
  workloads(): Promise<readonly Workload[]>
  /** The volumes to which the kernel can still write. DRBD's are not among them. */
  openVolumes(found: readonly Workload[], isAlive: (workload: Workload) => Promise<boolean>): Promise<readonly OpenVolume[]>
  /** Whether each VM has a shared volume, and none has an open one. */
  hasOnlyDrbdVms(found: readonly Workload[], open: readonly OpenVolume[]): Promise<boolean>
  usersOf(volumes: readonly DrbdVolume[], found: readonly Workload[]): Promise<readonly Workload[]>
  /** Why the agent cannot see all pods, and what to set. */
  whyBlind(): Promise<string | undefined>
  /** Calls `check` whenever the kubelet prepares a pod, and at least every `everyMs`, until the signal aborts. */
  watchStarts(check: () => void, everyMs: number, signal: AbortSignal): Promise<void>
}

export interface PodHostOptions {
  /** Pods that serve storage to others, by uid: nothing in the kubelet's directory shows them. */
  readonly isServing?: (podUid: string) => boolean
  readonly kernelFiles?: KernelFiles | undefined
  readonly volumeMemory?: VolumeMemory
}

export const controlOf = ({ form, cgroupRoot }: Pick<ContainmentConfiguration, 'form' | 'cgroupRoot'>): ProcessControl =>
  form === 'cgroup' ? new CgroupControl(cgroupRoot) : new ProcessGroupControl()

export function realPodHost(configuration: ContainmentConfiguration, options: PodHostOptions = {}): PodHost {
  const { isServing, kernelFiles, volumeMemory } = options
  const workloadFinder = new WorkloadFinder({ ...configuration, isServing })
  const volumeFinder = new OpenVolumeFinder(configuration, kernelFiles, volumeMemory)
  return {
    control: controlOf(configuration),
    workloads: async () => (await workloadFinder.find()).filter(({ podUid }) => podUid !== configuration.podUid),
    openVolumes: async (found, isAlive) => {
      // A pod that serves storage mounts it in its own namespace, which ends with its last process.
      const served: OpenVolume[] = []
      for (const workload of found.filter((one) => one.isServing))
        if (await isAlive(workload)) served.push({ name: `the storage that pod ${workload.podUid} serves`, podUid: workload.podUid })
      return [...(await volumeFinder.find(found)), ...served]
    },
    hasOnlyDrbdVms,
    usersOf: async (volumes, found) => usersOf(volumes, found, configuration.kubeletDirectory, kernelFiles?.mountinfo),
    whyBlind: async () => whyBlind(configuration),
    watchStarts: async (check, everyMs, signal) => {
      const watch = new FolderWatch()
      signal.addEventListener('abort', () => watch.stop())
      while (!signal.aborted) {
        check()
        await watch.next(await foldersOfPods(configuration).catch(() => []), everyMs)
      }
      watch.stop()
    },
  }
}

async function hasOnlyDrbdVms(found: readonly Workload[], open: readonly OpenVolume[]): Promise<boolean> {
  const areLaunchers = await Promise.all(found.map(({ directory }) => isLauncher(directory)))
  for (const { podUid, directory } of found) if (open.some((one) => one.podUid === podUid) && (await isHotplugPod(directory))) return false
  const vms = found.filter((_, index) => areLaunchers[index])
  return vms.every(({ podUid, volumePaths }) => volumePaths.length > 0 && !open.some((one) => one.podUid === podUid))
}
