/** Keeps on disk what was found out, or decided by an operator, about the replicas here while fences stand. Adapter shell. */
import type { Resource } from '../model.ts'
import type { NodeId } from '../../../protocol/ids.ts'
import type { Membership } from '../../../protocol/membership.ts'
import type { YesOrNo } from '../../../protocol/yes-or-no.ts'
import type { Memory } from './memory.ts'
import { afterTakeovers, approve } from '../replicas/settled.ts'
import { marksOfApproval } from '../replicas/kept.ts'

export interface TakeoversOptions {
  readonly self: NodeId
  readonly membership: () => Membership | undefined
  /** As read a moment ago; empty while nobody knows. */
  readonly resources: () => readonly Resource[]
  readonly memory: Pick<Memory, 'current' | 'change'>
  readonly isDone: (resource: string) => boolean
  /** An operator decided something: the plans may go on. */
  readonly onDecision: () => void
}

/** In the form of every reply to an operator. */
export type ApprovalReply = YesOrNo<'isAccepted', { readonly nodes: readonly NodeId[]; readonly text: string }>

export interface Takeovers {
  readonly remember: (now: Membership) => void
  /** An operator says that the replica here is to be used as it is, while the present fences stand. */
  readonly useReplica: (resource: string, by: string) => ApprovalReply
}

export function createTakeovers({ self, membership, resources, memory, isDone, onDecision }: TakeoversOptions): Takeovers {
  return {
    remember: (now) => {
      const kept = memory.current()
      const settled = afterTakeovers(kept, resources(), now, self, isDone)
      if (settled !== kept.settled) void memory.change({ settled })
    },
    useReplica: (name, by) => {
      const now = membership()
      if (now === undefined) return { isAccepted: false, reason: 'no membership yet: run roomfence init' }
      if (by === '') return { isAccepted: false, reason: 'say who asks: --by NAME' }
      const resource = resources().find((one) => one.name === name)
      const answer = approve(resource, memory.current().memory.get(name), now, by)
      if (!answer.isApproved) return { isAccepted: false, reason: answer.reason }
      void memory.change(marksOfApproval(memory.current(), name, answer.approval)).then(onDecision)
      const lost = [...answer.approval.fences.keys()].join(', ')
      const missing = lost === '' ? 'DRBD skipped' : `${lost} wrote since they were connected last`
      const text = `${name} is used as it is on ${self}, by ${by}: what ${missing} is given up`
      return { isAccepted: true, nodes: [], text }
    },
  }
}
