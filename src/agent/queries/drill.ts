/** `roomfence drill ROOM`: predicts a healthy room's failover with the real planner, and changes nothing. Adapter shell. */
import type { AgentFacts } from '../../conditions/agent-facts.ts'
import { roomLosses } from '../../conditions/room-loss.ts'
import type { Configuration } from '../../config/schema.ts'
import type { Fit } from '../../failover/brakes/capacity.ts'
import { type Dependency, dependenciesOn, readWebhooksIfAllowed } from '../../failover/capacity/dependencies.ts'
import { type Forecast, forecast, type ForecastInput } from '../../failover/capacity/forecast.ts'
import { readCluster, type SeenCluster } from '../../failover/capacity/read-cluster.ts'
import { fenceId, fullName, PRIORITY_ANNOTATION } from '../../failover/fence/names.ts'
import type { DataGate } from '../../failover/fence/proofs.ts'
import type { VmForecast } from '../../failover/outcome/protection.ts'
import { rehearsalSnapshot } from '../../failover/run/rehearse.ts'
import type { KubeClient } from '../../kubernetes/client.ts'
import type { Advice } from '../../protocol/advice.ts'
import { contactOf } from '../../protocol/contact.ts'
import { type Epoch, type NodeId, nodeId } from '../../protocol/ids.ts'
import { JSON_NULL, type OrNull } from '../../protocol/json.ts'
import { fencedNodes, type Membership, withStanding } from '../../protocol/membership.ts'
import { proofTimesOf } from '../../protocol/state.ts'
import { fenceWithinMs, graceLastsMs, silentAfterMs } from '../../protocol/timings.ts'
import { missingReplica, type StorageFacts } from '../../storage/drbd/replicas/storage-proof.ts'

export interface Drill {
  readonly room: string
  readonly nodes: readonly string[]
  /** What would keep the room from being fenced, or its VMs from coming back by themselves. */
  readonly obstacles: readonly Advice[]
  /** From the loss to the fence, and to the first start; null: an operator would have to confirm that the nodes are off. */
  readonly fenceSeconds: number
  readonly startSeconds: OrNull<number>
  /** Every VM that runs in the room. Those that need attention come first. */
  readonly vms: readonly VmForecast[]
  /** In order. */
  readonly moves: Forecast['moves']
  readonly blocked: readonly { readonly workload: string; readonly reason: string }[]
  /** Pods that would fit on no node. */
  readonly unplaced: readonly string[]
  /** The pods other than VMs that are not certain to fit, with the reasons. */
  readonly doubtful: readonly { readonly pod: string; readonly fit: Exclude<Fit, { answer: 'fits' }> }[]
  /** Pods in other rooms that the scheduler would remove to make space. */
  readonly preempted: readonly string[]
  readonly warnings: readonly (Dependency | (Advice & { readonly code: 'PriorityAnnotation' }))[]
}

export interface DrillOptions {
  readonly client: KubeClient
  readonly configuration: Pick<Configuration, 'failover' | 'containment' | 'timings'>
  readonly known: AgentFacts
  readonly storageFacts: StorageFacts | undefined
  readonly signal: AbortSignal
}

const LONGHORN_DRIVER = 'driver.longhorn.io'
/** A power switch usually confirms within this time of the fence. */
const POWER_OFF_MS = 15_000

const priorityAdvice = {
  code: 'PriorityAnnotation',
  reason: `${PRIORITY_ANNOTATION} only orders the restarts. It reserves no space, and pods without volumes move first`,
  next: 'give expendable pods a PriorityClass with a negative value: docs/verify.md, "Capacity"',
} as const

/** Rejects if the room has no running member, or the cluster cannot be read. */
export async function drill(room: string, options: DrillOptions): Promise<Drill> {
  const { client, known, signal } = options
  const { nodes } = roomIn(known, room)
  const [cluster, webhooks] = await Promise.all([readCluster(client, { signal }), readWebhooksIfAllowed(client, { signal })])
  const { plan, capacity, vms, moves, operator } = await forecastRoom(room, cluster, options)
  const fenceMs = fenceWithinMs(known.state.timings)
  const launchers = new Set(plan.verdicts.flatMap(({ pod, classified }) => (classified.podClass === 'launcher' ? [fullName(pod)] : [])))
  const isAnnotated = plan.verdicts.some(({ pod, classified }) => classified.priority !== pod.priority)
  const starts = vms.length > 0 ? vms.flatMap(({ seconds }) => seconds ?? []) : [Math.ceil(fenceMs / 1000)]
  const isWaiting = plan.verdicts.some(({ kind }) => kind === 'waiting')
  return {
    room,
    nodes,
    obstacles: [
      ...obstaclesOf(known, room),
      ...(operator ? [{ reason: operator.waitingFor, next: `after the loss: ${operator.next}` }] : []),
    ],
    fenceSeconds: Math.ceil(fenceMs / 1000),
    startSeconds: starts.length > 0 ? Math.min(...starts) : isWaiting ? JSON_NULL : Math.ceil(fenceMs / 1000),
    vms,
    moves,
    blocked: plan.verdicts
      .filter(({ kind }) => kind !== 'ready' && kind !== 'skipped')
      .map(({ pod, classified, reason }) => ({ workload: fullName(classified.vmi ?? pod), reason })),
    unplaced: capacity.unplaced,
    doubtful: [...capacity.fits].flatMap(([pod, fit]) => (fit.answer === 'fits' || launchers.has(pod) ? [] : [{ pod, fit }])),
    preempted: capacity.preempted,
    warnings: [
      ...dependenciesOn(new Set<string>(nodes), cluster.pods, webhooks),
      ...(isAnnotated && capacity.unplaced.length > 0 ? [priorityAdvice] : []),
    ],
  }
}

