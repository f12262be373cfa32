/** A node that stops on purpose kills its workloads, and then consents to its own fence (docs/protocol/operator.md, "Consent"). */
import type { NodeId } from './ids.ts'
import { consentedNodes, type Membership, memberOf } from './membership.ts'
import type { Statement } from './messages.ts'
import type { State } from './state.ts'

/** Whether this node wants to be fenced. False if it is already fenced or is not a member. */
export function wantsFence({ self, epoch: { own: member }, process }: State): boolean {
  if (!member || member.standing === 'fenced' || member.incarnation !== self.incarnation) return false
  return process.isHostStopping || member.isInMaintenance
}

/** Whether this agent is exiting or its node wants to be fenced. */
export const isLeaving = (state: State): boolean => state.process.isLeaving || wantsFence(state)

/** The node has killed its workloads for a fence in the next epoch. Nothing runs here until it learns a new epoch, even with acks. */
export const hasConsented = ({ durable: { membership, killedEpoch } }: State): boolean =>
  membership !== undefined && killedEpoch > membership.epoch

/**
 * The kill that this node states. While it is fenced or consents, the saved epoch counts only as long as this process finds it true: after a
 * reboot the kubelet may have started pods again, and an earlier version did not wait for volumes.
 */
export function statedKill(state: State): number {
  const { containment, workloads } = state.process
  const isClaimed = state.epoch.own?.standing === 'fenced' || hasConsented(state)
  const isTrue = (containment.level === 'kill' && containment.isVerified) || (workloads.areHeld && !workloads.isBlind)
  return isClaimed && !isTrue ? -1 : state.durable.killedEpoch
}

/** The node's statement, if it has consented to a fence in the epoch after `now`. Also works for this node. */
function consentOf(state: State, now: Membership, node: NodeId): Pick<Statement, 'isLeaving'> | undefined {
  if (node === state.self.node) return statedKill(state) > now.epoch ? { isLeaving: isLeaving(state) } : undefined
  const contact = state.process.contacts.get(node)
  // The usual case.
  if (!contact?.statement || contact.statement.killedEpoch <= now.epoch) return undefined
  return contact.incarnation === memberOf(now, node)?.incarnation ? contact.statement : undefined
}

/** Whether `node` has consented, and still wants to go. */
export const isConsenting = (state: State, now: Membership, node: NodeId): boolean => consentOf(state, now, node)?.isLeaving === true

/** Whether `node` consented but no longer wants to leave. It needs a new epoch before it can run workloads. */
export const isStaying = (state: State, now: Membership, node: NodeId): boolean => consentOf(state, now, node)?.isLeaving === false

/** A node agrees to its own fence only after it has killed its workloads for that epoch. */
export const agreesTo = ({ self, durable }: State, next: Membership): boolean =>
  memberOf(next, self.node)?.standing !== 'fenced' || (consentedNodes(next).has(self.node) && durable.killedEpoch >= next.epoch)
