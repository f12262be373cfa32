/** Restores a block that a foreign NetworkFence has lifted, as Rook up to 1.15 does. This continues until the un-fence. Adapter shell. */
import { createPoll } from '../../time/poll.ts'
import {
  closingAgain,
  isUndone,
  latestOfOurs,
  NETWORK_FENCES,
  type NetworkFence,
  networkFenceOf,
  newBeside,
  whyNotYet,
  withBeside,
} from '../../failover/fence/network-fence.ts'
import type { FailoverClock } from '../../failover/run/clock.ts'
import type { KubeClient } from '../../kubernetes/client.ts'
import type { Log } from '../../observe/log.ts'
import { fencedNodes, memberOf, type Membership } from '../../protocol/membership.ts'
import { nodeId } from '../../protocol/ids.ts'

export interface KeptClosedOptions {
  /** Writes only while this agent has a permit. */
  readonly client: KubeClient
  readonly clock: FailoverClock
  readonly log: Log
  readonly signal: AbortSignal
}

const EVERY_MS = 5_000

/** @returns a function that the coordinator calls several times a second. */
export function createKeptClosed(options: KeptClosedOptions): (membership: Membership) => void {
  const { clock, log } = options
  const poll = createPoll(keepClosed, {
    nowMs: () => clock.nowMs(),
    everyMs: EVERY_MS,
    onError: (error) => log.debug({ error }, 'cannot check that the storage still blocks the fenced nodes'),
  })
  return (membership) => {
    if (fencedNodes(membership).length > 0) poll.runIfDue(membership, options)
  }
}

/** Its un-fence has not begun. */
function isOfNow({ ofNode, wanted, isTerminating }: NetworkFence, membership: Membership): boolean {
  const member = ofNode && memberOf(membership, nodeId(ofNode.node))
  const isFenced = member?.standing === 'fenced' && member.lastFence === ofNode?.epoch && ofNode.clusterId === membership.clusterId
  return isFenced && wanted === 'Fenced' && !isTerminating
}

async function keepClosed(membership: Membership, { client, log, signal }: KeptClosedOptions): Promise<void> {
  const { items: all } = await client.list(NETWORK_FENCES, { project: networkFenceOf, signal })
  for (const fence of latestOfOurs(all).filter((one) => isOfNow(one, membership))) {
    const uids = newBeside(fence, all)
    if (uids.length > 0) await client.patchMerge(`${NETWORK_FENCES}/${fence.name}`, withBeside(fence, uids), { signal })
    // An object that is still unblocking the address would undo the new block.
    if (!isUndone({ beside: [...fence.beside, ...uids] }, all) || whyNotYet(fence.cidrs, all) !== undefined) continue
    const node = fence.ofNode?.node
    log.warn({ node, networkFence: fence.name }, `the fenced node ${node} may have been unblocked at the storage: blocking it again`)
    await client.create(NETWORK_FENCES, closingAgain(fence), { signal })
  }
}
