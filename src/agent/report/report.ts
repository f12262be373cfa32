/** Connects the parts that report on VMs to the agent. Adapter shell. */
import type { Configuration } from '../../config/schema.ts'
import type { KubeClient } from '../../kubernetes/client.ts'
import type { Log } from '../../observe/log.ts'
import type { Metrics } from '../../observe/metrics.ts'
import { proofTimesOf, type State } from '../../protocol/state.ts'
import { silentAfterMs } from '../../protocol/timings.ts'
import { nowMs, wallMs } from '../../time/clock.ts'
import { createFollowedLosses, type FollowedLosses } from './follow-losses.ts'
import { showLosses, showMembers } from './loss-gauges.ts'

export interface ReportOptions {
  readonly configuration: Configuration
  readonly client: KubeClient
  readonly state: () => State
  readonly isCoordinator: () => boolean
  readonly isExecuting: () => boolean
  readonly signal: AbortSignal
  readonly log: Log
  readonly metrics: Metrics
}

export interface Report extends FollowedLosses {
  /** Sets the gauges, before a scrape. */
  readonly show: () => void
}

export function createReport(options: ReportOptions): Report {
  const { state, isCoordinator, metrics } = options
  const membership = () => state().durable.membership
  const proofWithinMs = (): number => {
    const watchdogs = [...state().process.contacts.values()].map(({ statement }) => statement?.watchdogMs ?? 0)
    return silentAfterMs(proofTimesOf(state()), Math.max(0, ...watchdogs))
  }
  const followed = createFollowedLosses({ ...options, nowMs, wallMs, membership, proofWithinMs })
  const { review, losses, problem, refresh, outcomesOf } = followed
  return {
    review,
    losses,
    problem,
    refresh,
    outcomesOf,
    show: () => {
      showLosses(metrics, isCoordinator() ? losses() : undefined)
      showMembers(metrics, isCoordinator() ? membership() : undefined)
    },
  }
}
