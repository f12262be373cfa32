/**
 * Finds a bitmap UUID that the source of a resync has kept (docs/protocol/suspect-replicas.md, "Stale bitmap UUIDs"). Pure.
 *
 * With it, DRBD would copy the whole volume after the peer's next outage. A handshake between equal replicas clears it. That also erases
 * marks, and a Primary would freeze for it, so it waits until the volume is *quiet*.
 *
 *   state        event                                      next state
 *   any          a resync to the peer begins                unchecked
 *   any          the connection is lost                     none
 *   unchecked    `get-gi` shows a bitmap UUID               stale
 *   unchecked    it shows none, or fails                    none
 */
import { type Connection, connectionTo, hasDisk, isConnectedUpToDate, isDisklessPeer, markedKib } from '../model.ts'
import { STALLED_AFTER_MS } from '../times.ts'
import { isNew, type RepairReading } from './suspicion.ts'

export interface BitmapUuid {
  readonly kind: 'unchecked' | 'stale'
  /** Infinity while the volume is not quiet. */
  readonly quietSinceMs: number
}

/** By peer. None of this is saved. */
export type BitmapUuids = ReadonlyMap<string, BitmapUuid>

/** Every node is connected, and none reports a mark, a hanging write, a suspicion or a freeze. */
function isQuiet({ resource, reportOf }: RepairReading): boolean {
  const isInSync = (one: Connection): boolean =>
    (isDisklessPeer(one) ? one.connectionState === 'Connected' : isConnectedUpToDate(one) && markedKib(one) === 0) &&
    one.volumes.every(({ replicationState }) => replicationState === 'Established')
  const agrees = ({ peer }: Connection): boolean =>
    reportOf(peer)?.ends.every(
      ({ isConnected, isFrozen, repair }) => isConnected && !isFrozen && repair !== undefined && !repair.hasMarks,
    ) === true
  return resource.role === 'Secondary' && hasDisk(resource, 'UpToDate') && resource.connections.every((one) => isInSync(one) && agrees(one))
}

/** @param mayReconnect no replica is in doubt, both nodes vote, and this agent may repair */
export function nextBitmapUuids(before: BitmapUuids, reading: RepairReading, mayReconnect: (peer: string) => boolean): BitmapUuids {
  const { resource, previous, nowMs } = reading
  const next = resource.connections.flatMap((one) => {
    const { peer, connectionState, peerRole, losses, signals } = one
    const isKept = losses === (previous && connectionTo(previous, peer))?.losses
    const known: BitmapUuid | undefined = isNew(signals?.resyncedTo, reading)
      ? { kind: 'unchecked', quietSinceMs: Infinity }
      : isKept
        ? before.get(peer)
        : undefined
    if (known === undefined || connectionState !== 'Connected') return []
    const isWaiting = peerRole === 'Secondary' && mayReconnect(peer) && isQuiet(reading)
    return [[peer, { ...known, quietSinceMs: isWaiting ? Math.min(known.quietSinceMs, nowMs) : Infinity }] as const]
  })
  return next.length === 0 && before.size === 0 ? before : new Map(next)
}

/** DRBD marks a missed write late, so the volume must have been quiet for some time. */
export const isDue = ({ quietSinceMs }: BitmapUuid, nowMs: number): boolean => nowMs - quietSinceMs >= STALLED_AFTER_MS

/** @param output of `drbdsetup get-gi`, which begins with the current UUID and the bitmap UUID */
export function afterCheck(before: BitmapUuids, peer: string, output: string): BitmapUuids {
  const isStale = /^[\dA-F]{16}:(?!0{16})[\dA-F]{16}:/.test(output)
  const check = ([one, known]: readonly [string, BitmapUuid]): readonly (readonly [string, BitmapUuid])[] =>
    one === peer ? (isStale ? [[one, { ...known, kind: 'stale' }]] : []) : [[one, known]]
  return new Map([...before].flatMap(check))
}
