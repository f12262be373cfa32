/** Keeps this node harmless when the protocol says so: containment, the watchdog, and the reboot where neither can be verified. Adapter shell. */
import type { KubeClient } from '../../kubernetes/client.ts'
import type { ContainmentLevel } from '../../protocol/process.ts'
import { type Containing, type ContainingOptions, createContaining } from './containing.ts'
import { isGuest } from '../../containment/guest.ts'
import { createPetting, type Petting } from './petting.ts'
import { createResetting, type Resetting } from './reset.ts'
import { watchServingPods } from './serving-pods.ts'
import { type Sight, watchSight } from './sight.ts'
import { watchWorkloads } from './workload-facts.ts'
import { watchSleep } from '../../containment/sleep.ts'
import { clearShutdownMarker, isHostStopping } from './host-stopping.ts'
import { watchStoppedGuests } from './stopped-guests.ts'

export interface Guard extends Pick<Sight, 'blindness'>, Pick<Resetting, 'reboot' | 'lastReset'> {
  readonly watchdog: Petting['testing']
  readonly contain: (level: ContainmentLevel) => void
  /** Before anything is said that may shorten this node's permit. */
  readonly limitPets: () => void
  /** Asked at every tick: opens the watchdog as soon as it may be petted, and lets go what an earlier life of this agent had paused. */
  readonly review: () => void
  readonly isArmed: Petting['isArmed']
  readonly watchdogFacts: Petting['facts']
  /** What could write and is alive here, by pod uid. */
  readonly alive: () => Promise<readonly string[]>
  readonly openVolumes: Containing['openVolumes']
  /** Whatever the protocol wants. */
  readonly pauseAll: Containing['pauseAll']
  /** Gives up the watchdog in good order, which takes a majority; true when it was disarmed, or there is none. */
  readonly leave: (withinMs: number) => Promise<boolean>
  readonly isHostStopping: () => Promise<boolean>
  /** Starts the VMs again that the host's shutdown has ended. */
  readonly restartGuests: () => Promise<void>
  readonly stop: () => void
}

export interface GuardOptions extends ContainingOptions {
  /** Until when all else is secured that this node has to secure without a permit; Infinity: there is nothing else. */
  readonly elseSecuredUntilMs: () => number
  /** Undefined: no API server is asked. */
  readonly client: KubeClient | undefined
}

export function createGuard(options: GuardOptions): Guard {
  const serving = watchServingPods(options)
  const containing = createContaining({ ...options, isServing: serving.isServing })
  const resetting = createResetting(options)
  const sight = watchSight(options.configuration, options.log, options.metrics)
  const petting = createPetting({
    ...options,
    verifiedAtMs: () => Math.min(containing.verifiedAtMs(), options.elseSecuredUntilMs()),
    isBlind: () => sight.blindness() !== undefined,
    isGuest,
  })
  const reviewWorkloads = watchWorkloads({ ...options, openVolumes: containing.openVolumes, isBlind: sight.isBlind })
  const timeSlept = watchSleep(options.nowMs)
  const {
    client,
    configuration: { stateDirectory },
  } = options
  clearShutdownMarker(stateDirectory)
  const host = client && { ...options.state().self, client, stateDirectory }
  const guests = host && watchStoppedGuests(host, options.log)
  return {
    contain: (level) => {
      petting.limit()
      containing.contain(level)
    },
    limitPets: petting.limit,
    reboot: resetting.reboot,
    lastReset: resetting.lastReset,
    review: () => {
      const sleptMs = Math.round(timeSlept())
      if (sleptMs > 0) {
        options.feed({ kind: 'woke' })
        options.log.error({ sleptMs }, 'this host was suspended, so its permit is void; prevent that with: systemctl mask sleep.target')
      }
      reviewWorkloads()
      guests?.review()
      petting.review()
      containing.review()
    },
    isArmed: petting.isArmed,
    watchdogFacts: petting.facts,
    watchdog: petting.testing,
    blindness: sight.blindness,
    alive: containing.alive,
    openVolumes: containing.openVolumes,
    pauseAll: containing.pauseAll,
    leave: async (withinMs) => petting.leave(withinMs, containing.pauseAll),
    isHostStopping: async () => host !== undefined && isHostStopping(host),
    restartGuests: async () => guests?.restart(),
    stop: () => {
      resetting.stop()
      serving.stop()
      sight.stop()
      petting.stop()
      containing.stop()
    },
  }
}
