/**
 * Of two fenced replicas, the newer one returns first (docs/protocol/freeze-mode.md, "Connections"). Pure.
 *
 * In a handshake, a resync target shows the data generation of its source. A survivor that is ahead of that source then sends only what
 * the source lacks, and DRBD 9.3.3 calls the half-finished copy UpToDate. This cannot happen once the source has met the survivor. The
 * order is strict, so no two replicas wait for each other.
 */
import type { StorageEntry } from '../../../consensus/wire/storage-report.ts'
import { type Connection, hasDisk, isComplete, isDisklessPeer, type Resource } from '../model.ts'

export interface ReturnFacts {
  readonly resource: Resource
  /** The epoch of the node's present fence, if it is fenced. */
  readonly fenceOf: (node: string) => number | undefined
  readonly reportOf: (node: string) => readonly StorageEntry[] | undefined
}

/** Whether a survivor keeps this fenced replica out, because it may be resyncing from another one that is still away. */
export function awaitsSource({ resource, fenceOf, reportOf }: ReturnFacts, target: Connection): boolean {
  if (!isComplete(resource) || isDisklessPeer(target) || target.connectionState === 'Connected') return false
  // A volume that is not up yet has no verdict.
  const isUp = (node: string): boolean => reportOf(node)?.[0]?.verdict !== undefined
  const isIncomplete = (one: Connection): boolean =>
    isUp(one.peer) ? reportOf(one.peer)?.[0]?.repair?.isIncomplete === true : hasDisk(one, 'Inconsistent')
  const recencyOf = (one: Connection): number => (isIncomplete(one) ? 0 : (fenceOf(one.peer) ?? 0))
  return resource.connections.some((source) => {
    if (source.connectionState === 'Connected' || isDisklessPeer(source) || recencyOf(source) <= recencyOf(target)) return false
    if (reportOf(target.peer)?.some(({ peer, isConnected }) => peer === source.peer && isConnected)) return isIncomplete(target)
    // They could meet at any moment. Nodes that boot together bring their volumes up in any order.
    const [end] = reportOf(source.peer) ?? []
    return !isUp(target.peer) || (end !== undefined && end.isDetached !== true)
  })
}
