/** Runs the shipped `PodGuard` on a simulated node, and shows the observer what the protocol orders. */
import type { GuardHost } from '../../../app/agent/guard/guard-host.ts'
import { type GuardPeers, PodGuard } from '../../../app/agent/guard/guard.ts'
import type { ContainmentLevel } from '../../../consensus/protocol/process.ts'
import { isKilling } from '../../../consensus/protocol/running.ts'
import type { Env } from '../../../domain/env.ts'
import { checkKillOrder, watchResetOrder } from '../observer/kills.ts'
import { checkPause } from '../observer/outage.ts'
import { randomFrom } from '../schedule/random.ts'
import { saveTakesMs } from '../world/disk.ts'
import { type AgentProcess, ignore } from './adapters.ts'
import { simulatedPodHost } from './cgroups.ts'
import { watchdogHost } from './watchdog.ts'

export class ObservedGuard extends PodGuard {
  readonly #process: AgentProcess

  constructor(process: AgentProcess, env: Env, peers: GuardPeers) {
    super(env, peers, guardHostOf(process))
    this.#process = process
    process.world.timeline.awaitPromises()
  }

  override contain(level: ContainmentLevel): void {
    const { world, node } = this.#process
    if (level === 'pause' && node.guard === 'none') checkPause(world, node)
    if (level === 'kill') checkKillOrder(world, node)
    world.timeline.awaitPromises()
    super.contain(level)
  }

  override reboot(reason: string): void {
    const { world, node } = this.#process
    world.note(`${node.name} reboots: ${reason}`)
    watchResetOrder(world, node)
    world.timeline.awaitPromises()
    super.reboot(reason)
  }

  /** The tick may have stalled or ended the process. */
  override review(): void {
    const { world, node, isAlive } = this.#process
    if (!isAlive() || node.stoppedUntilMs > world.timeline.nowMs) return
    super.review()
    // A verified pause after the un-fence has ended the kill, so pods can start again.
    const { target, level, isVerified } = node.state?.process.containment ?? {}
    if (node.guard === 'kill' && target === 'pause' && level === 'pause' && isVerified === true && node.state && !isKilling(node.state))
      node.guard = 'pause'
  }
}

function guardHostOf(process: AgentProcess): GuardHost {
  const { world, node, nowMs, after } = process
  // A separate stream, so that one more check of the pods does not change the timing of everything else.
  const random = randomFrom(Math.imul(world.options.seed, 353_868_013) + 1_009 * node.index + node.life)
  const reset = (): undefined => {
    world.count('reboots')
    world.reset(node, 'agent')
  }
  return {
    pods: simulatedPodHost(process, random),
    watchdog: watchdogHost(process),
    machine: { method: 'sysrq', writeToKernelLog: ignore, reset: async () => after(0, reset) },
    openRecord: () => ({
      last: undefined,
      counts: {},
      write: async () => after(saveTakesMs(node.disk, random), ignore),
      close: ignore,
    }),
    isHeld: () => node.isHeld,
    endHold: () => void (node.isHeld = false),
    isGuest: () => false,
    // The fault `suspend` tells the protocol itself.
    bootTimeMs: nowMs,
    longGraceMs: world.options.array?.longGraceMs,
  }
}
