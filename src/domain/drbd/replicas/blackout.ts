/** What a replica still knows after a blackout or a recovery (docs/protocol/freeze-mode.md, "After a blackout"). Pure. */
import { forcedConfirmation, isFencedByRecovery } from '../../../consensus/protocol/forced.ts'
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { memberOf, type Membership } from '../../../consensus/protocol/membership.ts'
import type { ReplicaMemory } from '../memory.ts'

/**
 * Whether the peer's fence shows that its side never continued alone, which the register would have recorded. A forced epoch shows nothing, and neither does a
 * preferred room without a witness: the other room may have taken over while this one was off.
 */
export function excludesTakeover(membership: Membership, peer: NodeId): boolean {
  if (forcedConfirmation(membership, peer)) return false
  const fence = membership.fenceVotes.find(({ epoch }) => epoch === memberOf(membership, peer)?.lastFence)
  return fence?.votes.some(([voter]) => voter.startsWith('witness/')) === true
}

/** The memory in which a replica that followed a peer is trusted again, once a recovery has fenced that peer. How long the peer ran on is still checked. */
export function afterRecovery(membership: Membership, memory: ReplicaMemory): ReplicaMemory {
  const followed = [...memory].filter(
    ([peer, { confirmation }]) => confirmation === 'followed' && isFencedByRecovery(membership, peer as NodeId),
  )
  if (followed.length === 0) return memory
  return new Map([...memory, ...followed.map(([peer, known]) => [peer, { ...known, confirmation: 'confirmed' }] as const)])
}
