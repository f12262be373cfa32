/** Removes our taints and network fences from nodes that are no longer fenced. */
import { nodeId, type NodeId } from '../../consensus/protocol/ids.ts'
import { memberOf, type Membership } from '../../consensus/protocol/membership.ts'
import type { KubeClient } from '../../lib/kubernetes/client.ts'
import { listNodes } from '../../lib/kubernetes/node.ts'
import type { Log } from '../../lib/observe/log.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { Env } from '../env.ts'
import { excludedIn, fenceId } from '../failover/fence/names.ts'
import { isAnyClosed, type NetworkFence } from '../failover/fence/network-fence.ts'
import { fencedEpoch, isOurs } from '../failover/fence/taints.ts'
import { finishUnfence, ownNetworkFences } from './unfence.ts'

/** An unknown leftover has no epoch, or one that this agent has not learned yet. */
export type LeftOver =
  | { readonly node: NodeId; readonly isKnown: true; readonly lastFence: number }
  | { readonly node: NodeId; readonly isKnown: false; readonly lastFence: number | undefined }

/** Leftovers remain if an agent died during an un-fence, or after an API server rollback. Taints of unknown epochs are kept. */
export async function takeAwayLeftovers(options: {
  readonly client: KubeClient
  readonly clock: Clock
  readonly membership: Membership
  readonly isClosingStorage: boolean
  /** Whether an un-fence of the node is in progress. */
  readonly isUnderWay: (node: NodeId) => boolean
  /** Called for each that is found, before it is taken away or left alone. */
  readonly onFound: (found: LeftOver) => void
  /** Called when these nodes are done. */
  readonly onOver?: (nodes: readonly NodeId[]) => void
  readonly signal: AbortSignal
}): Promise<void> {
  const { client, clock, membership, isClosingStorage, signal } = options
  const closed = closedIn(membership, isClosingStorage ? await ownNetworkFences(client, { signal }) : [])
  const items = await listNodes(client, { signal })
  const left = new Map<number, NodeId[]>()
  for (const view of items) {
    const { name, taints } = view
    const node = nodeId(name)
    const standing = memberOf(membership, node)?.standing
    const isClean = !taints.some(isOurs) && excludedIn(view) === undefined && !closed.has(name)
    if (standing === undefined || standing === 'fenced' || options.isUnderWay(node) || isClean) continue
    const lastFence = fencedEpoch(taints) ?? excludedIn(view) ?? closed.get(name)
    if (lastFence === undefined || lastFence > membership.epoch) {
      options.onFound({ node, lastFence, isKnown: false })
      continue
    }
    options.onFound({ node, lastFence, isKnown: true })
    left.set(lastFence, [...(left.get(lastFence) ?? []), node])
  }
  // A storage that cannot be unblocked delays only its own node.
  await Promise.all(
    [...left].map(async ([lastFence, nodes]) =>
      finishUnfence({
        clusterId: membership.clusterId,
        lastFence,
        nodes,
        by: 'left over',
        isClosingStorage,
        client,
        clock,
        epoch: membership.epoch,
        overridden: [],
        signal,
      }).finally(() => options.onOver?.(nodes)),
    ),
  )
}

/** The epoch of each node's last network fence. Objects of an earlier installation have no epoch, and terminating ones are ignored. */
function closedIn({ clusterId }: Membership, fences: readonly NetworkFence[]): ReadonlyMap<string, number> {
  const epochs = new Map<string, number>()
  for (const { ofNode, isTerminating } of fences)
    if (ofNode && !isTerminating)
      epochs.set(ofNode.node, Math.max(epochs.get(ofNode.node) ?? 0, ofNode.clusterId === clusterId ? ofNode.epoch : 0))
  return epochs
}

/** The agent that asked has a head start. */
const SOON_MS = 5_000
const INTERVAL_MS = 300_000

/** Schedules the removal of what an interrupted un-fence left behind: periodically, and soon after `expect`. */
export class Leftovers {
  readonly #env: Env
  readonly #isUnderWay: (node: NodeId) => boolean
  /** Nodes that are still being released. Blocked storage delays only its own node. */
  readonly #releasing = new Set<NodeId>()
  /** Taints whose epoch was unknown at an earlier check. */
  readonly #unknown = new Set<string>()
  #wasCoordinator = false
  #dueAtMs = Infinity

  constructor(env: Env, isUnderWay: (node: NodeId) => boolean) {
    this.#env = env
    this.#isUnderWay = isUnderWay
  }

  expect(): void {
    this.#dueAtMs = Math.min(this.#dueAtMs, this.#env.nowMs() + SOON_MS)
  }

  review(isCoordinator: boolean): void {
    const { client, configuration, state, nowMs, signal, log } = this.#env
    if (isCoordinator && !this.#wasCoordinator) this.expect()
    this.#wasCoordinator = isCoordinator
    const { membership } = state().durable
    if (!isCoordinator || !membership || configuration.isDryRun || nowMs() < this.#dueAtMs) return
    this.#dueAtMs = nowMs() + INTERVAL_MS
    takeAwayLeftovers({
      client,
      clock: this.#env,
      membership,
      isClosingStorage: isAnyClosed(configuration.networkFence.classes),
      isUnderWay: (node) => this.#isUnderWay(node) || this.#releasing.has(node),
      onFound: (found) => this.#onFound(found),
      onOver: (nodes) => {
        for (const node of nodes) this.#releasing.delete(node)
      },
      signal,
    }).catch((error: unknown) => {
      log.debug({ error }, 'cannot check the Nodes for leftover taints')
      this.expect()
    })
  }

  #onFound(found: LeftOver): void {
    // Another agent may taint a node a moment before this one learns of its fence.
    const taint = `${found.node} ${found.lastFence}`
    if (!found.isKnown && found.lastFence !== undefined && !this.#unknown.has(taint)) {
      this.#unknown.add(taint)
      return this.expect()
    }
    logFound(found, this.#env.log)
    if (found.isKnown) this.#releasing.add(found.node)
  }
}

function logFound({ node, lastFence, isKnown }: LeftOver, log: Log): void {
  if (!isKnown) {
    log.warn({ node, lastFence }, `${node} has a roomfence taint from an unknown fence, so the taint is kept`)
    return
  }
  const fence = fenceId(lastFence)
  log.warn({ node, fence }, `${node} is no longer fenced: removing the taint or network fence that is left from ${fence}`)
}
