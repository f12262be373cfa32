/** The data of `roomfence status`, the readiness and the gauges. */
import { otherTimes, whoLacks } from '../../../consensus/protocol/agreement.ts'
import { statedKill } from '../../../consensus/protocol/consent.ts'
import { coordinator, isHeard } from '../../../consensus/protocol/contact.ts'
import { type Waiting, waitingFences } from '../../../consensus/protocol/fence-proposal.ts'
import { formatOf } from '../../../consensus/protocol/formats.ts'
import { type NodeId, nodeId } from '../../../consensus/protocol/ids.ts'
import { digestOf, fencedNodes, memberOf, type Membership, roomsWithoutVote, votesOf } from '../../../consensus/protocol/membership.ts'
import { permitWait } from '../../../consensus/protocol/permit-wait.ts'
import { nodeProof } from '../../../consensus/protocol/proof.ts'
import { hasPermit, mayRunUntilMs } from '../../../consensus/protocol/running.ts'
import { proofTimesOf, type State } from '../../../consensus/protocol/state.ts'
import { agreedOf, maxFenceMs } from '../../../consensus/protocol/timings.ts'
import { isWitnessInReach } from '../../../consensus/protocol/witness-view.ts'
import type { Transport } from '../../../consensus/wire/transport.ts'
import type { StorageStatus } from '../../../domain/drbd/runtime/storage-status.ts'
import { noLosses } from '../../../domain/failover/outcome/losses.ts'
import { droppedLines } from '../../../lib/observe/log.ts'
import type { Metrics } from '../../../lib/observe/metrics.ts'
import type { AgentFacts, OtherAgent } from '../../../report/conditions/agent-facts.ts'
import type { Condition } from '../../../report/conditions/condition.ts'
import { overviewOf } from '../../../report/conditions/overview.ts'
import { mayBeInQuarantine } from '../../../report/conditions/quarantine.ts'
import { volumesWithoutReplica, waitForVote } from '../../../report/room-loss/assess.ts'
import { asRehearsed, protectionIn } from '../../../report/room-loss/vms.ts'
import { unsoundReplicas } from '../../../report/unsound-replicas.ts'
import type { Veto } from '../journal/explain.ts'
import type { WorkInForce } from '../journal/log-file.ts'

const INFINITE_SECONDS = 3600

const seconds = (ms: number): number => Math.round(Math.max(-INFINITE_SECONDS, Math.min(INFINITE_SECONDS, ms / 1000)) * 1000) / 1000

const waitingStatus = ({ nodes, sinceMs, reason, next }: Waiting, nowMs: number) => ({
  nodes,
  silentSeconds: seconds(nowMs - sinceMs),
  reason,
  next,
})

/** The status as the control socket returns it. */
export type AgentStatus = ReturnType<typeof statusOf>

interface ShellStatus extends AgentFacts {
  readonly conditions: readonly Condition[]
  readonly lastVeto: Veto | undefined
  readonly operatorWork: readonly WorkInForce[]
}

/** The released form of a condition that needs an operator. */
const operatorNeedOf = ({ wait, subject, reason, next }: Condition) =>
  wait === undefined ? [] : [{ wait, nodes: wait === 'fence' ? [] : subject, waitingFor: reason, next }]

