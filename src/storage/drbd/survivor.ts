/** The survivor's side of one DRBD resource: next command after a committed fence, and on the way back (docs/protocol/freeze-mode.md). Pure. */
import { isSkipped } from './alarms.ts'
import { connectTo, type DrbdCommand, type NextStep } from './commands.ts'
import { doubtAboutData, isGivenUp } from './doubt.ts'
import { optionsOf } from './freeze-mode.ts'
import { type Connection, type DiskState, isDisklessPeer, isKnownBehind, type Resource } from './model.ts'
import type { ReplicaMemory } from './memory.ts'
import { planQuorumBack, planWithoutQuorum } from './quorum.ts'
import type { ShownConnection, ShownResource } from './show.ts'
import type { SurvivorView } from './survivor-view.ts'

/**
 * The next step on a node that is *not* fenced. It stays right to ask when all is done: a reconnect that nobody here ordered (`drbdadm adjust`) is
 * undone while the fence stands, and a virtual machine that restarts finds its device unlocked.
 */
export function planSurvivor(view: SurvivorView): NextStep {
  const connections = view.resource.connections.filter(({ peer }) => isLost(view, peer))
  // A peer whose connection was taken away since is as lost as the others, and what it has written is as missing.
  const removed = [...view.memory.keys()].filter((peer) => isLost(view, peer) && !connections.some((one) => one.peer === peer))
  const lost = [...connections.map(({ peer }) => peer), ...removed]
  const takeover = lost.length > 0 || view.fenced.size > 0 ? planTakeover(view, connections, lost) : undefined
  if (takeover?.kind === 'run') return takeover
  const returning = view.resource.connections.filter(({ peer }) => view.touched.has(peer) && !mustStayOut(view, peer))
  const steps = returning
    .map((connection) => ({ connection, step: planRejoin(view, connection) }))
    .filter(({ step }) => step.kind !== 'done')
  const isFree = takeover?.kind === 'done' && returning.every(({ peer }) => lost.includes(peer))
  // A peer that cannot connect yet keeps no other one away, and one that can may be what the takeover waits for.
  for (const { step } of steps) if (step.kind === 'run') return { ...step, isFree }
  if (takeover !== undefined && takeover.kind !== 'done') return takeover
  const awaited = steps.find(({ connection }) => !lost.includes(connection.peer) && !isDisklessPeer(connection))
  if (awaited !== undefined) return awaited.step
  const isBack = lost.length === 0 ? planQuorumBack(view) : undefined
  if (isBack !== undefined) return isBack
  return {
    kind: 'done',
    outcome: lost.length > 0 ? 'the lost peers are disconnected and the volume is free to be written here' : 'nothing is locked',
  }
}

/** Fenced, and not known to have killed: it must not connect. */
const mustStayOut = (view: SurvivorView, peer: string): boolean =>
  (view.fenced.has(peer) && !view.rejoining.has(peer)) || isGivenUp(view, peer)

/** Who was fenced and has killed follows again. Until it is connected the volume goes on without it: its storage path may be cut for long. */
const isLost = (view: SurvivorView, peer: string): boolean =>
  mustStayOut(view, peer) ||
  (view.fenced.has(peer) && !view.resource.connections.some((one) => one.peer === peer && one.connectionState === 'Connected'))

function planTakeover(view: SurvivorView, connections: readonly Connection[], lost: readonly string[]): NextStep {
  const { resource } = view
  // Before any doubt about the data here: a node that restarted meanwhile would let a frozen loser in, which then thaws.
  for (const connection of connections.filter(({ peer }) => mustStayOut(view, peer))) {
    if (connection.connectionState === 'Disconnecting') return { kind: 'wait', reason: `the connection to ${connection.peer} is closing` }
    if (isSkipped(resource, connection))
      return {
        kind: 'blocked',
        reason: `${connection.peer} is connected and gets no write: cut off now, it would pass for UpToDate at the next connect`,
        nextStep: `on ${connection.peer}: drbdsetup invalidate ${resource.volumes[0]?.minor ?? 'MINOR'}`,
      }
    if (connection.connectionState !== 'StandAlone') {
      return run('disconnect-force', resource, connection, `${connection.peer} is fenced: it must not come back half way`)
    }
  }
  const outsider = outsiderAway(view)
  if (outsider !== undefined) return outsider
  if (lost.length === 0) return { kind: 'done', outcome: 'no lost peer has a replica of it' }
  const doubt = doubtAboutData(view, lost)
  if (doubt !== undefined) return doubt
  const hasStopped = (peer: string): boolean =>
    isGivenUp(view, peer) || view.statedFreezeMode.has(peer) || view.provedStopped.has(peer) || view.settled.has(peer)
  const unproved = lost.find((peer) => !hasStopped(peer))
  if (unproved !== undefined) {
    return {
      kind: 'wait',
      reason: `${unproved} did not state freeze mode in this epoch: another proof that it has stopped is awaited`,
    }
  }
  const blocking = resource.connections.find((connection) => isMissingReplica(view, connection))
  if (blocking !== undefined) {
    return {
      kind: 'blocked',
      reason: `the replica on ${blocking.peer} is not connected and not fenced: going on here would leave it behind without its knowing`,
      nextStep: `bring ${blocking.peer} back, or have it fenced`,
    }
  }
  return planWithoutQuorum(view) ?? (resource.role === 'Primary' ? planThaw(resource) : planUnlock(view, connections))
}

