/** Chooses the proof that a fenced node, or one of its workloads, no longer writes (docs/protocol/proofs.md). Pure. */
import type { ProofAnswer, Proofs } from '../failover/fence/proofs.ts'
import { isBeyondBrake } from '../protocol/brake.ts'
import type { NodeId } from '../protocol/ids.ts'
import { nodeProof } from '../protocol/proof.ts'
import type { State } from '../protocol/state.ts'
import type { YesOrNo } from '../protocol/yes-or-no.ts'
import { proofOfClosed, proofOfNode, proofOfWorkload } from '../storage/drbd/replicas/proofs.ts'
import type { StorageFacts } from '../storage/drbd/replicas/storage-proof.ts'

export interface ProofSources {
  readonly state: () => State
  readonly nowMs: () => number
  readonly storageFacts: () => StorageFacts | undefined
  /** Whether a CSI driver's storage rejects the node's writes. Undefined if that driver cannot block a node. */
  readonly isBlocked: (node: NodeId, driver: string) => YesOrNo<'isProved'> | undefined
}

/**
 * A workload is proved stopped by its node's proof, or by a proof for each of its volumes. The node's proof comes first, because it needs
 * nothing of the storage. For DRBD volumes it is enough that the workloads have stopped. A volume of any other driver may have unwritten
 * pages in the node's kernel, so it needs the proof that the kernel has stopped too, or a storage that blocks the node. The brake
 * overrides all of them.
 */
export function createProofs({ state, nowMs, storageFacts, isBlocked }: ProofSources): Proofs {
  const ofNode: Proofs['node'] = (node, scope) => proofOfNode(state(), node, nowMs(), scope)
  const ofWorkload: Proofs['workload'] = (node, resources, drivers = []) => {
    const ofDrbd = proofOfWorkload(ofNode(node), storageFacts(), resources)
    if (drivers.length === 0) return ofDrbd
    const ofKernel = ofNode(node, 'kernel')
    if (ofKernel.isProved) return ofDrbd
    return proofOfClosed(
      ofKernel,
      resources.length === 0 ? undefined : ofDrbd,
      drivers.map((driver) => isBlocked(node, driver) ?? { isProved: false, reason: `${driver} cannot block a node` }),
    )
  }
  return {
    node: (node, scope) => (isHeldByBrake(state(), node, nowMs()) ? HELD : ofNode(node, scope)),
    workload: (node, ...volumes) => (isHeldByBrake(state(), node, nowMs()) ? HELD : ofWorkload(node, ...volumes)),
  }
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
