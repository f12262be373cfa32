/** Which fenced peers are known to have had freeze mode when they were lost, so that cutting them off is proof enough (docs/protocol/freeze-mode.md). Pure. */
import { epochBeforeFence, forcedConfirmation, isFencedByRecovery } from '../../../consensus/protocol/forced.ts'
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { fencedNodes, type Member, memberOf, type Membership } from '../../../consensus/protocol/membership.ts'
import { type CompleteReport, entriesFor, type StorageEntry } from '../../../consensus/wire/storage-report.ts'
import type { ShownResource } from '../adapter/show.ts'
import { isConnectedUpToDate, isDisklessPeer, type Resource } from '../model.ts'
import { isFreezing } from './freeze-mode.ts'
import { type PeerMemory, type ReplicaMemory, wasFrozenBeforeBoot } from './memory.ts'
import type { SavedVolume } from './saved-volume.ts'
import { MAX_STATEMENT_AGE_MS, MAX_STEADY_STATEMENT_AGE_MS } from '../times.ts'

export interface StatementFacts {
  readonly resource: string
  readonly self: NodeId
  /** See `Steady`. Undefined if the connection is not steady. */
  readonly steadySinceMs: (peer: NodeId) => number | undefined
  /** The last report of a peer, whatever the epoch in which it was made. */
  readonly lastReport: (peer: Member) => CompleteReport | undefined
}

/**
 * Whether this node was fenced under `before` or since. Its peers may have gone on without it then, also while it followed them again, so that all they
 * have said until now is void.
 */
export function wasFenced(self: NodeId, now: Membership, before: Membership | undefined): boolean {
  const was = before && memberOf(before, self)
  return was?.standing === 'fenced' || was?.lastFence !== memberOf(now, self)?.lastFence
}

/** A statement from an epoch that is over may be from one in which this node was fenced. What was heard under it in time is kept. */
export const isCurrent = (report: Pick<CompleteReport, 'epoch'>, now: Membership | undefined): boolean =>
  now === undefined || report.epoch >= now.epoch

/**
 * Records, for each newly fenced peer with a valid statement, the epoch before its fence. A peer unlocks towards this node only if this
 * node is fenced, so other epochs do not invalidate its statement.
 */
export function keepStatements(
  { stated, memory }: SavedVolume,
  now: Membership,
  before: Membership | undefined,
  facts: StatementFacts,
): SavedVolume['stated'] {
  const fenced = new Set<string>(fencedNodes(now))
  const next = new Map([...stated].filter(([peer]) => fenced.has(peer)))
  if (wasFenced(facts.self, now, before)) return next
  const ownFence = memberOf(now, facts.self)?.lastFence ?? 0
  for (const peer of before?.members ?? []) {
    const [report, known] = [facts.lastReport(peer), memory?.get(peer.node)]
    if (!fenced.has(peer.node) || peer.standing === 'fenced') continue
    // Epoch 0 fences nobody.
    if (report && ownFence !== 0 && report.epoch <= ownFence) continue
    const isStated = report
      ? entriesFor(report.entries, facts.resource).some(
          (entry) =>
            entry.hasFreezeMode && entry.peer === facts.self && isOfLastConnection(report, entry, known, facts.steadySinceMs(peer.node)),
        )
      : // After a blackout only the saved statement is left. A voter has killed for its last fence, which voids older statements.
        memberOf(now, facts.self)?.standing === 'voting' && excludesTakeover(now, peer.node) && wasFrozenBeforeBoot(known)
    if (isStated) next.set(peer.node, epochBeforeFence(now, peer.node))
  }
  return next
}

/** Whether the statement concerns the connection that was lost, and still held at that time. */
function isOfLastConnection(
  { receivedAtMs }: CompleteReport,
  { losses }: StorageEntry,
  memory?: PeerMemory,
  steadySinceMs = Infinity,
): boolean {
  if (memory === undefined) return true
  const isSteady = receivedAtMs >= steadySinceMs
  const oldestMs = isSteady ? MAX_STEADY_STATEMENT_AGE_MS : MAX_STATEMENT_AGE_MS
  const isRecent = memory.lostAtMs === undefined || receivedAtMs >= memory.lostAtMs - oldestMs
  // The peer may report a new connection before this node has read it.
  const isIdentified = losses !== undefined && losses === memory.peerLosses && losses > (memory.formerPeerLosses ?? Infinity)
  return isRecent && (isIdentified || receivedAtMs >= (memory.connectedAtMs ?? -Infinity))
}

/** The peers whose statement for this resource counts for their last fence. */
export function statedPeers({ stated }: SavedVolume, membership: Membership): ReadonlySet<string> {
  const peers = new Set<string>()
  for (const [peer, epoch] of stated)
    if (memberOf(membership, peer as NodeId)?.standing === 'fenced' && epoch >= epochBeforeFence(membership, peer as NodeId))
      peers.add(peer)
  return peers
}

/**
 * Whether the peer's fence shows that its side never continued alone, which the register would have recorded. A forced epoch shows nothing, and neither does a
 * preferred room without a witness: the other room may have taken over while this one was off.
 */
function excludesTakeover(membership: Membership, peer: NodeId): boolean {
  if (forcedConfirmation(membership, peer)) return false
  const fence = membership.fenceVotes.find(({ epoch }) => epoch === memberOf(membership, peer)?.lastFence)
  return fence?.votes.some(([voter]) => voter.startsWith('witness/')) === true
}

/** The memory in which a replica that followed a peer is trusted again, once a recovery has fenced that peer. How long the peer ran on is still checked. */
export function afterRecovery(membership: Membership, memory: ReplicaMemory): ReplicaMemory {
  const followed = [...memory].filter(
    ([peer, { confirmation }]) => confirmation === 'followed' && isFencedByRecovery(membership, peer as NodeId),
  )
  if (followed.length === 0) return memory
  return new Map([...memory, ...followed.map(([peer, known]) => [peer, { ...known, confirmation: 'confirmed' }] as const)])
}

/**
 * By peer: since when nothing on this node has suggested that it left freeze mode. It is not saved, like the statements themselves.
 *
 * A peer's statement can be old when DRBD loses that peer: its agent may have hung long before the watchdog reset the node, and DRBD needs
 * `ping-int` to notice. Two things could have made the statement false meanwhile. LINSTOR may have changed the options, which it does at
 * this end too while this satellite is online. Or the peer's disk may have failed, which DRBD shows here. Neither sign is certain, so
 * watching for both only extends the time for which a statement counts.
 */
type Steady = ReadonlyMap<string, number>

/** @param unlocked the peers that this agent unlocked. It does that to diskless ones in normal operation, so it is no sign of a change. */
export function steadyAfter(
  before: Steady,
  resource: Resource,
  shown: ShownResource | undefined,
  unlocked: ReadonlySet<string>,
  readAtMs: number,
): Steady {
  const steady = resource.connections.flatMap((connection): (readonly [string, number])[] => {
    const sinceMs = before.get(connection.peer)
    const isOwnChange = isDisklessPeer(connection) && unlocked.has(connection.peer)
    if (!isOwnChange && !isFreezing(shown, connection)) return []
    if (connection.connectionState !== 'Connected') return sinceMs === undefined ? [] : [[connection.peer, sinceMs]]
    return isConnectedUpToDate(connection) || isDisklessPeer(connection) ? [[connection.peer, sinceMs ?? readAtMs]] : []
  })
  return new Map(steady)
}
