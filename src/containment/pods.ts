/** One pass over this node's pods, which pauses, kills, resumes or only lists them. Adapter. */
import type { Drbd } from '../storage/drbd/drbdsetup.ts'
import type { Grip } from './grip.ts'
import { createDemotion, killAll } from './kill.ts'
import { trackKernelWrites } from './kernel-writes.ts'
import { type KernelFiles, type OpenVolume, openVolumeFinder, type VolumeMemory } from './open-volumes.ts'
import { pauseAll, resumeAll } from './pause.ts'
import { type ContainmentConfiguration, whyBlind } from './sight.ts'
import { isSlow, type Unverified } from './verification.ts'
import { type DrbdVolume, usersOf } from './volume-users.ts'
import { isHotplugPod, isLauncher, type Workload, workloadFinder } from './workloads.ts'

export interface PodsOptions {
  /** Pods that are left alone, by uid. */
  readonly isExempt?: (podUid: string) => boolean
  /** Pods that serve storage to others, by uid: nothing in the kubelet's directory shows them. */
  readonly isServing?: (podUid: string) => boolean
  /** Demoted after a kill. */
  readonly drbd?: Drbd
  /** The boot guard held every pod, and the node has had no permit in this boot. */
  readonly isHeldSinceBoot?: boolean
  /** See `trackKernelWrites`. */
  readonly mayKeepHeldMounts?: () => boolean
  readonly kernelFiles?: KernelFiles | undefined
  readonly volumeMemory?: VolumeMemory
  /** Called at each look at an unfinished kill that finds all pods paused and no volume open. */
  readonly onPausedForKill?: () => void
  /** Volumes whose pods must be paused although this node has a permit. */
  readonly pausedVolumes?: () => readonly DrbdVolume[]
}

export interface Pods {
  /** Returns what is not contained, or nothing if the call was superseded. */
  readonly contain: (wanted: 'paused' | 'killed', isCurrent: () => boolean) => Promise<readonly Unverified[]>
  readonly thaw: (mayResume: () => boolean) => Promise<{ readonly isResumed: boolean; readonly failed: readonly Unverified[] }>
  /** Pauses the pods of `pausedVolumes`, and resumes those that are paused for no other reason. Returns the failures. */
  readonly pauseVolumeUsers: (mayResume: () => boolean) => Promise<readonly Unverified[]>
  /** Whether any pod is paused for one of its volumes, or should be. */
  readonly hasPausedVolumes: () => boolean
  /** Call at every look while nothing is contained. It reads pods and volumes now and then, so that none can hide later. Never rejects. */
  readonly notice: () => Promise<void>
  /** As last seen. */
  readonly openVolumes: () => readonly OpenVolume[]
  /** Whether the last pause or kill found no workload in the kubelet's directory. */
  readonly isEmpty: () => boolean
  /** Whether the node had open volumes and VMs when it last ran freely, each with a shared volume and none with an open one. So they write only to DRBD. */
  readonly areVmsOnDrbd: () => boolean
  /** Rejects if the agent is blind. */
  readonly alive: () => Promise<readonly string[]>
}

const NOTICE_EACH = 10

async function hasOnlyDrbdVms(found: readonly Workload[], open: readonly OpenVolume[]): Promise<boolean> {
  const areLaunchers = await Promise.all(found.map(({ directory }) => isLauncher(directory)))
  for (const { podUid, directory } of found) if (open.some((one) => one.podUid === podUid) && (await isHotplugPod(directory))) return false
  const vms = found.filter((_, index) => areLaunchers[index])
  return vms.length > 0 && vms.every(({ podUid, volumePaths }) => volumePaths.length > 0 && !open.some((one) => one.podUid === podUid))
}

/** A pod that serves storage mounts it in its own namespace, which ends with its last process. */
async function servedVolumes(
  found: readonly Workload[],
  isServing: PodsOptions['isServing'],
  isAlive: (workload: Workload) => Promise<boolean>,
): Promise<readonly OpenVolume[]> {
  const served: OpenVolume[] = []
  for (const workload of found.filter(({ podUid }) => isServing?.(podUid) === true))
    if (await isAlive(workload)) served.push({ name: `the storage that pod ${workload.podUid} serves`, podUid: workload.podUid })
  return served
}

