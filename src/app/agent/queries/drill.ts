/** `roomfence drill ROOM`: predicts a healthy room's failover with the real planner, and changes nothing. Adapter shell. */
import { type NodeId, nodeId } from '../../../consensus/protocol/ids.ts'
import { fencedNodes, type Membership, withStanding } from '../../../consensus/protocol/membership.ts'
import { roomText } from '../../../consensus/protocol/reasons.ts'
import { proofTimesOf, type State } from '../../../consensus/protocol/state.ts'
import { maxFenceMs, graceLastsMs, silentAfterMs } from '../../../consensus/protocol/timings.ts'
import { instanceNodesOf } from '../../../domain/datastore/runtime/voting.ts'
import { type StorageFacts, unprotectedReplica } from '../../../domain/drbd/site/storage-proof.ts'
import type { Env } from '../../../domain/env.ts'
import { type Forecast, forecast, type ForecastInput } from '../../../domain/failover/capacity/forecast.ts'
import { rehearsalSnapshot } from '../../../domain/failover/executor/observation.ts'
import { fullName } from '../../../domain/failover/fence/names.ts'
import type { DataGate } from '../../../domain/failover/fence/proofs.ts'
import { byRisk, type VmForecast } from '../../../domain/failover/outcome/protection.ts'
import { isSingleNode } from '../../../domain/failover/plan/attachments.ts'
import { waitsInSets } from '../../../domain/failover/plan/record.ts'
import { isReported, unreported } from '../../../domain/proofs/proofs.ts'
import type { Fit } from '../../../domain/scheduling/capacity.ts'
import { LONGHORN_DRIVER } from '../../../domain/storage/longhorn/longhorn-volumes.ts'
import type { Advice, Problem } from '../../../lib/problem.ts'
import { type Findings, flatten } from '../../../report/check.ts'
import type { AgentFacts } from '../../../report/conditions/agent-facts.ts'
import { deadNodeDelay, kubeletDelay, watchdogDelay } from '../../../report/conditions/delays.ts'
import { asArmed } from '../../../report/room-loss/as-armed.ts'
import { assessRoomLoss, type RoomLoss, roomsIn, statedBy } from '../../../report/room-loss/assess.ts'
import { isOfVolumes, problem, type RoomProblem, withSeverity } from '../../../report/room-loss/problems.ts'
import { clusterProblems, readSurvey, rehearsedFence, type Survey } from '../../../report/room-loss/survey.ts'
import { inRoom } from '../../../report/room-loss/vms.ts'
import { controllersInOneRoom } from '../../../report/services.ts'
import { mayReleaseVolumes } from './own-rights.ts'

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
  readonly warnings: readonly (Problem & { readonly name: string })[]
  /** In dry run, where nothing restarts: these two if the site were armed. The other fields always assume that. */
  readonly ifArmed?: Pick<Drill, 'obstacles' | 'vms'>
}

export interface DrillOptions extends Pick<Env, 'client' | 'configuration' | 'signal'> {
  readonly known: AgentFacts
  readonly storageFacts: StorageFacts | undefined
}

