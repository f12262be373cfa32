/** Answers a request on the control socket. Adapter shell. */
import { requestTypeOf } from './list.ts'
import type { OpenRequests, OpenRequestsOptions } from './open-requests.ts'
import { replyTo } from './replies.ts'
import { type NodeParts, type OperatorRequest, replyText, type RequestReply } from './request.ts'

export interface HandleOptions extends NodeParts, Pick<OpenRequestsOptions, 'nowMs' | 'reported' | 'log'> {
  readonly open: OpenRequests
}

/** A waiting command repeats its request every two seconds. The request therefore ends soon after the command does. */
const OPEN_FOR_MS = 5_000

export function handleRequest(request: OperatorRequest, options: HandleOptions): RequestReply {
  const { state, nowMs, reported, open, log } = options
  const type = requestTypeOf(request)
  const reply = 'run' in type ? type.run(request, options) : replyTo(state(), request, nowMs(), reported)
  if (reply.isAccepted) open.begin(request, reply.nodes, OPEN_FOR_MS)
  log.warn({ request }, replyText(reply))
  const { nodes = [], outcome, waitsFor = '' } = open.progress(request) ?? {}
  // Its success may be why a repetition is rejected: a node that has put itself in maintenance is fenced.
  if (outcome !== undefined) return { isAccepted: true, nodes, text: reply.isAccepted ? reply.text : outcome, outcome }
  return reply.isAccepted && waitsFor !== '' ? { ...reply, text: `${reply.text}; ${waitsFor}` } : reply
}
