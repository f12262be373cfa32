/**
 * The one answer to "is this replica the newest?" (P4; docs/protocol/freeze-mode.md). Pure.
 *
 * Invariant: a replica whose verdict is `current` has every acknowledged write of its volume. Without freeze mode, it may lack the last
 * ten seconds of a lost peer, and what an unreachable peer writes before it is fenced.
 *
 * Every acknowledged write is on some replica, so the verdict needs a reason for each other replica why that one has nothing newer:
 *
 *   the peer is       reason
 *   connected         DRBD has compared the two. One report must confirm that, because DRBD can skip a replica unnoticed.
 *   without a disk    Its failed disk may still hold newer data, unless this node has not been fenced since, was its only source,
 *                     or is written to now.
 *   away, not fenced  Nobody continues without this node unless it is fenced, and it has not been fenced since it was last current.
 *   fenced            It confirmed this replica until they lost each other, and could not write alone afterwards.
 *   fenced            It was the target of a resync from this replica, and had no other one to write through.
 *   fenced            It was the target of a resync, and Secondary while another node was the writer.
 *   fenced            A takeover from it is complete, here or on the source of this replica. It writes nothing while that fence lasts.
 *
 * Only the node that has a replica judges it. All others read its report. saved-verdicts.ts has the transitions.
 */
import type { NextStep } from '../commands.ts'
import { isConfirmed, isTrusted, type PeerMemory, type ReplicaMemory, wasFrozenBeforeBoot } from './memory.ts'
import {
  type Connection,
  connectionTo,
  isConsistent,
  isDetached,
  isDiskless,
  isDisklessPeer,
  isKnownBehind,
  type Resource,
} from '../model.ts'
import { MAX_LOST_MS, MAX_SHUTDOWN_MS } from '../times.ts'

/** What a takeover waits for, or needs an operator for. */
export type Doubt = Extract<NextStep, { readonly kind: 'wait' | 'blocked' }>

export type Verdict =
  | { readonly kind: 'current' }
  /** It may lack writes. */
  | { readonly kind: 'unknown'; readonly doubt: Doubt }
  /** It lacks writes until a resync has ended. */
  | { readonly kind: 'behind'; readonly doubt: Doubt }
  /** The node is diskless by design, or its disk has failed. */
  | { readonly kind: 'no-disk' }

/** Everything that a verdict depends on. Sets hold node names. */
export interface VerdictView {
  readonly resource: Resource
  readonly memory: ReplicaMemory
  /** See suspicion.ts. */
  readonly isSuspect: boolean
  readonly members: ReadonlySet<string>
  /** Nodes in a committed fence. */
  readonly fenced: ReadonlySet<string>
  /** The operator who accepted this replica under the present fences. */
  readonly approvedBy: string | undefined
  /** Peers for whose present fence the takeover is complete. */
  readonly settled: ReadonlySet<string>
  /** The peers that the saved verdict rests on. Empty unless it is `current`, and this node has not been fenced since. */
  readonly covered: ReadonlySet<string>
  /**
   * Peers that cannot have written without this replica since it was last current: they were fenced or had no working disk then, or they
   * were fenced together with it and are connected now.
   */
  readonly dependent: ReadonlySet<string>
  /** Unfenced peers whose disk has failed, as DRBD or their report shows. */
  readonly detached: ReadonlySet<string>
  /** A current replica has confirmed this one on their present connection. */
  readonly hasCurrentSource: boolean
  /** Connected resync targets whose report names no peer that is unknown here. They confirm nothing before their resync has ended. */
  readonly reportingTargets: ReadonlySet<string>
  /** Nodes that stated freeze mode for their connection to this node before their fence. */
  readonly statedFreezeMode: ReadonlySet<string>
  /** Peers towards which this agent turned freeze mode off. It restores only these. */
  readonly unlocked: ReadonlySet<string>
  /** An upper bound on each fenced node's last ack, in monotonic ms. `isWhole`: no further answer can lower it. */
  readonly lastAcks: Pick<ReadonlyMap<string, { readonly atMs: number; readonly isWhole: boolean }>, 'get'>
  /** When each fenced node's last report arrived, if that showed its replica as Secondary and not UpToDate. */
  readonly reportedBehindAtMs: ReadonlyMap<string, number>
  /** Since when a peer has kept its workloads killed in order to be fenced, or Infinity. */
  readonly consentedSinceMs: (peer: string) => number
}

export const CURRENT: Verdict = { kind: 'current' }

const unknown = (doubt: Doubt): Verdict => ({ kind: 'unknown', doubt })

