/** One pass over this node's pods, which pauses, kills, resumes or only lists them (docs/protocol/containment.md). */
import { messageOf } from '../../lib/problem.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { Drbd } from '../drbd/adapter/drbdsetup.ts'
import { Demotion } from './demotion.ts'
import { KernelWrites } from './kernel-writes.ts'
import type { OpenVolume } from './open-volumes.ts'
import type { PodHost } from './pod-host.ts'
import type { ProcessControl } from './process-control.ts'
import { isPending, isSlow, type Unverified } from './verification.ts'
import type { DrbdVolume } from './volume-users.ts'
import type { Workload } from './workloads.ts'

export interface PodsOptions extends Pick<Clock, 'sleep'> {
  /** Demoted after a kill. */
  readonly drbd?: Drbd
  /** The boot guard held every pod, and the node has had no permit in this boot. */
  readonly isHeldSinceBoot?: boolean
  /** False while the survivors may rely on this node's reset. */
  readonly mayKeepHeldMounts?: () => boolean
  /** Called at each look at an unfinished kill that finds all pods paused and no volume open. */
  readonly onPausedForKill?: () => void
  /** Volumes whose pods must be paused although this node has a permit. Those with `onKilled` ask for their kill too. */
  readonly pausedVolumes?: () => readonly (DrbdVolume & { readonly onKilled?: () => void })[]
}

const NOTICE_EACH = 10

export class Pods {
  /** As last seen. */
  openVolumes: readonly OpenVolume[] = []
  /** Whether the last pause or kill found no workload in the kubelet's directory. */
  isEmpty = false
  /** Whether the node had open volumes when it last ran freely, and none of its VMs needs the timed proof: each has a shared volume, and none an open one. */
  areVmsOnDrbd = false
  readonly #control: ProcessControl
  readonly #host: PodHost
  readonly #options: PodsOptions
  readonly #writes: KernelWrites
  #demotion: Demotion
  #hasKillEnded = false
  #killing: Promise<unknown> | undefined
  #notices = 0
  /** A pause continues after its deadline. */
  #pendingPauses = 0
  #pausedForVolume = new Set<string>()

  constructor(host: PodHost, options: PodsOptions) {
    this.#host = host
    this.#control = host.control
    this.#options = options
    this.#writes = new KernelWrites(host.control, options.isHeldSinceBoot === true, options.mayKeepHeldMounts)
    this.#demotion = new Demotion(options.drbd)
  }

