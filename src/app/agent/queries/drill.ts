/** `roomfence drill ROOM`: predicts a healthy room's failover with the real planner, and changes nothing. Adapter shell. */
import { contactOf } from '../../../consensus/protocol/contact.ts'
import { type Epoch, type NodeId, nodeId } from '../../../consensus/protocol/ids.ts'
import { fencedNodes, type Membership, withStanding } from '../../../consensus/protocol/membership.ts'
import { firstNames } from '../../../consensus/protocol/reasons.ts'
import { proofTimesOf } from '../../../consensus/protocol/state.ts'
import { fenceWithinMs, graceLastsMs, silentAfterMs } from '../../../consensus/protocol/timings.ts'
import type { Configuration } from '../../../domain/config/schema.ts'
import { type StorageFacts, unprotectedReplica } from '../../../domain/drbd/replicas/storage-proof.ts'
import { findControlPlane, type RoomProblems } from '../../../domain/failover/capacity/control-plane.ts'
import {
  controllersInOneRoom,
  dependenciesOn,
  type Dependency,
  lastingWebhooks,
  readWebhooksIfAllowed,
} from '../../../domain/failover/capacity/dependencies.ts'
import { type Forecast, forecast, type ForecastInput } from '../../../domain/failover/capacity/forecast.ts'
import { readCluster, type SeenCluster } from '../../../domain/failover/capacity/read-cluster.ts'
import { rehearsalSnapshot } from '../../../domain/failover/executor/observation.ts'
import { fenceId, fullName, PRIORITY_ANNOTATION } from '../../../domain/failover/fence/names.ts'
import type { DataGate } from '../../../domain/failover/fence/proofs.ts'
import type { VmForecast } from '../../../domain/failover/outcome/protection.ts'
import { isSingleNode } from '../../../domain/failover/plan/attachments.ts'
import { waitsInSets } from '../../../domain/failover/plan/record.ts'
import type { Fit } from '../../../domain/scheduling/capacity.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import type { Advice, Problem } from '../../../lib/problem.ts'
import type { AgentFacts } from '../../../report/conditions/agent-facts.ts'
import { deadNodeDelay, kubeletDelay, watchdogDelay } from '../../../report/conditions/delays.ts'
import { roomLosses } from '../../../report/conditions/room-loss.ts'
import { mayReleaseVolumes } from './cluster-reads.ts'

export interface Drill {
  readonly room: string
  readonly nodes: readonly string[]
  /** What would keep the room from being fenced, or its VMs from coming back by themselves. */
  readonly obstacles: readonly Problem[]
  /** What could not be checked. It changes no verdict. */
  readonly notChecked: readonly Problem[]
  /** How long the VMs of the last loss were down, from their last sign of life until they ran. */
  readonly measured?: { readonly incident: string; readonly at: string; readonly fromSeconds: number; readonly toSeconds: number }
  /** From the loss to the fence, and to the first ordered restart; null: an operator would have to confirm that the nodes are off. */
  readonly fenceSeconds: number
  readonly startSeconds: number | null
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
  /** What the site's layout and settings add to the downtime. */
  readonly delays: readonly Advice[]
  readonly warnings: readonly (Dependency | (Advice & { readonly code: 'PriorityAnnotation' }))[]
}

export interface DrillOptions {
  readonly client: KubeClient
  readonly configuration: Pick<Configuration, 'failover' | 'containment' | 'timings' | 'cluster'>
  readonly known: AgentFacts
  readonly storageFacts: StorageFacts | undefined
  readonly signal: AbortSignal
}

const LONGHORN_DRIVER = 'driver.longhorn.io'

