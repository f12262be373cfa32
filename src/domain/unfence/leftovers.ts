/** Finishes what is left of fences that are over: our taints, network fences, and Manual VMs that were not started. */
import { nodeId, type NodeId } from '../../consensus/protocol/ids.ts'
import { memberOf, type Membership } from '../../consensus/protocol/membership.ts'
import { listNodes } from '../../lib/kubernetes/node.ts'
import type { Env } from '../env.ts'
import { fenceId } from '../failover/fence/names.ts'
import { excludedIn } from '../failover/fence/medik8s-marks.ts'
import { isAnyClosed, type NetworkFence } from '../failover/fence/network-fence.ts'
import { fencedEpoch, isOurs } from '../failover/fence/taints.ts'
import { startLeftoverManual } from './manual-vms.ts'
import { finishUnfence } from './unfence.ts'
import { ownNetworkFences } from './open-storage.ts'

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
  /** The fence from which a node is still being released. Blocked storage delays only its own node, and only for that fence. */
  readonly #releasing = new Map<NodeId, number>()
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
    const { configuration, state, nowMs, log } = this.#env
    if (isCoordinator && !this.#wasCoordinator) this.expect()
    this.#wasCoordinator = isCoordinator
    const { membership } = state().durable
    if (!isCoordinator || !membership || configuration.isDryRun || nowMs() < this.#dueAtMs) return
    this.#dueAtMs = nowMs() + INTERVAL_MS
    const onError = (error: unknown): void => {
      log.debug({ error }, 'cannot check for leftovers of fences')
      this.expect()
    }
    this.remove(membership).catch(onError)
    if (membership.members.some(({ lastFence }) => lastFence > 0)) startLeftoverManual(this.#env, membership).catch(onError)
  }

  /** Leftovers remain if an agent died during an un-fence, or after an API server rollback. Taints of unknown epochs are kept. */
  async remove(membership: Membership): Promise<void> {
    const { client, configuration, signal, log } = this.#env
    const { epoch, clusterId } = membership
    const isClosingStorage = isAnyClosed(configuration.networkFence.classes)
    const closed = closedIn(membership, isClosingStorage ? await ownNetworkFences(client, { signal }) : [])
    const left = new Map<number, NodeId[]>()
    for (const view of await listNodes(client, { signal })) {
      const { name, taints } = view
      const node = nodeId(name)
      const standing = memberOf(membership, node)?.standing
      const isClean = !taints.some(isOurs) && excludedIn(view) === undefined && !closed.has(name)
      if (standing === undefined || standing === 'fenced' || this.#isUnderWay(node) || isClean) continue
      const lastFence = fencedEpoch(taints) ?? excludedIn(view) ?? closed.get(name)
      if (lastFence === undefined || lastFence > epoch) {
        this.#onUnknown(node, lastFence)
        continue
      }
      if (lastFence <= (this.#releasing.get(node) ?? -1)) continue
      const fence = fenceId(lastFence)
      log.warn({ node, fence }, `${node} is no longer fenced: removing the taint or network fence that is left from ${fence}`)
      this.#releasing.set(node, lastFence)
      left.set(lastFence, [...(left.get(lastFence) ?? []), node])
    }
    const common = { epoch, clusterId, by: 'left over', isClosingStorage, client, clock: this.#env, overridden: [], signal }
    // A storage that cannot be unblocked delays only its own node.
    await Promise.all(
      [...left].map(async ([lastFence, nodes]) =>
        finishUnfence({ ...common, lastFence, nodes }).finally(() => {
          for (const node of nodes) if (this.#releasing.get(node) === lastFence) this.#releasing.delete(node)
        }),
      ),
    )
  }

  /** The taint has no epoch, or one that this agent has not learned yet. */
  #onUnknown(node: NodeId, lastFence: number | undefined): void {
    // Another agent may taint a node a moment before this one learns of its fence.
    const taint = `${node} ${lastFence}`
    if (lastFence !== undefined && !this.#unknown.has(taint)) {
      this.#unknown.add(taint)
      return this.expect()
    }
    this.#env.log.warn({ node, lastFence }, `${node} has a roomfence taint from an unknown fence, so the taint is kept`)
  }
}