export function statusOf(shell: ShellStatus) {
  const { state, nowMs } = shell
  const { membership, accepted } = state.durable
  const { target, level, isVerified } = state.process.containment
  const overview = overviewOf(shell, shell.conditions)
  const { incidents: _incidents, ...losses } = shell.losses ?? noLosses
  return {
    overview,
    conditions: shell.conditions,
    operatorNeeds: shell.conditions.flatMap(operatorNeedOf),
    losses,
    lossesProblem: shell.lossesProblem ?? null,
    protection: protectionIn(shell.count?.protection, overview.roomLosses) ?? null,
    ...(state.brakes.isDryRun && { protectionIfArmed: protectionIn(shell.count?.protection, asRehearsed(overview.roomLosses)) }),
    roomLosses: overview.roomLosses,
    node: state.self.node,
    isDryRun: state.brakes.isDryRun,
    /** This is the host agent. */
    isOnHost: shell.isOnHost,
    room: state.self.room,
    incarnation: state.self.incarnation,
    bootId: state.self.bootId,
    epoch: membership?.epoch ?? null,
    clusterId: membership?.clusterId ?? null,
    digest: membership ? digestOf(membership) : null,
    cause: membership?.cause ?? null,
    isInstalled: state.epoch.isInstalled,
    fencingPausedBy: membership?.fencingPausedBy ?? null,
    operatorWork: shell.operatorWork,
    formats: membership ? formatsStatus(state, membership, shell.agents ?? [], nowMs) : null,
    times: membership ? timesStatus(state, membership, nowMs) : null,
    members:
      membership?.members.map((member) => ({
        node: member.node,
        room: member.room,
        standing: member.standing,
        version:
          (member.node === state.self.node ? shell.version : shell.agents?.find(({ node }) => node === member.node)?.version) ?? null,
        lastFence: member.lastFence,
        isInMaintenance: member.isInMaintenance,
        ...(mayBeInQuarantine(state, member, nowMs) && { mayBeInQuarantine: true }),
      })) ?? [],
    unsoundReplicas: unsoundReplicas(shell),
    roomsWithoutVote: membership ? roomsWithoutVote(membership).map((room) => waitForVote(membership, room, shell.instanceNodes)) : [],
    votes: membership ? Object.fromEntries(votesOf(membership)) : {},
    permitRemainingSeconds: seconds(mayRunUntilMs(state) - nowMs),
    permitWait: permitWait(state, nowMs) ?? null,
    containment: { target, level, isVerified, blindness: shell.blindness ?? null },
    killedEpoch: statedKill(state),
    hasConflict: state.epoch.hasConflict,
    brokenInvariant: state.process.broken ?? null,
    coordinator: coordinator(state, nowMs) ?? null,
    peers: peersStatus(shell),
    fencedAfterSeconds: fencedAfter(state),
    witness: {
      seat: membership?.witness ?? null,
      ackedSecondsAgo: seconds(nowMs - state.process.witness.ackedAtMs),
      failure: state.process.witness.failure ?? null,
    },
    api: { isReachable: shell.api.isReachable ?? null, failure: shell.api.failure },
    watchdog: { isArmed: shell.isArmed, timeoutMs: state.process.watchdogMs ?? null },
    proposal: state.epoch.attempt ? { phase: state.epoch.attempt.phase, epoch: state.epoch.attempt.proposal.epoch } : null,
    accepted: accepted ? { epoch: accepted.membership.epoch, cause: accepted.membership.cause } : null,
    lastVeto: shell.lastVeto ?? null,
    waiting: membership ? waitingFences(state, membership, nowMs).map((one) => waitingStatus(one, nowMs)) : [],
    proofs: membership ? fencedNodes(membership).map((node) => proofStatus(state, node, nowMs)) : [],
    failovers: shell.underWay,
    returns: shell.returns,
    storage: shell.storage,
    datastore: shell.datastore ?? null,
  }
}

/** The time from the first silence to the fence, if nothing vetoes it. */
const fencedAfter = ({ timings }: State) => ({
  room: seconds(maxFenceMs(timings)),
  node: seconds(timings.detectNodeMs + timings.attemptMs),
})

