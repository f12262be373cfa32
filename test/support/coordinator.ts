/** An agent that executes fences, on the API server of a failover bed. */
import type { Configuration } from '../../src/domain/config/schema.ts'
import { createFences, type Fences } from '../../src/app/agent/fences/fences.ts'
import { createLog } from '../../src/lib/observe/log.ts'
import { createMetrics } from '../../src/lib/observe/metrics.ts'
import { contactOf } from '../../src/consensus/protocol/contact.ts'
import type { Membership } from '../../src/consensus/protocol/membership.ts'
import type { State } from '../../src/consensus/protocol/state.ts'
import { defaultTimings } from '../../src/consensus/protocol/timings.ts'
import { type FailoverBed, testClock, testConfig } from './failover-bed.ts'
import { agent, lifeOf, names } from './protocol-states.ts'

/** The first by name, heard by all and with a permit for ever. */
export function createCoordinator(
  { client }: FailoverBed,
  membership: Membership,
  configuration: object = {},
): { readonly state: State; readonly fences: Fences } {
  const { state } = agent('a1', { durable: { membership } })
  Object.assign(state.process, { isApiReachable: true })
  Object.assign(state.epoch, { carriedUntilMs: Infinity })
  for (const node of names) Object.assign(contactOf(state, node), { heardAtMs: Infinity, incarnation: lifeOf(node) })
  const fences = createFences({
    configuration: {
      failover: { ...testConfig, events: false },
      timings: defaultTimings,
      containment: { localDrivers: [] },
      storageHooks: { byDriver: {}, timeoutMs: 1_000 },
      networkFence: { classes: {} },
      isDryRun: false,
      ...configuration,
    } as unknown as Configuration,
    client,
    nowMs: () => testClock.nowMs(),
    state: () => state,
    storageFacts: () => undefined,
    reported: () => undefined,
    requestUnfence: () => {},
    feed: () => {},
    send: () => {},
    log: createLog('fatal', 'test'),
    metrics: createMetrics(),
  })
  return { state, fences }
}
