/**
 * The accepted requests that no epoch has fulfilled yet, whether they came by socket, object or annotation. The protocol forgets a request after a few attempts,
 * so each is repeated until it has an outcome or its deadline passes. Adapter shell.
 */
import { isDeepStrictEqual } from 'node:util'
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { requestTypeOf } from './list.ts'
import type { ClusterRequestType, OperatorRequest, RequestEnv, RequestFacts } from './request.ts'

interface OpenRequest {
  readonly request: OperatorRequest
  readonly type: ClusterRequestType
  readonly nodes: readonly NodeId[]
  /** In which it was accepted. */
  readonly epoch: number | undefined
  readonly deadlineMs: number
  retryAtMs: number
  /** What `act` last resolved with. */
  waitsFor: string
}

const REPEAT_EVERY_MS = 5_000
const OPEN_FOR_MS = 60_000

const isOver = ({ request, type, nodes, epoch }: OpenRequest, facts: RequestFacts): boolean =>
  type.outcome(request, nodes, facts) !== undefined ||
  (type.isForOneEpoch === true && (epoch !== facts.membership.epoch || !type.judge(request, facts).isAccepted))

export class OpenRequests {
  readonly #env: RequestEnv
  readonly #byKind = new Map<string, OpenRequest>()

  constructor(env: RequestEnv) {
    this.#env = env
  }

  /** Acts on an accepted request. It replaces an earlier one of its kind. */
  begin(request: OperatorRequest, nodes: readonly NodeId[], forMs = OPEN_FOR_MS): void {
    const type = requestTypeOf(request)
    if ('run' in type) return
    const epoch = this.#env.state().durable.membership?.epoch
    const waitsFor = this.#find(request)?.waitsFor ?? ''
    const open = { request, type, nodes, epoch, deadlineMs: this.#env.nowMs() + forMs, retryAtMs: 0, waitsFor }
    this.#byKind.set(request.kind, open)
    void this.#act(open)
  }

  /** Undefined if this very request is not open. */
  progress(request: OperatorRequest) {
    const [open, facts] = [this.#find(request), this.#facts()]
    return open && facts && { nodes: open.nodes, waitsFor: open.waitsFor, outcome: open.type.outcome(request, open.nodes, facts) }
  }

  /** Call it several times a second. */
  review(): void {
    for (const [kind, open] of this.#byKind) {
      const facts = this.#facts()
      if (!facts || facts.nowMs > open.deadlineMs) this.#byKind.delete(kind)
      else if (isOver(open, facts)) open.retryAtMs = Infinity
      else if (facts.nowMs >= open.retryAtMs) void this.#act(open)
    }
  }

  #facts(): RequestFacts | undefined {
    const { state, nowMs, reported } = this.#env
    const { membership } = state().durable
    return membership && { state: state(), membership, nowMs: nowMs(), reported }
  }

  #find(request: OperatorRequest): OpenRequest | undefined {
    return [...this.#byKind.values()].find((open) => isDeepStrictEqual(open.request, request) && this.#env.nowMs() <= open.deadlineMs)
  }

  async #act(open: OpenRequest): Promise<void> {
    open.retryAtMs = open.type.withdrawal === undefined ? this.#env.nowMs() + REPEAT_EVERY_MS : Infinity
    open.waitsFor = (await open.type.act(open.request, open.nodes, this.#env)) ?? ''
  }
}