/** Rejects if the room has no running member, or the cluster cannot be read. */
export async function drill(room: string, options: DrillOptions): Promise<Drill> {
  const { known } = options
  const { nodes } = roomIn(known, room)
  const lost = new Set<string>(nodes)
  const survey = await surveyOf(options, known.state)
  const prediction = await forecastRoom(room, survey, options)
  const { plan, capacity, moves, idle } = prediction
  const fenceSeconds = Math.ceil(maxFenceMs(known.state.timings) / 1000)
  const launchers = new Set(plan.verdicts.flatMap(({ pod, classified }) => (classified.podClass === 'launcher' ? [fullName(pod)] : [])))
  const isAnnotated = plan.verdicts.some(({ pod, classified }) => classified.priority !== pod.priority)
  const starts = prediction.vms.length > 0 ? prediction.vms.flatMap(({ seconds }) => seconds ?? []) : [fenceSeconds]
  const problems = flatten([
    clusterProblems(room, lost, survey, prediction),
    uncheckedReferences(survey, lost),
    known.state.brakes.isDryRun && problem('WatchdogsNotChecked', [known.state.self.node]),
    prediction.vms.map((vm) => vm.lostClaims && problem('DiskNotInTemplate', [fullName(vm)], vm.lostClaims)),
    prediction.revived.length > 0 && problem('VmRevived', prediction.revived),
    isAnnotated && capacity.unplaced.length > 0 && problem('PriorityAnnotation'),
  ])
  const loss = assessRoomLoss(room, problems, known)
  const answerOf = (one: RoomLoss): Pick<Drill, 'obstacles' | 'vms'> => ({
    // The VMs, and the pods that find no node, have fields of their own.
    obstacles: one.obstacles.filter(({ code }) => code !== 'NoCapacity' && code !== 'VmsStayDown'),
    vms: prediction.vms.map((vm) => inRoom(vm, one)).sort(byRisk),
  })
  const { obstacles, vms } = answerOf(loss)
  const measured = lastMeasured(known, starts.length > 0 ? starts : [fenceSeconds])
  const isWaiting = plan.verdicts.some(({ kind }) => kind === 'waiting')
  return {
    room,
    nodes,
    obstacles,
    notChecked: [...loss.unknowns.filter(({ code }) => code !== 'VmsUnknown'), ...withSeverity('unchecked', problems)],
    ...(measured && { measured }),
    fenceSeconds,
    startSeconds: starts.length > 0 ? Math.min(...starts) : isWaiting ? null : fenceSeconds,
    vms,
    moves,
    blocked: blockedOf(plan, idle.pods),
    unplaced: capacity.unplaced,
    doubtful: [...capacity.fits].flatMap(([pod, fit]) => (fit.answer === 'fits' || launchers.has(pod) ? [] : [{ pod, fit }])),
    preempted: capacity.preempted,
    delays: vms.length === 0 ? [] : delaysOf(asArmed(known), room, lost, survey, vms),
    warnings: withSeverity('warning', problems).map((one) => ({ ...one, name: one.subject?.[0] ?? '' })),
    ...(loss.ifArmed && { ifArmed: answerOf(loss.ifArmed) }),
  }
}

export async function surveyOf(
  { client, configuration, signal }: Pick<Env, 'client' | 'configuration' | 'signal'>,
  state: State,
): Promise<Survey> {
  const { roomLabel, controlPlane: stated } = configuration.cluster
  const hasTakeover = instanceNodesOf(configuration).length > 0
  const { compatibleSchedulers } = configuration.failover
  return readSurvey(client, { roomLabel, stated, hasTakeover, compatibleSchedulers, rooms: roomsIn(state) }, { signal })
}

function blockedOf({ verdicts }: Forecast['plan'], idle: readonly string[]): Drill['blocked'] {
  const unskipped = verdicts.filter(({ kind, pod }) => kind !== 'skipped' && !idle.includes(fullName(pod)))
  const waitOf = waitsInSets(unskipped)
  return unskipped.flatMap(({ kind, pod, classified, reason: own }) => {
    const reason = kind === 'ready' ? waitOf(pod) : own
    return reason === undefined ? [] : [{ workload: fullName(classified.vmi ?? pod), reason }]
  })
}

function delaysOf(
  known: AgentFacts,
  room: string,
  lost: ReadonlySet<string>,
  { pods }: Survey,
  vms: readonly VmForecast[],
): readonly Advice[] {
  const waitedFor = new Set(vms.flatMap(({ node, proof }) => (proof === 'timed' ? [nodeId(node)] : [])))
  return flatten([
    controllersInOneRoom(pods, (node) => (lost.has(node) ? room : undefined)),
    watchdogDelay(known, Math.max(0, ...[...waitedFor].map((node) => statedBy(known.state, node).watchdogMs ?? 0))),
    kubeletDelay(known),
    vms.some(({ proof }) => proof === 'storage') && deadNodeDelay(known),
  ])
}

function roomIn({ state }: AgentFacts, name: string): { readonly membership: Membership; readonly nodes: readonly NodeId[] } {
  const { membership } = state.durable
  if (!membership) throw new Error('there is no membership yet: run roomfence init')
  const lost = membership.members.filter(({ room, standing }) => room === name && standing !== 'fenced')
  if (lost.length === 0) throw new Error(`nothing runs in ${roomText(name)}; the rooms are ${roomsIn(state).join(', ')}`)
  return { membership, nodes: lost.map(({ node }) => node) }
}