/** Only for a node that is not fenced. The others may continue without one that is. */
export function judgeReplica(view: VerdictView): Verdict {
  const { resource, memory } = view
  if (resource.volumes.length === 0) return unknown({ kind: 'wait', reason: `${resource.name} has no volume here` })
  if (isDiskless(resource) || isDetached(resource)) return { kind: 'no-disk' }
  const old = resource.volumes.find(({ diskState }) => diskState !== 'UpToDate' && diskState !== 'Consistent')
  if (old !== undefined) return { kind: 'behind', doubt: lacksData(`volume ${old.volume} is ${old.diskState} here, but must be UpToDate`) }
  if (view.isSuspect) return { kind: 'behind', doubt: needsApproval(view, 'this replica is suspect: DRBD may have left writes off it') }
  if (view.approvedBy !== undefined) return CURRENT
  const peers = [...new Set([...resource.connections.map(({ peer }) => peer), ...memory.keys()])]
  const replicas = peers.filter((peer) => !isWithoutDisk(view, peer))
  const clients = peers.filter((peer) => !replicas.includes(peer))
  const failed = replicas.find((peer) => view.detached.has(peer) && !hadNothingNewer(view, replicas, peer))
  if (failed !== undefined && !hasWriter(view)) return unknown(doubtAboutFailedDisk(view, failed))
  const doubt = isConsistent(resource) ? doubtIfConsistent(view, replicas, peers) : doubtIfUpToDate(view, replicas, clients)
  return doubt === undefined ? CURRENT : unknown(doubt)
}

export const lacksData = (reason: string): Doubt => ({
  kind: 'blocked',
  reason,
  nextStep: 'bring the lost room back: the newest data is there',
})

const isConnected = (view: VerdictView, peer: string): boolean => connectionTo(view.resource, peer)?.connectionState === 'Connected'

/** Checks both then and now, because LINSTOR can add a disk to a diskless writer. */
function isWithoutDisk(view: VerdictView, peer: string): boolean {
  const connection = connectionTo(view.resource, peer)
  return view.memory.get(peer)?.isClient !== false && (connection === undefined || isDisklessPeer(connection))
}

const approvalAdvice = ({ resource }: VerdictView): string =>
  `bring the lost room back, or accept the loss of the missing writes: roomfence use-replica --resource ${resource.name} --by NAME, on this node`

const needsApproval = (view: VerdictView, reason: string): Doubt => ({
  kind: 'blocked',
  reason,
  nextStep: approvalAdvice(view),
  mayNeedApproval: true,
})

function doubtIfUpToDate(view: VerdictView, replicas: readonly string[], clients: readonly string[]): Doubt | undefined {
  const { fenced, memory } = view
  // A lost diskless node wrote only to replicas. Its own confirmation matters only if one of those cannot be compared with this one.
  // Nor does it matter beside a surviving writer: the lost node was only the target of that writer's migration.
  const areAllCompared = replicas.every((peer) => isSettled(view, peer) || (isConnected(view, peer) && isConfirmed(memory.get(peer))))
  const writers = areAllCompared || hasWriter(view) ? replicas : [...replicas, ...clients.filter((peer) => memory.has(peer))]
  for (const peer of writers) {
    const doubt = fenced.has(peer) && !isSettled(view, peer) ? doubtAboutFenced(view, peer) : undefined
    if (doubt !== undefined) return doubt
  }
  const away = replicas.find((peer) => !fenced.has(peer) && !isAccountedFor(view, peer) && !cannotBeAhead(view, peer))
  if (away !== undefined)
    return { kind: 'wait', mayNeedApproval: true, reason: `the replica on ${away} is not connected, and may have newer data` }
  // A replica that is new, or was fenced, may have been compared only with another stale one. That one's report names the peers that it lacks.
  const mayConfirm = (peer: string): boolean => view.members.has(peer) && !view.detached.has(peer) && !view.reportingTargets.has(peer)
  const witnesses = replicas.filter((peer) => isConnected(view, peer) && mayConfirm(peer))
  const hasHistory = replicas.some((peer) => view.covered.has(peer) || isSettled(view, peer) || isConfirmed(memory.get(peer)))
  if (witnesses.length === 0 || hasHistory || view.resource.role === 'Primary') return undefined
  return { kind: 'wait', mayNeedApproval: true, reason: `waiting until the agent of ${witnesses.join(' or ')} confirms this replica` }
}

const isAccountedFor = (view: VerdictView, peer: string): boolean => isConnected(view, peer) || view.detached.has(peer)

/** The volume's writer runs here, or runs without a disk of its own and has confirmed this replica. A writer has the newest data. */
const hasWriter = ({ resource, memory, fenced }: VerdictView): boolean =>
  resource.role === 'Primary' ||
  resource.connections.some(
    (one) =>
      one.peerRole === 'Primary' && isDisklessPeer(one) && !fenced.has(one.peer) && memory.get(one.peer)?.confirmation === 'confirmed',
  )

