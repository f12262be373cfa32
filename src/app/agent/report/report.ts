/** Collects what the overview needs beyond the protocol's state, and exports and publishes the overview. Adapter shell. */
import { contactOf } from '../../../consensus/protocol/contact.ts'
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { fullVersion } from '../../../domain/config/version.ts'
import type { Storage } from '../../../domain/drbd/runtime/storage.ts'
import type { Env } from '../../../domain/env.ts'
import type { Fence, Stall } from '../../../domain/failover/fence/fence.ts'
import type { Incident } from '../../../domain/failover/outcome/losses.ts'
import { followOutages, mergeOutages, type Outage, withoutFenced } from '../../../domain/failover/outcome/outages.ts'
import { CachedRead } from '../../../lib/time/poll.ts'
import {
  type AgentFacts,
  type ClusterCount,
  countedAgainst,
  type OtherAgent,
  peersOf,
  roomLosses,
  vmProtection,
} from '../../../report/conditions/agent-facts.ts'
import { checkAll } from '../../../report/conditions/catalogue.ts'
import type { Condition } from '../../../report/conditions/condition.ts'
import { overviewOf } from '../../../report/conditions/overview.ts'
import { followStalls } from '../../../report/conditions/standstill.ts'
import { type Rehearsal, unfencedLoss } from '../../../report/conditions/unfenced-loss.ts'
import { agentsOn } from '../state/membership-source.ts'
import { IncidentFollower, type IncidentSources } from './follow-losses.ts'
import { showLosses, showMembers, showOverview, showProtection } from './loss-gauges.ts'
import { StatusConfigMap } from './published-status.ts'
import { VmWatch } from './vm-watch.ts'

export interface ReportSources extends Pick<IncidentSources, 'isCoordinator' | 'failovers' | 'actions'> {
  readonly storage: Pick<Storage, 'status' | 'reported'>
  /** The result of this agent's own count. */
  readonly counted: () => ClusterCount | undefined
}

/** How often the coordinator's count is read: for an operator, while it is missing or stands against a room, and otherwise. */
const COUNT_FRESH_MS = 2_000
const COUNT_RETRY_MS = 15_000
const COUNT_EVERY_MS = 60_000
/** A count that could not be read again is dropped after this time. */
const MAX_COUNT_AGE_MS = 150_000
/** `roomfence status` must not wait for a slow API server. The read goes on. */
const COUNT_WAIT_MS = 400
const AGENTS_FRESH_MS = 5_000
const AGENTS_TIMEOUT_MS = 1_000
const STALLS_EVERY_MS = 500

export const countPauseMs = (count: Pick<ClusterCount, 'problems'> | undefined): number =>
  count && countedAgainst(count).length === 0 ? COUNT_EVERY_MS : COUNT_RETRY_MS

export class Report {
  readonly #env: Env
  readonly #sources: ReportSources
  readonly #instances: VmWatch
  readonly #followed: IncidentFollower
  readonly #configMap: StatusConfigMap
  readonly #otherAgents
  readonly #publishedCount
  readonly #version = fullVersion()
  #agents: readonly OtherAgent[] = []
  #stalls: readonly Stall[] = []
  #outages: readonly Outage[] = []
  #rehearsal: Rehearsal | undefined
  #hasFailed = false
  #stallsAtMs = -Infinity
  #published: { readonly count: ClusterCount; readonly atMs: number } | undefined
  #countReadAtMs: number

