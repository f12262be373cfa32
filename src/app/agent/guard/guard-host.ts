/** Everything that `PodGuard` reads or changes on its node. The simulator has its own. Adapter. */
import { join } from 'node:path'
import { isGuest } from '../../../domain/containment/host.ts'
import { LastReset } from '../../../domain/containment/last-reset.ts'
import { type KernelFiles, VolumeFile } from '../../../domain/containment/open-volumes.ts'
import { type PodHost, realPodHost } from '../../../domain/containment/pod-host.ts'
import { realMachine } from '../../../domain/containment/reboot.ts'
import type { Env } from '../../../domain/env.ts'
import { endHold, heldBootFile, isOfThisBoot } from '../../boot-guard/host-safeguards.ts'
import type { ResetHost } from './reset.ts'
import { ServingPods } from './serving-pods.ts'
import { realWatchdogHost, type WatchdogHost } from './watchdog.ts'

export interface GuardHost extends ResetHost {
  readonly pods: PodHost
  readonly watchdog: WatchdogHost
  /** Whether the boot guard has held every pod in this boot. */
  readonly isHeld: () => boolean
  readonly endHold: () => void
  /** Whether this node is a virtual machine. */
  readonly isGuest: () => boolean
  /** A clock that also counts while the host is suspended. By default, the kernel's uptime. */
  readonly bootTimeMs?: () => number
  /** By default, `LONG_GRACE_MS`. The simulator shortens it along with the other timings. */
  readonly longGraceMs?: number | undefined
}

export function realGuardHost(env: Env, kernelFiles?: KernelFiles): GuardHost {
  const { containment, stateDirectory } = env.configuration
  const { isServing } = new ServingPods(env)
  const volumeMemory = new VolumeFile(stateDirectory, env.state().self.bootId)
  return {
    pods: realPodHost(containment, { isServing, kernelFiles, volumeMemory }),
    watchdog: realWatchdogHost(env),
    machine: realMachine({ ...containment, sysrqFile: '/proc/sysrq-trigger', kernelLogFile: '/dev/kmsg' }),
    openRecord: () => new LastReset(join(stateDirectory, 'last-reset.json')),
    isHeld: () => isOfThisBoot(heldBootFile(stateDirectory)),
    endHold: () => void endHold(stateDirectory),
    isGuest,
  }
}
