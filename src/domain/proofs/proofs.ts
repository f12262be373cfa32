/** Chooses the proof that a fenced node, or one of its workloads, no longer writes (docs/protocol/proofs.md). Pure. */
import { isBeyondBrake } from '../../consensus/protocol/brake.ts'
import type { NodeId } from '../../consensus/protocol/ids.ts'
import { nodeProof, type ProofScope } from '../../consensus/protocol/proof.ts'
import type { YesOrNo } from '../../consensus/protocol/reasons.ts'
import type { State } from '../../consensus/protocol/state.ts'
import { entriesFor, reportOf } from '../../consensus/wire/storage-report.ts'
import { dataGate, missingReplica, type StorageFacts, storageProof } from '../drbd/site/storage-proof.ts'
import type { DataGate, ProofAnswer, Proofs } from '../failover/fence/proofs.ts'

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
function proofOfWorkload(ofNode: ProofAnswer, facts: StorageFacts | undefined, resources: readonly string[]): ProofAnswer {
  if (ofNode.isProved) return ofNode
  const storage = facts ? storageProof(facts, resources) : { isProved: false as const, reason: 'no membership' }
  if (storage.isProved) return { isProved: true, proof: { kind: 'storage' } }
  return { ...ofNode, reason: `${ofNode.reason}; no storage proof: ${storage.reason}` }
}

/** For a node without a proof: whether each of the workload's volumes rejects its writes. */
function proofOfClosed(
  ofNode: Extract<ProofAnswer, { isProved: false }>,
  ofDrbd: ProofAnswer | undefined,
  closed: readonly YesOrNo<'isProved'>[],
): ProofAnswer {
  if (ofDrbd?.isProved === false) return ofDrbd
  const open = closed.find(({ isProved }) => !isProved)
  return open?.isProved === false
    ? { ...ofNode, reason: `${ofNode.reason}; no network proof: ${open.reason}` }
    : { isProved: true, proof: { kind: 'network' } }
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

// Whether the survivors have current data for a workload's DRBD volumes (P4). Pure.

/** The gate is open for volumes of other drivers. */
export function gateOf(
  facts: StorageFacts | undefined,
  volumes: Parameters<DataGate>[0],
  drbdDrivers: readonly string[],
): ReturnType<DataGate> {
  const resources = volumes.filter(({ driver }) => drbdDrivers.includes(driver)).map(({ handle }) => handle)
  if (!facts) return { isOpen: true }
  const answer = dataGate(facts, resources)
  return answer.isProved
    ? { isOpen: true }
    : { isOpen: false, reason: answer.reason, isPending: missingReplica(facts, resources) === undefined, ...unreported(facts, resources) }
}

/** Whether any node's last report, of any epoch, has this DRBD resource. */
export const isReported = ({ own, reports }: StorageFacts, resource: string): boolean =>
  [own, ...[...reports.complete.values()].map(({ entries }) => entries)].some((entries) => entriesFor(entries, resource).length > 0)

/** The data gate's `isUnreported`. */
export function unreported(facts: StorageFacts, resources: readonly string[]): { readonly isUnreported?: true } {
  const { membership, self, own, reports, nowMs, maxAgeMs } = facts
  if (resources.some((resource) => isReported(facts, resource))) return {}
  const haveAllReported = membership.members.every(
    ({ node, incarnation, standing }) =>
      standing === 'fenced' ||
      (node === self ? own : reportOf(reports, node, incarnation, membership.epoch, nowMs, maxAgeMs)) !== undefined,
  )
  return haveAllReported ? { isUnreported: true } : {}
}
