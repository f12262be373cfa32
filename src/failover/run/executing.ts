/** The input of a failover, and the state that it keeps between rounds. */
import type { KubeClient } from '../../kubernetes/client.ts'
import type { Fence, FenceStatus, RecordedFlapping, RecordedWorkload } from '../fence/fence.ts'
import type { CommittedFence } from '../fence/committed-fence.ts'
import type { DataGate, FrozenVolumes, Proofs } from '../fence/proofs.ts'
import type { FailoverConfig } from '../plan/config.ts'
import type { FailoverClock } from './clock.ts'
import type { DeadWebhooks } from './dead-webhooks.ts'
import type { Failure } from './failing-steps.ts'
import type { EventWriter } from './events.ts'
import type { Observation } from './observation.ts'
import type { Pace } from './pace.ts'
import type { FailoverProgress } from './progress.ts'
import type { StepEvents } from './step-events.ts'

export interface FailoverInput {
  readonly committed: CommittedFence
  readonly client: KubeClient
  readonly proofs: Proofs
  readonly dataGate: DataGate
  readonly frozenVolumes: FrozenVolumes
  readonly config: FailoverConfig
  readonly clock: FailoverClock
  readonly onProgress: FailoverProgress
  /** The status with which this agent finished it earlier. */
  readonly finished?: FenceStatus | undefined
  /** Called with the status of each plan, whether it is written now or in a moment. */
  readonly onStatus?: (status: FenceStatus) => void
  /** For tests of an executor that dies: called before each write to the cluster; it may throw, and then nothing more is written. */
  readonly beforeWrite?: (subject: string) => void
}

export interface ExecutorContext extends Pick<Pace, 'rest' | 'poke'> {
  readonly observation: Observation
  readonly events: EventWriter
  readonly signal: AbortSignal
}

export interface Execution extends ExecutorContext {
  readonly input: FailoverInput
  readonly stepEvents: StepEvents
  readonly call: { readonly signal: AbortSignal; readonly timeoutMs: number }
  readonly done: DoneSteps
  readonly deadWebhooks: DeadWebhooks
  /** Set while the API server answers, and refuses to create or update the Fence. */
  recordFailure?: Failure | undefined
  /** The last known object, with the last planned status. Undefined if it must be read again. */
  fence: Fence | undefined
  known: FenceStatus | undefined
  written: FenceStatus
  writtenAtMs: number
  flapping: RecordedFlapping | undefined
  leasesAtMs: number
  /** Workloads that had restarted before an API server rollback. */
  setBack: readonly RecordedWorkload[]
  /** Since when each subject of the plans waits. */
  sinceMs: ReadonlyMap<string, number>
  backoffMs: number
}

/** Results that the watches may not show yet. */
export interface DoneSteps {
  /** Uids of the workloads whose start was asked for. */
  readonly startAsked: Set<string>
  readonly released: Set<string>
  readonly refused: Map<string, string>
  /** Steps whose last attempt failed, for any reason. */
  readonly failing: Map<string, Failure>
}
