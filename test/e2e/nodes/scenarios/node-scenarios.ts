/** The scenarios of the tests on real nodes (docs/develop/real-nodes.md). */
import { LAUNCHER_ROOT } from '../build/images.ts'
import { PREVIOUS_CHECKOUT } from '../build/previous-release.ts'
import { HAS_FREEZE_MODE, HAS_TIE_BREAKER, PIRAEUS } from '../piraeus/piraeus-folder.ts'
import { consistencyGroup } from './consistency-group.ts'
import { DISKLESS_SCENARIOS } from './diskless.ts'
import { DRBD_SCENARIOS } from './drbd.ts'
import { FULL_ROOM_SCENARIOS } from './full-room.ts'
import { agentRestart, kubeletStop, noMajority, otherKubeletRoot } from './harmless.ts'
import { kubeVirtPowerLoss } from './kubevirt-vm.ts'
import { manyVolumes } from './many-volumes.ts'
import { MIGRATIONS, openDuringAdjust } from './two-primaries.ts'
import { agentHung, agentKilled, hostShutdown, machinePaused, outOfMemory } from './node-faults.ts'
import { agentStall, restartInMaintenance, switchRestart, switchRestartWithOtherVolume } from './everyday-faults.ts'
import { powerLoss, taintBaseline } from './power-loss.ts'
import { privileges } from './privileges.ts'
import { cutDuringResync, lossesDuringResync } from './resync.ts'
import { bootWithoutApi, confirmDeadOnHost, earlyReturn, linkCut } from './room-faults.ts'
import { SITE_SCENARIOS } from './site.ts'
import { upgrade } from './upgrade.ts'
import { WHOLE_STACK_SCENARIOS } from './whole-stack.ts'

/** These run before the installation. */
export const BASELINES = [taintBaseline(false), taintBaseline(true)]

/** Each leaves the VMs where the next one needs them. */
export const MAIN_SCENARIOS = PIRAEUS
  ? [...DRBD_SCENARIOS, ...(HAS_TIE_BREAKER ? DISKLESS_SCENARIOS : [])]
  : [powerLoss(false), linkCut, agentKilled]

export const ALL_SCENARIOS = [
  ...BASELINES,
  ...(PREVIOUS_CHECKOUT ? [upgrade] : []),
  ...(HAS_FREEZE_MODE ? [agentStall, switchRestartWithOtherVolume, ...MIGRATIONS, openDuringAdjust, manyVolumes(2), manyVolumes(50)] : []),
  agentRestart,
  kubeletStop,
  otherKubeletRoot,
  noMajority,
  switchRestart,
  restartInMaintenance,
  ...MAIN_SCENARIOS,
  ...(HAS_TIE_BREAKER ? [lossesDuringResync, cutDuringResync, ...FULL_ROOM_SCENARIOS, consistencyGroup, ...SITE_SCENARIOS] : []),
  powerLoss(true),
  earlyReturn,
  agentHung,
  confirmDeadOnHost,
  machinePaused,
  outOfMemory,
  hostShutdown(false),
  hostShutdown(true),
  privileges,
  bootWithoutApi,
  ...(LAUNCHER_ROOT ? [kubeVirtPowerLoss] : []),
  ...(LAUNCHER_ROOT && HAS_TIE_BREAKER ? WHOLE_STACK_SCENARIOS : []),
]
