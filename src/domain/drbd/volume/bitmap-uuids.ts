/**
 * Finds a bitmap UUID that the source of a resync has kept (docs/protocol/suspect-replicas.md, "Stale bitmap UUIDs"). Pure.
 *
 * With it, DRBD would copy the whole volume after the peer's next outage. A handshake between equal replicas clears it. But a handshake
 * also erases marks, and a Primary would freeze for it, so it waits until the volume is *quiet*.
 *
 *   state          event                                      next state
 *   any            a resync to the peer begins                unchecked
 *   unchecked      `get-gi` shows a bitmap UUID               stale
 *   unchecked      it shows none, or the connection is lost   none
 *   stale          the connection is lost                     reconnecting
 *   reconnecting   the connection is back                     none
 */
import { type Connection, connectionTo, hasDisk, isConnectedUpToDate, isDisklessPeer, markedKib } from '../model.ts'
import { MAX_HOLD_MS, REPORT_EVERY_MS, STALLED_AFTER_MS } from '../times.ts'
import { isNew, type RepairReading } from './suspicion.ts'

export interface BitmapUuid {
  readonly kind: 'unchecked' | 'stale' | 'reconnecting'
  /** Since when the volume has been quiet, or reconnecting. Infinity while it is neither. */
  readonly sinceMs: number
}

/** By peer. None of this is saved. */
export type BitmapUuids = ReadonlyMap<string, BitmapUuid>

export interface UuidReading extends RepairReading {
  /** No replica is in doubt, no migration is prepared, both nodes vote, and this agent may repair. */
  readonly mayReconnect: (peer: string) => boolean
}

/** A diskless VM writes, every node is connected, and each has just reported no mark, no hanging write and no freeze. */
function isQuiet({ resource, reportOf, nowMs }: RepairReading): boolean {
  const { role, connections } = resource
  const isInSync = (one: Connection): boolean =>
    (isDisklessPeer(one) ? one.connectionState === 'Connected' : isConnectedUpToDate(one) && markedKib(one) === 0) &&
    one.volumes.every(({ replicationState }) => replicationState === 'Established')
  const agrees = ({ peer }: Connection): boolean => {
    const { ends = [], receivedAtMs = -Infinity } = reportOf(peer) ?? {}
    const isClean = ends.every(({ isConnected, isFrozen, repair }) => isConnected && !isFrozen && repair !== undefined && !repair.hasMarks)
    return isClean && ends.length > 0 && nowMs - receivedAtMs < 2 * REPORT_EVERY_MS
  }
  // DRBD would refuse the start of a VM on either replica's node while they are apart.
  const writers = connections.filter(({ peerRole }) => peerRole === 'Primary')
  const isWritten = role === 'Secondary' && writers.length === 1 && writers.every(isDisklessPeer)
  return isWritten && hasDisk(resource, 'UpToDate') && connections.every((one) => isInSync(one) && agrees(one))
}

function nextOf(
  before: BitmapUuid | undefined,
  { peer, connectionState, losses, signals }: Connection,
  reading: UuidReading,
): BitmapUuid | undefined {
  const { previous, nowMs, mayReconnect } = reading
  const isNewResync = isNew(signals?.resyncedTo, reading)
  const known = isNewResync ? ({ kind: 'unchecked', sinceMs: Infinity } as const) : before
  if (known === undefined) return undefined
  const isLost = connectionState !== 'Connected' || (!isNewResync && losses !== (previous && connectionTo(previous, peer))?.losses)
  if (known.kind === 'reconnecting') return isLost && nowMs - known.sinceMs < MAX_HOLD_MS ? known : undefined
  if (isLost) return known.kind === 'stale' ? { kind: 'reconnecting', sinceMs: nowMs } : undefined
  return { ...known, sinceMs: mayReconnect(peer) && isQuiet(reading) ? Math.min(known.sinceMs, nowMs) : Infinity }
}

export function nextBitmapUuids(before: BitmapUuids, reading: UuidReading): BitmapUuids {
  const next = reading.resource.connections.flatMap((one) => {
    const known = nextOf(before.get(one.peer), one, reading)
    return known ? [[one.peer, known] as const] : []
  })
  return next.length === 0 && before.size === 0 ? before : new Map(next)
}

/** DRBD marks a missed write late, so the volume must have been quiet for some time. */
export const isDue = ({ kind, sinceMs }: BitmapUuid, nowMs: number): boolean =>
  kind !== 'reconnecting' && nowMs - sinceMs >= STALLED_AFTER_MS

/** @param output of `drbdsetup get-gi`, which begins with the current UUID and the bitmap UUID */
export function afterCheck(before: BitmapUuids, peer: string, output: string): BitmapUuids {
  const isStale = /^[\dA-F]{16}:(?!0{16})[\dA-F]{16}:/.test(output)
  const check = ([one, known]: readonly [string, BitmapUuid]): readonly (readonly [string, BitmapUuid])[] =>
    one === peer ? (isStale ? [[one, { ...known, kind: 'stale' }]] : []) : [[one, known]]
  return new Map([...before].flatMap(check))
}
