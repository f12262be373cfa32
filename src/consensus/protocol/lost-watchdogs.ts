/** What this voter knows of the watchdogs of fenced nodes, also after its own restart (docs/protocol/proofs.md, "What voters state"). Pure. */
import type { FenceView } from './epoch.ts'
import { epochBeforeFence } from './forced.ts'
import type { NodeId } from './ids.ts'
import { type Member, memberOf, type Membership } from './membership.ts'
import type { LostWatchdog, State } from './state.ts'

interface WatchdogStatement {
  /** Undefined: none that this voter may vouch for. */
  readonly watchdogMs: number | undefined
  readonly isOfFormerVotes: boolean
  readonly graceMs: number | undefined
}

/**
 * A node may have withdrawn its watchdog before a majority of other votes. Majorities overlap only within the same votes, so a statement
 * counts only under the votes of the fence or those just before.
 */
export function knownWatchdog(state: State, membership: Membership, node: NodeId, fence: FenceView | undefined): WatchdogStatement {
  const { statement, epoch } = state.process.contacts.get(node) ?? {}
  if (!statement || epoch === undefined) return savedWatchdog(state, memberOf(membership, node))
  const isStatedInTime = epoch >= (fence?.votesSinceEpoch ?? epochBeforeFence(membership, node))
  const isOfFormerVotes = !isStatedInTime && fence?.formerVotes !== undefined && epoch >= fence.formerVotes.sinceEpoch
  return { watchdogMs: isStatedInTime || isOfFormerVotes ? statement.watchdogMs : undefined, isOfFormerVotes, graceMs: statement.graceMs }
}

/** Valid only for the fence that it was saved with. No majority can have acked a withdrawal since then. */
function savedWatchdog({ durable }: State, member: Member | undefined): WatchdogStatement {
  const saved = durable.watchdogs.find(({ node, fence }) => node === member?.node && fence === member.lastFence)
  return { watchdogMs: saved?.watchdogMs, isOfFormerVotes: saved?.isOfFormerVotes === true, graceMs: saved?.graceMs }
}

/** The watchdogs of all nodes that are fenced in `membership`, which this node is about to learn. */
export const lostWatchdogs = (state: State, membership: Membership, fences: ReadonlyMap<NodeId, FenceView>): readonly LostWatchdog[] =>
  membership.members.flatMap(({ node, standing, lastFence }) => {
    if (standing !== 'fenced') return []
    const { watchdogMs, ...known } = knownWatchdog(state, membership, node, fences.get(node))
    return watchdogMs === undefined ? [] : [{ node, fence: lastFence, watchdogMs, ...known }]
  })