/** Objects that a new pod needs, and that agents have no right to read. */
function uncheckedReferences({ pods }: Survey, lost: ReadonlySet<string>): Findings<RoomProblem> {
  const starts = pods.flatMap(({ nodeName, nextStart }) => (nextStart && lost.has(nodeName) ? [nextStart] : []))
  const unchecked = {
    SecretsNotChecked: starts.flatMap(({ references }) => references.secrets),
    ConfigMapsNotChecked: starts.flatMap(({ references }) => references.configMaps),
    ServiceAccountsNotChecked: starts.flatMap(({ references }) => references.serviceAccounts),
    NetworksNotChecked: starts.flatMap(({ references, missingNetworks }) => (missingNetworks ? [] : references.networks)),
  }
  return Object.entries(unchecked).map(([code, names]) => names.length > 0 && problem(code as keyof typeof unchecked, [...new Set(names)]))
}

/**
 * Only a loss includes the detection and the proof. After a planned stop, the times of the restart are added to the forecast.
 *
 * @param starts the forecast seconds from the loss to each ordered restart
 */
function lastMeasured({ losses }: AgentFacts, starts: readonly number[]): Drill['measured'] {
  const { id, startedAt, cause, vms = [], fences = [] } = losses?.incidents[0] ?? {}
  // A VM that ran again on a lost node has waited for its room, and says nothing about a failover.
  const restarted = vms.filter(({ newNode = '' }) => !fences.some(({ nodes }) => nodes.includes(newNode)))
  const addedSeconds = cause === 'planned' ? [Math.min(...starts), Math.max(...starts)] : [0]
  const times = restarted.flatMap(({ state: now, downSeconds }) =>
    now === 'running' && downSeconds !== undefined ? addedSeconds.map((added) => downSeconds + added) : [],
  )
  return id === undefined || startedAt === undefined || times.length === 0
    ? undefined
    : { incident: id, at: startedAt, fromSeconds: Math.floor(Math.min(...times)), toSeconds: Math.ceil(Math.max(...times)) }
}

/** The drill and the coordinator's periodic count both use this, so they agree. */
export async function forecastRoom(room: string, cluster: Survey, options: DrillOptions): Promise<Forecast> {
  const { client, configuration, storageFacts, signal } = options
  const known = asArmed(options.known)
  const { failover, containment, timings } = configuration
  const { membership, nodes } = roomIn(known, room)
  const without = storageFacts && { ...storageFacts, membership: { ...membership, members: withStanding(membership, nodes, 'fenced') } }
  const dataGate: DataGate = (volumes) => {
    const resources = volumes.filter(({ driver }) => failover.drbdDrivers.includes(driver)).map(({ handle }) => handle)
    const reason = without && resources.map(missingIn).find((one) => one !== undefined)
    return reason === undefined || !without ? { isOpen: true } : { isOpen: false, reason, ...unreported(without, resources) }
  }
  const missingIn = (resource: string): string | undefined => without && unprotectedReplica(without, resource)
  const snapshot = await rehearsalSnapshot(client, nodes, signal)
  const hasExclusive = [...snapshot.volumes.values()].some(({ accessModes }) => isSingleNode(accessModes))
  const hasNetworkFence = known.unnamedClients !== undefined
  const otherDrivers = [...snapshot.volumes.values()].map(({ driver }) => driver).filter((driver) => !failover.drbdDrivers.includes(driver))
  const provedAfterMs = (node: string): number | undefined => timedProofMs(known, nodeId(node))
  const isNetworkNeeded = hasNetworkFence && nodes.some((node) => provedAfterMs(node) === undefined)
  const obstacles = assessRoomLoss(room, [], known).obstacles.filter(isOfVolumes)
  return forecast({
    committed: rehearsedFence(nodes, membership),
    snapshot,
    dataGate,
    config: { ...failover, apiCallMs: timings.apiCallMs, localDrivers: containment.localDrivers },
    cluster,
    fenced: new Set<string>(fencedNodes(membership)),
    fenceMs: maxFenceMs(known.state.timings),
    provedAfterMs,
    isFreezing: freezingOf(known, storageFacts),
    unaskedDrivers: [LONGHORN_DRIVER, ...known.arrays.map(({ driver }) => driver), ...new Set(isNetworkNeeded ? otherDrivers : [])],
    mayReleaseVolumes: hasExclusive && (await mayReleaseVolumes(client, signal)) === true,
    obstacleFor: (resources) => obstacles.find(({ subject = [] }) => resources.some((one) => subject.includes(one)))?.reason,
    isDrbdResource: (resource) => storageFacts !== undefined && isReported(storageFacts, resource),
  })
}

function timedProofMs(known: AgentFacts, node: NodeId): number | undefined {
  const { watchdogMs, graceMs = 0 } = statedBy(known.state, node)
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