export function podsInGrip(grip: Grip, configuration: ContainmentConfiguration, options: PodsOptions): Pods {
  const { isExempt, isServing, drbd, isHeldSinceBoot = false } = options
  let asked = 0
  let isEmpty = false
  let areVmsOnDrbd = false
  let demote = createDemotion(drbd)
  let open: readonly OpenVolume[] = []
  const findVolumes = openVolumeFinder(configuration, options.kernelFiles, options.volumeMemory)
  const writes = trackKernelWrites(grip, isHeldSinceBoot, options.mayKeepHeldMounts)
  const find = workloadFinder({ ...configuration, isServing })
  const workloads = async () => (await find()).filter(({ podUid }) => podUid !== configuration.podUid && isExempt?.(podUid) !== true)
  const volumesOf = async (found: readonly Workload[], isAlive: (workload: Workload) => Promise<boolean>) => {
    const served = await servedVolumes(found, isServing, isAlive)
    return [...(await findVolumes(found)), ...served]
  }
  const readVolumes = async (): Promise<void> => {
    const found = await workloads()
    open = await volumesOf(found, async () => true)
    areVmsOnDrbd = open.length > 0 && (await hasOnlyDrbdVms(found, open))
  }
  const hasProcesses = async (workload: Workload) => (await grip.whyNotGone(workload)) !== undefined
  let pausedForVolume = new Set<string>()
  const volumeUsers = (found: readonly Workload[]) =>
    usersOf(options.pausedVolumes?.() ?? [], found, configuration.kubeletDirectory, options.kernelFiles?.mountinfo)
  return {
    hasPausedVolumes: () => pausedForVolume.size > 0 || (options.pausedVolumes?.().length ?? 0) > 0,
    pauseVolumeUsers: async (mayResume) => {
      const [found] = await Promise.all([workloads(), grip.survey()])
      const users = await volumeUsers(found)
      const released = found.filter((workload) => pausedForVolume.has(workload.podUid) && !users.includes(workload))
      pausedForVolume = new Set([...users, ...released].map(({ podUid }) => podUid))
      const running = await pauseAll(grip, users)
      const { isResumed, failed } = await resumeAll(grip, released, mayResume)
      if (isResumed && failed.length === 0) for (const { podUid } of released) pausedForVolume.delete(podUid)
      return [...running.filter(({ waitsFor }) => waitsFor === undefined), ...failed]
    },
    contain: async (wanted, isCurrent) => {
      const found = await workloads()
      isEmpty = found.length === 0
      const reason = await grip.survey()
      if (reason !== undefined) return [{ podUid: 'node', reason }]
      // A delayed pass must not pause pods that were resumed meanwhile.
      if (!isCurrent()) return []
      const paused = await pauseAll(grip, found)
      await writes.noteUnstarted(found)
      const judge = async (running: readonly Unverified[]): Promise<readonly Unverified[]> => {
        open = await volumesOf(found, hasProcesses)
        const contained = [...running, ...writes.pending(open).map(stillOpen)]
        // Checked last, so that a blind agent still contains the pods that it sees.
        const blind = await whyBlind(configuration)
        return blind === undefined ? contained : [...contained, { podUid: 'node', reason: blind }]
      }
      const killing = wanted === 'killed' && Promise.all([killAll(grip, found), demote()]).then((both) => both.flat())
      if (killing && (await isSlow(killing)) && (await judge(paused)).length === 0 && isCurrent()) options.onPausedForKill?.()
      const left = await judge(killing ? await killing : paused)
      return isCurrent() ? left : []
    },
    thaw: async (mayResume) => {
      isEmpty = false
      writes.onResume()
      demote = createDemotion(drbd)
      try {
        const found = await workloads()
        if (found.length > 0) await grip.survey()
        const users = await volumeUsers(found)
        for (const { podUid } of users) pausedForVolume.add(podUid)
        const others = found.filter((workload) => !users.includes(workload))
        return await resumeAll(grip, others, mayResume)
      } catch (error) {
        return { isResumed: false, failed: [{ podUid: 'node', reason: error instanceof Error ? error.message : String(error) }] }
      }
    },
    notice: async () => {
      if (asked++ % NOTICE_EACH === 0) await readVolumes().catch(() => undefined)
    },
    openVolumes: () => open,
    areVmsOnDrbd: () => areVmsOnDrbd,
    isEmpty: () => isEmpty,
    alive: async () => {
      const found = await workloads()
      const reason = (await grip.survey()) ?? (await whyBlind(configuration))
      if (reason !== undefined) throw new Error(reason)
      const states = await Promise.all(found.map(async (workload) => ({ workload, isAlive: await hasProcesses(workload) })))
      return states.filter(({ isAlive }) => isAlive).map(({ workload }) => workload.podUid)
    },
  }
}

const stillOpen = ({ name, podUid = 'node' }: OpenVolume): Unverified => ({
  podUid,
  reason: `${name} is open: the kernel can still write to it`,
  waitsFor: 'volume',
})
