/** The survivor's side of one DRBD resource: next command after a committed fence, and on the way back (docs/protocol/freeze-mode.md). Pure. */
import { type DrbdCommand, type NextStep, setFencing } from '../commands.ts'
import { connectionsToBe, targetState, isGivenUp, planConnection, planConnections } from './connections.ts'
import { optionsOf } from '../volume/freeze-mode.ts'
import {
  type Connection,
  isConnectedTo,
  isConnectedUpToDate,
  isConsistent,
  isDetached,
  isDetachedPeer,
  isDiskless,
  isDisklessPeer,
  isKnownBehind,
  isResyncSource,
  isResyncTarget,
  isSkippedPeer,
  type Resource,
} from '../model.ts'
import { planQuorumBack, planWithoutQuorum } from './quorum.ts'
import { awaitRemoval, mayBeRemoved } from './diskless-peers.ts'
import { repairAdvice } from '../volume/suspicion.ts'
import type { SurvivorView } from './survivor-view.ts'
import { type Doubt, hasJustLostPeer, judgeReplica, lacksData } from '../volume/verdict.ts'
import { RECONNECT_TIMEOUT_MS } from '../times.ts'

/** The next step on a node that is not fenced. It is asked again after the takeover too, because `drbdadm adjust` reconnects and relocks peers. */
export function planSurvivor(view: SurvivorView): NextStep {
  const connections = view.resource.connections.filter(({ peer }) => isLost(view, peer))
  // A peer stays lost when LINSTOR deletes its connection.
  const removed = [...view.memory.keys()].filter((peer) => isLost(view, peer) && !connections.some((one) => one.peer === peer))
  const lost = [...connections.map(({ peer }) => peer), ...removed]
  const takeover = lost.length > 0 || view.fenced.size > 0 ? (planCut(view) ?? planTakeover(view, connections, lost)) : undefined
  if (takeover?.kind === 'run') return takeover
  const steps = connectionsToBe('connected', view).flatMap((connection) => {
    const step = planConnection(view, connection) ?? planRelock(view, connection)
    return step ? [{ connection, step }] : []
  })
  const awaited = steps.filter(({ connection }) => !lost.includes(connection.peer) && !isDisklessPeer(connection))
  // A fenced peer discards its writes only while the volume is reported as free, so reconnecting it must not change that report.
  const isFree = takeover?.kind === 'done' && awaited.every(({ connection }) => connection.connectionState === 'Connected')
  // The takeover may be waiting for one of these peers.
  const commands = steps.flatMap(({ connection, step }) => (step.kind === 'run' ? [{ connection, step }] : []))
  // A replica that DRBD keeps refusing must not keep the other one out (return-order.ts).
  const isRetry = ({ peer, connectionState }: Connection): boolean => view.ordered.has(peer) && connectionState === 'StandAlone'
  const next = commands.find(({ connection }) => !isRetry(connection)) ?? commands[0]
  if (next !== undefined) return { ...next.step, isFree }
  if (takeover !== undefined && takeover.kind !== 'done') return takeover
  if (awaited[0] !== undefined) return awaited[0].step
  const [stale] = view.unreadable
  if (stale !== undefined && !view.resource.connections.some(isConnectedUpToDate))
    return { kind: 'wait', reason: `no disk here: waiting until the agent of ${stale} finds its replica to be the newest` }
  if (lost.length > 0) return { kind: 'done', outcome: 'the lost peers are disconnected and the volume may be written here' }
  return planQuorumBack(view) ?? { kind: 'done', outcome: view.fenced.size === 0 ? 'nothing is fenced' : 'nothing is locked' }
}

/** A fenced peer that may reconnect is lost until it does: its storage path may stay down. */
const isLost = (view: SurvivorView, peer: string): boolean =>
  (targetState(view, peer) === 'disconnected' && !view.unreadable.has(peer)) ||
  (view.fenced.has(peer) && !isConnectedTo(view.resource, peer))

