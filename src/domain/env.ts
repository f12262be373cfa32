/** What every stateful part of an agent gets. Only `runAgent` builds a real one, and the simulator builds its own. */
import type { Input, State } from '../consensus/protocol/state.ts'
import type { ClusterCache } from '../lib/kubernetes/cache.ts'
import type { KubeClient } from '../lib/kubernetes/client.ts'
import type { EventRecorder } from '../lib/kubernetes/events.ts'
import type { Log } from '../lib/observe/log.ts'
import type { Metrics } from '../lib/observe/metrics.ts'
import type { Clock } from '../lib/time/clock.ts'
import type { Configuration } from './config/schema.ts'

export interface Env extends Clock {
  readonly configuration: Configuration
  readonly client: KubeClient
  readonly cluster: ClusterCache
  readonly events: EventRecorder
  /** The protocol's current state. Only `step()` changes it. */
  readonly state: () => State
  /** Gives the protocol an input. */
  readonly feed: (input: Input) => void
  /** Aborts when the agent stops. */
  readonly signal: AbortSignal
  readonly log: Log
  readonly metrics: Metrics
}
