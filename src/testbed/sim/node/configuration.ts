/** The configuration of a simulated agent: the shipped defaults, with the settings of its world. */
import { returnPolicy } from '../../../consensus/protocol/rejoin.ts'
import { type Configuration, configurationSchema } from '../../../domain/config/schema.ts'
import { longGraceOf } from '../world/array.ts'
import type { SimNode, World } from '../world/world.ts'

const defaults = configurationSchema.parse({
  node: 'simulated',
  paths: [{ name: 'node', listenHost: '127.0.0.1', listenPort: 7000 }],
  keys: { file: '/simulated' },
  watchdog: { kind: 'device', device: '/simulated', timeoutFile: '/simulated' },
})

/** A gate that waits for about one start. */
const WAVE_READY_MS = 1_000

/** The longest that the last wave waits for the earlier ones. */
export const wavesMs = ({ waveSize, vms }: World['options']): number =>
  waveSize === undefined ? 0 : (Math.ceil(vms / waveSize) - 1) * 2 * WAVE_READY_MS

export const NO_AUTOMATIC_RETURN = returnPolicy({ nodes: 'manual', rooms: 'manual' }, undefined)

export function configurationOf({ options }: World, node: SimNode): Configuration {
  const { waveSize, brakes, watchdogMs, unfenceBackoffMs, rejoin = NO_AUTOMATIC_RETURN } = options
  // A configured period turns the long one off.
  const isGraceConfigured = options.isFreezeMode && longGraceOf(options) === undefined
  // Where nodes return sooner, the back-off for a flapping node shrinks in proportion.
  const scale = rejoin.rejoinAfterMs / NO_AUTOMATIC_RETURN.rejoinAfterMs
  return {
    ...defaults,
    node: node.name,
    isDryRun: brakes.isDryRun,
    timings: node.timings,
    containment: { ...defaults.containment, ...(isGraceConfigured && { unmountGraceMs: node.timings.unmountGraceMs }) },
    watchdog: watchdogMs === undefined ? { kind: 'none' } : defaults.watchdog,
    failover: {
      ...defaults.failover,
      events: false,
      unfenceBackoffMs: unfenceBackoffMs ?? scale * defaults.failover.unfenceBackoffMs,
      ...(waveSize !== undefined && { waveSize, waveReadinessGate: true, waveReadyMs: WAVE_READY_MS }),
    },
  }
}
