/**
 * The accepted requests that no epoch has fulfilled yet, whether they came by socket, object or annotation. The protocol forgets a request after a few attempts,
 * so each is repeated until it has an outcome or its deadline passes. Adapter shell.
 */
import { isDeepStrictEqual } from 'node:util'
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { requestTypeOf } from './list.ts'
import type { ActOptions, ClusterRequestType, OperatorRequest, RequestFacts } from './request.ts'

interface OpenRequest {
  readonly request: OperatorRequest
  readonly type: ClusterRequestType
  readonly nodes: readonly NodeId[]
  /** In which it was accepted. */
  readonly epoch: number | undefined
  readonly deadlineMs: number
  againAtMs: number
  /** What `act` last resolved with. */
  waitsFor: string
}

export interface OpenRequestsOptions extends ActOptions, Pick<RequestFacts, 'reported'> {
  readonly nowMs: () => number
}

export interface OpenRequests {
  /** Acts on an accepted request. It replaces an earlier one of its kind. */
  readonly begin: (request: OperatorRequest, nodes: readonly NodeId[], forMs?: number) => void
  /** Undefined if this very request is not open. */
  readonly progress: (
    request: OperatorRequest,
  ) => (Pick<OpenRequest, 'nodes' | 'waitsFor'> & { readonly outcome: string | undefined }) | undefined
  /** Called about twice a second. */
  readonly review: () => void
}

const REPEAT_EVERY_MS = 5_000
const OPEN_FOR_MS = 60_000

export function createOpenRequests(options: OpenRequestsOptions): OpenRequests {
  const { state, nowMs, reported } = options
  const byKind = new Map<string, OpenRequest>()
  const factsNow = (): RequestFacts | undefined => {
    const { membership } = state().durable
    return membership && { state: state(), membership, nowMs: nowMs(), reported }
  }
  const find = (request: OperatorRequest): OpenRequest | undefined =>
    [...byKind.values()].find((open) => isDeepStrictEqual(open.request, request) && nowMs() <= open.deadlineMs)
  const act = async (open: OpenRequest): Promise<void> => {
    open.againAtMs = open.type.withdrawal === undefined ? nowMs() + REPEAT_EVERY_MS : Infinity
    open.waitsFor = (await open.type.act(open.request, open.nodes, options)) ?? ''
  }
  const isOver = ({ request, type, nodes, epoch }: OpenRequest, facts: RequestFacts): boolean =>
    type.outcome(request, nodes, facts) !== undefined ||
    (type.isForOneEpoch === true && (epoch !== facts.membership.epoch || !type.judge(request, facts).isAccepted))
  return {
    begin(request, nodes, forMs = OPEN_FOR_MS) {
      const type = requestTypeOf(request)
      if ('run' in type) return
      const epoch = state().durable.membership?.epoch
      const open = { request, type, nodes, epoch, deadlineMs: nowMs() + forMs, againAtMs: 0, waitsFor: find(request)?.waitsFor ?? '' }
      byKind.set(request.kind, open)
      void act(open)
    },
    progress(request) {
      const [open, facts] = [find(request), factsNow()]
      return open && facts && { nodes: open.nodes, waitsFor: open.waitsFor, outcome: open.type.outcome(request, open.nodes, facts) }
    },
    review() {
      for (const [kind, open] of byKind) {
        const facts = factsNow()
        if (!facts || nowMs() > open.deadlineMs) byKind.delete(kind)
        else if (isOver(open, facts)) open.againAtMs = Infinity
        else if (nowMs() >= open.againAtMs) void act(open)
      }
    },
  }
}
