/** Combines containment, the watchdog and the self-reset. Adapter shell. */
import type { ContainmentLevel } from '../../../consensus/protocol/process.ts'
import { mayKeepHeldMounts } from '../../../consensus/protocol/running.ts'
import { Containment } from '../../../domain/containment/containment.ts'
import { SleepDetector } from '../../../domain/containment/sleep-detector.ts'
import type { Pods } from '../../../domain/containment/pods.ts'
import type { Storage } from '../../../domain/drbd/runtime/storage.ts'
import type { Env } from '../../../domain/env.ts'
import { mayReleaseVolumes } from '../queries/own-rights.ts'
import { CHECK_INTERVAL_MS, Containing } from './containing.ts'
import type { GuardHost } from './guard-host.ts'
import { LongGrace, type SiteStorage } from './long-grace.ts'
import { firstEvictionMs } from './own-pods.ts'
import { SelfReset } from './reset.ts'
import { NodeWatchdog } from './watchdog.ts'
import { WorkloadFacts } from './workload-facts.ts'

/** What a guard needs of the other parts. */
export interface GuardPeers extends SiteStorage, Pick<Storage, 'distrustReplicas' | 'pausedVolumes'> {
  /** Until when the datastore instance is known to be secured; Infinity if there is none. */
  readonly elseSecuredUntilMs: () => number
}

/** The members of `PodGuard` that the host agent has too. */
export type Guard = Omit<PodGuard, 'watchdog' | 'pods'> & {
  readonly watchdog: Pick<NodeWatchdog, 'isArmed' | 'facts' | 'tested' | 'test'>
  readonly pods: Pick<Pods, 'alive' | 'openVolumes'>
}

export class PodGuard {
  readonly watchdog: NodeWatchdog
  readonly pods: Pods
  readonly #env: Env
  readonly #containing: Containing
  readonly #reset: SelfReset
  readonly #workloads: WorkloadFacts
  readonly #sleep: SleepDetector

  constructor(env: Env, peers: GuardPeers, host: GuardHost) {
    const { configuration, client, signal, nowMs, sleep, state } = env
    this.#env = env
    this.#containing = new Containing(env, {
      distrustReplicas: peers.distrustReplicas,
      onUnmounting: host.endHold,
      openPods: (events) =>
        new Containment(host.pods, {
          ...events,
          drbd: peers.drbd,
          pausedVolumes: peers.pausedVolumes,
          killTimeoutMs: configuration.timings.killMs,
          lookEveryMs: CHECK_INTERVAL_MS,
          nowMs,
          sleep,
          isHeldSinceBoot: state().process.isFreshBoot && host.isHeld(),
          mayKeepHeldMounts: () => mayKeepHeldMounts(state(), nowMs()),
        }),
    })
    this.pods = this.#containing.containment.pods
    this.#reset = new SelfReset(env, host)
    const cluster = {
      mayReleaseVolumes: async () => mayReleaseVolumes(client, signal),
      firstEvictionMs: async (podUids: readonly string[]) => firstEvictionMs(client, configuration.node, podUids),
    }
    this.#workloads = new WorkloadFacts(env, this.pods, new LongGrace(env, peers, this.pods, cluster, host.longGraceMs), host.pods)
    const watchdogPorts = {
      verifiedAtMs: () => Math.min(this.#containing.verifiedAtMs, peers.elseSecuredUntilMs()),
      isBlind: () => this.blindness() !== undefined,
      isGuest: host.isGuest,
    }
    this.watchdog = new NodeWatchdog(env, watchdogPorts, host.watchdog)
    this.#sleep = new SleepDetector(nowMs, host.bootTimeMs)
    signal.addEventListener('abort', () => this.#containing.containment.stop())
  }

  contain(level: ContainmentLevel): void {
    this.watchdog.limit()
    this.#containing.contain(level)
  }

  /** Call it before sending anything that may shorten this node's permit. */
  limitPets(): void {
    this.watchdog.limit()
  }

  pauseVolumeUsers(): void {
    this.#containing.pauseVolumeUsers()
  }

  reboot(reason: string): void {
    this.#reset.reboot(reason)
  }

  /** Why the agent cannot see its node's pods, and what to set. */
  blindness(): string | undefined {
    return this.#workloads.blindness
  }

  /** Call it at every tick. */
  review(): void {
    const sleptMs = Math.round(this.#sleep.sleptMs())
    if (sleptMs > 0) {
      this.#env.feed({ kind: 'woke' })
      this.#env.log.error({ sleptMs }, 'this host was suspended, so its permit is void; prevent that with: systemctl mask sleep.target')
    }
    this.#workloads.review()
    this.watchdog.review()
    this.#containing.review()
  }

  /** Withdraws the watchdog, which needs a majority. @returns true if none is left armed */
  async leave(timeoutMs: number): Promise<boolean> {
    return this.watchdog.leave(timeoutMs, this.#containing.containment)
  }

  /** Pauses regardless of the protocol's target. */
  async pauseAll(): Promise<void> {
    await this.#containing.containment.pause()
  }
}

const ON_HOST = 'this is the host agent, which sees no pods: the boot guard holds them until the agent of the node’s pod takes over'

const nothing = (): void => undefined

/** The host agent cannot see pods. It resumes nothing, verifies nothing and states no watchdog. */
export const guardOnHost = ({ state, feed }: Env): Guard => ({
  contain: nothing,
  pauseVolumeUsers: nothing,
  limitPets: nothing,
  reboot: nothing,
  review: () => {
    const { workloads } = state().process
    if (!workloads.areHeld) feed({ kind: 'workloads', facts: { ...workloads, areHeld: true } })
  },
  blindness: () => ON_HOST,
  leave: async () => true,
  pauseAll: async () => undefined,
  watchdog: {
    isArmed: () => false,
    facts: () => ({ problem: ON_HOST, tooShort: undefined, mayDisarm: true, identity: undefined, options: undefined }),
    tested: () => ({ node: state().self.node, refusal: ON_HOST, isRunning: false }),
    test: () => ON_HOST,
  },
  pods: { alive: () => Promise.reject(new Error(ON_HOST)), openVolumes: [] },
})
