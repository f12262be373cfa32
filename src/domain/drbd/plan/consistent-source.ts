/**
 * Reconnects the targets of a resync source that is Consistent, or was so (docs/protocol/suspect-replicas.md, "Stalled resyncs"). Pure.
 * The agent connects each target again (connections.ts), and ends each connection only once.
 */
import type { NextStep } from '../commands.ts'
import { type Connection, hasDisk, isConsistent, type Resource } from '../model.ts'
import { AWAITED_SOURCE_MS, MAX_CONSISTENT_SOURCE_MS, STALLED_AFTER_MS } from '../times.ts'
import type { ReplicaMemory } from '../volume/memory.ts'

/**
 * After the loss of its Primary, DRBD 9.3.3 calls a source Consistent until it has begun a new resync to each connected replica, or that
 * connection has ended. A resync that is running already would so delay a failover, or the return of the writer, for hours.
 */
export function planConsistentSource(
  resource: Resource,
  memory: ReplicaMemory | undefined,
  nowMs: number,
  reportedAtMs: (peer: string) => number,
): Extract<NextStep, { kind: 'run' }> | undefined {
  if (resource.role !== 'Secondary' || !isConsistent(resource)) return undefined
  // A peer may have begun to write while this agent was down.
  const losses = [...(memory?.values() ?? [])].flatMap(({ primaryInEpoch, lostAtMs }) =>
    lostAtMs !== undefined && (primaryInEpoch !== undefined || lostAtMs === -Infinity) ? [lostAtMs] : [],
  )
  if (losses.length === 0) return undefined
  const lostAtMs = Math.max(...losses)
  // A writer that is alive waits for this (hold.ts).
  const isAwaited = [...(memory ?? [])].some(([peer, one]) => one.primaryInEpoch !== undefined && reportedAtMs(peer) > lostAtMs)
  const [olderMs, newerMs] = isAwaited ? [AWAITED_SOURCE_MS, MAX_CONSISTENT_SOURCE_MS] : [MAX_CONSISTENT_SOURCE_MS, STALLED_AFTER_MS]
  // DRBD's own copy of the lost writer's last writes is short, and should end undisturbed.
  const hasJustBegun = ({ signals }: Connection): boolean => (signals?.resyncedTo ?? 0) > (resource.signals?.disturbed ?? Infinity)
  const isOlderTarget = (one: Connection): boolean =>
    one.connectionState === 'Connected' &&
    hasDisk(one, 'Inconsistent') &&
    (memory?.get(one.peer)?.connectedAtMs ?? -Infinity) <= lostAtMs &&
    nowMs - lostAtMs >= (hasJustBegun(one) ? newerMs : olderMs)
  const target = resource.connections.find(isOlderTarget)
  if (target === undefined) return undefined
  const { peer, peerNodeId } = target
  return {
    kind: 'run',
    command: { kind: 'disconnect-force', resource: resource.name, peer, peerNodeId },
    why: `DRBD keeps this replica Consistent until its resync to ${peer} stops`,
  }
}

/**
 * A resync that began while its source was Consistent survives the promotion of that source. But DRBD 9.3.3 closes its connection when a VM
 * opens the target, which leaves that VM without data. A new handshake prevents that.
 * @param targets the peers that it has resynced ever since this agent promoted it
 */
export function planPromotedSource(
  { name, role, connections }: Resource,
  targets: readonly string[] = [],
): Extract<NextStep, { kind: 'run' }> | undefined {
  const target = connections.find(({ peer, peerRole }) => targets.includes(peer) && role === 'Secondary' && peerRole === 'Secondary')
  if (target === undefined) return undefined
  const { peer, peerNodeId } = target
  return {
    kind: 'run',
    command: { kind: 'disconnect-force', resource: name, peer, peerNodeId },
    why: `DRBD would stop the resync when a VM starts on ${peer}, because it began before the promotion`,
  }
}
