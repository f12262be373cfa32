/** One pass over this node's pods, which pauses, kills, resumes or only lists them. Adapter. */
import { lstat, readFile } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { resourceOfHandle } from '../../lib/kubernetes/volumes.ts'
import { commandLine } from '../drbd/commands.ts'
import type { Drbd } from '../drbd/drbdsetup.ts'
import { planDemotion } from '../drbd/loser.ts'
import type { Resource } from '../drbd/model.ts'
import { deviceNumber, type KernelFiles, type OpenVolume, openVolumeFinder, parseMounts, type VolumeMemory } from './open-volumes.ts'
import { type ContainmentConfiguration, whyBlind } from './pod-visibility.ts'
import { type Grip, isSlow, type Unverified } from './verification.ts'
import { blockVolumeData, ifPresent, isHotplugPod, isLauncher, namesIn, volumeData, type Workload, workloadFinder } from './workloads.ts'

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
  /** Whether the node had open volumes when it last ran freely, and none of its VMs needs the timed proof: each has a shared volume, and none an open one. */
  readonly areVmsOnDrbd: () => boolean
  /** Rejects if the agent is blind. */
  readonly alive: () => Promise<readonly string[]>
}

const NOTICE_EACH = 10

async function hasOnlyDrbdVms(found: readonly Workload[], open: readonly OpenVolume[]): Promise<boolean> {
  const areLaunchers = await Promise.all(found.map(({ directory }) => isLauncher(directory)))
  for (const { podUid, directory } of found) if (open.some((one) => one.podUid === podUid) && (await isHotplugPod(directory))) return false
  const vms = found.filter((_, index) => areLaunchers[index])
  return vms.every(({ podUid, volumePaths }) => volumePaths.length > 0 && !open.some((one) => one.podUid === podUid))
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

// Pauses and resumes workloads (docs/protocol/containment.md).

/** Pauses each pod, and returns those that have not stopped. One pod's failure never keeps the others running. */
const pauseAll = (grip: Grip, workloads: readonly Workload[]): Promise<readonly Unverified[]> =>
  inTwoSteps(workloads, grip.pause, grip.whyNotPaused)

/** Resumes the pods one by one, and checks the permit before each and after the last. If `isResumed` is false, the caller must pause them again. */
async function resumeAll(
  grip: Grip,
  workloads: readonly Workload[],
  mayResume: () => boolean,
): Promise<{ readonly isResumed: boolean; readonly failed: readonly Unverified[] }> {
  const failed: Unverified[] = []
  for (const workload of workloads) {
    if (!mayResume()) return { isResumed: false, failed }
    try {
      await grip.resume(workload)
    } catch (error) {
      failed.push({ podUid: workload.podUid, reason: reasonOf(error) })
    }
  }
  return { isResumed: mayResume(), failed }
}

/** Acts on all pods before it checks any, so that one reading of the host serves them all. */
async function inTwoSteps(
  workloads: readonly Workload[],
  act: (workload: Workload) => Promise<void>,
  why: (workload: Workload) => Promise<string | undefined>,
): Promise<readonly Unverified[]> {
  const failed = await collect(workloads, (workload) => act(workload).then(() => undefined))
  const acted = workloads.filter(({ podUid }) => !failed.some((one) => one.podUid === podUid))
  return [...failed, ...(await collect(acted, why)).map((one) => ({ ...one, waitsFor: 'tasks' as const }))]
}

/** Runs concurrently, and reports each failure separately. */
async function collect(
  workloads: readonly Workload[],
  why: (workload: Workload) => Promise<string | undefined>,
): Promise<readonly Unverified[]> {
  const reasons = await Promise.all(workloads.map((workload) => why(workload).catch(reasonOf)))
  return workloads.flatMap(({ podUid }, index) => {
    const reason = reasons[index]
    return reason === undefined ? [] : [{ podUid, reason }]
  })
}

const reasonOf = (error: unknown): string => (error instanceof Error ? error.message : String(error))

// Killing: the pods that can write shared storage are gone, and DRBD is Secondary (docs/protocol/containment.md, docs/protocol/freeze-mode.md, "On a loser").

/** Kills each pod, and returns those that still have processes. */
const killAll = (grip: Grip, workloads: readonly Workload[]): Promise<readonly Unverified[]> =>
  inTwoSteps(workloads, grip.kill, grip.whyNotGone)

/**
 * Demotes until a fresh reading shows no Primary. After that it asks again only when a Primary appears, so a slow `drbdsetup` does not reset a
 * node that is already harmless.
 */
export function createDemotion(drbd: Drbd | undefined): () => Promise<readonly Unverified[]> {
  let isDone = false
  return async () => {
    const snapshot = drbd?.snapshot()
    const hasPrimary = snapshot?.kind === 'known' && snapshot.resources.some(({ role }) => role !== 'Secondary')
    if (!drbd || (isDone && !hasPrimary)) return []
    isDone = false
    const left = await demoteAll(drbd)
    isDone = left.length === 0
    return left
  }
}

/**
 * Demotes each Primary and reads its role back. It runs concurrently with the kill, because a process cannot die until its suspended write
 * has failed.
 */
async function demoteAll(drbd: Drbd): Promise<readonly Unverified[]> {
  const before = await drbd.refresh()
  if (before.kind === 'absent') return []
  if (before.kind === 'unknown') return [{ podUid: 'drbd', reason: `DRBD's state is unknown: ${before.reason}` }]
  // A forced Secondary fails all I/O, so it is harmless even while a mount holds it open.
  const isInUse = ({ role }: Resource) => role !== 'Secondary'
  const left = await Promise.all(
    before.resources.filter(isInUse).map(async (resource): Promise<Unverified[]> => {
      const step = planDemotion(resource)
      if (step.kind !== 'run') return step.kind === 'done' ? [] : [{ podUid: 'drbd', reason: step.reason }]
      const { message, snapshot } = await drbd.execute(step.command)
      const after = snapshot.kind === 'known' ? snapshot.resources.find(({ name }) => name === resource.name) : undefined
      // A resource that has disappeared is down.
      if (snapshot.kind === 'known' && (after === undefined || after.role === 'Secondary')) return []
      const role = after?.role ?? 'unknown'
      return [{ podUid: 'drbd', reason: `${resource.name} is ${role} after drbdsetup ${commandLine(step.command).join(' ')}: ${message}` }]
    }),
  )
  return left.flat()
}

// Which open volumes may hold writes: all of them, unless no pod has run on any since they were opened.

export interface KernelWrites {
  /** Call after the pods were frozen and before they are killed: dying takes CPU time, which would count as having run. */
  readonly noteUnstarted: (workloads: readonly Workload[]) => Promise<void>
  /** Call while the node is contained. */
  readonly pending: (open: readonly OpenVolume[]) => readonly OpenVolume[]
  readonly onResume: () => void
}

/**
 * The kubelet also mounts volumes for pods that are held, after a boot or in quarantine. A reset would only make it mount them again, so
 * the failover waits for the unmount instead.
 *
 * @param isHeldSinceBoot the boot guard held every pod, and the node has had no permit in this boot
 * @param mayKeepHeldMounts false while the survivors may rely on this node's reset
 */
export function trackKernelWrites(
  { mayHaveRun }: Pick<Grip, 'mayHaveRun'>,
  isHeldSinceBoot: boolean,
  mayKeepHeldMounts = (): boolean => true,
): KernelWrites {
  /** The kubelet may mount before it creates the cgroup. Such a pod is checked again at each look. */
  const unstarted = new Map<string, 'frozen' | 'no-cgroup'>()
  let isClean = isHeldSinceBoot
  return {
    noteUnstarted: async (workloads) => {
      if (!isClean) return
      for (const workload of workloads.filter(({ podUid }) => unstarted.get(podUid) !== 'frozen')) {
        const hasRun = await mayHaveRun(workload)
        if (hasRun === true) unstarted.delete(workload.podUid)
        else unstarted.set(workload.podUid, hasRun === false ? 'frozen' : 'no-cgroup')
      }
    },
    pending: (open) => {
      isClean = open.length === 0 || (isClean && open.every(({ podUid }) => podUid === undefined || unstarted.has(podUid)))
      return isClean && mayKeepHeldMounts() ? [] : open
    },
    onResume: () => {
      isClean = false
      unstarted.clear()
    },
  }
}

// Finds the pods that write to certain DRBD volumes, without touching the volumes, which may be frozen.

export interface DrbdVolume {
  readonly resource: string
  readonly minors: readonly number[]
}

const DRBD_MAJOR = 147
const HOTPLUG_DISKS = join('volumes', 'kubernetes.io~empty-dir', 'hotplug-disks')

export async function usersOf(
  volumes: readonly DrbdVolume[],
  workloads: readonly Workload[],
  kubeletDirectory: string,
  mountinfo = '/proc/self/mountinfo',
): Promise<readonly Workload[]> {
  if (volumes.length === 0) return []
  const resources = new Set(volumes.map(({ resource }) => resource))
  const devices = new Set(volumes.flatMap(({ minors }) => minors.map((minor) => `${DRBD_MAJOR}:${minor}`)))
  const mounts = parseMounts(await readFile(mountinfo, 'utf8')).filter(({ device }) => devices.has(device))

  const isListed = async (path: string): Promise<boolean> => {
    const isBlock = basename(dirname(dirname(path))) === 'volumeDevices'
    const { volumeHandle } = await volumeData(isBlock ? blockVolumeData(kubeletDirectory, basename(path)) : join(path, 'vol_data.json'))
    return resources.has(resourceOfHandle(volumeHandle ?? basename(path)))
  }
  // KubeVirt gives a launcher a hot-plugged disk as a device node, or as a mounted file named *.img.
  const isHotplugged = async ({ podUid, directory }: Workload): Promise<boolean> => {
    if (mounts.some(({ path }) => path.includes(join(podUid, HOTPLUG_DISKS)))) return true
    const names = (await namesIn(join(directory, HOTPLUG_DISKS))).filter((name) => !name.endsWith('.img'))
    const files = await Promise.all(
      names.map((name) => ifPresent(lstat(join(directory, HOTPLUG_DISKS, name), { bigint: true }), undefined)),
    )
    return files.some((file) => file?.isBlockDevice() === true && devices.has(deviceNumber(file.rdev)))
  }
  const areUsers = await Promise.all(
    workloads.map(async (workload) => (await Promise.all([...workload.volumePaths.map(isListed), isHotplugged(workload)])).includes(true)),
  )
  return workloads.filter((_, index) => areUsers[index])
}