/** Comes before any doubt about the local data, or a survivor that restarted would let a frozen Primary in. */
function planCut(view: SurvivorView): NextStep | undefined {
  const skipped = view.resource.role === 'Primary' ? connectionsToBe('disconnected', view).find(isSkippedPeer) : undefined
  if (skipped === undefined) return planConnections('disconnected', view)
  return {
    kind: 'blocked',
    reason: `DRBD skips the replica on ${skipped.peer}, and would call it UpToDate after a disconnect`,
    nextStep: repairAdvice(skipped.peer),
  }
}

/**
 * Without freeze mode, a lost peer that is reachable again may have writes that are one resync away. The first connection attempt gets a few seconds before
 * the volume is opened here, which would discard them.
 */
function awaitLastWrites(view: SurvivorView, lost: readonly Connection[]): NextStep | undefined {
  if (view.resource.role === 'Primary' || isDiskless(view.resource) || view.approvedBy !== undefined || view.hasFailed) return undefined
  const source = lost.find((connection) => {
    const { peer, connectionState } = connection
    if (targetState(view, peer) !== 'connected' || view.statedFreezeMode.has(peer) || view.settled.has(peer)) return false
    const isConnecting = (connectionState !== 'StandAlone') === view.tried.has(peer)
    return isConnecting && !view.leaving.has(peer) && !isDisklessPeer(connection) && !isKnownBehind(connection)
  })
  return source && { kind: 'wait', reason: `${source.peer} is reachable again: connecting first to fetch its last writes` }
}

/**
 * A diskless writer that has just regained a replica waits for the others that are back. Its pending writes go only to those that it lost
 * last, and fail without them. A replica that connects after the thaw needs a full resync (../volume/old-generation.ts).
 */
function awaitReplicas(view: SurvivorView, lost: readonly Connection[]): NextStep | undefined {
  const { resource, memory, nowMs } = view
  if (resource.role !== 'Primary' || !isDiskless(resource) || !resource.suspended.fencing) return undefined
  const returning = lost.find(({ peer }) => view.confirmedSecondary.has(peer))
  const sources = resource.connections.filter(isConnectedUpToDate)
  const untilMs = Math.min(...sources.map(({ peer }) => memory.get(peer)?.connectedAtMs ?? nowMs)) + RECONNECT_TIMEOUT_MS
  if (returning === undefined || nowMs >= untilMs) return undefined
  return { kind: 'wait', reason: `${returning.peer} is reachable again: connecting its replica before the writer resumes`, untilMs }
}

function planTakeover(view: SurvivorView, connections: readonly Connection[], lost: readonly string[]): NextStep {
  const { resource } = view
  const outsider = outsiderAway(view)
  if (outsider !== undefined) return outsider
  if (lost.length === 0) return { kind: 'done', outcome: 'no lost peer has a replica of it' }
  const doubt = doubtAboutData(view) ?? awaitLastWrites(view, connections) ?? awaitReplicas(view, connections)
  if (doubt !== undefined) return doubt
  const hasStopped = (peer: string): boolean =>
    isGivenUp(view, peer) || view.statedFreezeMode.has(peer) || view.provedStopped.has(peer) || view.settled.has(peer)
  const unproved = lost.find((peer) => !hasStopped(peer))
  if (unproved !== undefined) {
    return {
      kind: 'wait',
      reason: `${unproved} was not known to be in freeze mode when DRBD lost it: waiting until it is known to have stopped`,
    }
  }
  const blocking = resource.connections.find((connection) => isMissingReplica(view, connection))
  if (blocking !== undefined) {
    return {
      kind: 'blocked',
      reason: `the replica on ${blocking.peer} is not connected and not fenced: writes here would leave it behind unnoticed`,
      nextStep: `bring ${blocking.peer} back, or have it fenced`,
    }
  }
  return (
    awaitMigrationSource(view) ??
    planWithoutQuorum(view) ??
    (resource.role === 'Primary' ? planThaw(resource) : planUnlock(view, connections))
  )
}

/** A thaw would start a data generation that the source lacks, and DRBD can then refuse the source for good. */
function awaitMigrationSource({ resource, fenced, migrationSource: source }: SurvivorView): NextStep | undefined {
  const isLostSource = ({ peer, connectionState }: Connection): boolean =>
    peer === source && connectionState !== 'Connected' && !fenced.has(peer)
  if (!resource.suspended.fencing || !resource.connections.some(isLostSource)) return undefined
  return {
    kind: 'blocked',
    reason: `its VM is migrating from ${source}, which is not connected and not fenced`,
    nextStep: `bring ${source} back, or have it fenced`,
  }
}

