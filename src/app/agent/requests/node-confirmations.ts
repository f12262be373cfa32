/**
 * Confirmations of death that are written on a Node, as in the first release: `roomfence.io/confirm-dead=fence-7,ada` or `epoch-12,ada`.
 *
 * The annotation has no date and no cluster id, and it may be older than the admission policies. It therefore counts only if this agent's watch saw it
 * being written. It then passes the same checks as an OperatorRequest. The reply replaces the value, so it counts once.
 */
import { signOfLife } from '../../../consensus/protocol/contact.ts'
import { type NodeId, nodeId } from '../../../consensus/protocol/ids.ts'
import { type Membership, memberOf } from '../../../consensus/protocol/membership.ts'
import { nodeProof } from '../../../consensus/protocol/proof.ts'
import type { State } from '../../../consensus/protocol/state.ts'
import type { Env } from '../../../domain/env.ts'
import { CONFIRM_DEAD_ANNOTATION, fenceId } from '../../../domain/failover/fence/names.ts'
import { ignoring } from '../../../lib/kubernetes/errors.ts'
import { textAt } from '../../../lib/kubernetes/reading.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'
import { type Collection, startCollection } from '../../../lib/kubernetes/watch.ts'
import type { OpenRequests } from './open-requests.ts'
import { missingPolicies, POLICIES } from './policies.ts'
import { replyToRequest } from './replies.ts'
import { authorName, NAME_RULE, type RequestReply } from './request.ts'

interface Annotated {
  readonly node: NodeId
  readonly resourceVersion: string
  readonly value: string
  /** When the watch saw the value change. Absent if it came from a list. */
  readonly writtenAt?: string | undefined
}

/** `kubectl annotate` writes several Nodes one after the other. They belong in one epoch. */
const BATCH_MS = 1_000
const SUBJECT = /^(?:fence|epoch)-\d+$/

const wordsOf = (value: string): readonly string[] => value.split(/[\s,]+/).filter((word) => word !== '')
const authorOf = (value: string): string =>
  wordsOf(value)
    .filter((word) => !SUBJECT.test(word))
    .join(' ') || 'annotation'

const annotatedOf = (object: unknown): Annotated => ({
  node: nodeId(textAt(object, 'metadata', 'name')),
  resourceVersion: textAt(object, 'metadata', 'resourceVersion'),
  value: textAt(object, 'metadata', 'annotations', CONFIRM_DEAD_ANNOTATION),
})

async function judge({ node, value, writtenAt }: Annotated, membership: Membership, env: Env): Promise<RequestReply | undefined> {
  const { client, signal, state, nowMs, isoTime } = env
  if (writtenAt === undefined) return { isAccepted: false, reason: 'its age and author cannot be verified' }
  const { epoch, clusterId } = membership
  const member = memberOf(membership, node)
  const subject = member?.standing === 'fenced' ? fenceId(member.lastFence) : `epoch-${epoch}`
  if (!wordsOf(value).includes(subject)) return { isAccepted: false, reason: `it does not name "${subject}"` }
  if (!authorName.safeParse(authorOf(value)).success) return { isAccepted: false, reason: NAME_RULE }
  // The manifests of the first release have neither the policies nor the right to list them.
  const missing = (await missingPolicies(client, { signal }).catch(ignoring('forbidden', 'not-found'))) ?? POLICIES
  const asked = { kind: 'confirm-dead', rooms: [], nodes: [node], by: authorOf(value) } as const
  const now = { nowMs: nowMs(), isoTime: isoTime(), missingPolicies: missing }
  return replyToRequest(state(), { asked, epoch, clusterId, createdAt: writtenAt }, now, () => undefined)
}

