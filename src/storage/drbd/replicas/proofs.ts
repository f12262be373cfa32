/** What the failover asks before it moves anything: whether a node, or what it ran, has stopped, and whether the data is here. Pure. */
import type { DataGate, ProofAnswer } from '../../../failover/fence/proofs.ts'
import type { NodeId } from '../../../protocol/ids.ts'
import { nodeProof, type ProofScope } from '../../../protocol/proof.ts'
import type { State } from '../../../protocol/state.ts'
import type { YesOrNo } from '../../../protocol/yes-or-no.ts'
import { dataGate, missingReplica, type StorageFacts, storageProof } from './storage-proof.ts'

export function proofOfNode(state: State, node: NodeId, nowMs: number, scope?: ProofScope): ProofAnswer {
  const proof = nodeProof(state, node, nowMs, scope)
  if (!proof.isProved)
    return {
      isProved: false,
      reason: proof.reason,
      ...(proof.readyAtMs === undefined ? {} : { readyInMs: Math.max(0, proof.readyAtMs - nowMs) }),
    }
  if (proof.kind === 'human') return { isProved: true, proof: { kind: 'human', by: proof.text } }
  return { isProved: true, proof: proof.kind === 'timed' ? { kind: 'timed', sinceMs: proof.sinceMs } : { kind: proof.kind } }
}

/** The node's proof, or otherwise the proof for exactly these resources. */
export function proofOfWorkload(ofNode: ProofAnswer, facts: StorageFacts | undefined, resources: readonly string[]): ProofAnswer {
  if (ofNode.isProved) return ofNode
  const storage = facts ? storageProof(facts, resources) : { isProved: false as const, reason: 'no membership' }
  if (storage.isProved) return { isProved: true, proof: { kind: 'storage' } }
  return { ...ofNode, reason: `${ofNode.reason}; no storage proof: ${storage.reason}` }
}

/** The node's proof, or otherwise a proof that each of the workload's volumes rejects its writes. */
export function proofOfClosed(ofNode: ProofAnswer, ofDrbd: ProofAnswer | undefined, closed: readonly YesOrNo<'isProved'>[]): ProofAnswer {
  if (ofNode.isProved) return ofNode
  if (ofDrbd?.isProved === false) return ofDrbd
  const open = closed.find(({ isProved }) => !isProved)
  return open?.isProved === false
    ? { ...ofNode, reason: `${ofNode.reason}; no network proof: ${open.reason}` }
    : { isProved: true, proof: { kind: 'network' } }
}

/** Volumes of other drivers than DRBD's are open. */
export function gateOf(
  facts: StorageFacts | undefined,
  volumes: Parameters<DataGate>[0],
  drbdDrivers: readonly string[],
): ReturnType<DataGate> {
  const resources = volumes.filter(({ driver }) => drbdDrivers.includes(driver)).map(({ handle }) => handle)
  if (resources.length === 0 || !facts) return { isOpen: true }
  const answer = dataGate(facts, resources)
  return answer.isProved
    ? { isOpen: true }
    : { isOpen: false, reason: answer.reason, isPending: missingReplica(facts, resources) === undefined }
}
