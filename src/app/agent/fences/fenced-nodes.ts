/** Watches fenced Nodes for operator annotations, and passes the requests on. Runs on the coordinator. Adapter shell. */
import { type ClusterId, type NodeId, nodeId } from '../../../consensus/protocol/ids.ts'
import { fencedNodes, type Member, type Membership } from '../../../consensus/protocol/membership.ts'
import type { Env } from '../../../domain/env.ts'
import { fenceId, UNFENCE_ANNOTATION } from '../../../domain/failover/fence/names.ts'
import { evictingTaints, fencedEpoch, isFenceLost, taintText } from '../../../domain/failover/fence/taints.ts'
import { writeReply } from '../../../domain/unfence/annotations.ts'
import type { Unfencing } from '../../../domain/unfence/unfencing.ts'
import type { Subscription } from '../../../lib/kubernetes/cache.ts'
import type { NodeView } from '../../../lib/kubernetes/node.ts'
import { Poll } from '../../../lib/time/poll.ts'
import { type NodeUnfence, together, unfenceOnNode } from '../requests/annotations.ts'
import { NAME_RULE } from '../requests/request.ts'
import type { Failovers } from './failovers.ts'

/** Rejected requests are retried at this interval. Requests that arrive within it become one un-fence. */
const CHECK_INTERVAL_MS = 1_000

export class FencedNodes {
  readonly #env: Env
  readonly #failovers: Failovers
  readonly #unfencing: Unfencing
  readonly #onExpectedChange: () => void
  readonly #poll: Poll<[Membership, ReadonlyMap<string, NodeView>]>
  /** The evicting taints that were last reported for each node. */
  readonly #reportedTaints = new Map<NodeId, string>()
  #nodes: Subscription<NodeView> | undefined
  #watchedNames = ''
  #expectedUntilMs = -Infinity

  constructor(env: Env, failovers: Failovers, unfencing: Unfencing, onExpectedChange: () => void) {
    this.#env = env
    this.#failovers = failovers
    this.#unfencing = unfencing
    this.#onExpectedChange = onExpectedChange
    this.#poll = new Poll((membership, views) => this.#check(membership, views), {
      nowMs: env.nowMs,
      everyMs: CHECK_INTERVAL_MS,
      onError: (error) => env.log.error({ error }, 'cannot check the fenced Nodes'),
    })
    env.signal.addEventListener('abort', () => this.stop())
  }

  review(membership: Membership): void {
    this.#watch(fencedNodes(membership))
    if (this.#nodes?.isFresh() === true) this.#poll.runIfDue(membership, this.#nodes.items())
  }

  /** Stops watching until the next review. */
  stop(): void {
    this.#watch([])
  }

  /** A request was just written. It is handled as soon as the watch shows it. */
  expectRequest(): void {
    this.#poll.makeDue()
    this.#expectedUntilMs = this.#env.nowMs() + CHECK_INTERVAL_MS
  }

  /** A room may stay fenced for days, so its Nodes are watched instead of polled. */
  #watch(fenced: readonly string[]): void {
    if (this.#watchedNames === fenced.join()) return
    this.#watchedNames = fenced.join()
    this.#nodes?.stop()
    const { cluster, nowMs } = this.#env
    const onChange = ({ item }: { readonly item?: NodeView }): void => {
      if (nowMs() > this.#expectedUntilMs || (item && !fenced.includes(item.name))) return
      this.#poll.makeDue()
      this.#onExpectedChange()
    }
    this.#nodes = fenced.length === 0 ? undefined : cluster.nodes.subscribe({ onChange })
  }

  async #check(membership: Membership, views: ReadonlyMap<string, NodeView>): Promise<void> {
    const asked: { readonly epoch: number; readonly request: NodeUnfence }[] = []
    for (const member of membership.members) {
      const { node, standing, lastFence } = member
      // Undefined if its Node was deleted.
      const view = views.get(node)
      if (standing !== 'fenced' || this.#unfencing.isUnderWay(node) || !view) continue
      this.#noticeLostTaint(member, membership.clusterId, view)
      this.#noticeEviction(member, view)
      // A request counts only beside this fence's taint. An older one is removed when the taint is set.
      if ((fencedEpoch(view.taints) ?? -1) < lastFence && this.#failovers.epochs().has(lastFence)) continue
      // A failure must not block the requests of other nodes.
      const request = await this.#readRequest(member, view).catch((error: unknown) =>
        this.#env.log.debug({ node, error }, `could not reply to the operator request on ${node}`),
      )
      if (request) asked.push({ epoch: lastFence, request })
    }
    for (const [epoch, ofEpoch] of Map.groupBy(asked, (one) => one.epoch))
      for (const { nodes, isForced, by } of together(ofEpoch.map(({ request }) => request)))
        void this.#unfencing.start(epoch, nodes.map(nodeId), isForced, by)
  }

  #noticeLostTaint({ node, lastFence }: Member, clusterId: ClusterId, view: NodeView): void {
    const recorded = this.#failovers.statuses.get(lastFence)?.nodes.find(({ name }) => name === node)
    if (!this.#failovers.isCompleted(lastFence) || !isFenceLost(view, { epoch: lastFence, clusterId }, recorded?.outOfService === true))
      return
    const fence = fenceId(lastFence)
    this.#env.log.warn({ node, fence }, `${node} has lost the taint of ${fence}: the fence is executed again`)
    this.#failovers.repeat(lastFence)
  }

  /** Reports once per taint that another controller evicts a fenced node's pods. A finished fence is executed again to record the effect. */
  #noticeEviction({ node, lastFence }: Member, { taints }: NodeView): void {
    const text = evictingTaints(taints).map(taintText).join(', ')
    if ((this.#reportedTaints.get(node) ?? '') === text) return
    this.#reportedTaints.set(node, text)
    if (text === '') return
    const fence = fenceId(lastFence)
    this.#env.log.warn(
      { node, fence, taint: text },
      `${node} has the taint ${text} from another controller, which evicts the pods that ${fence} holds there unless they tolerate it`,
    )
    if (this.#failovers.isCompleted(lastFence)) this.#failovers.repeat(lastFence)
  }

  /** A malformed request is answered on the Node, like a rejected one. */
  async #readRequest({ node, lastFence }: Member, view: NodeView): Promise<NodeUnfence | undefined> {
    const { client, log } = this.#env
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
}
