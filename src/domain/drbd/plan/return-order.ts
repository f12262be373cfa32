/**
 * Two fenced replicas return one after the other, and the newer one first (docs/protocol/freeze-mode.md, "Connections"). Pure.
 *
 * In a handshake, a resync target shows the data generation of its source. A survivor that is ahead of that source then sends only what
 * the source lacks, and DRBD 9.3.3 calls the half-finished copy UpToDate. This cannot happen once the source has met the survivor. The
 * order is strict, so no two replicas wait for each other.
 */
import type { StorageEntry } from '../../../consensus/wire/storage-report.ts'
import { type Connection, hasDisk, isComplete, isDisklessPeer, type Resource } from '../model.ts'
import { MAX_SOURCE_WAIT_MS } from '../times.ts'

export interface ReturnFacts {
  readonly resource: Resource
  /** The epoch of the node's present fence, if it is fenced. */
  readonly fenceOf: (node: string) => number | undefined
  readonly reportOf: (node: string) => readonly StorageEntry[] | undefined
  /** For how long the node has reported in this epoch. */
  readonly heardForMs: (node: string) => number
  /** See `ConnectionView`. */
  readonly tried: ReadonlySet<string>
}

/** It stays a resync source until it has received the survivor's bitmap. */
const isUncompared = ({ volumes }: Connection): boolean =>
  volumes.some(({ replicationState }) => replicationState === 'Off' || replicationState === 'WFBitMapS')

/** This agent has just admitted it, and DRBD has not refused it. */
export const isOnItsWay = ({ peer, connectionState }: Connection, tried: ReadonlySet<string>): boolean =>
  tried.has(peer) && connectionState !== 'StandAlone'

/** Whether a survivor keeps this fenced replica out, because it may be resyncing from another one that is still away. */
export function awaitsSource({ resource, fenceOf, reportOf, heardForMs, tried }: ReturnFacts, target: Connection): boolean {
  if (!isComplete(resource) || isDisklessPeer(target) || target.connectionState === 'Connected') return false
  const endOf = ({ peer }: Connection): StorageEntry | undefined => reportOf(peer)?.[0]
  // A volume that is not up yet has no verdict, and an agent of 0.3.0 does not report an incomplete disk.
  const isIncomplete = (one: Connection): boolean => {
    const { verdict, repair, isOwnUpToDate = false } = endOf(one) ?? {}
    return verdict && repair ? repair.isIncomplete === true : hasDisk(one, 'Inconsistent') && !isOwnUpToDate
  }
  const recencyOf = (one: Connection): number => (isIncomplete(one) ? 0 : (fenceOf(one.peer) ?? 0))
  return resource.connections.some((source) => {
    if (source === target || isDisklessPeer(source) || fenceOf(source.peer) === undefined || !isUncompared(source)) return false
    // The second one is paused before it connects, and would then resync from the first (pauses.ts).
    if (isOnItsWay(source, tried)) return true
    // It cannot connect yet anyway, and only its next report shows its disk.
    if (endOf(target)?.verdict === undefined) return true
    if (recencyOf(source) <= recencyOf(target)) return false
    const end = reportOf(target.peer)?.find(({ peer }) => peer === source.peer)
    const canResync = end?.isConnected === true && (end.isPeerUpToDate || end.resync !== undefined)
    if (canResync && isIncomplete(target)) return true
    // Their resync could begin at any moment, and the source should be back soon.
    const isNear = endOf(source) !== undefined && endOf(source)?.isDetached !== true
    return isNear && Math.min(heardForMs(source.peer), heardForMs(target.peer)) < MAX_SOURCE_WAIT_MS
  })
}