  constructor(env: Env, sources: ReportSources) {
    const { state, nowMs } = env
    this.#env = env
    this.#sources = sources
    this.#countReadAtMs = nowMs()
    this.#instances = new VmWatch(env)
    this.#followed = new IncidentFollower(env, {
      ...sources,
      instances: this.#instances,
      stalls: () => this.#stalls,
      reported: sources.storage.reported,
    })
    this.#configMap = new StatusConfigMap(env)
    this.#otherAgents = new CachedRead(AGENTS_FRESH_MS, nowMs, async () => readOtherAgents(env))
    this.#publishedCount = new CachedRead(COUNT_FRESH_MS, nowMs, async () => {
      this.#countReadAtMs = nowMs()
      const count = !sources.isCoordinator() && state().process.isApiReachable ? await this.#configMap.readCount() : undefined
      if (count) this.#published = { count, atMs: nowMs() }
    })
  }

  /** Called several times a second. An error in a report must not end the agent, because that would pause its node. */
  review(): void {
    try {
      this.#review()
    } catch (error) {
      if (!this.#hasFailed) this.#env.log.error({ error }, 'cannot follow the VMs; please report this line')
      this.#hasFailed = true
    }
  }

  #review(): void {
    const { state, nowMs, isoTime } = this.#env
    const { storage } = this.#sources
    if (!state().durable.membership) return
    if (state().process.isApiReachable) this.#instances.review()
    if (nowMs() - this.#countReadAtMs >= countPauseMs(this.#count())) void this.#publishedCount.get()
    const inventory = this.#instances.inventory()
    if (nowMs() - this.#stallsAtMs >= STALLS_EVERY_MS && (inventory?.instances.size || state().brakes.isDryRun)) {
      const facts = { state: state(), nowMs: nowMs(), inventory, storage: storage.status(), reported: storage.reported }
      const wallMs = Date.parse(isoTime())
      this.#stalls = followStalls(this.#stalls, facts, wallMs)
      this.#outages = followOutages(this.#outages, { loss: unfencedLoss(facts, this.#rehearsal, wallMs), stalls: this.#stalls }, wallMs)
      if (state().process.isApiReachable) this.#configMap.keep(withoutFenced(this.#outages, this.#followed.losses().incidents))
      this.#stallsAtMs = nowMs()
    }
    this.#followed.review()
  }

  /** Brings the facts up to date for an operator, within about a second. */
  async refresh(): Promise<void> {
    const count = Promise.race([this.#publishedCount.get(), this.#env.sleep(COUNT_WAIT_MS)])
    const [agents] = await Promise.all([this.#otherAgents.get(), this.#followed.refresh(), count])
    this.#agents = agents
  }

  facts(): Pick<AgentFacts, 'losses' | 'lossesProblem' | 'count' | 'inventory' | 'stalls' | 'outages' | 'version' | 'agents'> {
    return {
      losses: this.#followed.losses(),
      lossesProblem: this.#followed.problem(),
      count: this.#count(),
      inventory: this.#instances.inventory(),
      stalls: this.#stalls,
      outages: this.outages(),
      version: this.#version,
      agents: this.#agents,
    }
  }

  /** It may include stalls that a fence has ended. */
  outages(): readonly Outage[] {
    return mergeOutages(this.#configMap.outages, this.#outages)
  }

  /** In dry run, remembers the forecast for the incident that a loss would give. */
  rehearse(known: AgentFacts): void {
    const { state, nowMs, count } = known
    const isQuiet = (node: NodeId): boolean => nowMs - contactOf(state, node).heardAtMs > 3 * state.timings.heartbeatMs
    if (!state.brakes.isDryRun || peersOf(known).some(({ node }) => isQuiet(node))) return
    this.#rehearsal = { losses: roomLosses(known), protection: count?.protection ?? this.#rehearsal?.protection }
  }

  incidentsOf(fences: readonly Fence[]): readonly Incident[] {
    return this.#followed.incidentsOf(fences)
  }

  /** Does nothing unless this agent coordinates. */
  publish(known: AgentFacts, conditions: readonly Condition[]): void {
    const { isCoordinator, counted } = this.#sources
    if (!isCoordinator() || !known.state.process.isApiReachable) return
    this.#configMap.publish(() => ({
      overview: overviewOf(known, conditions),
      conditions,
      checks: checkAll(known),
      losses: this.#followed.losses(),
      count: counted(),
    }))
  }

  /** Sets the gauges, before a scrape. Only the coordinator exports those that name VMs, fences and members. */
  show(known: AgentFacts): void {
    const { isCoordinator, counted } = this.#sources
    const { metrics } = this.#env
    showOverview(metrics, overviewOf(known, []), known.lossesProblem === undefined ? known.losses : undefined)
    showLosses(metrics, isCoordinator() ? known.losses : undefined)
    showProtection(metrics, vmProtection({ ...known, count: counted() }))
    showMembers(metrics, isCoordinator() ? known.state.durable.membership : undefined)
  }

  #count(): ClusterCount | undefined {
    const { isCoordinator, counted } = this.#sources
    const { state, nowMs } = this.#env
    if (isCoordinator()) return counted()
    const { count, atMs = -Infinity } = this.#published ?? {}
    return count?.epoch === state().durable.membership?.epoch && nowMs() - atMs < MAX_COUNT_AGE_MS ? count : undefined
  }
}

/** All releases that publish no version were called this. */
const UNPUBLISHED_VERSION = '0.1.0'

/** What `roomfence status` shows of the other agents during an upgrade. Empty if their Nodes cannot be read at once. */
export async function readOtherAgents({ cluster, state, nowMs, isoTime, signal }: Env): Promise<readonly OtherAgent[]> {
  if (!state().process.isApiReachable) return []
  const nodes = await cluster.nodes.list({ signal, timeoutMs: AGENTS_TIMEOUT_MS }).catch(() => [])
  return agentsOn(nodes).map(({ node, version = UNPUBLISHED_VERSION, raisesFormatAt }) => ({
    node,
    version,
    raisesFormatAtMs: raisesFormatAt === undefined ? undefined : nowMs() + raisesFormatAt * 1_000 - Date.parse(isoTime()),
  }))
}
