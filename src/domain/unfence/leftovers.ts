/** Removes our taints and network fences from nodes that are no longer fenced. */
import { nodeId, type NodeId } from '../../consensus/protocol/ids.ts'
import { memberOf, type Membership } from '../../consensus/protocol/membership.ts'
import type { State } from '../../consensus/protocol/state.ts'
import type { KubeClient } from '../../lib/kubernetes/client.ts'
import { nodeView, paths } from '../../lib/kubernetes/resources.ts'
import type { Log } from '../../lib/observe/log.ts'
import type { FailoverClock } from '../../lib/time/clock.ts'
import type { Configuration } from '../config/schema.ts'
import { excludedIn, fenceId } from '../failover/fence/names.ts'
import { isAnyClosed, type NetworkFence } from '../failover/fence/network-fence.ts'
import { fencedEpoch, isOurs } from '../failover/fence/taints.ts'
import { ownNetworkFences } from './open-storage.ts'
import { finishUnfence } from './unfence.ts'

/** An unknown leftover has no epoch, or one that this agent has not learned yet. */
export type LeftOver =
  | { readonly node: NodeId; readonly isKnown: true; readonly lastFence: number }
  | { readonly node: NodeId; readonly isKnown: false; readonly lastFence: number | undefined }

/** Leftovers remain if an agent died during an un-fence, or after an API server rollback. Taints of unknown epochs are kept. */
export async function takeAwayLeftovers(options: {
  readonly client: KubeClient
  readonly clock: FailoverClock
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
  const { items } = await client.list(paths.nodes, { project: nodeView, signal })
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

// Schedules the removal of taints that an interrupted un-fence left behind.

export interface Leftovers {
  /** Called frequently. It checks periodically, and soon after `expect`. */
  readonly review: (isMine: boolean) => void
  readonly expect: () => void
}

/** The agent that asked has a head start. */
const SOON_MS = 5_000
const EVERY_MS = 300_000

export function createLeftovers(options: {
  readonly configuration: Configuration
  readonly client: KubeClient
  readonly clock: FailoverClock
  readonly state: () => State
  readonly isUnderWay: (node: NodeId) => boolean
  readonly signal: AbortSignal
  readonly log: Log
}): Leftovers {
  const { client, clock, isUnderWay, signal, log } = options
  const isClosingStorage = isAnyClosed(options.configuration.networkFence.classes)
  let wasMine = false
  /** Nodes that are still being released. Blocked storage delays only its own node. */
  const found = new Set<NodeId>()
  /** Taints whose epoch was unknown at an earlier look. */
  const unknown = new Set<string>()
  let lookAtMs = Infinity
  const expect = (): void => {
    lookAtMs = Math.min(lookAtMs, clock.nowMs() + SOON_MS)
  }
  return {
    expect,
    review: (mine) => {
      if (mine && !wasMine) expect()
      wasMine = mine
      const { membership } = options.state().durable
      if (!mine || !membership || options.configuration.isDryRun || clock.nowMs() < lookAtMs) return
      lookAtMs = clock.nowMs() + EVERY_MS
      const onFound = (one: LeftOver): void => {
        // Another agent may taint a node a moment before this one learns of its fence.
        const taint = `${one.node} ${one.lastFence}`
        if (!one.isKnown && one.lastFence !== undefined && !unknown.has(taint)) {
          unknown.add(taint)
          return expect()
        }
        logFound(one, log)
        if (one.isKnown) found.add(one.node)
      }
      const onOver = (nodes: readonly NodeId[]): void => {
        for (const node of nodes) found.delete(node)
      }
      const isTaken = (node: NodeId): boolean => isUnderWay(node) || found.has(node)
      takeAwayLeftovers({ client, clock, membership, isClosingStorage, isUnderWay: isTaken, onFound, onOver, signal }).catch(
        (error: unknown) => {
          log.debug({ error }, 'cannot check the Nodes for leftover taints')
          expect()
        },
      )
    },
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
