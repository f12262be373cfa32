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
import { CONFIRM_DEAD_ANNOTATION, fenceId } from '../../../domain/failover/fence/names.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { isKubeError } from '../../../lib/kubernetes/errors.ts'
import { textAt } from '../../../lib/kubernetes/reading.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'
import { startCollection } from '../../../lib/kubernetes/watch.ts'
import type { Log } from '../../../lib/observe/log.ts'
import { missingPolicies, POLICIES } from './policies.ts'
import { replyToRequest } from './replies.ts'
import { authorName, NAME_RULE, type OperatorRequest, type RequestReply } from './request.ts'

interface Options {
  readonly client: KubeClient
  readonly state: () => State
  readonly nowMs: () => number
  readonly isoTime: () => string
  readonly signal: AbortSignal
  readonly log: Log
  readonly begin: (request: OperatorRequest, nodes: readonly NodeId[]) => void
}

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

function watchAnnotations({ client, nowMs, isoTime }: Options) {
  let known = new Map<string, Annotated>()
  let changedAtMs = -Infinity
  const nodes = startCollection({
    client,
    path: paths.nodes,
    project: annotatedOf,
    keyOf: ({ node }) => node,
    onChange: ({ type, item }) => {
      if (!item) known = new Map(nodes.items())
      else if (type === 'deleted') known.delete(item.node)
      else {
        const before = known.get(item.node)
        const isWritten = before !== undefined && before.value !== item.value
        if (isWritten) changedAtMs = nowMs()
        known.set(item.node, { ...item, writtenAt: isWritten ? isoTime() : before?.writtenAt })
      }
    },
  })
  const unanswered = (): readonly Annotated[] =>
    nowMs() - changedAtMs < BATCH_MS ? [] : [...known.values()].filter(({ value }) => !/^(?:$|accepted: |rejected: )/.test(value))
  return { unanswered, stop: () => nodes.stop() }
}

async function judge({ node, value, writtenAt }: Annotated, membership: Membership, options: Options): Promise<RequestReply | undefined> {
  const { client, signal, state, nowMs, isoTime } = options
  if (writtenAt === undefined) return { isAccepted: false, reason: 'its age and author cannot be verified' }
  const { epoch, clusterId } = membership
  const member = memberOf(membership, node)
  const subject = member?.standing === 'fenced' ? fenceId(member.lastFence) : `epoch-${epoch}`
  if (!wordsOf(value).includes(subject)) return { isAccepted: false, reason: `it does not name "${subject}"` }
  if (!authorName.safeParse(authorOf(value)).success) return { isAccepted: false, reason: NAME_RULE }
  const missing = await missingPolicies(client, { signal }).catch((error: unknown) => {
    // The manifests of the first release have neither the policies nor the right to list them.
    if (isKubeError(error, 'forbidden') || isKubeError(error, 'not-found')) return POLICIES
    throw error
  })
  const asked = { kind: 'confirm-dead', rooms: [], nodes: [node], by: authorOf(value) } as const
  const now = { nowMs: nowMs(), isoTime: isoTime(), missingPolicies: missing }
  return replyToRequest(state(), { asked, epoch, clusterId, createdAt: writtenAt }, now, () => undefined)
}

/** @returns whether the confirmation was accepted */
async function answer(annotated: Annotated, membership: Membership, options: Options): Promise<boolean> {
  const { node, value, resourceVersion } = annotated
  const reply = await judge(annotated, membership, options)
  if (!reply) return false
  const text = reply.isAccepted
    ? `accepted: ${reply.text}`
    : `rejected: ${reply.reason}. Use: kubectl roomfence confirm-dead --node ${node}`
  const metadata = { resourceVersion, annotations: { [CONFIRM_DEAD_ANNOTATION]: text } }
  await options.client.patchMerge(paths.node(node), { metadata }, { signal: options.signal })
  options.log.warn({ node, value }, `${CONFIRM_DEAD_ANNOTATION} on ${node} is ${text}`)
  return reply.isAccepted
}

/** Nodes are watched only while a confirmation could change something. */
const isAnyNodeInDoubt = (state: State, { members }: Membership, nowMs: number): boolean =>
  members.some(({ node, standing }) =>
    standing === 'fenced' ? !nodeProof(state, node, nowMs, 'kernel').isProved : node !== state.self.node && !signOfLife(state, node, nowMs),
  )

/** Accepted nodes are requested together for this long, because the loss of a room needs all of its nodes in one request. */
const COMBINE_MS = 600_000

export function createNodeConfirmations(options: Options) {
  const { state, nowMs, begin, signal } = options
  let watch: ReturnType<typeof watchAnnotations> | undefined
  let accepted: readonly { readonly node: NodeId; readonly epoch: number; readonly atMs: number }[] = []
  const stop = (): void => {
    watch?.stop()
    watch = undefined
    accepted = []
  }
  signal.addEventListener('abort', stop)
  const dropOutdated = (): void => {
    accepted = accepted.filter(
      ({ node, epoch, atMs }) =>
        epoch === state().durable.membership?.epoch && nowMs() - atMs < COMBINE_MS && !signOfLife(state(), node, nowMs()),
    )
  }
  const review = async (membership: Membership): Promise<void> => {
    if (signal.aborted || !isAnyNodeInDoubt(state(), membership, nowMs())) return stop()
    watch ??= watchAnnotations(options)
    const pending = watch.unanswered()
    const results = await Promise.allSettled(pending.map((annotated) => answer(annotated, membership, options)))
    const added = pending.filter((_, index) => results[index]?.status === 'fulfilled' && results[index].value)
    accepted = [...accepted, ...added.map(({ node }) => ({ node, epoch: membership.epoch, atMs: nowMs() }))]
    dropOutdated()
    const nodes = [...new Set(accepted.map(({ node }) => node))]
    if (added[0] && nodes.length > 0) begin({ kind: 'confirm-dead', rooms: [], nodes, by: authorOf(added[0].value) }, nodes)
    for (const result of results) if (result.status === 'rejected') throw result.reason
  }
  return { review, stop }
}
