/** The cgroups and mounts of a simulated node. Each write takes time, so the agent may stall or crash between any two. */
import type { PodHost } from '../../../domain/containment/pod-host.ts'
import type { ProcessControl } from '../../../domain/containment/process-control.ts'
import type { Workload } from '../../../domain/containment/workloads.ts'
import { runsRelease } from '../observer/array.ts'
import type { Random } from '../schedule/random.ts'
import { type ArrayMount, mountsOn } from '../world/array.ts'
import { isLive } from '../world/copies.ts'
import { vmOfResource } from '../world/volumes.ts'
import type { Copy, SimNode, World } from '../world/world.ts'
import { type AgentProcess, ignore } from './adapters.ts'
import { arrayPodUid } from './api-objects.ts'
import { kill, setCopy } from './workloads.ts'

const WRITE_MS = [1, 15] as const
/** How long a read takes while a task is stuck. */
const STUCK_READ_MS = [150, 250] as const

interface Cgroup extends Workload {
  readonly vm?: number
  readonly mount?: ArrayMount
  /** The live copies in it. */
  readonly copies: () => readonly Copy[]
}

/**
 * This cgroup stands for the pods that start after a listing, and holds the pods on the array. Its state is `node.guard`. So the model
 * leaves out the time for which a new pod runs before the next check (docs/limits.md).
 */
const OTHER_PODS = 'other pods'

const cgroupOf = (workload: Workload): Cgroup => workload as Cgroup
const mountUid = ({ volume, pod }: ArrayMount): string => arrayPodUid({ name: volume.name, pod })

function listCgroups(world: World, node: SimNode): readonly Cgroup[] {
  const liveCopies = (isIn: (vm: number) => boolean) => () =>
    world.copies.filter((copy) => copy.node === node.index && isLive(copy) && isIn(copy.vm))
  const cgroup = (podUid: string, isIn: (vm: number) => boolean) => ({ podUid, directory: '', volumePaths: [], copies: liveCopies(isIn) })
  const vms = liveCopies(() => true)().map(({ vm }) => vm)
  const isCleared = node.guard === 'kill' && node.state?.epoch.own?.standing === 'fenced' && !hasBoundPods(world, node)
  return [
    ...(isCleared ? [] : [cgroup(OTHER_PODS, (vm) => !vms.includes(vm))]),
    ...vms.map((vm) => ({ ...cgroup(`vm${vm}`, (other) => other === vm), vm })),
    ...mountsOn(world.array, node).map((mount) => ({ ...cgroup(mountUid(mount), () => false), mount })),
  ]
}

const hasBoundPods = ({ api, array }: World, { index }: SimNode): boolean =>
  api.placement.includes(index) || array?.volumes.some(({ node }) => node === index) === true

export function simulatedPodHost(process: AgentProcess, random: Random): PodHost {
  const { world, node, after } = process
  const maxListMs = Math.min(20, world.options.timings.killMs / 50)
  return {
    control: new SimulatedCgroups(process, random),
    workloads: async () => after(random.between(1, maxListMs), () => listCgroups(world, node)),
    // An agent of format 2 does not look at volumes.
    openVolumes: async () =>
      runsRelease(node) ? [] : mountsOn(world.array, node).map((mount) => ({ name: mount.volume.name, podUid: mountUid(mount) })),
    hasOnlyDrbdVms: async () => true,
    usersOf: async (volumes, found) => {
      const isUser = (vm: number | undefined): boolean => volumes.some(({ resource }) => vmOfResource(resource) === vm)
      for (const copy of world.copies) if (copy.node === node.index) copy.isPausedForVolume = isUser(copy.vm)
      return found.filter((workload) => isUser(cgroupOf(workload).vm))
    },
    whyBlind: async () => undefined,
    watchStarts: async () => undefined,
  }
}

const whyPaused = (node: SimNode, copy: Copy): string =>
  node.isKillOrdered ? 'before its kill' : copy.isPausedForVolume === true ? 'thawed volume' : 'no permit'

class SimulatedCgroups implements ProcessControl {
  readonly #process: AgentProcess
  readonly #random: Random

  constructor(process: AgentProcess, random: Random) {
    this.#process = process
    this.#random = random
  }

  readonly survey = async () => undefined
  readonly mayHaveRun = async (workload: Workload) => (cgroupOf(workload).mount?.writer ?? 0) > 0

  async pause(workload: Workload): Promise<void> {
    const { world, node } = this.#process
    const cgroup = cgroupOf(workload)
    if (this.#isPaused(cgroup)) return
    await this.#stop(() => {
      if (cgroup.podUid === OTHER_PODS && node.guard === 'none') node.guard = 'pause'
      const running = cgroup.copies().filter(({ state }) => state === 'running')
      for (const copy of running) setCopy(world, copy, 'paused', whyPaused(node, copy))
      const isHalfPaused = world.copies.some((one) => one.node === node.index && one.state === 'running')
      if (isHalfPaused && running.some(({ isPausedForVolume }) => isPausedForVolume !== true)) world.strike('half-paused', node)
    })
  }

  async kill(workload: Workload): Promise<void> {
    const { world, node } = this.#process
    const cgroup = cgroupOf(workload)
    if (this.#isGone(cgroup)) return
    await this.#stop(() => {
      if (cgroup.podUid === OTHER_PODS) node.guard = 'kill'
      if (cgroup.mount) cgroup.mount.isAlive = false
      for (const copy of cgroup.copies()) kill(world, copy, 'contained')
    })
  }

  async resume(workload: Workload): Promise<void> {
    const { world, node, after } = this.#process
    const cgroup = cgroupOf(workload)
    const isOfOthers = cgroup.podUid === OTHER_PODS
    const paused = (): readonly Copy[] => cgroup.copies().filter(({ state }) => state === 'paused')
    if (paused().length === 0 && (!isOfOthers || node.guard === 'none')) return
    if (isOfOthers) node.isKillOrdered = false
    // The agent may stall between its check of the permit and the write.
    await after(this.#random.between(0, 5), ignore)
    if (isOfOthers) node.guard = 'none'
    for (const copy of paused()) setCopy(world, copy, 'running', 'permit')
  }

  readonly whyNotPaused = async (workload: Workload) => (this.#isPaused(cgroupOf(workload)) ? undefined : this.#whyNotStopped())
  readonly whyNotGone = async (workload: Workload) => (this.#isGone(cgroupOf(workload)) ? undefined : this.#whyNotStopped())

  #isPaused({ podUid, copies }: Cgroup): boolean {
    return (podUid !== OTHER_PODS || this.#process.node.guard !== 'none') && !copies().some(({ state }) => state === 'running')
  }

  #isGone({ podUid, copies, mount }: Cgroup): boolean {
    return (podUid !== OTHER_PODS || this.#process.node.guard === 'kill') && copies().length === 0 && mount?.isAlive !== true
  }

  #isStuck(): boolean {
    const { world, node } = this.#process
    return node.stuckUntilMs > world.timeline.nowMs
  }

  /** A stalled process writes nothing. The write has no effect while a task is stuck. */
  async #stop(act: () => void): Promise<void> {
    await this.#process.after(this.#random.between(...WRITE_MS), ignore)
    if (this.#process.isAlive() && !this.#isStuck()) act()
  }

  async #whyNotStopped(): Promise<string> {
    if (this.#isStuck()) await this.#process.after(this.#random.between(...STUCK_READ_MS), ignore)
    return 'a task has not stopped'
  }
}
