/** Collects an agent's facts and builds its report. `status`, `check`, `drill`, the gauges and the published status all come from here. */
import type { ApiProbe } from '../../consensus/wire/api-probe.ts'
import { isGuest } from '../../domain/containment/host.ts'
import { kubeletStatusMs } from '../../domain/containment/kubelet-period.ts'
import { expectedTimeoutMs } from '../../domain/containment/watchdog.ts'
import { instanceNodesOf } from '../../domain/datastore/runtime/voting.ts'
import { networkFenceRules } from '../../domain/failover/executor/rbac.ts'
import { isAnyClosed } from '../../domain/failover/fence/network-fence.ts'
import { readNode } from '../../lib/kubernetes/node.ts'
import { wallMs } from '../../lib/time/clock.ts'
import { type CheckResult, type Finding, warn } from '../../report/check.ts'
import { type AgentFacts, roomLosses } from '../../report/conditions/agent-facts.ts'
import { checkAll, conditionTypes } from '../../report/conditions/catalogue.ts'
import type { Condition } from '../../report/conditions/condition.ts'
import { type RebootAnswer, rebootAnswer } from '../../report/conditions/reboot.ts'
import { ConditionTracker } from '../../report/conditions/tracker.ts'
import { WitnessRoute } from '../../report/conditions/witness-route.ts'
import { ClockSteps } from '../../report/conditions/clock-steps.ts'
import { arraySites } from '../../report/conditions/types/storage.ts'
import { asRehearsed } from '../../report/room-loss/vms.ts'
import { resyncOf } from '../../report/volumes.ts'
import { hasHostAgent } from '../boot-guard/host-agent.ts'
import { bootGuardMismatch } from '../boot-guard/host-files.ts'
import { readHostFacts } from '../boot-guard/host-safeguards.ts'
import type { AgentContext } from './context.ts'
import { showFences } from './fences/failovers.ts'
import { bootGuardLeftover, mismatches, otherBootId, readRegister, readStored } from './genesis/stored-state.ts'
import { advanceRotation } from './peers/network.ts'
import { CapacityCount } from './queries/capacity-count.ts'
import { lackingRights } from './queries/own-rights.ts'
import { type Drill, drill, type DrillOptions, forecastRoom } from './queries/drill.ts'
import { type AgentStatus, showAgent, showTransport, statusOf } from './queries/status.ts'
import { Report } from './report/report.ts'
import { showResync } from './report/resync-gauges.ts'
import type { Subsystems } from './subsystems.ts'

const HOST_EVERY_MS = 10_000
const API_TIMEOUT_MS = 3_000

export class Reporter {
  /** Follows the VMs and incidents, and publishes the report. */
  readonly report: Report
  readonly #context: AgentContext
  readonly #parts: Subsystems
  readonly #probe: ApiProbe
  readonly #capacity: CapacityCount
  readonly #tracker: ConditionTracker
  readonly #clockSteps = new ClockSteps()
  readonly #witnessRoute = new WitnessRoute()
  #host: AgentFacts['host']
  #hostAtMs = -Infinity
  #withoutNewKey: readonly string[] = []

