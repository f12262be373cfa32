/** Watches fenced Nodes for operator annotations, and passes the requests on. Runs on the coordinator. Adapter shell. */
import { type ClusterId, type NodeId, nodeId } from '../../../consensus/protocol/ids.ts'
import { fencedNodes, type Member, type Membership } from '../../../consensus/protocol/membership.ts'
import { fenceId, UNFENCE_ANNOTATION } from '../../../domain/failover/fence/names.ts'
import { evictingTaints, fencedEpoch, isFenceLost, taintText } from '../../../domain/failover/fence/taints.ts'
import { writeReply } from '../../../domain/unfence/annotations.ts'
import type { Unfencing } from '../../../domain/unfence/unfencing.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { type NodeView, nodeView, paths } from '../../../lib/kubernetes/resources.ts'
import { type Collection, startCollection } from '../../../lib/kubernetes/watch.ts'
import type { Log } from '../../../lib/observe/log.ts'
import { createPoll } from '../../../lib/time/poll.ts'
import { type NodeUnfence, together, unfenceOnNode } from '../requests/annotations.ts'
import { NAME_RULE } from '../requests/request.ts'
import type { Executing } from './failovers.ts'

export interface FencedNodeWatchOptions {
  readonly client: KubeClient
  readonly nowMs: () => number
  readonly executing: Pick<Executing, 'isExecuted' | 'again' | 'statuses'>
  readonly unfencing: Pick<Unfencing, 'isUnderWay' | 'start'>
  /** The epochs of the fences that roomfence executes. Nodes of other fences never get its taint. */
  readonly executed: () => ReadonlySet<number>
  /** Checks again for an expected request. */
  readonly lookAgain: () => void
  readonly signal: AbortSignal
  readonly log: Log
}

export interface FencedNodeWatch {
  /** Called about twice a second. */
  readonly review: (membership: Membership) => void
  /** Stops watching until the next review, because another agent coordinates. */
  readonly stop: () => void
  /** A request was just written. It is handled as soon as the watch shows it. */
  readonly expectRequest: () => void
}

/** Rejected requests are retried at this interval. Requests that arrive within it become one un-fence. */
const LOOK_EVERY_MS = 1_000

export function watchFencedNodes(options: FencedNodeWatchOptions): FencedNodeWatch {
  const { client, nowMs, signal } = options
  let nodes: Collection<NodeView> | undefined
  /** The names of the watched Nodes. */
  let watched = ''
  let expectedUntilMs = -Infinity
  /** The evicting taints that were last reported for each node. */
  const reported = new Map<NodeId, string>()
  const look = (membership: Membership, views: ReadonlyMap<string, NodeView>): Promise<void> =>
    checkFenced(membership, views, reported, options)
  const poll = createPoll(look, {
    nowMs,
    everyMs: LOOK_EVERY_MS,
    onError: (error) => options.log.error({ error }, 'cannot check the fenced Nodes'),
  })

  const onChange = (): void => {
    if (nowMs() > expectedUntilMs) return
    poll.makeDue()
    options.lookAgain()
  }

  /** A room may stay fenced for days, so its Nodes are watched instead of polled. */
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

  return {
    review: (membership) => {
      if (signal.aborted) return
      watch(fencedNodes(membership))
      if (nodes?.isFresh() === true) poll.runIfDue(membership, nodes.items())
    },
    stop: () => watch([]),
    expectRequest: () => {
      poll.makeDue()
      expectedUntilMs = nowMs() + LOOK_EVERY_MS
    },
  }
}

async function checkFenced(
  membership: Membership,
  views: ReadonlyMap<string, NodeView>,
  reported: Map<NodeId, string>,
  options: FencedNodeWatchOptions,
): Promise<void> {
  const { unfencing, log } = options
  const asked: { readonly epoch: number; readonly request: NodeUnfence }[] = []
  for (const member of membership.members) {
    const { node, standing, lastFence } = member
    const view = views.get(node)
    // Its Node was deleted.
    if (standing !== 'fenced' || unfencing.isUnderWay(node) || !view) continue
    noticeLostTaint(member, membership.clusterId, view, options)
    noticeEviction(member, view, reported, options)
    // A request counts only beside this fence's taint. An older one is removed when the taint is set.
    if ((fencedEpoch(view.taints) ?? -1) < lastFence && options.executed().has(lastFence)) continue
    // A failure must not block the requests of other nodes.
    const request = await hearOperator(member, view, options).catch((error: unknown) =>
      log.debug({ node, error }, `could not reply to the operator request on ${node}`),
    )
    if (request) asked.push({ epoch: lastFence, request })
  }
  for (const [epoch, ofEpoch] of Map.groupBy(asked, (one) => one.epoch))
    for (const { nodes, isForced, by } of together(ofEpoch.map(({ request }) => request)))
      void unfencing.start(epoch, nodes.map(nodeId), isForced, by)
}

function noticeLostTaint(
  { node, lastFence }: Member,
  clusterId: ClusterId,
  view: NodeView,
  { executing, log }: FencedNodeWatchOptions,
): void {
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

/** Reports once per taint that another controller evicts a fenced node's pods. A finished fence is executed again to record the effect. */
function noticeEviction(
  { node, lastFence }: Member,
  { taints }: NodeView,
  reported: Map<NodeId, string>,
  { executing, log }: FencedNodeWatchOptions,
): void {
  const text = evictingTaints(taints).map(taintText).join(', ')
  if ((reported.get(node) ?? '') === text) return
  reported.set(node, text)
  if (text === '') return
  const fence = fenceId(lastFence)
  log.warn(
    { node, fence, taint: text },
    `${node} has the taint ${text} from another controller, which evicts the pods that ${fence} holds there unless they tolerate it`,
  )
  if (executing.isExecuted(lastFence)) executing.again(lastFence)
}

/** A malformed request is answered on the Node, like a rejected one. */
async function hearOperator(
  { node, lastFence }: Member,
  view: NodeView,
  options: FencedNodeWatchOptions,
): Promise<NodeUnfence | undefined> {
  const { client, log } = options
  const value = view.annotations[UNFENCE_ANNOTATION]
  if (value === undefined) return undefined
  const fence = fenceId(lastFence)
  const request = unfenceOnNode(node, value, fence)
  const reply = `rejected: this is ${fence}, and ${NAME_RULE}: kubectl annotate --overwrite node ${node} ${UNFENCE_ANNOTATION}=${fence},YOUR-NAME`
  if (!request)
    await writeReply(client, node, reply, () =>
      log.warn({ node, value: value.slice(0, 300) }, `${UNFENCE_ANNOTATION} on ${node}: ${reply}`),
    )
  return request
}