/** A fence names nodes, DRBD names peers. One that is away and bears no node's name may be a fenced node, or one that writes on. */
function outsiderAway({ resource, memory, members, approvedBy }: SurvivorView): NextStep | undefined {
  if (approvedBy !== undefined) return undefined
  const away = resource.connections.filter((connection) => connection.connectionState !== 'Connected' && !isDisklessPeer(connection))
  const removed = [...memory.keys()].filter((peer) => !resource.connections.some((one) => one.peer === peer))
  const outsider = [...away.map(({ peer }) => peer), ...removed].find((peer) => !members.has(peer))
  if (outsider === undefined) return undefined
  return {
    kind: 'blocked',
    reason: `its peer ${outsider} is away, and no node has that name: nobody can say whether it has stopped`,
    nextStep: `if it is a node, name that in the configuration (drbd.peerNames: { ${outsider}: NODE }); if it is gone for good: roomfence use-replica --resource ${resource.name} --by NAME, on this node`,
  }
}

function planThaw(resource: Resource): NextStep {
  const [volume] = resource.volumes
  if (resource.suspended.fencing && volume !== undefined) {
    // One minor thaws the whole resource; the state read afterwards says so.
    const command: DrbdCommand = { kind: 'resume-io', resource: resource.name, minor: volume.minor }
    return { kind: 'run', command, why: 'Primary here, frozen for the loss of a fenced peer' }
  }
  if (resource.suspended.noData || resource.suspended.user) {
    const why = [resource.suspended.noData && 'no-data', resource.suspended.user && 'user'].filter(Boolean)
    return {
      kind: 'blocked',
      reason: `I/O stays suspended for ${why.join(', ')}: not for fencing, so not roomfence's to resume`,
      nextStep: `look at drbdsetup status ${resource.name}`,
    }
  }
  return { kind: 'done', outcome: 'Primary here and writing' }
}

function planUnlock(view: SurvivorView, lost: readonly Connection[]): NextStep {
  for (const connection of lost) {
    const options = optionsOf(view.shown, connection)
    if (options === undefined) return { kind: 'wait', reason: `the options of the connection to ${connection.peer} are not known yet` }
    if (options.fencing === 'dont-care') continue
    if (view.staleReadsUntilMs !== undefined && view.nowMs < view.staleReadsUntilMs) {
      return { kind: 'wait', reason: 'the lost side may still answer reads', untilMs: view.staleReadsUntilMs }
    }
    return run('unlock', view.resource, connection, `${connection.peer} is fenced: the volume may be opened here`)
  }
  return { kind: 'done', outcome: 'free to be promoted by whoever opens it' }
}

/** A replica in freeze mode that is away without being fenced: resuming without it would make its UpToDate a lie. */
function isMissingReplica(view: SurvivorView, connection: Connection): boolean {
  if (view.fenced.has(connection.peer) || isGivenUp(view, connection.peer)) return false
  if (connection.connectionState === 'Connected' || isDisklessPeer(connection)) return false
  if (isKnownBehind(connection)) return false
  return fencingOf(view, connection) !== 'dont-care'
}

const fencingOf = (view: SurvivorView, connection: Connection): string | undefined => optionsOf(view.shown, connection)?.fencing

/**
 * On the way back. A loser that reconnects while still a frozen Primary gets its hanging writes acknowledged and then erased (seen on real DRBD), so
 * the winner stays StandAlone until the loser is known to be Secondary.
 */