  constructor(context: AgentContext, parts: Subsystems, probe: ApiProbe) {
    const { env, coordinator, storage } = parts
    const isCoordinator = coordinator.isActive
    const { failovers } = coordinator
    this.#context = context
    this.#parts = parts
    this.#probe = probe
    this.#capacity = new CapacityCount(env, {
      isMine: () => isCoordinator() && env.state().process.isApiReachable && failovers.underWay().length === 0,
      forecast: async (room, survey) => forecastRoom(room, survey, this.#drillOptions()),
    })
    this.#tracker = new ConditionTracker(env, conditionTypes, isCoordinator)
    const { actions } = context.operatorWork
    this.report = new Report(env, { isCoordinator, failovers, actions, counted: () => this.#capacity.result, storage })
  }

  /** Called several times a second. */
  review(): void {
    const { keyRing, network, saves } = this.#context
    const { state, nowMs } = this.#parts.env
    this.#capacity.review()
    this.#clockSteps.review(wallMs(), nowMs())
    this.#witnessRoute.review(state(), nowMs())
    this.report.review()
    saves.probe(state())
    this.#withoutNewKey = advanceRotation(keyRing, network.transport, state().self.node, state().durable.membership)
  }

  /** Evaluates the conditions, publishes them, and returns those that hold. */
  reviewConditions(known = this.facts()): readonly Condition[] {
    const conditions = this.#tracker.review(known)
    this.#capacity.noteObstacles(asRehearsed(roomLosses({ ...known, count: undefined })).some(({ verdict }) => verdict === 'no'))
    this.report.rehearse(known)
    this.report.publish(known, conditions)
    return conditions
  }

  facts(): AgentFacts {
    const { configuration, source, network, saves, isOnHost } = this.#context
    const { env, guard, coordinator, storage, datastore, bmcs } = this.#parts
    const { cluster, witness, watchdog, containment, storageHooks } = configuration
    if (!configuration.isDryRun && containment.form === 'cgroup' && env.nowMs() - this.#hostAtMs > HOST_EVERY_MS) {
      this.#host = readHostFacts(configuration.stateDirectory)
      this.#hostAtMs = env.nowMs()
    }
    return {
      state: env.state(),
      nowMs: env.nowMs(),
      configured: {
        error: source.rejection?.message.replaceAll(/\n\s*/g, ': '),
        warnings: source.warnings,
        clusterName: cluster.name,
        apiServerRooms: Object.keys(cluster.apiServers),
        hasWitness: witness.kind !== 'none',
        watchdogMs: () =>
          watchdog.kind === 'device' && (watchdog.inGuest === 'allow' || !isGuest()) ? expectedTimeoutMs(watchdog) : undefined,
        kubeletStatusMs: () => kubeletStatusMs(containment.kubeletDirectory),
      },
      isOnHost,
      underWay: coordinator.failovers.underWay(),
      blockedFailovers: coordinator.failovers.operatorNeeds(),
      returns: coordinator.rejoining.waiting(),
      ...this.report.facts(),
      reported: storage.reported,
      blindness: guard.blindness(),
      openVolumes: [...new Set(guard.pods.openVolumes.map(({ name }) => name))],
      host: this.#host,
      isArmed: guard.watchdog.isArmed(),
      watchdog: guard.watchdog.facts(),
      clockStep: this.#clockSteps.last,
      api: this.#probe.current(),
      storage: storage.status(),
      datastore: datastore?.status(),
      instanceNodes: instanceNodesOf(configuration),
      bmcs: bmcs.status(),
      arrays: arraySites(storageHooks.byDriver, storageHooks.preferredRooms),
      unnamedClients: coordinator.failovers.storageProblems(),
      missingPolicies: coordinator.policies.missing,
      witnessLostWith: this.#witnessRoute.lostWith,
      paths: configuration.paths.map(({ name }) => name),
      heardOnMs: network.heardOnMs,
      unansweredSinceMs: network.probes.unansweredSinceMs,
      clockRates: network.probes.clockRates,
      otherKeyAtMs: network.otherKeyAtMs,
      withoutNewKey: this.#withoutNewKey,
      lastSave: saves.last(),
    }
  }

  status(): AgentStatus {
    const known = this.facts()
    const operatorWork = this.#context.operatorWork.inForce(known.state.durable.membership)
    return statusOf({ ...known, conditions: this.reviewConditions(known), lastVeto: this.#parts.verdicts.lastVeto, operatorWork })
  }

  /** Also reads what is too costly to follow. */
  async check(): Promise<readonly CheckResult[]> {
    const { configuration, client, signal } = this.#parts.env
    return checkAll({
      ...this.facts(),
      lackingRights: await lackingRights(client, signal, isAnyClosed(configuration.networkFence.classes) ? networkFenceRules : []),
      storedMismatches: await this.#storedFindings(),
      hasHostAgent: await hasHostAgent(configuration.stateDirectory),
    })
  }

  async drill(room: string): Promise<Drill> {
    await this.report.refresh()
    return drill(room, this.#drillOptions())
  }

  mayReboot(node: string, known = this.facts()): RebootAnswer {
    return rebootAnswer({ ...known, own: this.#parts.storage.facts()?.own }, node)
  }

  /** Gauges are computed only when they are scraped. */
  async metrics(): Promise<string> {
    const { env, coordinator } = this.#parts
    const { metrics, configuration, isoTime } = env
    const known = this.facts()
    this.report.show(known)
    showFences(metrics, coordinator.failovers.statuses, configuration.failover, isoTime())
    showAgent(metrics, known)
    showResync(metrics, resyncOf(known))
    showTransport(metrics, this.#context.network.transport)
    metrics.rebootAllowed.set(Number(this.mayReboot(configuration.node, known).isAllowed))
    return metrics.registry.metrics()
  }

  #drillOptions(): DrillOptions {
    return { ...this.#parts.env, known: this.facts(), storageFacts: this.#parts.storage.facts() }
  }

  /** Compares all stored state with this agent's membership. */
  async #storedFindings(): Promise<readonly Finding[]> {
    const { plainClient, witness, configuration } = this.#context
    const { state } = this.#parts.env
    const { namespace } = configuration.cluster
    const findings: Finding[] = []
    const guard = bootGuardMismatch(configuration, process.argv[1] ?? '')
    if (guard !== undefined) findings.push(bootGuardLeftover(configuration.node, guard))
    const reading = readNode(plainClient, configuration.node, { timeoutMs: API_TIMEOUT_MS }).catch(() => undefined)
    const stored = await Promise.all([
      readStored(plainClient, namespace, { timeoutMs: API_TIMEOUT_MS }).catch((error: unknown) => {
        findings.push(warn(`the cluster's objects could not be read: ${String(error)}`, 'repeat the check when the API server answers'))
        return []
      }),
      readRegister(witness),
    ])
    const own = await reading
    if (own) findings.push(...otherBootId(own.name, state().self.bootId, own.bootId))
    const { membership } = state().durable
    return membership ? [...findings, ...mismatches(stored.flat(), membership, namespace)] : findings
  }
}
