/** Notices two replicas that differ without a suspicion, as after an online verify (docs/protocol/suspect-replicas.md, "Stalled resyncs"). Pure. */
import { type Connection, connectionTo, isConnectedUpToDate, isDisklessPeer, isIn } from '../model.ts'
import { STALLED_AFTER_MS } from '../times.ts'
import type { Stall, Stalls } from './stalls.ts'
import { isNew, type RepairReading } from './suspicion.ts'

const hasLastingMarks = (stall: Stall | undefined, nowMs: number): boolean =>
  stall?.kind === 'marked' && nowMs - stall.sinceMs >= STALLED_AFTER_MS

/**
 * The peers whose replica differs from this one. This is saved, because a reconnect erases the marks and not the difference. It ends when
 * those marks are copied, or with the next verify.
 * @param isRepaired whether a copy will cover the marks for that peer
 */
export function nextDiffering(
  before: ReadonlySet<string> | undefined,
  stalls: Stalls,
  reading: RepairReading,
  isRepaired: (peer: string) => boolean,
): ReadonlySet<string> | undefined {
  const { resource, previous, nowMs } = reading
  const differs = (connection: Connection): boolean => {
    const was = previous && connectionTo(previous, connection.peer)
    const isResynced =
      resource.resyncs !== previous?.resyncs || connection.resyncs !== was?.resyncs || isIn(connection, 'SyncSource', 'SyncTarget')
    const isCopied = isResynced && was !== undefined && isConnectedUpToDate(was) && was.losses === connection.losses
    const isKept = before?.has(connection.peer) === true && !isCopied && !isNew(connection.signals?.verified, reading)
    return !isDisklessPeer(connection) && (isKept || (!isRepaired(connection.peer) && hasLastingMarks(stalls.get(connection.peer), nowMs)))
  }
  const peers = resource.connections.filter(differs).map(({ peer }) => peer)
  return peers.length > 0 ? new Set(peers) : undefined
}
