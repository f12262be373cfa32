/** The coordinator watches the Nodes that are fenced for what operators ask by annotation, and gives it on. Adapter shell. */
import { fenceId, UNFENCE_ANNOTATION } from '../../failover/fence/names.ts'
import { evictingTaints, isFenceLost, taintText } from '../../failover/fence/taints.ts'
import { writeReply } from '../../failover/unfence/annotations.ts'
import type { KubeClient } from '../../kubernetes/client.ts'
import { type NodeView, nodeView, paths } from '../../kubernetes/resources.ts'
import { type Collection, startCollection } from '../../kubernetes/watch.ts'
import type { Log } from '../../observe/log.ts'
import { type ClusterId, type NodeId, nodeId } from '../../protocol/ids.ts'
import { fencedNodes, type Member, type Membership } from '../../protocol/membership.ts'
import { type NodeUnfence, together, unfenceOnNode } from '../requests/annotations.ts'
import type { Unfencing } from '../unfence/unfencing.ts'
import type { Executing } from './executing.ts'

export interface LookOptions {
  readonly client: KubeClient
  readonly nowMs: () => number
  readonly executing: Pick<Executing, 'isExecuted' | 'again' | 'statuses'>
  readonly unfencing: Pick<Unfencing, 'isUnderWay' | 'start'>
  /** A request that was expected may be there now. */
  readonly lookAgain: () => void
  readonly signal: AbortSignal
  readonly log: Log
}

export interface Look {
  /** Asked about twice a second. */
  readonly review: (membership: Membership) => void
  /** Until the next review: another agent looks. */
  readonly stop: () => void
  /** Somebody asked just now: it is looked for as soon as the watch shows it. */
  readonly expectRequest: () => void
}

/** Also without a change: what was refused is tried again. Requests for many nodes that come within it are one un-fence. */
const LOOK_EVERY_MS = 1_000

export function createLook(options: LookOptions): Look {
  const { client, nowMs, signal } = options
  let nodes: Collection<NodeView> | undefined
  /** Whose Nodes are watched. */
  let watched = ''
  let lookedAtMs = -Infinity
  let isLooking = false
  let isDue = false
  let expectedUntilMs = -Infinity
  const noticeEviction = createEvictionNotice(options)

  const onChange = (): void => {
    if (nowMs() > expectedUntilMs) return
    isDue = true
    options.lookAgain()
  }

  /** A room may stay fenced for days: its Nodes are not read again and again. */
  const watch = (fenced: readonly NodeId[]): void => {
    const names = new Set<string>(fenced)
    if (watched === fenced.join()) return
    watched = fenced.join()
    nodes?.stop()
    const project = (object: unknown): NodeView | undefined => {
      const view = nodeView(object)
      return names.has(view.name) ? view : undefined
    }
    nodes = names.size === 0 ? undefined : startCollection({ client, path: paths.nodes, project, keyOf: ({ name }) => name, onChange })
  }
  signal.addEventListener('abort', () => watch([]))

  const look = async (membership: Membership, views: ReadonlyMap<string, NodeView>): Promise<void> => {
    isLooking = true
    isDue = false
    await lookAtFenced(membership, views, { ...options, noticeEviction })
    isLooking = false
    lookedAtMs = nowMs()
    if (isDue) options.lookAgain()
  }

  return {
    review: (membership) => {
      if (signal.aborted) return
      watch(fencedNodes(membership))
      if (nodes?.isFresh() === true && !isLooking && (isDue || nowMs() - lookedAtMs > LOOK_EVERY_MS)) void look(membership, nodes.items())
    },
    stop: () => watch([]),
    expectRequest: () => {
      isDue = true
      expectedUntilMs = nowMs() + LOOK_EVERY_MS
    },
  }
}

interface Looking extends LookOptions {
  readonly noticeEviction: (member: Member, view: NodeView) => void
}

async function lookAtFenced(membership: Membership, views: ReadonlyMap<string, NodeView>, options: Looking): Promise<void> {
  const { unfencing, log } = options
  const asked: { readonly epoch: number; readonly request: NodeUnfence }[] = []
  for (const member of membership.members) {
    const { node, standing, lastFence } = member
    const view = views.get(node)
    // Its Node was deleted.
    if (standing !== 'fenced' || unfencing.isUnderWay(node) || !view) continue
    noticeLostTaint(member, membership.clusterId, view, options)
    options.noticeEviction(member, view)
    // The others are heard all the same.
    const request = await hearOperator(member, view, options).catch((error: unknown) =>
      log.debug({ node, error }, `could not reply to the operator request on ${node}`),
    )
    if (request) asked.push({ epoch: lastFence, request })
  }
  for (const [epoch, ofEpoch] of Map.groupBy(asked, (one) => one.epoch))
    for (const { nodes, isForced, by } of together(ofEpoch.map(({ request }) => request)))
      void unfencing.start(epoch, nodes.map(nodeId), isForced, by)
}

function noticeLostTaint({ node, lastFence }: Member, clusterId: ClusterId, view: NodeView, { executing, log }: LookOptions): void {
  const wasOutOfService =
    executing
      .statuses()
      .get(lastFence)
      ?.nodes.some(({ name, outOfService }) => name === node && outOfService) === true
  if (!executing.isExecuted(lastFence) || !isFenceLost(view, { epoch: lastFence, clusterId }, wasOutOfService)) return
  const fence = fenceId(lastFence)
  log.warn({ node, fence }, `${node} has lost the taint of ${fence}: the fence is executed again`)
  executing.again(lastFence)
}

/**
 * Somebody else evicts what is on a fenced node, held or not: said once for each taint, and the fence is looked at once more, since it may have been over
 * and has to tell what becomes of that.
 */
function createEvictionNotice({ executing, log }: LookOptions): Looking['noticeEviction'] {
  const known = new Map<NodeId, string>()
  return ({ node, lastFence }, { taints }) => {
    const text = evictingTaints(taints).map(taintText).join(', ')
    if ((known.get(node) ?? '') === text) return
    known.set(node, text)
    if (text === '') return
    const fence = fenceId(lastFence)
    log.warn(
      { node, fence, taint: text },
      `${node} has the taint ${text} of others: it evicts what ${fence} keeps there, unless that tolerates it`,
    )
    if (executing.isExecuted(lastFence)) executing.again(lastFence)
  }
}

/** One that is not understood gets its reply on the Node, as those do that are rejected later. */
async function hearOperator({ node, lastFence }: Member, view: NodeView, options: LookOptions): Promise<NodeUnfence | undefined> {
  const { client, log } = options
  const value = view.annotations[UNFENCE_ANNOTATION]
  if (value === undefined) return undefined
  const fence = fenceId(lastFence)
  const request = unfenceOnNode(node, value, fence)
  const reply = `rejected: this is ${fence}: kubectl annotate --overwrite node ${node} ${UNFENCE_ANNOTATION}=${fence},YOUR-NAME`
  if (!request) await writeReply(client, node, reply, () => log.warn({ node, value }, `${UNFENCE_ANNOTATION} on ${node}: ${reply}`))
  return request
}
