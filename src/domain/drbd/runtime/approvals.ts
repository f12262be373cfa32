/** Persists operator approvals. Adapter shell. */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import type { Membership } from '../../../consensus/protocol/membership.ts'
import type { YesOrNo } from '../../../consensus/protocol/reasons.ts'
import { entriesFor, type StorageEntry } from '../../../consensus/wire/storage-report.ts'
import type { Resource } from '../model.ts'
import { acceptedBeside, approve, detachedPeers } from '../replicas/saved-verdicts.ts'
import { marksOfApproval } from '../replicas/stored-changes.ts'
import type { Memory } from './memory.ts'

export interface ApprovalOptions {
  readonly nowMs: () => number
  readonly self: NodeId
  readonly membership: () => Membership | undefined
  /** Empty while the DRBD state is unknown. */
  readonly resources: () => readonly Resource[]
  readonly memory: Pick<Memory, 'current' | 'change'>
  readonly reported: (node: NodeId) => readonly StorageEntry[] | undefined
  /** Called after an approval, so that the plans continue. */
  readonly onDecision: () => void
}

export type ApprovalReply = YesOrNo<'isAccepted', { readonly nodes: readonly NodeId[]; readonly text: string }>

/** An operator accepts the local replica as it is, for the present fences. */
export function useReplica(
  { self, membership, resources, memory, onDecision, reported, nowMs }: ApprovalOptions,
  name: string,
  by: string,
): ApprovalReply {
  const now = membership()
  if (now === undefined) return { isAccepted: false, reason: 'no membership yet: run roomfence init' }
  if (by === '') return { isAccepted: false, reason: 'give your name with --by NAME' }
  const resource = resources().find((one) => one.name === name)
  const reportOf = (peer: string) => entriesFor(reported(peer as NodeId), name)
  const detached = resource ? detachedPeers({ resource, membership: now, reportOf }) : new Set<string>()
  const answer = approve(resource, memory.current().memory.get(name), now, by, detached.size > 0)
  if (!answer.isApproved) return { isAccepted: false, reason: answer.reason }
  const { verdicts } = memory.current()
  const accepted = detached.size > 0 && { verdicts: new Map(verdicts).set(name, acceptedBeside(verdicts.get(name), detached, now)) }
  void memory.change({ ...marksOfApproval(memory.current(), name, answer.approval), ...accepted }).then(onDecision)
  const lost = [...answer.approval.fences.keys()].join(', ')
  const missing =
    lost === '' ? (detached.size > 0 ? 'only the failed disk has' : 'DRBD skipped') : `${lost} wrote since they were last connected`
  const known = memory.current().memory.get(name)
  const agoMs = nowMs() - Math.min(...[...answer.approval.fences.keys()].map((peer) => known?.get(peer)?.lostAtMs ?? -Infinity))
  const when = Number.isFinite(agoMs) ? `${Math.round(agoMs / 1_000)} s ago` : 'before this agent started'
  const text = `${name} is used as it is on ${self}, as approved by ${by}: what ${missing} is discarded${lost === '' ? '' : `. They were last connected ${when}`}`
  return { isAccepted: true, nodes: [], text }
}
