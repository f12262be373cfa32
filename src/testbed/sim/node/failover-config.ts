/** The simulator's failover settings. A test keeps them equal to the defaults in src/domain/config. */
import type { FailoverConfig } from '../../../domain/failover/plan/config.ts'
import type { World } from '../world/world.ts'

export const shippedFailover = {
  controlPods: [],
  drbdDrivers: ['linstor.csi.linbit.com'],
  localDrivers: [],
  waveSize: 20,
  waveReadinessGate: false,
  waveReadyMs: 120_000,
  onceVms: 'leave',
  skipStartBackoff: true,
  touchAfterMs: 5_000,
  startSafetyNetMs: 15_000,
  vmDeadlineMs: 600_000,
  volumeAttachmentDeadlineMs: 60_000,
  flapWindowMs: 21_600_000,
  unfenceBackoffMs: 300_000,
  unfenceBackoffMaxMs: 3_600_000,
  maxConcurrency: 24,
  lookEveryMs: 5_000,
  events: true,
} satisfies Omit<FailoverConfig, 'apiCallMs'>

/** A gate that waits for about one start. */
const WAVE_READY_MS = 1_000

/** The longest that the last wave waits for the earlier ones. */
export const wavesMs = ({ waveSize, vms }: World['options']): number =>
  waveSize === undefined ? 0 : (Math.ceil(vms / waveSize) - 1) * 2 * WAVE_READY_MS

export const failoverConfig = ({ waveSize, timings }: World['options']): FailoverConfig => ({
  ...shippedFailover,
  apiCallMs: timings.apiCallMs,
  ...(waveSize === undefined ? {} : { waveSize, waveReadinessGate: true, waveReadyMs: WAVE_READY_MS }),
})
