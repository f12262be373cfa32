/** Connects the parts that report on VMs to the agent. Adapter shell. */
import { proofTimesOf, type State } from '../../../consensus/protocol/state.ts'
import { silentAfterMs } from '../../../consensus/protocol/timings.ts'
import type { Configuration } from '../../../domain/config/schema.ts'
import { fullVersion } from '../../../domain/config/version.ts'
import type { Protection } from '../../../domain/failover/outcome/protection.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import type { Log } from '../../../lib/observe/log.ts'
import type { Metrics } from '../../../lib/observe/metrics.ts'
import { nowMs, wallMs } from '../../../lib/time/clock.ts'
import { cachedFor } from '../../../lib/time/poll.ts'
import type { AgentFacts, OtherAgent } from '../../../report/conditions/agent-facts.ts'
import type { Condition } from '../../../report/conditions/condition.ts'
import { roomLosses } from '../../../report/conditions/room-loss.ts'
import { createFollowedLosses, type FollowedLosses } from './follow-losses.ts'
import { showLosses, showMembers, showProtection } from './loss-gauges.ts'
import { createOtherAgents } from './other-agents.ts'
import { createPublisher, readPublishedProtection } from './published-status.ts'

export interface ReportOptions {
  readonly configuration: Configuration
  readonly client: KubeClient
  readonly state: () => State
  readonly isCoordinator: () => boolean
  readonly isExecuting: () => boolean
  /** The result of this agent's own count. */
  readonly counted: () => Protection | undefined
  readonly signal: AbortSignal
  readonly log: Log
  readonly metrics: Metrics
}

export interface Report extends FollowedLosses {
  /** Sets the gauges, before a scrape. */
  readonly show: () => void
  readonly protection: () => Protection | undefined
  readonly versions: () => Pick<AgentFacts, 'version' | 'agents'>
  /** Does nothing unless this agent coordinates. */
  readonly publish: (known: AgentFacts, conditions: readonly Condition[]) => void
}

/** How long another agent's published result is used before it is read again, and before it is dropped. */
const PUBLISHED_FRESH_MS = 10_000
const PUBLISHED_KEPT_MS = 30_000

export function createReport(options: ReportOptions): Report {
  const { state, isCoordinator, counted, metrics } = options
  const membership = () => state().durable.membership
  const proofWithinMs = (): number => {
    const watchdogs = [...state().process.contacts.values()].map(({ statement }) => statement?.watchdogMs ?? 0)
    return silentAfterMs(proofTimesOf(state()), Math.max(0, ...watchdogs))
  }
  const followed = createFollowedLosses({ ...options, nowMs, wallMs, membership, proofWithinMs })
  const { review, losses, problem, refresh, outcomesOf } = followed
  const publishing = { ...options, namespace: options.configuration.cluster.namespace, nowMs, wallMs }
  const publish = createPublisher(publishing)
  let published: { readonly protection: Protection | undefined; readonly atMs: number } | undefined
  const readPublished = cachedFor(PUBLISHED_FRESH_MS, nowMs, async () => {
    if (!isCoordinator() && state().process.isApiReachable)
      published = { protection: await readPublishedProtection(publishing), atMs: nowMs() }
  })
  const version = fullVersion()
  const readAgents = createOtherAgents({ ...publishing, isApiReachable: () => state().process.isApiReachable })
  let agents: readonly OtherAgent[] = []
  return {
    review,
    losses,
    problem,
    refresh: async () => {
      const [read] = await Promise.all([readAgents(), refresh(), readPublished()])
      agents = read
    },
    versions: () => ({ version, agents }),
    protection: () =>
      isCoordinator() ? counted() : published && nowMs() - published.atMs < PUBLISHED_KEPT_MS ? published.protection : undefined,
    publish: (known, conditions) => {
      if (!isCoordinator() || !state().process.isApiReachable) return
      const { node } = known.state.self
      publish(() => ({ node, rooms: roomLosses(known.state, known, known.nowMs), conditions, losses: losses(), protection: counted() }))
    },
    outcomesOf,
    show: () => {
      showLosses(metrics, isCoordinator() ? losses() : undefined)
      showProtection(metrics, counted())
      showMembers(metrics, isCoordinator() ? membership() : undefined)
    },
  }
}
