/** Times each connection that is not in sync, and decides when to reconnect it (docs/protocol/suspect-replicas.md, "Stalled resyncs"). Pure. */
import { type Connection, hasDisk, isConnectedUpToDate, isDiskless, isIn, markedKib } from '../model.ts'
import { STALLED_AFTER_MS } from '../times.ts'
import type { ResyncProgress } from './resync-progress.ts'
import { type StallCause, stallCause, type StallReading } from './stall-causes.ts'
import { endTo } from './suspicion.ts'

/** One connection that is not in sync. None of this is saved. */
export interface Stall {
  /**
   * - `stuck`: a new handshake ends it.
   * - `half-open`: only the peer is connected. A new handshake ends that too.
   * - `marked`: both are UpToDate, but blocks are marked. A handshake would erase the marks, and leave the difference.
   * - `retrying`: it was stuck, and has made no progress since.
   */
  readonly kind: 'stuck' | 'half-open' | 'marked' | 'retrying'
  /** Only while it is stuck. */
  readonly cause?: StallCause | undefined
  readonly sinceMs: number
  /** How long it was stuck before the last reconnect. */
  readonly waitedMs: number
  /** A reconnect can fit between two reviews. */
  readonly losses: number | undefined
}

export type Stalls = ReadonlyMap<string, Stall>

/** The peer's agent may have noticed the stall first. An even earlier loss is the network's, and does not count as an attempt. */
const EARLIEST_RECONNECT_MS = STALLED_AFTER_MS / 2

/** With two Primaries, the reconnect of a replica can be committed at that end only. The other end then waits for ever. */
const isHalfOpen = ({ peer, connectionState }: Connection, { self, reportOf }: StallReading): boolean =>
  connectionState === 'Connecting' && endTo(reportOf(peer), self)?.isConnected === true

/** Each reconnect of such a peer begins a short resync, which leaves it incomplete. */
const lacksWriter = ({ peer }: Connection, { resource, reportOf }: StallReading): boolean =>
  resource.connections.some((one) => one.peerRole === 'Primary' && endTo(reportOf(peer), one.peer)?.isConnected === false)

/** @param resync the one to this replica */
export function nextStalls(before: Stalls, reading: StallReading, resync?: ResyncProgress): Stalls {
  const { resource, nowMs } = reading
  const stalls = new Map<string, Stall>()
  for (const connection of resource.connections) {
    const known = before.get(connection.peer)
    const isInSync = hasDisk(resource, 'UpToDate') && isConnectedUpToDate(connection)
    const isMarked = isInSync && isIn(connection, 'Established') && markedKib(connection) > 0
    const isResyncing = isIn(connection, 'SyncSource', 'SyncTarget', 'PausedSyncS', 'PausedSyncT')
    const hasProgress = isInSync || (isResyncing && !lacksWriter(connection, reading))
    const wasStuck = known?.kind === 'half-open' ? known.waitedMs > 0 : known !== undefined && known.kind !== 'marked'
    const hasBothDisks = ![resource, connection].some((end) => hasDisk(end, 'Diskless'))
    const isCopying = resync?.kibPerSecond !== undefined && resync.moved.atMs === resync.atMs
    const isUnsettled = isDiskless(resource)
      ? connection.connectionState !== 'Connected'
      : hasBothDisks && !(hasProgress && (!hasDisk(resource, 'Inconsistent') || isCopying))
    const isRetrying = wasStuck && isUnsettled
    const otherwise = isHalfOpen(connection, reading) ? 'half-open' : isMarked ? 'marked' : isRetrying ? 'retrying' : undefined
    const cause = stallCause(connection, reading, resync)
    const kind = cause === undefined ? otherwise : 'stuck'
    if (kind === undefined) continue
    const { peer, losses, connectionState } = connection
    const isLost = connectionState !== 'Connected' || losses !== known?.losses
    const stuckMs = known?.kind === 'stuck' && isLost ? nowMs - known.sinceMs : 0
    const waitedMs = stuckMs >= EARLIEST_RECONNECT_MS ? stuckMs : (known?.waitedMs ?? 0)
    stalls.set(
      peer,
      kind === known?.kind && losses === known.losses ? { ...known, cause } : { kind, cause, sinceMs: nowMs, waitedMs, losses },
    )
  }
  return stalls.size === 0 && before.size === 0 ? before : stalls
}

/** Each further attempt gets twice the time, so the exchange of a very large bitmap still ends. */
export function needsReconnect(stall: Stall | undefined, nowMs: number): boolean {
  if (stall?.kind === 'half-open') return nowMs - stall.sinceMs >= STALLED_AFTER_MS
  return stall?.kind === 'stuck' && nowMs - stall.sinceMs >= Math.max(STALLED_AFTER_MS, 2 * stall.waitedMs)
}

/** It is stuck again after a reconnect, or no reconnect was possible. Further reconnects do not end that. */
export function isStuckForGood(stall: Stall | undefined, nowMs: number): boolean {
  if (stall?.kind !== 'stuck' && stall?.kind !== 'retrying') return false
  const stuckMs = stall.kind === 'stuck' ? nowMs - stall.sinceMs : 0
  return stall.waitedMs >= 2 * STALLED_AFTER_MS || stuckMs >= (stall.waitedMs >= STALLED_AFTER_MS ? 1 : 3) * STALLED_AFTER_MS
}