/** Why the data that this node would read may be stale. Undefined if it is the newest. */
export function doubtAboutData(view: SurvivorView): Doubt | undefined {
  const verdict = judgeReplica(view)
  if (verdict.kind === 'current') return undefined
  if (verdict.kind === 'no-disk') return doubtWithoutDisk(view)
  // DRBD reads what a resync target lacks from a complete replica.
  return isResyncTarget(view.resource) && !view.isSuspect && doubtWithoutDisk(view) === undefined ? undefined : verdict.doubt
}

const isReadFrom = (connection: Connection): boolean => isConnectedUpToDate(connection) || isResyncSource(connection)

/** A node without a disk reads from any connected replica, so each of them must be the newest. */
function doubtWithoutDisk({ resource, goodReplicas, fenced }: SurvivorView): Doubt | undefined {
  const read = resource.connections.filter((connection) => !fenced.has(connection.peer) && isReadFrom(connection))
  const doubtful = read.find(({ peer }) => !goodReplicas.has(peer))
  if (read.length > 0 && doubtful === undefined) return undefined
  if (read.length === 0 && isDetached(resource))
    return resource.connections.some(({ isBeingSetUp }) => isBeingSetUp)
      ? { kind: 'wait', reason: 'LINSTOR is bringing the volume up, and has not attached its disk yet' }
      : lacksData('the disk has failed here, and no other replica is connected')
  const agent = doubtful === undefined ? 'the agent of a connected survivor' : `the agent of ${doubtful.peer}`
  return {
    kind: 'wait',
    reason: `diskless here: waiting until ${agent} finds its replica to be the newest; if that agent is missing, start it`,
  }
}

/**
 * After a boot, DRBD leaves the newest replica Consistent while another is missing, and no diskless node can read it. A brief promotion
 * makes it UpToDate. That starts a new data generation, which a frozen diskless writer would refuse. So every unfenced peer must be
 * connected first: DRBD upgrades the disk by itself when it meets that writer.
 */
export function planPromotion(view: SurvivorView): NextStep | undefined {
  const { resource, memory, fenced } = view
  const isIdle = resource.connections.every((one) =>
    one.connectionState === 'Connected' ? one.peerRole === 'Secondary' : fenced.has(one.peer),
  )
  if (!isIdle || resource.role !== 'Secondary' || hasJustLostPeer(memory)) return undefined
  const detached = resource.connections.find(isDetachedPeer)
  if (detached !== undefined) return planReconnect(view, detached)
  // DRBD would promote it and leave it Consistent. That peer's agent reconnects it, because only that end has marks (../volume/stall-causes.ts).
  if (resource.connections.some(isConnectedUpToDate)) return undefined
  return {
    kind: 'run',
    command: { kind: 'take', resource: resource.name },
    why: 'this replica is the newest, but DRBD calls it Consistent',
  }
}

/** DRBD refuses that promotion beside a peer whose disk has failed. It upgrades the disk when that peer connects without freeze mode. */
function planReconnect(view: SurvivorView, connection: Connection): NextStep | undefined {
  const { name } = view.resource
  const { peer, peerNodeId } = connection
  const why = `the disk on ${peer} has failed, and DRBD calls this replica Consistent although it is the newest`
  if (fencingOf(view, connection) !== 'dont-care') return setFencing('unlock', name, connection, why)
  return view.tried.has(peer) ? undefined : { kind: 'run', command: { kind: 'disconnect-force', resource: name, peer, peerNodeId }, why }
}