/** @returns whether the confirmation was accepted */
async function answer(annotated: Annotated, membership: Membership, env: Env): Promise<boolean> {
  const { node, value, resourceVersion } = annotated
  const reply = await judge(annotated, membership, env)
  if (!reply) return false
  const text = reply.isAccepted
    ? `accepted: ${reply.text}`
    : `rejected: ${reply.reason}. Use: kubectl roomfence confirm-dead --node ${node}`
  const metadata = { resourceVersion, annotations: { [CONFIRM_DEAD_ANNOTATION]: text } }
  await env.client.patchMerge(paths.node(node), { metadata }, { signal: env.signal })
  env.log.warn({ node, value }, `${CONFIRM_DEAD_ANNOTATION} on ${node} is ${text}`)
  return reply.isAccepted
}

/** Nodes are watched only while a confirmation could change something. */
const isAnyNodeInDoubt = (state: State, { members }: Membership, nowMs: number): boolean =>
  members.some(({ node, standing }) =>
    standing === 'fenced' ? !nodeProof(state, node, nowMs, 'kernel').isProved : node !== state.self.node && !signOfLife(state, node, nowMs),
  )

/** Accepted nodes are requested together for this long, because the loss of a room needs all of its nodes in one request. */
const COMBINE_MS = 600_000

export class NodeConfirmations {
  readonly #env: Env
  readonly #open: OpenRequests
  #nodes: Collection<Annotated> | undefined
  #known = new Map<string, Annotated>()
  #changedAtMs = -Infinity
  #accepted: readonly { readonly node: NodeId; readonly epoch: number; readonly atMs: number }[] = []

  constructor(env: Env, open: OpenRequests) {
    this.#env = env
    this.#open = open
  }

  async review(membership: Membership): Promise<void> {
    const { state, nowMs, signal } = this.#env
    if (signal.aborted || !isAnyNodeInDoubt(state(), membership, nowMs())) return this.stop()
    this.#nodes ??= this.#watch()
    const unanswered = [...this.#known.values()].filter(({ value }) => !/^(?:$|accepted: |rejected: )/.test(value))
    const pending = nowMs() - this.#changedAtMs < BATCH_MS ? [] : unanswered
    const results = await Promise.allSettled(pending.map((annotated) => answer(annotated, membership, this.#env)))
    const added = pending.filter((_, index) => results[index]?.status === 'fulfilled' && results[index].value)
    this.#accepted = [...this.#accepted, ...added.map(({ node }) => ({ node, epoch: membership.epoch, atMs: nowMs() }))].filter(
      ({ node, epoch, atMs }) =>
        epoch === state().durable.membership?.epoch && nowMs() - atMs < COMBINE_MS && !signOfLife(state(), node, nowMs()),
    )
    const nodes = [...new Set(this.#accepted.map(({ node }) => node))]
    if (added[0] && nodes.length > 0) this.#open.begin({ kind: 'confirm-dead', rooms: [], nodes, by: authorOf(added[0].value) }, nodes)
    for (const result of results) if (result.status === 'rejected') throw result.reason
  }

  stop(): void {
    this.#nodes?.stop()
    this.#nodes = undefined
    this.#known.clear()
    this.#accepted = []
  }

  /** It is not the shared watch, whose new list for another subscriber would hide when a value was written. */
  #watch(): Collection<Annotated> {
    const { client, nowMs, isoTime } = this.#env
    const nodes: Collection<Annotated> = startCollection({
      client,
      path: paths.nodes,
      project: annotatedOf,
      keyOf: ({ node }) => node,
      onChange: ({ type, item }) => {
        if (nodes !== this.#nodes) return
        if (!item) this.#known = new Map(nodes.items())
        else if (type === 'deleted') this.#known.delete(item.node)
        else {
          const before = this.#known.get(item.node)
          const isWritten = before !== undefined && before.value !== item.value
          if (isWritten) this.#changedAtMs = nowMs()
          this.#known.set(item.node, { ...item, writtenAt: isWritten ? isoTime() : before?.writtenAt })
        }
      },
    })
    return nodes
  }
}