/** For a peer whose disk has failed, so that DRBD cannot compare the two. */
const hadNothingNewer = (view: VerdictView, replicas: readonly string[], peer: string): boolean =>
  view.covered.has(peer) ||
  view.hasCurrentSource ||
  isTrusted(view.memory.get(peer)) ||
  replicas.every((other) => view.dependent.has(other))

const doubtAboutFailedDisk = ({ resource }: VerdictView, peer: string): Doubt => ({
  kind: 'wait',
  mayNeedApproval: true,
  reason: `the disk on ${peer} has failed, and may have newer data; attach it again, or accept the loss: roomfence use-replica --resource ${resource.name} --by NAME, on this node`,
})

/** For a replica that is away and not fenced. */
function cannotBeAhead(view: VerdictView, peer: string): boolean {
  const connection = connectionTo(view.resource, peer)
  return view.covered.has(peer) || isTrusted(view.memory.get(peer)) || (connection !== undefined && isKnownBehind(connection))
}

/**
 * DRBD calls a disk Consistent for a moment after it loses a Primary, and then decides by itself. After a boot it does so for as long as any
 * replica is missing or has no disk, and only the saved verdict can decide.
 */
function doubtIfConsistent(view: VerdictView, replicas: readonly string[], peers: readonly string[]): Doubt | undefined {
  const missing = replicas.filter((peer) => !isConnected(view, peer) || view.fenced.has(peer) || view.detached.has(peer))
  const isDecided =
    missing.length > 0 &&
    missing.every((peer) => isSettled(view, peer) || view.detached.has(peer)) &&
    (!hasJustLostPeer(view.memory) || peers.every((peer) => !view.fenced.has(peer) || isSettled(view, peer)))
  if (isDecided) return undefined
  return {
    kind: 'wait',
    mayNeedApproval: true,
    reason: `the disk is Consistent: DRBD is settling after the loss, or was restarted while the peer was away; if this lasts, ${approvalAdvice(view)}`,
  }
}

/** Whether a peer was lost in this boot while the local disk was UpToDate. */
export const hasJustLostPeer = (memory: ReplicaMemory): boolean =>
  [...memory.values()].some((known) => isTrusted(known) && Number.isFinite(known.lostAtMs))

/**
 * Whether the fenced peer is known to have nothing newer, whatever has happened to this node since: the takeover from it is complete, or it
 * was frozen when the whole site lost power.
 */
const isSettled = (view: VerdictView, peer: string): boolean =>
  view.fenced.has(peer) &&
  (view.settled.has(peer) || (wasFrozenBeforeBoot(view.memory.get(peer)) && wasFrozen(view, peer))) &&
  areOthersThere(view)

/** A fenced peer still follows the survivors. So its fence proves nothing while one of those is away. */
function areOthersThere(view: VerdictView): boolean {
  const { resource, fenced, memory } = view
  const isListed = (peer: string): boolean => resource.connections.some((one) => one.peer === peer)
  return (
    [...memory].every(([peer, { isClient }]) => isClient || fenced.has(peer) || isListed(peer)) &&
    resource.connections.every((one) => fenced.has(one.peer) || isDisklessPeer(one) || isAccountedFor(view, one.peer))
  )
}

/** Why a replica that calls itself UpToDate may lack writes that a fenced peer has acknowledged. */
function doubtAboutFenced(view: VerdictView, peer: string): Doubt | undefined {
  const known = view.memory.get(peer)
  if (known === undefined) return needsApproval(view, `there is no record that this replica was UpToDate while ${peer} was connected`)
  if (!isTrusted(known))
    return needsApproval(view, `this replica was not known to be UpToDate when ${peer} was last connected, so it may be stale`)
  // The writer has the newest data.
  if (view.resource.role === 'Primary' || wasResyncTarget(view, peer, known)) return undefined
  if (!isConfirmed(known) && !wasTargetOfAnotherWriter(view.resource, view.memory, peer))
    return needsApproval(
      view,
      `${peer} has not confirmed that this replica was UpToDate since they last connected, so its writes may be missing here`,
    )
  return wasFrozen(view, peer) ? undefined : doubtWithoutFreezeMode(view, peer)
}

/**
 * A resync target never confirms its source, and has nothing newer: DRBD lets it write only through a complete replica. That holds only
 * if no other replica can have been that one unseen. The takeover still needs a proof, because a target states no freeze mode.
 */
function wasResyncTarget(view: VerdictView, peer: string, { lostAtMs = Infinity }: PeerMemory): boolean {
  const isInView = (other: string): boolean =>
    !view.fenced.has(other) && isConnected(view, other) && (view.memory.get(other)?.connectedAtMs ?? Infinity) <= lostAtMs
  const others = [...view.memory.keys(), ...view.resource.connections.map((one) => one.peer)].filter((other) => other !== peer)
  return isIncompletePeer(connectionTo(view.resource, peer)) && others.every((other) => isWithoutDisk(view, other) || isInView(other))
}

