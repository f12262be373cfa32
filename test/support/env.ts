/** An `Env` for a test of one part of the agent. */
import { defaultTimings } from '../../src/consensus/protocol/timings.ts'
import type { Env } from '../../src/domain/env.ts'
import { createLog } from '../../src/lib/observe/log.ts'
import { createMetrics } from '../../src/lib/observe/metrics.ts'
import { realClock } from '../../src/lib/time/clock.ts'
import { defaultFailoverConfig } from './failover-examples.ts'

/** A part that needs the client or the state fails unless the test passes them. */
export const testEnv = ({ configuration, ...given }: Omit<Partial<Env>, 'configuration'> & { readonly configuration?: object } = {}): Env =>
  ({
    ...realClock,
    configuration: {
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
  }) as unknown as Env
