/**
 * Aborts a live migration if its target loses a replica (docs/protocol/freeze-mode.md, "Live migration"). Pure.
 *
 * The source can then start a data generation that the target misses. If a diskless target reconnects as Primary, DRBD 9.3.3 gives the
 * replica its older generation, leaves the source's writes off that replica for a moment, and resyncs the others from it.
 *
 *   state        event                                   next state
 *   any          this node is Secondary                  secondary
 *   secondary    it is Primary beside another Primary    target
 *   target       no other node is Primary                none: the VM runs here
 *   target       it loses a replica                      aborted: its pods are killed
 *   aborted      they are killed                         killed: it is demoted by force
 */
import { isDisklessPeer, type Resource } from '../model.ts'
import type { ReplicaMemory } from './memory.ts'

/** It is not saved, so a restarted agent takes a Primary for the VM itself. */
export type MigrationTarget = 'secondary' | 'target' | 'aborted' | 'killed' | undefined

export interface TargetReading {
  readonly resource: Resource
  /** As it was before this reading. */
  readonly memory: ReplicaMemory | undefined
  /** The other unfenced nodes that have recently reported that they are Primary. Two diskless nodes have no connection. */
  readonly reportedPrimaries: () => readonly string[]
}

export function nextMigrationTarget(before: MigrationTarget, { resource, memory, reportedPrimaries }: TargetReading): MigrationTarget {
  const { role, connections } = resource
  if (role !== 'Primary') return 'secondary'
  if (before !== 'secondary' && before !== 'target') return before
  const isSecondary = (node: string): boolean => connections.some(({ peer, peerRole }) => peer === node && peerRole === 'Secondary')
  if (!connections.some(({ peerRole }) => peerRole === 'Primary') && reportedPrimaries().every(isSecondary)) return undefined
  const wasConnected = (peer: string): boolean => memory?.has(peer) === true && memory.get(peer)?.lostAtMs === undefined
  return connections.some((one) => one.connectionState !== 'Connected' && !isDisklessPeer(one) && wasConnected(one.peer))
    ? 'aborted'
    : 'target'
}
