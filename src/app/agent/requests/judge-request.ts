/** Judges a request that takes an epoch, however it arrived. Pure. */
import type { State } from '../../../consensus/protocol/state.ts'
import { requestTypeOf } from './list.ts'
import { type OperatorRequest, reject, type RequestFacts, type RequestReply } from './request.ts'

export function replyTo(state: State, request: OperatorRequest, nowMs: number, reported: RequestFacts['reported']): RequestReply {
  const type = requestTypeOf(request)
  const { membership } = state.durable
  if ('run' in type) return reject(`${type.kind} works only as a command on the node that it is about`)
  if (state.process.broken)
    return reject(`${state.self.node} has an internal error (see its log), and does nothing until it is restarted: ask another node`)
  if (!membership) return reject(`${state.self.node} knows no membership yet: run roomfence init`)
  if (request.by.trim() === '') return reject('by is empty: say who asks for it')
  return type.judge(request, { state, membership, nowMs, reported })
}
