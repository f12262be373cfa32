/** Persists operator approvals. Adapter shell. */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import type { YesOrNo } from '../../../consensus/protocol/reasons.ts'
import { entriesFor } from '../../../consensus/wire/storage-report.ts'
import { named } from '../model.ts'
import { acceptedBeside, approve, detachedPeers } from '../replicas/saved-verdicts.ts'
import { marksOfApproval } from '../replicas/stored-changes.ts'
import { knownOf } from '../snapshot.ts'
import type { Knowledge } from './knowledge.ts'

export type ApprovalReply = YesOrNo<'isAccepted', { readonly nodes: readonly NodeId[]; readonly text: string }>

/** An operator accepts the local replica as it is, for the present fences. */
export function useReplica(knowledge: Knowledge, name: string, by: string, onSaved: () => void): ApprovalReply {
  const { memory } = knowledge
  const { state, nowMs } = knowledge.planFacts()
  const now = knowledge.membership()
  if (now === undefined) return { isAccepted: false, reason: 'no membership yet: run roomfence init' }
  if (by === '') return { isAccepted: false, reason: 'give your name with --by NAME' }
  const resource = named(knownOf(knowledge.snapshot())?.resources ?? [], name)
  const reportOf = (peer: string) => entriesFor(knowledge.reported(peer as NodeId), name)
  const detached = resource ? detachedPeers({ resource, membership: now, reportOf }) : new Set<string>()
  const answer = approve(resource, memory.current().memory.get(name), now, by, detached.size > 0)
  if (!answer.isApproved) return { isAccepted: false, reason: answer.reason }
  const { verdicts } = memory.current()
  const accepted = detached.size > 0 && { verdicts: new Map(verdicts).set(name, acceptedBeside(verdicts.get(name), detached, now)) }
  void memory.change({ ...marksOfApproval(memory.current(), name, answer.approval), ...accepted }).then(onSaved)
  const lost = [...answer.approval.fences.keys()].join(', ')
  const missing =
    lost === '' ? (detached.size > 0 ? 'only the failed disk has' : 'DRBD skipped') : `${lost} wrote since they were last connected`
  const known = memory.current().memory.get(name)
  const agoMs = nowMs - Math.min(...[...answer.approval.fences.keys()].map((peer) => known?.get(peer)?.lostAtMs ?? -Infinity))
  const when = Number.isFinite(agoMs) ? `${Math.round(agoMs / 1_000)} s ago` : 'before this agent started'
  const text = `${name} is used as it is on ${state.self.node}, as approved by ${by}: what ${missing} is discarded${lost === '' ? '' : `. They were last connected ${when}`}`
  return { isAccepted: true, nodes: [], text }
}