/** Which format is in use, and what a newer one waits for. Each agent counts from its own start at the earliest, and the first raises it. */
function formatsStatus(state: State, membership: Membership, agents: readonly OtherAgent[], nowMs: number) {
  const { formats, process, timings } = state
  const inUse = formatOf(membership)
  const isSpoken = process.newerFormatSinceMs !== Infinity
  const others = agents.filter(({ node }) => node !== state.self.node && isHeard(state, nodeId(node), nowMs))
  const dueMs = Math.min(process.newerFormatSinceMs + timings.formatRaiseMs, ...others.map((one) => one.raisesFormatAtMs ?? Infinity))
  return {
    inUse,
    newest: formats.most,
    waitsFor: inUse < formats.most ? whoLacks(state, membership, formats.most, nowMs) : [],
    raisedInSeconds: isSpoken ? Math.round((dueMs - nowMs) / 1000) : null,
  }
}

/** The agreed timings, those that proofs use, and the configurations that differ. */
const timesStatus = (state: State, membership: Membership, nowMs: number) => ({
  inForce: agreedOf(state.timings),
  proofs: agreedOf(proofTimesOf(state)),
  others: otherTimes(state, membership, nowMs),
})

/** `readyInSeconds` is set only while a timed proof is pending. */
function proofStatus(state: State, node: NodeId, nowMs: number) {
  const proof = nodeProof(state, node, nowMs)
  const isDated = !proof.isProved && proof.readyAtMs !== undefined
  return { node, ...proof, readyInSeconds: isDated ? seconds((proof.readyAtMs ?? nowMs) - nowMs) : null }
}

const peersStatus = ({ state, nowMs, paths, heardOnMs }: AgentFacts) =>
  [...state.process.contacts]
    .filter(([node]) => node !== state.self.node)
    .map(([node, contact]) => ({
      node,
      heardSecondsAgo: seconds(nowMs - contact.heardAtMs),
      pathSecondsAgo: Object.fromEntries(paths.map((path) => [path, seconds(nowMs - (heardOnMs.get(`${node} ${path}`) ?? -Infinity))])),
      storageSecondsAgo: seconds(nowMs - contact.storageAtMs),
      isApiReachable: contact.statement?.isApiReachable ?? null,
      epoch: contact.epoch,
      bootId: contact.statement?.bootId ?? null,
      watchdogMs: contact.statement?.watchdogMs ?? null,
      killedEpoch: contact.statement?.killedEpoch ?? null,
      isInSync: contact.statement?.isInSync ?? null,
    }))

/**
 * A rollout must continue before genesis and while a room is fenced. It must stop at a node without a permit, or a bad version would pause
 * every node.
 */
export function readinessOf(state: State, nowMs: number): { readonly isReady: boolean; readonly text: string } {
  const { durable, process, self } = state
  if (process.broken) return { isReady: false, text: `an error of roomfence itself, see the log: ${process.broken.text}` }
  if (!durable.membership) return { isReady: true, text: 'this agent waits for genesis: run roomfence init once every agent runs' }
  if (hasPermit(state, nowMs)) return { isReady: true, text: 'ok' }
  if (memberOf(durable.membership, self.node)?.standing !== 'fenced')
    return {
      isReady: false,
      text: `this node has no permit: its workloads ${state.brakes.isDryRun ? 'would be paused if it were armed' : 'are paused'}. ${permitWait(state, nowMs)?.reason ?? ''}`.trimEnd(),
    }
  const isKilled = process.containment.level === 'kill' && process.containment.isVerified
  return isKilled
    ? { isReady: true, text: 'this node is fenced, and its workloads are killed' }
    : { isReady: false, text: 'this node is fenced, and the kill of its workloads is not verified yet' }
}

