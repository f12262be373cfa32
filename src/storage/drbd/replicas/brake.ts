/** What the brake for single nodes means for volumes and workloads (docs/protocol/choosing.md, "The brake for single nodes"). Pure. */
import type { ProofAnswer, Proofs } from '../../../failover/fence/proofs.ts'
import { isBeyondBrake } from '../../../protocol/brake.ts'
import { isHeard } from '../../../protocol/contact.ts'
import type { NodeId } from '../../../protocol/ids.ts'
import { nodeProof } from '../../../protocol/proof.ts'
import type { State } from '../../../protocol/state.ts'
import type { StorageFacts } from './storage-proof.ts'

/** The silent nodes without whose fence a volume here can be neither written nor opened. */
export function stalledBy(state: State, facts: () => StorageFacts | undefined, nowMs: number): readonly NodeId[] {
  const silent =
    state.durable.membership?.members.filter(({ node, standing }) => standing !== 'fenced' && !isHeard(state, node, nowMs)) ?? []
  if (silent.length === 0) return []
  const lost = facts()?.own?.filter(({ isConnected }) => !isConnected) ?? []
  // An idle replica waits only if another of its peers is fenced, and the volume is to be taken over.
  const failingOver = new Set(lost.filter(({ peer }) => state.epoch.fences.has(peer as NodeId)).map(({ resource }) => resource))
  const ends = lost.filter(({ resource, isFrozen, hasFreezeMode }) => isFrozen || (hasFreezeMode && failingOver.has(resource)))
  return silent.map(({ node }) => node).filter((node) => ends.some(({ peer }) => peer === node))
}

/** Whether the node's workloads stay where they are: it was fenced beyond the brake, and neither an operator, its BMC nor its agent has said that it stopped. */
function isHeldByBrake(state: State, node: NodeId, nowMs: number): boolean {
  const { membership } = state.durable
  if (!membership || !isBeyondBrake(membership, node, state.brakes.maxFencedShareOfRoom)) return false
  const proof = nodeProof(state, node, nowMs)
  return !proof.isProved || proof.kind === 'timed'
}

const HELD: ProofAnswer = {
  isProved: false,
  reason: 'more nodes of its room are lost than failover.maxFencedShareOfRoom allows to fail over',
}

export const withBrake = (proofs: Proofs, state: () => State, nowMs: () => number): Proofs => ({
  ...proofs,
  node: (node, scope) => (isHeldByBrake(state(), node, nowMs()) ? HELD : proofs.node(node, scope)),
  workload: (node, ...volumes) => (isHeldByBrake(state(), node, nowMs()) ? HELD : proofs.workload(node, ...volumes)),
})