const priorityAdvice = {
  code: 'PriorityAnnotation',
  reason: `${PRIORITY_ANNOTATION} only orders the restarts. It reserves no space, and pods without volumes move first`,
  next: 'give expendable pods a PriorityClass with a negative value: docs/operations.md, "Capacity"',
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
  const problems = problemsOf(room, cluster, options)
  const measured = lastMeasured(known)
  const isWaiting = plan.verdicts.some(({ kind }) => kind === 'waiting')
  return {
    room,
    nodes,
    obstacles: [
      ...problems.obstacles,
      ...lastingWebhooks(new Set<string>(nodes), webhooks, capacity).map((advice) => ({ code: 'Webhook', ...advice })),
      ...preemptedVms(cluster, capacity),
      ...(operator ? [{ code: 'OperatorNeeded', reason: operator.waitingFor, next: `after the loss: ${operator.next}` }] : []),
    ],
    notChecked: [...problems.unknowns, ...uncheckedReferences(cluster, new Set<string>(nodes))],
    ...(measured && { measured }),
    fenceSeconds: Math.ceil(fenceMs / 1000),
    startSeconds: starts.length > 0 ? Math.min(...starts) : isWaiting ? null : Math.ceil(fenceMs / 1000),
    vms,
    moves,
    blocked: blockedOf(plan),
    unplaced: capacity.unplaced,
    doubtful: [...capacity.fits].flatMap(([pod, fit]) => (fit.answer === 'fits' || launchers.has(pod) ? [] : [{ pod, fit }])),
    preempted: capacity.preempted,
    delays: vms.length === 0 ? [] : delaysOf(known, room, cluster, vms),
    warnings: [
      ...dependenciesOn(new Set<string>(nodes), cluster.pods, webhooks),
      ...(isAnnotated && capacity.unplaced.length > 0 ? [priorityAdvice] : []),
    ],
  }
}

function blockedOf({ verdicts }: Forecast['plan']): Drill['blocked'] {
  const unskipped = verdicts.filter(({ kind }) => kind !== 'skipped')
  const waitOf = waitsInSets(unskipped)
  return unskipped.flatMap(({ kind, pod, classified, reason: own }) => {
    const reason = kind === 'ready' ? waitOf(pod) : own
    return reason === undefined ? [] : [{ workload: fullName(classified.vmi ?? pod), reason }]
  })
}

/** A negative priority marks a VM as expendable. Any other would be a victim of the failover. */
function preemptedVms({ pods }: SeenCluster, { preempted }: Forecast['capacity']): readonly Problem[] {
  const victims = new Set(preempted)
  const names = pods.flatMap((pod) =>
    pod.ownerKind === 'VirtualMachineInstance' && pod.priority >= 0 && victims.has(fullName(pod))
      ? [`${pod.namespace}/${pod.ownerName}`]
      : [],
  )
  const reason = `to make space, the scheduler would shut down VMs in the surviving room: ${firstNames(names)}`
  return names.length === 0
    ? []
    : [{ code: 'VmPreempted', reason, next: 'add capacity, or give expendable pods a PriorityClass with a negative value' }]
}

function delaysOf(known: AgentFacts, room: string, { pods }: SeenCluster, vms: readonly VmForecast[]): readonly Advice[] {
  const lost = new Set<string>(roomIn(known, room).nodes)
  const waitedFor = new Set(vms.flatMap(({ node, proof }) => (proof === 'timed' ? [nodeId(node)] : [])))
  const watchdogMs = Math.max(0, ...[...waitedFor].map((node) => statementOf(known, node)?.watchdogMs ?? 0))
  const controllers = controllersInOneRoom(pods.map(({ name, nodeName }) => ({ name, room: lost.has(nodeName) ? room : undefined })))
  const deadNode = vms.some(({ proof }) => proof === 'storage') ? deadNodeDelay(known) : undefined
  return [...controllers, watchdogDelay(known, watchdogMs), kubeletDelay(known), deadNode].filter((one) => one !== undefined)
}

function roomIn({ state }: AgentFacts, name: string): { readonly membership: Membership; readonly nodes: readonly NodeId[] } {
  const { membership } = state.durable
  if (!membership) throw new Error('there is no membership yet: run roomfence init')
  const lost = membership.members.filter(({ room, standing }) => room === name && standing !== 'fenced')
  if (lost.length === 0)
    throw new Error(`nothing runs in room ${name}; the rooms are ${[...new Set(membership.members.map(({ room }) => room))].join(', ')}`)
  return { membership, nodes: lost.map(({ node }) => node) }
}

