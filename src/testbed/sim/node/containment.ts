/** The guard of a simulated agent. */
import { CHECK_INTERVAL_MS, Containing, type ContainmentEvents, type PodContainment } from '../../../app/agent/guard/containing.ts'
import type { GuardPeers } from '../../../app/agent/guard/guard.ts'
import { NodeWatchdog } from '../../../app/agent/guard/watchdog.ts'
import type { ContainmentLevel } from '../../../consensus/protocol/process.ts'
import type { ContainmentResult } from '../../../domain/containment/verification.ts'
import type { Env } from '../../../domain/env.ts'
import { noteKillDone } from '../observer/kills.ts'
import { checkPause } from '../observer/outage.ts'
import { isLive } from '../world/copies.ts'
import { closeMesh } from '../world/mesh.ts'
import { isOpenOn, vmOfResource } from '../world/volumes.ts'
import type { Copy, SimAgent, SimNode, World } from '../world/world.ts'
import { type AgentProcess, ignore } from './adapters.ts'
import { watchdogHost } from './watchdog.ts'
import { kill, setCopy } from './workloads.ts'

/** The shipped `Containing` and `NodeWatchdog`, on simulated pods and a simulated device. */
export function simulatedGuard(
  process: AgentProcess,
  env: Env,
  { distrustReplicas, pausedVolumes, elseSecuredUntilMs }: GuardPeers,
): SimAgent['guard'] {
  const { world, node, isAlive } = process
  const openPods = (events: ContainmentEvents) => new SimulatedPods(process, events, pausedVolumes)
  const containing = new Containing(env, { openPods, distrustReplicas, onUnmounting: ignore })
  const verifiedAtMs = (): number => Math.min(containing.verifiedAtMs, elseSecuredUntilMs())
  const watchdog = new NodeWatchdog(env, { verifiedAtMs, isBlind: () => false, isGuest: () => false }, watchdogHost(process))
  return {
    contain: (level) => {
      watchdog.limit()
      if (level === 'pause' && node.guard === 'none') checkPause(world, node)
      world.timeline.awaitPromises()
      containing.contain(level)
    },
    review: () => {
      if (!isAlive() || node.stoppedUntilMs > world.timeline.nowMs) return
      watchdog.review()
      containing.review()
      containing.containment.verifyIfDue()
    },
    reboot: (reason) => {
      world.note(`${node.name} reboots: ${reason}`)
      world.count('reboots')
      world.reset(node, 'agent')
    },
    pauseVolumeUsers: () => containing.pauseVolumeUsers(),
    limitPets: () => watchdog.limit(),
    leave: async (timeoutMs) => watchdog.leave(timeoutMs, containing.containment),
  }
}

const STATES = { none: 'free', pause: 'paused', kill: 'killed' } as const

/** Handles one workload at a time. The agent may stall or crash between any two. */
class SimulatedPods implements PodContainment {
  readonly #process: AgentProcess
  readonly #events: ContainmentEvents
  readonly #pausedVolumes: GuardPeers['pausedVolumes']
  #level: ContainmentLevel = 'none'
  /** Counts calls, so that superseded work can stop. */
  #calls = 0
  #verifyAtMs = Infinity
  #hasPausedUsers = false

  constructor(process: AgentProcess, events: ContainmentEvents, pausedVolumes: GuardPeers['pausedVolumes']) {
    this.#process = process
    this.#events = events
    this.#pausedVolumes = pausedVolumes
  }