export function showAgent(metrics: Metrics, { state, nowMs, storage, bmcs }: AgentFacts): void {
  const { membership } = state.durable
  metrics.epoch.set(membership?.epoch ?? -1)
  metrics.isInstalled.set(state.epoch.isInstalled ? 1 : 0)
  metrics.permitRemaining.set(seconds(mayRunUntilMs(state) - nowMs))
  metrics.containmentVerified.set(state.process.containment.target !== 'none' && state.process.containment.isVerified ? 1 : 0)
  const maintained = new Set(membership?.members.filter(({ isInMaintenance }) => isInMaintenance).map(({ node }) => node))
  const fenced = membership ? fencedNodes(membership) : []
  metrics.fencedNodes.set(fenced.filter((node) => !maintained.has(node)).length)
  // The switch of a fenced node is expected to be silent.
  metrics.bmcsUnusable.set(bmcs.filter(({ node, problem }) => problem !== undefined && !fenced.includes(nodeId(node))).length)
  metrics.fencingSuspended.set(typeof membership?.fencingPausedBy === 'string' ? 1 : 0)
  metrics.roomsWithoutVote.set(membership ? roomsWithoutVote(membership).length : 0)
  // A removed node stays in maintenance for ever, so count only nodes that are heard.
  metrics.nodesInMaintenance.set([...maintained].filter((node) => isHeard(state, node, nowMs)).length)
  metrics.conflict.set(state.epoch.hasConflict ? 1 : 0)
  metrics.invariantBroken.set(state.process.broken ? 1 : 0)
  metrics.formatInUse.set(membership ? formatOf(membership) : 0)
  metrics.formatNewest.set(state.formats.most)
  metrics.notUnderstood.set(state.epoch.isUnderstood ? 0 : 1)
  metrics.otherTimes.reset()
  if (membership) for (const { node, name } of otherTimes(state, membership, nowMs)) metrics.otherTimes.set({ peer: node, time: name }, 1)
  for (const [node, contact] of state.process.contacts) {
    if (node === state.self.node) continue
    if (maintained.has(node)) metrics.peerSilence.remove({ peer: node })
    else metrics.peerSilence.set({ peer: node }, seconds(nowMs - contact.heardAtMs))
    metrics.peerStorageConnected.set({ peer: node }, nowMs - contact.storageAtMs < state.timings.detectMs ? 1 : 0)
  }
  metrics.witnessReachable.set(isWitnessInReach(state, nowMs) ? 1 : 0)
  metrics.witnessVoting.set(membership?.witness?.isVoting === true ? 1 : 0)
  metrics.apiReachable.set(state.process.isApiReachable ? 1 : 0)
  showStorage(metrics, storage)
  metrics.volumesWithoutReplica.reset()
  for (const [room, count] of volumesWithoutReplica(state, storage.volumes)) metrics.volumesWithoutReplica.set({ room }, count)
}

/** These counters mirror those of the transport and the log. */
export function showTransport(metrics: Metrics, transport: Pick<Transport, 'stats' | 'dropped'>): void {
  const { sent, received, unsent, receiveBufferBytes } = transport.stats()
  const { logLinesDropped, packetsSent, packetsReceived, packetsDropped, packetsUnsent } = metrics
  for (const counter of [logLinesDropped, packetsSent, packetsReceived, packetsDropped, packetsUnsent]) counter.reset()
  logLinesDropped.inc(droppedLines())
  packetsSent.inc(sent)
  packetsReceived.inc(received)
  packetsDropped.inc(transport.dropped())
  for (const [reason, count] of Object.entries(unsent)) packetsUnsent.inc({ reason }, count)
  metrics.receiveBuffer.set(receiveBufferBytes)
}

function showStorage(metrics: Metrics, { volumes, alarms, cut }: StorageStatus): void {
  metrics.storageResources.set(volumes.length)
  metrics.storageUnprotected.set(volumes.filter(({ reasons }) => reasons.length > 0).length)
  metrics.storageFrozen.set(volumes.filter(({ role, isFrozen }) => role === 'Primary' && isFrozen).length)
  metrics.storagePathCut.reset()
  metrics.replicasSkipped.reset()
  for (const { kind, peer } of alarms)
    if (kind === 'path-cut') metrics.storagePathCut.inc({ peer, maintenance: cut?.maintenance ?? '' })
    else metrics.replicasSkipped.inc({ peer })
  // Prometheus sees no increase in the first value of a series.
  for (const copy of ['marked', 'full']) metrics.replicaRepairs.inc({ copy }, 0)
}
