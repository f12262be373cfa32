/** A simulated watchdog, and the thread on which the shipped loop pets it while an adversary starves the process. */
import type { WatchdogHost } from '../../../app/agent/guard/watchdog.ts'
import { mayRunUntilMs } from '../../../consensus/protocol/running.ts'
import type { PetTask } from '../../../domain/containment/petter.ts'
import { keepPetting } from '../../../domain/containment/pet-loop.ts'
import type { SimNode, World } from '../world/world.ts'
import { type AgentProcess, ignore } from './adapters.ts'
import { jittered, stopToBrink, whenAwake } from './process.ts'

const faultOf = ({ options }: World, { name }: SimNode) => options.array?.watchdogs?.[name]

function petWatchdog(world: World, node: SimNode): void {
  if (faultOf(world, node) !== 'dead') armWatchdog(world, node, world.timeline.nowMs + (world.options.watchdogMs ?? 0) / node.watchdogRate)
}

export function armWatchdog(world: World, node: SimNode, firesAtMs: number): void {
  const plan = ++node.watchdogPlan
  node.watchdogFiresAtMs = firesAtMs
  world.timeline.at(firesAtMs, () => {
    if (node.watchdogPlan !== plan || !node.isPowered) return
    world.note(`${node.name} watchdog fires`)
    world.count('watchdog resets')
    world.reset(node, 'watchdog')
  })
}

/** The kernel pets once when the device is closed without the magic character, or its process dies (Linux, watchdog_release). */
export function releaseWatchdog(world: World, node: SimNode): void {
  if (node.hasOpenWatchdog) petWatchdog(world, node)
  node.hasOpenWatchdog = false
}

function disarmWatchdog(world: World, node: SimNode): undefined {
  world.note(`${node.name} closes its watchdog and leaves`)
  world.count('watchdogs closed')
  node.watchdogPlan += 1
  node.watchdogFiresAtMs = Infinity
  node.hasOpenWatchdog = false
}

/** A faulty watchdog was tested before the run. The driver of every second node shows the time left. */
export function watchdogHost(process: AgentProcess): WatchdogHost {
  const { world, node, isAlive } = process
  const { watchdogMs = 0 } = world.options
  const fault = faultOf(world, node)
  const timeoutMs = fault === 'late' ? watchdogMs / 2 : watchdogMs
  const pet = (): undefined => void (isAlive() && node.hasOpenWatchdog && petWatchdog(world, node))
  return {
    open: () => {
      node.hasOpenWatchdog = true
      pet()
      return {
        timeoutMs,
        identity: undefined,
        options: undefined,
        timeLeftFile: node.index % 2 === 1 ? 'timeleft' : undefined,
        descriptor: 0,
        mayDisarm: true,
        pet,
        disarm: () => disarmWatchdog(world, node),
        abandon: () => releaseWatchdog(world, node),
      }
    },
    startPetter: () => new SimulatedPetter(process, pet),
    trial: {
      measured: fault && { timeoutMs, afterMs: watchdogMs, at: '', ...(fault === 'dead' && { isSurvived: true }) },
      isRunning: false,
      begin: ignore,
    },
  }
}

/** It stalls with its process. */
class SimulatedPetter implements ReturnType<WatchdogHost['startPetter']> {
  readonly #process: AgentProcess
  readonly #write: () => void
  #untilMs = -Infinity
  #isReady = false
  #isStopped = false

  constructor(process: AgentProcess, write: () => void) {
    this.#process = process
    this.#write = write
  }

  isReady(): boolean {
    return this.#isReady || this.#isStopped
  }

  allowUntil(untilMs: number): void {
    this.#untilMs = Number.isFinite(untilMs) ? untilMs : -Infinity
  }

  /** The agent may stall meanwhile. */
  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#process.sleep(1)
  }

  start(task: PetTask, onCountdown: (isStuck: boolean) => void = ignore): void {
    const { world, node, nowMs, isAlive } = this.#process
    const { watchdogMs = 0, petsAPeriod = 1, tickMs } = world.options
    const everyMs = Math.min(task.everyMs, watchdogMs / petsAPeriod)
    const begin = (): void =>
      keepPetting(
        { ...task, everyMs },
        {
          nowMs,
          setTimeout: (act, ms) => this.#setTimeout(act, ms),
          mayPetNow: () => nowMs() < this.#untilMs,
          pet: () => this.#pet(everyMs),
          secondsLeft: () => Math.ceil(Math.min(watchdogMs, node.watchdogFiresAtMs - world.timeline.nowMs) / 1000),
          report: (message) => {
            if (message.kind === 'countdown') whenAwake(world, node, () => isAlive() && onCountdown(message.isStuck))
            else this.#isReady = true
          },
        },
      )
    this.#setTimeout(begin, world.random.between(0, 2 * tickMs))
  }

  /** The thread may stall before it checks its deadline. */
  #setTimeout(act: () => void, ms: number): void {
    const { world, node } = this.#process
    const fire = (): void => {
      const containment = node.state?.process.containment
      if (node.starveLeft === 0 || node.isStarving || containment?.target !== 'pause' || containment.level !== 'none') return act()
      node.isStarving = true
      stopToBrink(world, node)
      this.#whenRunning(act, false)
    }
    world.timeline.in(jittered(world, ms), () => this.#whenRunning(fire, node.isStarving))
  }

  /** The thread may also stall between its check and the write. */
  #pet(everyMs: number): void {
    const { world, node, nowMs, isAlive } = this.#process
    // Compute the remaining permit only if a strike depends on it.
    if (node.state && (node.starveLeft > 0 || world.moments.has('petting') || world.moments.has('last-pet'))) {
      const leftMs = mayRunUntilMs(node.state) - nowMs()
      world.strike('petting', node)
      if (leftMs > 0 && leftMs < everyMs + 100 && isAlive()) world.strike('last-pet', node)
      if (isAlive() && node.starveLeft > 0 && !node.isStarving && leftMs > 0 && leftMs < everyMs * node.clock.rate) {
        world.note(`${node.name} is starved from its last pet on`)
        node.isStarving = true
        node.hasRest = true
        stopToBrink(world, node)
      }
    }
    const write = (): void => {
      node.hasRest = false
      this.#write()
    }
    this.#whenRunning(write, false)
  }

  #whenRunning(act: () => void, isFirst: boolean): void {
    const { world, node, isAlive } = this.#process
    const run = (): void => (isAlive() && !this.#isStopped ? act() : undefined)
    if (isAlive()) whenAwake(world, node, run, isFirst)
  }
}
