/** Collects the facts that conditions are evaluated against. Adapter shell. */
import type { State } from '../../consensus/protocol/state.ts'
import type { ApiProbe } from '../../consensus/wire/api-probe.ts'
import { instanceNodesOf } from '../../domain/datastore/runtime/voting.ts'
import type { Forecaster } from '../../domain/failover/capacity/capacity.ts'
import { nodeView, paths } from '../../lib/kubernetes/resources.ts'
import { isoTime, nowMs, wallMs } from '../../lib/time/clock.ts'
import type { AgentFacts } from '../../report/conditions/agent-facts.ts'
import { type CheckFinding, warn } from '../../report/conditions/check-line.ts'
import type { Condition } from '../../report/conditions/condition.ts'
import { conditionTypes } from '../../report/conditions/list.ts'
import { type RebootAnswer, rebootAnswer } from '../../report/conditions/reboot.ts'
import { createClockSteps, createTracker, createWitnessWay } from '../../report/conditions/tracker.ts'
import { arraySites } from '../../report/conditions/types/storage.ts'
import { bootGuardMismatch, type HostSafeguards, readHostFacts } from '../boot-guard/host-files.ts'
import type { AgentContext } from './context.ts'
import { bootGuardLeftover, mismatches, otherBootId, readRegister, readStored } from './genesis/stored-state.ts'
import { advanceRotation } from './peers/network.ts'
import { forecastRoom } from './queries/drill.ts'
import { configuredFacts } from './queries/status.ts'
import { Report } from './report/report.ts'
import type { Subsystems } from './subsystems.ts'

export interface FactCollector {
  readonly known: () => AgentFacts
  /** Called several times a second. */
  readonly review: () => void
  readonly report: Report
}

const HOST_EVERY_MS = 10_000

function watchHost({ isDryRun, containment, stateDirectory }: AgentContext['configuration']): () => HostSafeguards | undefined {
  let last: { readonly facts: HostSafeguards; readonly atMs: number } | undefined
  return () => {
    if (isDryRun || containment.form !== 'cgroup') return undefined
    if (!last || nowMs() - last.atMs > HOST_EVERY_MS) last = { facts: readHostFacts(stateDirectory), atMs: nowMs() }
    return last.facts
  }
}

const reportOf = ({ env, coordinator, capacity, storage }: Subsystems): Report =>
  new Report(env, {
    isCoordinator: coordinator.isActive,
    failovers: coordinator.failovers,
    counted: capacity.result,
    storage,
  })

const forecasterOf = (
  { client, configuration, stopping: { signal } }: AgentContext,
  { storage }: Subsystems,
  known: () => AgentFacts,
): Forecaster => ({
  isoTime,
  forecast: async (room, cluster) =>
    forecastRoom(room, cluster, { client, configuration, known: known(), storageFacts: storage.facts(), signal }),
})

export function createFactCollector(context: AgentContext, subsystems: Subsystems, probe: ApiProbe): FactCollector {
  const { configuration, source, network, keyRing, saves, isOnHost } = context
  const report = reportOf(subsystems)
  const { env, guard, coordinator, storage, capacity, datastore, bmcs } = subsystems
  const pathNames = configuration.paths.map(({ name }) => name)
  const { byDriver, preferredRooms } = configuration.storageHooks
  const instanceNodes = instanceNodesOf(configuration)
  const arrays = arraySites(byDriver, preferredRooms)
  const configured = configuredFacts({ configuration, ...source })
  const host = watchHost(configuration)
  const clockSteps = createClockSteps()
  const witnessWay = createWitnessWay()
  let withoutNewKey: readonly string[] = []
  const known = (): AgentFacts => ({
    state: env.state(),
    nowMs: nowMs(),
    configured,
    isOnHost,
    underWay: coordinator.failovers.underWay(),
    blockedFailovers: coordinator.failovers.operatorNeeds(),
    returns: coordinator.rejoining.waiting(),
    ...report.facts(),
    reported: storage.reported,
    blindness: guard.blindness(),
    openVolumes: [...new Set(guard.openVolumes().map(({ name }) => name))],
    host: host(),
    isArmed: guard.isArmed(),
    watchdog: guard.watchdogFacts(),
    clockStep: clockSteps.last(),
    api: probe.current(),
    storage: storage.status(),
    datastore: datastore?.status(),
    instanceNodes,
    bmcs: bmcs.status(),
    arrays,
    unnamedClients: coordinator.failovers.storageProblems(),
    missingPolicies: coordinator.policies.missing(),
    witnessLostWith: witnessWay.lostWith(),
    paths: pathNames,
    heardOnMs: network.heardOnMs,
    unansweredSinceMs: network.probes.unansweredSinceMs,
    clockRates: network.probes.clockRates,
    otherKeyAtMs: network.otherKeyAtMs(),
    withoutNewKey,
    lastSave: saves.last(),
  })
  const forecaster = forecasterOf(context, subsystems, known)
  return {
    report,
    known,
    review: () => {
      capacity.review(forecaster)
      clockSteps.review(wallMs(), nowMs())
      witnessWay.review(env.state(), nowMs())
      report.review()
      saves.probe(env.state())
      withoutNewKey = advanceRotation(keyRing, network.transport, env.state().self.node, env.state().durable.membership)
    },
  }
}

export function rebootOf({ configuration }: AgentContext, { env, storage, datastore }: Subsystems, node: string): RebootAnswer {
  const facts = {
    own: storage.facts()?.own,
    reported: storage.reported,
    datastore: datastore?.status(),
    instanceNodes: instanceNodesOf(configuration),
  }
  return rebootAnswer(env.state(), facts, node, nowMs())
}

/** @returns a function that evaluates the conditions, publishes them, and returns those that hold. */
export function createConditions(
  context: AgentContext,
  { env, coordinator }: Subsystems,
  { known, report }: Omit<FactCollector, 'review'>,
): () => readonly Condition[] {
  const { configuration, log, metrics } = context
  const events = configuration.isDryRun ? { write: () => {} } : env.events
  const track = createTracker({ types: conditionTypes, isoTime, isCoordinator: coordinator.isActive, events, log, metrics })
  return () => {
    const now = known()
    const conditions = track(now)
    report.publish(now, conditions)
    return conditions
  }
}

// Compares all stored state with this agent's membership, for `roomfence check`.

const API_TIMEOUT_MS = 3_000

export async function storedFindings(
  { plainClient, witness, configuration }: AgentContext,
  state: () => State,
): Promise<readonly CheckFinding[]> {
  const { namespace } = configuration.cluster
  const findings: CheckFinding[] = []
  const guard = bootGuardMismatch(configuration, process.argv[1] ?? '')
  if (guard !== undefined) findings.push(bootGuardLeftover(configuration.node, guard))
  const reading = plainClient.get(paths.node(configuration.node), { timeoutMs: API_TIMEOUT_MS }).then(nodeView, () => undefined)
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
