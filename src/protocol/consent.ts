/** Away on purpose: a node that stops by itself kills first, and consents to its own fence (docs/protocol/operator.md, "Consent"). Pure. */
import type { NodeId } from './ids.ts'
import { consentedNodes, type Membership, memberOf } from './membership.ts'
import type { Statement } from './messages.ts'
import type { State } from './state.ts'

/** Whether this node is to be fenced by its own will. One that is fenced already, or no member, has nothing to consent to. */
export function wantsFence({ self, epoch: { own: member }, process }: State): boolean {
  if (!member || member.standing === 'fenced' || member.incarnation !== self.incarnation) return false
  return process.isHostStopping || member.isInMaintenance
}

/** What it states to the others: its agent ends, or this node is to be fenced. */
export const isLeaving = (state: State): boolean => state.process.isLeaving || wantsFence(state)

/** It has killed for the fence that may follow this epoch: until another epoch is known, nothing runs here, whoever acks. */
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

/** What `node` states of itself, this one included, if it has consented to be fenced by the epoch after `now`. */
function consentOf(state: State, now: Membership, node: NodeId): Pick<Statement, 'isLeaving'> | undefined {
  if (node === state.self.node) return statedKill(state) > now.epoch ? { isLeaving: isLeaving(state) } : undefined
  const contact = state.process.contacts.get(node)
  // Nearly always nobody has.
  if (!contact?.statement || contact.statement.killedEpoch <= now.epoch) return undefined
  return contact.incarnation === memberOf(now, node)?.incarnation ? contact.statement : undefined
}

/** Whether `node` has consented, and still wants to go. */
export const isConsenting = (state: State, now: Membership, node: NodeId): boolean => consentOf(state, now, node)?.isLeaving === true

/** Whether `node` has consented, and stays after all: another epoch must follow before anything runs there. */
export const isStaying = (state: State, now: Membership, node: NodeId): boolean => consentOf(state, now, node)?.isLeaving === false

/** Whether this node agrees to `next` where that fences it: only if it has killed for it. */
export const agreesTo = ({ self, durable }: State, next: Membership): boolean =>
  memberOf(next, self.node)?.standing !== 'fenced' || (consentedNodes(next).has(self.node) && durable.killedEpoch >= next.epoch)