  /** Returns what is not contained, or nothing if the call was superseded. */
  async contain(wanted: 'paused' | 'killed', isCurrent: () => boolean): Promise<readonly Unverified[]> {
    const found = await this.#host.workloads()
    this.isEmpty = found.length === 0
    const reason = await this.#control.survey()
    if (reason !== undefined) return [{ podUid: 'node', reason }]
    // A delayed pass must not pause pods that were resumed meanwhile.
    if (!isCurrent()) return []
    const paused = await this.#pause(found)
    await this.#writes.noteUnstarted(found)
    const judge = async (running: readonly Unverified[]): Promise<readonly Unverified[]> => {
      this.openVolumes = await this.#host.openVolumes(found, this.#hasProcesses)
      const contained = [...running, ...this.#writes.pending(this.openVolumes).map(stillOpen)]
      // Checked last, so that a blind agent still contains the pods that it sees.
      const blind = await this.#host.whyBlind()
      return blind === undefined ? contained : [...contained, { podUid: 'node', reason: blind }]
    }
    if (!isCurrent()) return []
    // A paused pod that serves storage keeps it open, which would reset the node. `judge` reports one that does not end.
    if (wanted === 'paused' && this.#hasKillEnded)
      await killAll(
        this.#control,
        found.filter(({ isServing }) => isServing),
      )
    const killing = wanted === 'killed' && Promise.all([killAll(this.#control, found), this.#demotion.run()]).then((both) => both.flat())
    // The next pass verifies that pause, and reports its failures.
    if (killing) void this.#pauseUntil(killing, isCurrent).catch(() => undefined)
    if (killing && (await isSlow(killing, this.#options.sleep)) && (await judge(paused)).length === 0 && isCurrent())
      this.#options.onPausedForKill?.()
    const left = await judge(killing ? await killing : paused)
    return isCurrent() ? left : []
  }

  /** Until the thaw, a pause still kills pods that serve storage. The next kill must read DRBD again. */
  endKill(): void {
    this.#hasKillEnded = true
    this.#demotion = new Demotion(this.#options.drbd)
  }

  async thaw(mayResume: () => boolean): ReturnType<typeof resumeAll> {
    this.isEmpty = false
    this.#writes.onResume()
    this.#demotion = new Demotion(this.#options.drbd)
    const late = this.#pendingPauses > 0 ? [{ podUid: 'node', reason: 'an earlier pause may still take effect' }] : []
    try {
      const found = await this.#host.workloads()
      if (found.length > 0) await this.#control.survey()
      const users = await this.#volumeUsers(found)
      for (const { podUid } of users) this.#pausedForVolume.add(podUid)
      const others = found.filter((workload) => !users.includes(workload))
      const { isResumed, failed } = await resumeAll(this.#control, others, mayResume)
      if (isResumed) this.#hasKillEnded = false
      return { isResumed, failed: [...failed, ...late] }
    } catch (error) {
      return { isResumed: false, failed: [{ podUid: 'node', reason: messageOf(error) }] }
    }
  }

  /** Whether any pod is paused for one of its volumes, or should be. */
  hasPausedVolumes(): boolean {
    return this.#pausedForVolume.size > 0 || (this.#options.pausedVolumes?.().length ?? 0) > 0
  }

  /** Pauses the pods of `pausedVolumes`, and resumes those that are paused for no other reason. Returns the failures. */
  async pauseVolumeUsers(mayResume: () => boolean): Promise<readonly Unverified[]> {
    const [found] = await Promise.all([this.#host.workloads(), this.#control.survey()])
    const users = await this.#volumeUsers(found)
    const released = found.filter((workload) => this.#pausedForVolume.has(workload.podUid) && !users.includes(workload))
    this.#pausedForVolume = new Set([...users, ...released].map(({ podUid }) => podUid))
    const running = await pauseAll(this.#control, users)
    const unkilled = await this.killVolumeUsers()
    const { isResumed, failed } = await resumeAll(this.#control, released, mayResume)
    if (isResumed && failed.length === 0) for (const { podUid } of released) this.#pausedForVolume.delete(podUid)
    return [...running.filter(({ waitsFor }) => waitsFor === undefined), ...unkilled, ...failed]
  }

  /** A task that waits for its I/O runs no user code after the signal, so its end is not awaited. */
  async killVolumeUsers(): Promise<readonly Unverified[]> {
    const volumes = this.#options.pausedVolumes?.().filter(({ onKilled }) => onKilled !== undefined) ?? []
    if (volumes.length === 0) return []
    const [found] = await Promise.all([this.#host.workloads(), this.#control.survey()])
    const users = await this.#host.usersOf(volumes, found)
    // A kill leaves the pod's cgroup frozen.
    for (const { podUid } of users) this.#pausedForVolume.add(podUid)
    const failed = await collect(users, (user) => this.#control.kill(user).then(() => undefined))
    if (failed.length === 0) for (const { onKilled } of volumes) onKilled?.()
    return failed
  }

  /** Call it at every check while nothing is contained. It reads pods and volumes now and then, so that none can hide later. */
  async notice(): Promise<void> {
    if (this.#notices++ % NOTICE_EACH !== 0) return
    try {
      const found = await this.#host.workloads()
      this.openVolumes = await this.#host.openVolumes(found, async () => true)
      this.areVmsOnDrbd = this.openVolumes.length > 0 && (await this.#host.hasOnlyDrbdVms(found, this.openVolumes))
    } catch {
      // The last reading stays. A pause or kill reports the cause.
    }
  }

  /** The uids of workloads that have processes, paused or not. Rejects if the agent is blind. */
  async alive(): Promise<readonly string[]> {
    const found = await this.#host.workloads()
    const reason = (await this.#control.survey()) ?? (await this.#host.whyBlind())
    if (reason !== undefined) throw new Error(reason)
    const areAlive = await Promise.all(found.map(this.#hasProcesses))
    return found.filter((_, index) => areAlive[index]).map(({ podUid }) => podUid)
  }

  #pause(found: readonly Workload[]): Promise<readonly Unverified[]> {
    this.#pendingPauses += 1
    return pauseAll(this.#control, found).finally(() => (this.#pendingPauses -= 1))
  }

  /** No other pass runs during a slow demotion, and that would fail the I/O of a pod that starts meanwhile. */
  async #pauseUntil(killing: Promise<unknown>, isCurrent: () => boolean): Promise<void> {
    this.#killing = killing
    // A pass that has timed out leaves this to the next one.
    while ((await isPending(killing, this.#options.sleep)) && this.#killing === killing && isCurrent()) {
      const [found] = await Promise.all([this.#host.workloads(), this.#control.survey()])
      if (isCurrent()) await this.#pause(found)
    }
  }

  readonly #hasProcesses = async (workload: Workload): Promise<boolean> => (await this.#control.whyNotGone(workload)) !== undefined

  #volumeUsers(found: readonly Workload[]): Promise<readonly Workload[]> {
    return this.#host.usersOf(this.#options.pausedVolumes?.() ?? [], found)
  }
}

const stillOpen = ({ name, podUid = 'node' }: OpenVolume): Unverified => ({
  podUid,
  reason: `${name} is open: the kernel can still write to it`,
  waitsFor: 'volume',
})

/** Pauses each pod, and returns those that have not stopped. One pod's failure never keeps the others running. */
const pauseAll = (control: ProcessControl, workloads: readonly Workload[]): Promise<readonly Unverified[]> =>
  inTwoSteps(control, workloads, 'pause', 'whyNotPaused')

/** Resumes the pods one by one, and checks the permit before each and after the last. If `isResumed` is false, the caller must pause them again. */
async function resumeAll(
  control: ProcessControl,
  workloads: readonly Workload[],
  mayResume: () => boolean,
): Promise<{ readonly isResumed: boolean; readonly failed: readonly Unverified[] }> {
  const failed: Unverified[] = []
  for (const workload of workloads) {
    if (!mayResume()) return { isResumed: false, failed }
    try {
      await control.resume(workload)
    } catch (error) {
      failed.push({ podUid: workload.podUid, reason: messageOf(error) })
    }
  }
  return { isResumed: mayResume(), failed }
}

/** Acts on all pods before it checks any, so that one reading of the host serves them all. */
async function inTwoSteps(
  control: ProcessControl,
  workloads: readonly Workload[],
  act: 'pause' | 'kill',
  why: 'whyNotPaused' | 'whyNotGone',
): Promise<readonly Unverified[]> {
  const failed = await collect(workloads, (workload) => control[act](workload).then(() => undefined))
  const acted = workloads.filter(({ podUid }) => !failed.some((one) => one.podUid === podUid))
  const pending = await collect(acted, (workload) => control[why](workload))
  return [...failed, ...pending.map((one) => ({ ...one, waitsFor: 'tasks' as const }))]
}

/** Runs concurrently, and reports each failure separately. */
async function collect(
  workloads: readonly Workload[],
  why: (workload: Workload) => Promise<string | undefined>,
): Promise<readonly Unverified[]> {
  const reasons = await Promise.all(workloads.map((workload) => why(workload).catch(messageOf)))
  return workloads.flatMap(({ podUid }, index) => {
    const reason = reasons[index]
    return reason === undefined ? [] : [{ podUid, reason }]
  })
}

/** Kills each pod, and returns those that still have processes. */
const killAll = (control: ProcessControl, workloads: readonly Workload[]): Promise<readonly Unverified[]> =>
  inTwoSteps(control, workloads, 'kill', 'whyNotGone')
