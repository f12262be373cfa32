/**
 * Finds a fenced replica that has missed writes of its own data generation (docs/protocol/suspect-replicas.md, "A kept generation"). Pure.
 *
 * A diskless writer starts no generation until a write has confirmed its last one. A replica that is lost before that write returns
 * without a resync. With two replicas, the other one sees that (accusations.ts). With three, a resync from the third looks the same. So
 * the agent asks DRBD once, while the replica is away. Without a bitmap UUID for it, no generation has started since.
 */
import type { NextStep } from '../commands.ts'
import { hasDisk, isDisklessPeer, type Resource } from '../model.ts'
import type { SavedVolume } from './saved-volume.ts'

/** @param checked the peers that it has asked about since they began to miss writes */
export function planGenerationCheck(
  resource: Resource,
  { awaitingResync, accused, suspicion }: Pick<SavedVolume, 'awaitingResync' | 'accused' | 'suspicion'>,
  checked: ReadonlySet<string> | undefined,
  isFenced: (peer: string) => boolean,
): Extract<NextStep, { kind: 'run' }> | undefined {
  if (awaitingResync === undefined || suspicion !== undefined || !hasDisk(resource, 'UpToDate')) return undefined
  const replicas = resource.connections.filter((one) => !isDisklessPeer(one))
  if (replicas.length < 2) return undefined
  for (const { peer, peerNodeId, connectionState, volumes } of replicas) {
    const marked = volumes.find(({ outOfSyncKib = 0 }) => outOfSyncKib > 0)
    const isKeptOut = isFenced(peer) && connectionState === 'StandAlone'
    if (!marked || !isKeptOut || !awaitingResync.has(peer) || accused?.has(peer) || checked?.has(peer)) continue
    const command = { kind: 'get-gi', resource: resource.name, peer, peerNodeId, volume: marked.volume } as const
    return { kind: 'run', command, why: `${peer} has missed writes` }
  }
  return undefined
}

/** @param output of `drbdsetup get-gi`, which begins with the current UUID and the bitmap UUID */
export const isKeptGeneration = (output: string): boolean => /^[\dA-F]{16}:0{16}:/.test(output)