function roomIn({ state }: AgentFacts, name: string): { readonly membership: Membership; readonly nodes: readonly NodeId[] } {
  const { membership } = state.durable
  if (!membership) throw new Error('there is no membership yet: run roomfence init')
  const lost = membership.members.filter(({ room, standing }) => room === name && standing !== 'fenced')
  if (lost.length === 0)
    throw new Error(`nothing runs in room ${name}; the rooms are ${[...new Set(membership.members.map(({ room }) => room))].join(', ')}`)
  return { membership, nodes: lost.map(({ node }) => node) }
}

const obstaclesOf = (known: AgentFacts, name: string): readonly Advice[] =>
  roomLosses(known.state, { ...known, unplacedPods: new Map() }, known.nowMs).find(({ room }) => room === name)?.obstacles ?? []

/** The drill and the coordinator's periodic count both use this, so they agree. */
export async function forecastRoom(room: string, cluster: SeenCluster, options: DrillOptions): Promise<Forecast> {
  const { client, configuration, known, storageFacts, signal } = options
  const { failover, containment, timings } = configuration
  const { membership, nodes } = roomIn(known, room)
  const without = storageFacts && { ...storageFacts, membership: { ...membership, members: withStanding(membership, nodes, 'fenced') } }
  const dataGate: DataGate = (volumes) => {
    const resources = volumes.filter(({ driver }) => failover.drbdDrivers.includes(driver)).map(({ handle }) => handle)
    const reason = without && resources.map(missingIn).find((one) => one !== undefined)
    return reason === undefined ? { isOpen: true } : { isOpen: false, reason }
  }
  const byResource = without && factsByResource(without)
  const missingIn = (resource: string): string | undefined => byResource && missingReplica(byResource(resource), [resource])
  const epoch = (membership.epoch + 1) as Epoch
  const { clusterId } = membership
  const snapshot = await rehearsalSnapshot(client, nodes, signal)
  const hasNetworkFence = known.unnamedClients !== undefined
  const otherDrivers = [...snapshot.volumes.values()].map(({ driver }) => driver).filter((driver) => !failover.drbdDrivers.includes(driver))
  const proofOf = (node: string): ReturnType<ForecastInput['proofOf']> => nodeProofOf(known, nodeId(node))
  const isNetworkNeeded = hasNetworkFence && nodes.some((node) => proofOf(node) === undefined)
  return forecast({
    committed: {
      id: fenceId(epoch),
      epoch,
      clusterId,
      nodes,
      rooms: [],
      reason: 'drill',
      carriedOutBy: known.state.self.node,
      isDryRun: true,
    },
    snapshot,
    dataGate,
    config: { ...failover, apiCallMs: timings.apiCallMs, localDrivers: containment.localDrivers },
    cluster,
    fenced: new Set<string>(fencedNodes(membership)),
    fenceMs: fenceWithinMs(known.state.timings),
    proofOf,
    isFreezing: freezingOf(known, storageFacts),
    unaskedDrivers: [LONGHORN_DRIVER, ...known.arrays.map(({ driver }) => driver), ...new Set(isNetworkNeeded ? otherDrivers : [])],
    obstacle: obstaclesOf(known, room)[0]?.reason,
  })
}

/** The same facts, reduced to one resource. Searching all reports for each of thousands of volumes would stall the agent. */
function factsByResource(facts: StorageFacts): (resource: string) => StorageFacts {
  const own = facts.own && Map.groupBy(facts.own, ({ resource }) => resource)
  const reports = [...facts.reports.complete].map(([node, report]) => ({
    node,
    report,
    entries: Map.groupBy(report.entries, ({ resource }) => resource),
  }))
  return (resource) => ({
    ...facts,
    own: own && (own.get(resource) ?? []),
    reports: {
      ...facts.reports,
      complete: new Map(reports.map(({ node, report, entries }) => [node, { ...report, entries: entries.get(resource) ?? [] }])),
    },
  })
}

const statementOf = ({ state }: AgentFacts, node: NodeId) =>
  node === state.self.node
    ? { watchdogMs: state.process.watchdogMs, graceMs: state.process.terms?.graceMs }
    : contactOf(state, node).statement

/** The timed proof is certain, so it is preferred to a power switch, which a room without power takes with it. */
function nodeProofOf(known: AgentFacts, node: NodeId): ReturnType<ForecastInput['proofOf']> {
  const { watchdogMs, graceMs = 0 } = statementOf(known, node) ?? {}
  const times = proofTimesOf(known.state)
  if (watchdogMs !== undefined) return { kind: 'timed', afterMs: silentAfterMs(times, watchdogMs) + graceLastsMs(times, graceMs) }
  const hasSwitch = known.bmcs.some((one) => one.node === node && one.problem === undefined)
  return hasSwitch ? { kind: 'power', afterMs: fenceWithinMs(known.state.timings) + POWER_OFF_MS } : undefined
}

/** Uses the writer's own report where there is one, and otherwise the replica on this node. */
function freezingOf({ storage: { volumes } }: AgentFacts, facts: StorageFacts | undefined): ForecastInput['isFreezing'] {
  const here = new Map(volumes.map(({ resource, hasFreezeMode }) => [resource, hasFreezeMode]))
  const reported = new Map(
    [...(facts?.reports.complete ?? [])].map(([node, { entries }]) => [String(node), Map.groupBy(entries, ({ resource }) => resource)]),
  )
  return (node, resources) =>
    resources.every((resource) => {
      const ends = reported.get(node)?.get(resource)
      return here.get(resource) !== false && (ends ? ends.some(({ hasFreezeMode }) => hasFreezeMode) : here.has(resource))
    })
}
