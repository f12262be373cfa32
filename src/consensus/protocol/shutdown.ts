/** How long the agent of a host that shuts down waits, before and after its consent (docs/protocol/operator.md, "Consent"). Pure. */
import { contactOf, hearsOtherVoter, isHeard } from './contact.ts'
import type { NodeId } from './ids.ts'
import { consentedNodes, type Member } from './membership.ts'
import type { State } from './state.ts'

/** The host waits 30 s for the agent. */
export const SHUTDOWN_TIMEOUT_MS = 25_000
/** An un-fence and the return of a vote take about 10 s. The rest of the time is left for this node's own fence. */
export const RETURN_TIMEOUT_MS = 15_000

/**
 * The nodes that are about to vote again, and that this node should not leave before: their replicas count only once they vote, and a room
 * needs a voter. Tools that reboot hosts take the next one as soon as the last is Ready.
 */
export function awaitedReturns(state: State, nowMs: number): readonly NodeId[] {
  const { membership } = state.durable
  const { own } = state.epoch
  if (!membership || own?.standing !== 'voting') return []
  const isLastVoter = !membership.members.some(
    ({ node, room, standing }) => node !== own.node && room === own.room && standing === 'voting',
  )
  const isAwaited = ({ node, standing, isInMaintenance }: Member): boolean => {
    const { statement, storageAtMs } = contactOf(state, node)
    const isReturning = standing === 'observing' || (standing === 'fenced' && consentedNodes(membership).has(node))
    if (!isReturning || isInMaintenance || !isHeard(state, node, nowMs) || statement?.isLeaving !== false) return false
    return isLastVoter || nowMs - storageAtMs < state.timings.detectMs
  }
  return membership.members.filter(isAwaited).map(({ node }) => node)
}

/** Whether a voter stays that can still fence this node, and will then need a proof. */
export const isFenceExpected = (state: State, nowMs: number): boolean =>
  state.durable.membership !== undefined && hearsOtherVoter(state, state.durable.membership, nowMs)
