/** Which fenced peers are known to have had freeze mode when they were lost, so that cutting them off is proof enough (docs/protocol/freeze-mode.md). Pure. */
import { epochBeforeFence } from '../../../consensus/protocol/forced.ts'
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { fencedNodes, type Member, memberOf, type Membership } from '../../../consensus/protocol/membership.ts'
import type { CompleteReport, StorageEntry } from '../../../consensus/wire/storage-report.ts'
import { type PeerMemory, wasFrozenBeforeBoot } from '../memory.ts'
import { excludesTakeover } from './blackout.ts'
import type { EpochsOfPeers } from './stored-replicas.ts'

/** A peer that said nothing for so long before the connection was lost may have been changed in that time. */
const OLDEST_STATEMENT_MS = 10_000
/** The same while this node saw no sign of a change. It covers a watchdog of 30 s and a `ping-int` of 15 s. */
const OLDEST_STEADY_STATEMENT_MS = 60_000

export interface StatementFacts {
  /** The resources that `memoryOf` knows. */
  readonly resources?: readonly string[]
  readonly self: NodeId
  /** See steady-connections.ts. Undefined if the connection is not steady. */
  readonly steadySinceMs?: (resource: string, peer: NodeId) => number | undefined
  /** The last report of a peer, whatever the epoch in which it was made. */
  readonly lastReport: (peer: Member) => CompleteReport | undefined
  readonly memoryOf: (resource: string, peer: string) => PeerMemory | undefined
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
export function keepStatements(kept: EpochsOfPeers, now: Membership, before: Membership | undefined, facts: StatementFacts): EpochsOfPeers {
  const fenced = new Set<string>(fencedNodes(now))
  const next = new Map<string, Map<string, number>>()
  for (const [resource, peers] of kept) next.set(resource, new Map([...peers].filter(([peer]) => fenced.has(peer))))
  if (wasFenced(facts.self, now, before)) return next
  const ownFence = memberOf(now, facts.self)?.lastFence ?? 0
  for (const peer of before?.members ?? []) {
    const report = facts.lastReport(peer)
    if (!fenced.has(peer.node) || peer.standing === 'fenced') continue
    const keep = (resource: string): unknown =>
      next.set(resource, new Map(next.get(resource)).set(peer.node, epochBeforeFence(now, peer.node)))
    if (!report) {
      // After a blackout only the saved statement is left. A voter has killed for its last fence, which voids older statements.
      if (memberOf(now, facts.self)?.standing === 'voting' && excludesTakeover(now, peer.node))
        for (const resource of facts.resources ?? []) if (wasFrozenBeforeBoot(facts.memoryOf(resource, peer.node))) keep(resource)
      continue
    }
    // Epoch 0 fences nobody.
    if (ownFence !== 0 && report.epoch <= ownFence) continue
    for (const entry of report.entries)
      if (entry.hasFreezeMode && entry.peer === facts.self && isOfLastConnection(report, entry, peer.node, facts)) keep(entry.resource)
  }
  return next
}

/** Whether the statement concerns the connection that was lost, and still held at that time. */
function isOfLastConnection(
  { receivedAtMs }: CompleteReport,
  { resource, losses }: StorageEntry,
  peer: NodeId,
  facts: StatementFacts,
): boolean {
  const memory = facts.memoryOf(resource, peer)
  if (memory === undefined) return true
  const isSteady = receivedAtMs >= (facts.steadySinceMs?.(resource, peer) ?? Infinity)
  const oldestMs = isSteady ? OLDEST_STEADY_STATEMENT_MS : OLDEST_STATEMENT_MS
  const isRecent = memory.lostAtMs === undefined || receivedAtMs >= memory.lostAtMs - oldestMs
  // The peer may report a new connection before this node has read it.
  const isIdentified = losses !== undefined && losses === memory.peerLosses && losses > (memory.formerPeerLosses ?? Infinity)
  return isRecent && (isIdentified || receivedAtMs >= (memory.connectedAtMs ?? -Infinity))
}

/** The peers whose statement for this resource counts for their last fence. */
export function statedPeers(statements: EpochsOfPeers, membership: Membership, resource: string): ReadonlySet<string> {
  const peers = [...(statements.get(resource) ?? [])]
  return new Set(
    peers.flatMap(([peer, epoch]) =>
      memberOf(membership, peer as NodeId)?.standing === 'fenced' && epoch >= epochBeforeFence(membership, peer as NodeId) ? [peer] : [],
    ),
  )
}
