/**
 * Hides the marks that a resync leaves for a third replica (docs/protocol/suspect-replicas.md, "Stale marks"). Pure.
 *
 * A resync target marks each block that it receives for the third replica, which has marked the same blocks for the target. DRBD often
 * fails to clear those marks. They show no missing write: the source has the same blocks, and its own marks for either still count.
 */
import { type Connection, connectionTo, hasDisk, isConnectedUpToDate, isDisklessPeer, markedKib, type Resource } from '../model.ts'

/** In KiB, by peer. */
export type StaleMarks = ReadonlyMap<string, number>

type IsSuspect = (peer: string) => boolean

/** The peer from which a resync has ended since the previous reading. */
function sourceOf(resource: Resource, previous: Resource | undefined): string | undefined {
  if (!previous || !hasDisk(resource, 'UpToDate')) return undefined
  if (!hasDisk(previous, 'Inconsistent') && previous.resyncs === resource.resyncs) return undefined
  const last = Math.max(...resource.connections.map(({ signals }) => signals?.resyncedFrom ?? 0))
  return resource.connections.find(({ signals }) => signals?.resyncedFrom === last)?.peer
}

/** A handshake erases the marks, and a resync between these two replicas copies them. */
function isCleared({ connectionState, losses, signals }: Connection, before: Connection | undefined): boolean {
  const hasReconnected =
    before !== undefined && connectionState === 'Connected' && (before.connectionState !== 'Connected' || before.losses !== losses)
  return hasReconnected || signals?.resyncedFrom !== before?.signals?.resyncedFrom || signals?.resyncedTo !== before?.signals?.resyncedTo
}

/**
 * Whether an equal replica has completed that peer's resync while the one from here was paused. Beside another writer, the marks may be
 * missed writes, and are copied (accusations.ts).
 */
function isResyncedByOther(target: Connection, resource: Resource, previous: Resource | undefined, isSuspect: IsSuspect): boolean {
  const before = previous && connectionTo(previous, target.peer)
  if (before?.volumes.some(({ replicationState }) => replicationState === 'PausedSyncS') !== true) return false
  const replicas = resource.connections.filter((one) => one !== target && !isDisklessPeer(one))
  const hasOtherWriter = (one: Resource | undefined): boolean =>
    one?.role === 'Primary' || one?.connections.some(({ peer, peerRole }) => peer !== target.peer && peerRole === 'Primary') === true
  return (
    isConnectedUpToDate(target) &&
    !isCleared(target, before) &&
    ![resource, previous].some(hasOtherWriter) &&
    replicas.length > 0 &&
    replicas.every((one) => isConnectedUpToDate(one) && markedKib(one) === 0 && !isSuspect(one.peer))
  )
}

/** Both readings are as DRBD shows them. */
export function nextStaleMarks(
  before: StaleMarks | undefined,
  resource: Resource,
  previous: Resource | undefined,
  isSuspect: IsSuspect,
): StaleMarks | undefined {
  const source = sourceOf(resource, previous)
  const staleKib = (one: Connection): number => {
    const { peer, volumes } = one
    // Its suspicion must not end because this replica shows no mark. But no copy clears those for a Primary.
    if (isSuspect(peer) && one.peerRole !== 'Primary') return 0
    const isThird = peer !== source && !isSuspect(peer) && volumes.every(({ replicationState }) => replicationState === 'Established')
    if ((source !== undefined && isThird && !isSuspect(source)) || isResyncedByOther(one, resource, previous, isSuspect))
      return markedKib(one)
    // A write to a marked block clears its mark.
    return isCleared(one, previous && connectionTo(previous, peer)) ? 0 : Math.min(before?.get(peer) ?? 0, markedKib(one))
  }
  if (resource.connections.every((one) => markedKib(one) === 0)) return undefined
  const stale = resource.connections.map((one) => [one.peer, staleKib(one)] as const).filter(([, kib]) => kib > 0)
  return stale.length > 0 ? new Map(stale) : undefined
}

export function withoutStaleMarks(resource: Resource, stale: StaleMarks | undefined): Resource {
  if (stale === undefined) return resource
  const connections = resource.connections.map((one) => {
    if (!stale.has(one.peer)) return one
    // The rules read only the sum of a connection's marks.
    const leftKib = markedKib(one) - (stale.get(one.peer) ?? 0)
    return { ...one, volumes: one.volumes.map((volume, index) => ({ ...volume, outOfSyncKib: index === 0 ? leftKib : 0 })) }
  })
  return { ...resource, connections }
}
