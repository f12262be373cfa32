/** An `Env` for a test of one part of the agent. */
import { defaultTimings } from '../../src/consensus/protocol/timings.ts'
import type { Env } from '../../src/domain/env.ts'
import { ClusterCache } from '../../src/lib/kubernetes/cache.ts'
import { EventRecorder } from '../../src/lib/kubernetes/events.ts'
import { createLog } from '../../src/lib/observe/log.ts'
import { createMetrics } from '../../src/lib/observe/metrics.ts'
import { realClock } from '../../src/lib/time/clock.ts'
import { defaultFailoverConfig } from './failover-examples.ts'

/** A part that needs the client or the state fails unless the test passes them. */
export function testEnv({ configuration, ...given }: Omit<Partial<Env>, 'configuration'> & { readonly configuration?: object } = {}): Env {
  const env = {
    ...realClock,
    configuration: {
      node: 'a1',
      failover: { ...defaultFailoverConfig, events: false },
      timings: defaultTimings,
      containment: { localDrivers: [] },
      storageHooks: { byDriver: {}, timeoutMs: 1_000 },
      networkFence: { classes: {} },
      isDryRun: false,
      ...configuration,
    },
    feed: () => {},
    signal: new AbortController().signal,
    log: createLog('fatal', 'test'),
    metrics: createMetrics(),
    ...given,
  } as unknown as Env
  const { node, failover } = env.configuration
  const events = given.events ?? new EventRecorder({ ...env, reporter: node, isEnabled: failover.events })
  return { ...env, events, cluster: given.cluster ?? new ClusterCache(env.client) }
}