function planRejoin(view: SurvivorView, connection: Connection): NextStep {
  const { peer, connectionState } = connection
  const fencing = fencingOf(view, connection)
  if (connectionState === 'Connected') {
    if (fencing === 'resource-and-stonith') return { kind: 'done', outcome: `${peer} is connected and locked` }
    if (!view.unlocked.has(peer)) return { kind: 'done', outcome: `${peer} is connected, and had no freeze mode before` }
    return run('relock', view.resource, connection, `${peer} is connected again: freeze mode back at once`)
  }
  if (connectionState !== 'StandAlone') return { kind: 'wait', reason: `the connection to ${peer} is ${connectionState}` }
  if (!view.confirmedSecondary.has(peer)) {
    return { kind: 'wait', reason: `${peer} is not yet confirmed Secondary or rebooted: no reconnect before that` }
  }
  return connectTo(view.resource.name, connection, `${peer} is confirmed Secondary: it may follow`, view)
}

/**
 * A Primary that froze because a *diskless* peer went away (a tie-breaker of a resource whose fencing is set on every connection): it may go on when
 * every replica is connected, for then each of its writes reaches them all, or they know that they lack it. Undefined where that is not the case. No
 * fence and no proof is needed: nothing is unlocked towards any replica.
 *
 * @param memory a peer in it that is listed no more may have been a replica, and the one that is missed.
 */
export function planThawWithoutTieBreaker(
  resource: Resource,
  shown: ShownResource | undefined,
  memory: ReplicaMemory | undefined,
): NextStep | undefined {
  const [volume] = resource.volumes
  if (resource.role !== 'Primary' || !resource.suspended.fencing || volume === undefined) return undefined
  const gone = resource.connections.filter(({ connectionState }) => connectionState !== 'Connected')
  const replicas = resource.connections.filter((connection) => !isDisklessPeer(connection))
  const optionsAreKnown = (options: ShownConnection | undefined) => options?.allowTwoPrimaries === false
  const isOnlyReplica = replicas.length === 0 && resource.volumes.every(({ diskState }) => diskState === 'UpToDate')
  const isSafe =
    gone.length > 0 &&
    gone.every((connection) => isDisklessPeer(connection) && optionsAreKnown(optionsOf(shown, connection))) &&
    [...(memory?.keys() ?? [])].every((peer) => resource.connections.some((one) => one.peer === peer)) &&
    (replicas.length > 0 || isOnlyReplica) &&
    replicas.every(isAwareOfWrites) &&
    resource.volumes.every(({ hasQuorum }) => hasQuorum)
  if (!isSafe) return undefined
  const command: DrbdCommand = { kind: 'resume-io', resource: resource.name, minor: volume.minor }
  return {
    kind: 'run',
    command,
    why: `only diskless ${gone.map(({ peer }) => peer).join(', ')} is gone, and every replica is connected`,
  }
}

/**
 * DRBD opens nothing while a peer is away that is not known to be behind, also one without a disk. Where such peers alone are in the way, freeze mode is
 * taken off towards them until they are back: they have nothing that could be missed, and cannot write without a replica. Undefined where that is not so.
 *
 * @param isIdle whether a peer said a moment ago that it has not opened the volume.
 */
export function planUnlockWithoutTieBreaker(
  resource: Resource,
  shown: ShownResource | undefined,
  isIdle: (peer: string) => boolean,
): NextStep | undefined {
  const { role, volumes, connections } = resource
  const away = connections.filter(({ connectionState }) => connectionState !== 'Connected')
  if (role !== 'Secondary' || connections.some(({ peerRole }) => peerRole === 'Primary')) return undefined
  const closed = away.filter((connection) => !isKnownBehind(connection) && optionsOf(shown, connection)?.fencing !== 'dont-care')
  const [first] = closed
  const isSafe =
    volumes.every(({ diskState, isClient }) => isClient || diskState === 'UpToDate') &&
    closed.every((connection) => isDisklessPeer(connection) && optionsOf(shown, connection) !== undefined && isIdle(connection.peer))
  return first && isSafe
    ? run('unlock', resource, first, `${first.peer} is away, and has no disk: the volume may be opened here`)
    : undefined
}

/** Not one that DRBD skips: that is Outdated, and takes itself for UpToDate after the next connect. */
const isAwareOfWrites = ({ volumes }: Connection): boolean =>
  volumes.length > 0 && volumes.every(({ peerDiskState }) => awareOfWrites.has(peerDiskState))

const awareOfWrites: ReadonlySet<DiskState> = new Set(['UpToDate', 'Inconsistent', 'Diskless', 'Failed'])

function run(kind: 'disconnect-force' | 'unlock' | 'relock', { name }: Resource, { peer, peerNodeId }: Connection, why: string): NextStep {
  return { kind: 'run', command: { kind, resource: name, peer, peerNodeId }, why }
}