/** A resync target that was Secondary beside a Primary has written nothing itself. That Primary must pass its own checks. */
function wasTargetOfAnotherWriter(resource: Resource, memory: ReplicaMemory | undefined, peer: string): boolean {
  // The roles may have changed before a loss that no agent saw.
  const hadWriter = [...(memory?.values() ?? [])].some((one) => one.primaryInEpoch !== undefined && one.lostAtMs !== -Infinity)
  return isIncompletePeer(connectionTo(resource, peer)) && hadWriter && memory?.get(peer)?.primaryInEpoch === undefined
}

/** DRBD keeps showing that state after the connection is lost. */
const isIncompletePeer = (connection: Connection | undefined): boolean =>
  connection?.volumes.every(({ peerDiskState }) => peerDiskState === 'Inconsistent') === true

/** A peer's freeze mode covers only its own writes. A diskless node without freeze mode towards this one may have written through that peer. */
const wasFrozen = ({ statedFreezeMode, memory, fenced, unlocked }: VerdictView, peer: string): boolean =>
  statedFreezeMode.has(peer) && (memory.get(peer)?.absentClients ?? []).every((client) => fenced.has(client) || unlocked.has(client))

function doubtWithoutFreezeMode(view: VerdictView, peer: string): Doubt | undefined {
  const ack = view.lastAcks.get(peer)
  const aloneMs = (ack?.atMs ?? Infinity) - Math.max(view.memory.get(peer)?.lostAtMs ?? Infinity, behindUntilMs(view, peer))
  if (!(aloneMs > MAX_LOST_MS)) return undefined
  // Outstanding answers from voters could still shorten that time enough.
  if (ack?.isWhole !== true)
    return {
      kind: 'wait',
      mayNeedApproval: true,
      reason: `asking the voters for their last ack to ${peer}; if they do not know, ${approvalAdvice(view)}`,
    }
  const time = Number.isFinite(aloneMs) ? `for ${Math.round(aloneMs / 1000)} s` : 'for an unknown time'
  return needsApproval(
    view,
    `${peer} ran on ${time} after its connection to this replica was lost, without freeze mode: it may have written alone`,
  )
}

/**
 * Until when the peer is known to have been unable to write. A node that shuts down in order outdates its replica, and may keep its permit
 * for long afterwards. DRBD lets nobody write to that replica alone. Both ends must agree, because an operator can force it to be Primary.
 * Even then the last report says nothing about the time before it, and an agent reports the same after a boot. So it counts only for as long
 * as a shutdown takes. Every other absent replica must be behind too, or the peer could have caught up from it and written again.
 * Without freeze mode, this end may not show that the peer is behind. The peer's consent before the loss then stands in for that.
 */
function behindUntilMs(view: VerdictView, peer: string): number {
  const { connections } = view.resource
  const absent = connections.filter((one) => one.connectionState !== 'Connected' && !isDisklessPeer(one))
  // DRBD knows nothing of a replica whose connection LINSTOR has deleted.
  const areAllKnown = [...view.memory].every(([other, { isClient }]) => isClient || connections.some((one) => one.peer === other))
  const { lostAtMs = -Infinity, absentClients = [] } = view.memory.get(peer) ?? {}
  // Its consent stops its own workloads, but not a diskless node that writes through it.
  const hasStopped = view.consentedSinceMs(peer) <= lostAtMs && absentClients.length === 0
  const hasLeft = (one: Connection): boolean => isKnownBehind(one) || (one.peer === peer && hasStopped)
  const isBehind = areAllKnown && absent.some((one) => one.peer === peer) && absent.every(hasLeft) && areOthersThere(view)
  const reportedAtMs = (isBehind ? view.reportedBehindAtMs.get(peer) : undefined) ?? -Infinity
  return Math.min(reportedAtMs, lostAtMs + MAX_SHUTDOWN_MS)
}

/** Whether the peer's loss and fence would leave no doubt about its writes. Reports carry this, so that any agent can predict a failover. */
export function survivesLossOf(resource: Resource, memory: ReplicaMemory | undefined, peer: string): boolean {
  const { role, connections } = resource
  const known = memory?.get(peer)
  if (known === undefined) return connections.some((one) => one.peer === peer && isDisklessPeer(one))
  const replicas = connections.filter((one) => !isDisklessPeer(one))
  const isOnlyTarget = replicas.length === 1 && replicas[0]?.peer === peer && isIncompletePeer(replicas[0])
  const isOtherTarget = known.lostAtMs === undefined && wasTargetOfAnotherWriter(resource, memory, peer)
  if (role === 'Primary' || isOnlyTarget || isOtherTarget) return isTrusted(known)
  return known.confirmation === 'confirmed' && (known.lostAtMs === undefined || known.hasPeerFreezeMode === true)
}
