/** Persists completed takeovers and operator approvals. Adapter shell. */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import type { Membership } from '../../../consensus/protocol/membership.ts'
import type { YesOrNo } from '../../../consensus/protocol/reasons.ts'
import type { Resource } from '../model.ts'
import { afterTakeovers, approve } from '../replicas/settled.ts'
import { marksOfApproval } from '../replicas/stored-changes.ts'
import type { Memory } from './memory.ts'

export interface TakeoversOptions {
  readonly nowMs: () => number
  readonly self: NodeId
  readonly membership: () => Membership | undefined
  /** Empty while the DRBD state is unknown. */
  readonly resources: () => readonly Resource[]
  readonly memory: Pick<Memory, 'current' | 'change'>
  readonly isDone: (resource: string) => boolean
  /** Called after an approval, so that the plans continue. */
  readonly onDecision: () => void
}

export type ApprovalReply = YesOrNo<'isAccepted', { readonly nodes: readonly NodeId[]; readonly text: string }>

export interface Takeovers {
  readonly remember: (now: Membership) => void
  /** An operator accepts the local replica as it is, for the present fences. */
  readonly useReplica: (resource: string, by: string) => ApprovalReply
}

export function createTakeovers({ self, membership, resources, memory, isDone, onDecision, nowMs }: TakeoversOptions): Takeovers {
  return {
    remember: (now) => {
      const kept = memory.current()
      const settled = afterTakeovers(kept, resources(), now, self, isDone)
      if (settled !== kept.settled) void memory.change({ settled })
    },
    useReplica: (name, by) => {
      const now = membership()
      if (now === undefined) return { isAccepted: false, reason: 'no membership yet: run roomfence init' }
      if (by === '') return { isAccepted: false, reason: 'give your name with --by NAME' }
      const resource = resources().find((one) => one.name === name)
      const answer = approve(resource, memory.current().memory.get(name), now, by)
      if (!answer.isApproved) return { isAccepted: false, reason: answer.reason }
      void memory.change(marksOfApproval(memory.current(), name, answer.approval)).then(onDecision)
      const lost = [...answer.approval.fences.keys()].join(', ')
      const missing = lost === '' ? 'DRBD skipped' : `${lost} wrote since they were last connected`
      const known = memory.current().memory.get(name)
      const agoMs = nowMs() - Math.min(...[...answer.approval.fences.keys()].map((peer) => known?.get(peer)?.lostAtMs ?? -Infinity))
      const when = Number.isFinite(agoMs) ? `${Math.round(agoMs / 1_000)} s ago` : 'before this agent started'
      const text = `${name} is used as it is on ${self}, as approved by ${by}: what ${missing} is discarded${lost === '' ? '' : `. They were last connected ${when}`}`
      return { isAccepted: true, nodes: [], text }
    },
  }
}