/** The forecast itself reports the pods that find no node. */
function problemsOf(name: string, { nodes, pods }: SeenCluster, { known, configuration }: DrillOptions): RoomProblems {
  const controlPlane = findControlPlane(nodes, pods, configuration.cluster.roomLabel)
  const count = { controlPlane, unplacedPods: {}, unguarded: [], protection: undefined }
  return roomLosses(known.state, { ...known, count }, known.nowMs).find(({ room }) => room === name) ?? { obstacles: [], unknowns: [] }
}

/** Objects that a new pod needs, and that agents have no right to read. */
function uncheckedReferences({ pods }: SeenCluster, lost: ReadonlySet<string>): readonly Problem[] {
  const starts = pods.flatMap(({ nodeName, nextStart }) => (nextStart && lost.has(nodeName) ? [nextStart] : []))
  const unchecked = (code: string, what: string, resource: string, names: readonly string[]): readonly Problem[] => {
    const [namespace, name] = names[0]?.split('/') ?? []
    const reason = `whether these ${what} exist: ${firstNames([...new Set(names)])}`
    return names.length === 0 ? [] : [{ code, reason, next: `check each, as in: kubectl -n ${namespace} get ${resource} ${name}` }]
  }
  const networks = starts.flatMap(({ networks: named, missingNetworks }) => (missingNetworks ? [] : named))
  return [
    ...unchecked(
      'SecretsNotChecked',
      'Secrets',
      'secret',
      starts.flatMap(({ secrets }) => secrets),
    ),
    ...unchecked('NetworksNotChecked', 'network definitions', 'network-attachment-definition', networks),
  ]
}

/** Only a loss includes the detection and the proof. After a planned stop, the times of the restart are added to the forecast. */
function lastMeasured({ losses, state }: AgentFacts): Drill['measured'] {
  const { id, startedAt, cause, vms = [] } = losses?.incidents[0] ?? {}
  const addedSeconds = cause === 'planned' ? fenceWithinMs(state.timings) / 1_000 : 0
  const times = vms.flatMap(({ state: now, downSeconds }) =>
    now === 'running' && downSeconds !== undefined ? [downSeconds + addedSeconds] : [],
  )
  return id === undefined || startedAt === undefined || times.length === 0
    ? undefined
    : { incident: id, at: startedAt, fromSeconds: Math.floor(Math.min(...times)), toSeconds: Math.ceil(Math.max(...times)) }
}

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
  const missingIn = (resource: string): string | undefined => without && unprotectedReplica(without, resource)
  const epoch = (membership.epoch + 1) as Epoch
  const { clusterId } = membership
  const snapshot = await rehearsalSnapshot(client, nodes, signal)
  const hasExclusive = [...snapshot.volumes.values()].some(({ accessModes }) => isSingleNode(accessModes))
  const hasNetworkFence = known.unnamedClients !== undefined
  const otherDrivers = [...snapshot.volumes.values()].map(({ driver }) => driver).filter((driver) => !failover.drbdDrivers.includes(driver))
  const provedAfterMs = (node: string): number | undefined => timedProofMs(known, nodeId(node))
  const isNetworkNeeded = hasNetworkFence && nodes.some((node) => provedAfterMs(node) === undefined)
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
    provedAfterMs,
    isFreezing: freezingOf(known, storageFacts),
    unaskedDrivers: [LONGHORN_DRIVER, ...known.arrays.map(({ driver }) => driver), ...new Set(isNetworkNeeded ? otherDrivers : [])],
    mayReleaseVolumes: hasExclusive && (await mayReleaseVolumes(client, signal)) === true,
    obstacle: problemsOf(room, cluster, options).obstacles[0]?.reason,
  })
}

const statementOf = ({ state }: AgentFacts, node: NodeId) =>
  node === state.self.node
    ? { watchdogMs: state.process.watchdogMs, graceMs: state.process.terms?.graceMs }
    : contactOf(state, node).statement

function timedProofMs(known: AgentFacts, node: NodeId): number | undefined {
  const { watchdogMs, graceMs = 0 } = statementOf(known, node) ?? {}
  const times = proofTimesOf(known.state)
  return watchdogMs === undefined ? undefined : silentAfterMs(times, watchdogMs) + graceLastsMs(times, graceMs)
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
