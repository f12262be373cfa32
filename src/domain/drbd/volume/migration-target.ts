/**
 * Aborts a live migration if its diskless target loses a replica (docs/protocol/freeze-mode.md, "Live migration"). Pure.
 *
 * The source can then start a data generation that the target misses. If the target reconnects as Primary, DRBD 9.3.3 gives the replica
 * its older generation, leaves the source's writes off that replica for a moment, and resyncs the others from it.
 *
 *   state        event                                              next state
 *   any          this node is Secondary                             secondary
 *   secondary    it is Primary beside another Primary               target of that source
 *   target       it writes, or the source is Secondary or fenced    none: the VM runs here
 *   target       it loses a replica, and the source was just heard  aborted: its pods are killed
 *   aborted      they are killed                                    killed: it is demoted by force
 */
import { connectionTo, isDiskless, isDisklessPeer, type Resource } from '../model.ts'
import { REPORT_AGE_MS } from '../times.ts'
import type { ReplicaMemory } from './memory.ts'

/** It is not saved, so a restarted agent takes a Primary for the VM itself. */
export type MigrationTarget = 'secondary' | { readonly source: string } | 'aborted' | 'killed' | undefined

export interface TargetReading {
  readonly resource: Resource
  /** As it was before this reading. */
  readonly memory: ReplicaMemory | undefined
  /** The other unfenced nodes whose last report calls them Primary, with its age. Two diskless nodes have no connection. */
  readonly primaryAgesMs: () => ReadonlyMap<string, number>
}

export function nextMigrationTarget(before: MigrationTarget, { resource, memory, primaryAgesMs }: TargetReading): MigrationTarget {
  if (!isDiskless(resource)) return undefined
  if (resource.role !== 'Primary') return 'secondary'
  if (before === undefined || before === 'aborted' || before === 'killed') return before
  if (resource.hasWritten) return undefined
  const agesMs = primaryAgesMs()
  const ageMsOf = (node: string): number | undefined => {
    const { peerRole = 'Unknown' } = connectionTo(resource, node) ?? {}
    return { Primary: 0, Secondary: undefined, Unknown: agesMs.get(node) }[peerRole]
  }
  const isRecent = (node: string): boolean => (ageMsOf(node) ?? Infinity) <= REPORT_AGE_MS
  const source = before === 'secondary' ? [...resource.connections.map(({ peer }) => peer), ...agesMs.keys()].find(isRecent) : before.source
  if (source === undefined || ageMsOf(source) === undefined) return undefined
  const wasConnected = (peer: string): boolean => memory?.has(peer) === true && memory.get(peer)?.lostAtMs === undefined
  const hasLostReplica = resource.connections.some(
    (one) => one.connectionState !== 'Connected' && !isDisklessPeer(one) && wasConnected(one.peer),
  )
  return hasLostReplica && isRecent(source) ? 'aborted' : { source }
}