  readonly state = () => STATES[this.#level]
  readonly pause = () => this.#contain('pause')
  readonly kill = () => this.#contain('kill')
  readonly hasPausedVolumes = () => this.#hasPausedUsers || this.#pausedVolumes().length > 0

  readonly resume: PodContainment['resume'] = async (mayResume) => {
    const { world, node } = this.#process
    world.timeline.awaitPromises()
    const isRunning = this.#level === 'none' && node.guard === 'none' && !this.#next('none')
    return { isResumed: isRunning || (await this.#apply('none', mayResume)), failed: [], recontained: undefined }
  }

  readonly pauseVolumeUsers: PodContainment['pauseVolumeUsers'] = async (mayResume) => {
    const { world, node, after } = this.#process
    await after(world.storageRandom.between(5, 30), ignore)
    this.#hasPausedUsers = this.#pausedVolumes().length > 0 || !mayResume()
    for (const copy of world.copies.filter((one) => one.node === node.index)) {
      copy.isPausedForVolume = this.#hasPausedVolume(copy)
      if (copy.state === 'running' && copy.isPausedForVolume) setCopy(world, copy, 'paused', 'thawed volume')
      else if (copy.state === 'paused' && !copy.isPausedForVolume && node.guard === 'none' && mayResume())
        setCopy(world, copy, 'running', 'permit')
    }
    return []
  }

  /** The periodic check of a contained node. */
  verifyIfDue(): void {
    const { world, nowMs } = this.#process
    if (nowMs() < this.#verifyAtMs || this.#level === 'none') return
    this.#verifyAtMs = nowMs() + CHECK_INTERVAL_MS
    world.timeline.awaitPromises()
    this.#events.onVerified(STATES[this.#level])
  }

  async #contain(level: 'pause' | 'kill'): Promise<ContainmentResult> {
    const { world, node, nowMs } = this.#process
    if (level === 'pause') finishKill(world, node)
    const isDone = await this.#apply(level, () => true)
    if (isDone) this.#verifyAtMs = nowMs() + CHECK_INTERVAL_MS
    return { isVerified: isDone, isSuperseded: !isDone, unverified: [], atMs: nowMs() }
  }

  /** @returns false if it was superseded, or not allowed to continue */
  async #apply(level: ContainmentLevel, mayContinue: () => boolean): Promise<boolean> {
    const { world, node, after } = this.#process
    const call = ++this.#calls
    const isCurrentAfter = async (minMs: number, maxMs: number): Promise<boolean> =>
      after(world.random.between(minMs, maxMs), ignore).then(() => this.#calls === call)
    const isStuck = (): boolean => level !== 'none' && node.stuckUntilMs > world.timeline.nowMs
    this.#level = level
    this.#verifyAtMs = Infinity
    if (!(await isCurrentAfter(1, Math.min(20, world.options.timings.killMs / 50))) || !mayContinue()) return false
    node.guard = level
    for (let done = 0; ; done++) {
      while (isStuck()) if (!(await isCurrentAfter(150, 250))) return false
      if (!mayContinue()) return false
      const copy = this.#next(level)
      if (!copy || done > world.options.vms) break
      if (level === 'kill') kill(world, copy, 'contained')
      else if (level === 'pause') pauseOne(world, node, copy)
      // The agent may stall between checking the permit and resuming.
      else if (await isCurrentAfter(0, 5)) setCopy(world, copy, 'running', 'permit')
      else return false
      if (!(await (level === 'none' ? isCurrentAfter(0, 10) : isCurrentAfter(1, 15)))) return false
    }
    if (level === 'kill') {
      demoteAll(world, node)
      noteKillDone(world, node)
    }
    return true
  }

  #next(level: ContainmentLevel): Copy | undefined {
    const { world, node } = this.#process
    return world.copies.find((one) => one.node === node.index && needs(one, level) && (level !== 'none' || !this.#hasPausedVolume(one)))
  }

  #hasPausedVolume({ vm }: Copy): boolean {
    return this.#pausedVolumes().some(({ resource }) => vmOfResource(resource) === vm)
  }
}

/** A pause never weakens a kill. If an un-fence interrupts one, the workloads whose devices it has demoted still die. */
function finishKill(world: World, node: SimNode): void {
  for (const copy of world.copies.slice()) {
    const volume = world.volumes[copy.vm]
    if (copy.node === node.index && copy.state === 'paused' && volume && !isOpenOn(volume, node.index)) kill(world, copy, 'demoted')
  }
}

function pauseOne(world: World, node: SimNode, copy: Copy): void {
  setCopy(world, copy, 'paused', 'no permit')
  if (world.copies.some((one) => one.node === node.index && needs(one, 'pause'))) world.strike('half-paused', node)
}

function needs(copy: Copy, level: ContainmentLevel): boolean {
  if (level === 'kill') return isLive(copy)
  return copy.state === (level === 'pause' ? 'running' : 'paused')
}

function demoteAll(world: World, node: SimNode): void {
  for (const volume of world.volumes)
    if (isOpenOn(volume, node.index) && !world.copies.some((copy) => copy.vm === volume.vm && copy.node === node.index && isLive(copy)))
      closeMesh(volume, node.index)
}
