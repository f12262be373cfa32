/** Builds the failover's input for one epoch from the membership. Pure. */
import type { Epoch, NodeId } from '../../../consensus/protocol/ids.ts'
import { consentedNodes, type Membership } from '../../../consensus/protocol/membership.ts'
import { lostWithRooms } from '../../../consensus/protocol/rejoin.ts'
import type { CommittedFence, FenceEvidence } from '../../../domain/failover/fence/fence.ts'
import { fenceId } from '../../../domain/failover/fence/names.ts'

/** The reason of a fence. Undefined if the epoch fences no node. */
export function fenceReason({ cause }: Membership): string | undefined {
  if (cause.kind === 'fence') return cause.reason
  return cause.kind === 'forced' ? `${cause.by} confirmed ${cause.nodes.join(', ')} dead` : undefined
}

/** The epochs of the active fences that roomfence executes. */
export const fencingEpochs = (membership: Membership, singleNodes: 'on' | 'off'): ReadonlySet<number> =>
  new Set(
    membership.members
      .filter(({ standing }) => standing === 'fenced')
      .map(({ lastFence }) => Number(lastFence))
      .filter((epoch) => singleNodes === 'on' || !isLeftToOthers(membership, epoch)),
  )

export function committedFence(
  membership: Membership,
  epoch: number,
  about: {
    readonly reason?: string
    readonly evidence?: FenceEvidence | undefined
    readonly carriedOutBy: NodeId
    readonly isDryRun: boolean
  },
): CommittedFence {
  const { members, clusterId } = membership
  const nodes = members.filter(({ standing, lastFence }) => standing === 'fenced' && lastFence === epoch)
  const consented = [...consentedNodes(membership)].filter((name) => nodes.some(({ node }) => node === name))
  const isWhole = (room: string): boolean => members.every((member) => member.room !== room || member.standing === 'fenced')
  return {
    id: fenceId(epoch),
    epoch: epoch as Epoch,
    clusterId,
    nodes: nodes.map(({ node }) => node),
    rooms: [...new Set(nodes.map(({ room }) => room))].filter(isWhole),
    ...(consented.length > 0 && { consented }),
    reason: about.reason ?? 'silent on every path',
    ...(about.evidence && { evidence: about.evidence }),
    carriedOutBy: about.carriedOutBy,
    isDryRun: about.isDryRun,
  }
}

/** With `failover.singleNodes: off`, another program moves the pods of a single lost node. Rooms and consenting nodes remain ours. */
function isLeftToOthers(membership: Membership, epoch: number): boolean {
  const consented = consentedNodes(membership)
  const withRooms = lostWithRooms(membership)
  return membership.members
    .filter(({ standing, lastFence }) => standing === 'fenced' && lastFence === epoch)
    .every(({ node }) => !consented.has(node) && !withRooms.has(node))
}
