/** Epoch 0, which nobody votes for (docs/protocol/membership.md, "Genesis"). Pure. */
import type { ClusterId, Epoch, Incarnation, NodeId, Room } from './ids.ts'
import { JSON_NULL } from './json.ts'
import { type AgreedTimes, agreedOf } from './timings.ts'
import { type Address, canonical, type Membership, votesOf } from './membership.ts'

export interface GenesisNode {
  readonly node: NodeId
  readonly room: Room
  readonly incarnation: Incarnation
  readonly addresses: readonly Address[]
}

/** Epoch 0, which `roomfence init` creates once. Every node votes. Without `agreed`, the result has format 1. */
export function genesis(
  clusterId: ClusterId,
  nodes: readonly GenesisNode[],
  preferredRoom: Room,
  witnessIncarnation: string | undefined,
  agreed?: { readonly format: number; readonly times: AgreedTimes },
): Membership {
  const bare: Membership = {
    clusterId,
    epoch: 0 as Epoch,
    members: nodes.map(({ node, room, incarnation, addresses }) => ({
      node,
      room,
      incarnation,
      addresses,
      standing: 'voting',
      lastFence: 0 as Epoch,
      isInMaintenance: false,
    })),
    witness: witnessIncarnation === undefined ? JSON_NULL : { incarnation: witnessIncarnation, isVoting: true },
    preferredRoom,
    fencingPausedBy: JSON_NULL,
    votesBefore: [],
    fenceVotes: [],
    cause: { kind: 'genesis' },
    ...(agreed && { format: agreed.format, times: agreedOf(agreed.times), proofTimes: agreedOf(agreed.times) }),
  }
  const sorted = canonical(bare)
  return canonical({ ...sorted, votesBefore: [...votesOf(sorted)] })
}