/** An absent peer whose name matches no node may still be writing. */
function outsiderAway({ resource, memory, members, approvedBy }: SurvivorView): NextStep | undefined {
  if (approvedBy !== undefined) return undefined
  const away = resource.connections.filter((connection) => connection.connectionState !== 'Connected' && !isDisklessPeer(connection))
  const removed = [...memory.keys()].filter((peer) => !resource.connections.some((one) => one.peer === peer))
  const outsider = [...away.map(({ peer }) => peer), ...removed].find((peer) => !members.has(peer))
  if (outsider === undefined) return undefined
  return {
    kind: 'blocked',
    reason: `its peer ${outsider} is unreachable, and no node has that name, so there is no proof that it has stopped`,
    nextStep: `if it is a node, map it in the configuration (drbd.peerNames: { ${outsider}: NODE }); if it is permanently gone: roomfence use-replica --resource ${resource.name} --by NAME, on this node`,
    mayNeedApproval: true,
  }
}

function planThaw(resource: Resource): NextStep {
  const [volume] = resource.volumes
  if (resource.suspended.fencing && volume !== undefined) {
    // One minor thaws the whole resource.
    const command: DrbdCommand = { kind: 'resume-io', resource: resource.name, minor: volume.minor }
    return { kind: 'run', command, why: 'Primary here, frozen for the loss of a fenced peer' }
  }
  return staysSuspended(resource, ['noData', 'user']) ?? { kind: 'done', outcome: 'Primary here and writing' }
}

/** LINSTOR suspends every replica for a snapshot. If its controller is lost at that moment, a VM would start on a device that does no I/O. */
function staysSuspended({ name, suspended }: Resource, causes: readonly ('noData' | 'user')[]): NextStep | undefined {
  const found = causes.filter((cause) => suspended[cause]).map((cause) => (cause === 'user' ? 'user' : 'no-data'))
  if (found.length === 0) return undefined
  return {
    kind: 'blocked',
    reason: `I/O stays suspended for ${found.join(', ')}, which the takeover does not end`,
    nextStep: `see roomfence volumes; after a failed snapshot, run: ROOMFENCE_NODE=NODE kubectl roomfence drbdadm resume-io ${name}`,
  }
}

function planUnlock(view: SurvivorView, lost: readonly Connection[]): NextStep {
  for (const connection of lost) {
    const options = optionsOf(view.shown, connection)
    if (options === undefined) return { kind: 'wait', reason: `the options of the connection to ${connection.peer} are not known yet` }
    if (options.fencing === 'dont-care') continue
    if (view.staleReadsUntilMs !== undefined && view.nowMs < view.staleReadsUntilMs) {
      return { kind: 'wait', reason: 'the lost side may still answer reads', untilMs: view.staleReadsUntilMs }
    }
    const why = `${connection.peer} is fenced: the volume may be opened here`
    return awaitRemoval(connection, view.nowMs) ?? setFencing('unlock', view.resource.name, connection, why)
  }
  return staysSuspended(view.resource, ['user']) ?? { kind: 'done', outcome: 'free to be promoted by whoever opens it' }
}

/** An absent, unfenced replica in freeze mode would still count as UpToDate after writes without it. */
function isMissingReplica(view: SurvivorView, connection: Connection): boolean {
  if (view.fenced.has(connection.peer) || isGivenUp(view, connection.peer)) return false
  if (connection.connectionState === 'Connected' || isDisklessPeer(connection)) return false
  if (isKnownBehind(connection)) return false
  return fencingOf(view, connection) !== 'dont-care'
}

const fencingOf = (view: SurvivorView, connection: Connection): string | undefined => optionsOf(view.shown, connection)?.fencing

/** Restores freeze mode as soon as a peer that this agent unlocked is connected again. The command also ends its marks, so it runs even if LINSTOR was faster. */
function planRelock(view: SurvivorView, connection: Connection): NextStep | undefined {
  const { peer, connectionState } = connection
  if (!view.touched.has(peer)) return undefined
  if (connectionState !== 'Connected') return { kind: 'wait', reason: `the connection to ${peer} is ${connectionState}` }
  if (!view.unlocked.has(peer)) return undefined
  if (view.leaving.has(peer) && isDisklessPeer(connection)) return undefined
  if (mayBeRemoved(view, connection) || (isDetachedPeer(connection) && isConsistent(view.resource))) return undefined
  return setFencing('relock', view.resource.name, connection, `${peer} is connected again`)
}
