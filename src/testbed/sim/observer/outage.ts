/** P3, no self-made outage: nothing happens to a node that has long been in contact with more than half of the votes. */
import {
  isMajority,
  memberOf,
  type Membership,
  newlyFenced,
  nodeVoter,
  votesBeforeOf,
  votesOf,
  witnessVoter,
} from '../../../protocol/membership.ts'
import { readClock } from '../world/clock.ts'
import type { ResetCause, SimNode, World } from '../world/world.ts'
import { groupAround } from './group.ts'
import { checkKilledByReset } from './kills.ts'
import { violate } from './violations.ts'
import { isDecidedBy } from '../../../protocol/forced.ts'
import { isResetForVolumes } from './array.ts'
import { knowsAddress } from '../world/addresses.ts'

/** After this long in contact, no earlier permit, retry or vote shift can still take effect. */
const settledMs = (world: World): number => {
  const { permitMs, detectMs, lingerMs, attemptMs } = world.options.timings
  return permitMs + detectMs + 3 * (lingerMs + attemptMs)
}

export function checkReset(world: World, node: SimNode, cause: ResetCause, hasHadPermit: boolean): void {
  if (isResetForVolumes(world, node)) return
  checkKilledByReset(world, node, cause, hasHadPermit)
  const isAwake = world.timeline.nowMs - node.wellSinceMs > settledMs(world)
  if (cause !== 'watchdog' && cause !== 'agent') return
  if (isAwake && node.stuckUntilMs < world.timeline.nowMs - 5_000) checkOutage(world, node, `reset by its ${cause}`)
}

export const checkPause = (world: World, node: SimNode): void => checkOutage(world, node, 'paused')

/** P3: nothing happens to a node that has long been in contact with more than half of the votes, itself among them. */
export function checkOutage(world: World, victim: SimNode, what: string, epoch?: Membership): void {
  const membership = epoch ?? victim.state?.durable.membership ?? world.genesis
  // A node may pause before it learns of its fence.
  if (world.observer.latest && memberOf(world.observer.latest, victim.name)?.standing === 'fenced' && what !== 'fenced') return
  const member = memberOf(membership, victim.name)
  if (!member || member.standing === 'fenced' || member.incarnation !== victim.incarnation) return
  const { nowMs } = world.timeline
  const isSettled = (sinceMs: number): boolean => nowMs - sinceMs >= settledMs(world)
  if (!isSettled(victim.wellSinceMs)) return
  const around = groupAround(world, victim, membership, isSettled)
  if (!around) return
  const { nodes: group, voters } = around
  // Two nodes that both changed their address are not in contact until an API server introduces them.
  if (group.some((node) => node !== victim && !knowsAddress(node, victim) && !knowsAddress(victim, node))) return
  // A witness that both sides reach has to choose one.
  const outside = new Set<string>()
  for (const { node: name, incarnation } of membership.members) {
    const node = world.nodeByName.get(name)
    if (node && !group.includes(node) && !isSettled(world.network.contactSinceMs(victim.index, node.index)))
      outside.add(nodeVoter(name, incarnation))
  }
  if (membership.witness && world.options.hasWitness) outside.add(witnessVoter(membership.witness.incarnation))
  if (isMajority(votesOf(membership), (voter) => outside.has(voter))) return
  // In an epoch that is just being learned the votes before it still count.
  const { state } = victim
  const isFresh = state !== undefined && readClock(victim.clock, nowMs) - state.epoch.learnedAtMs < 2 * world.options.timings.permitMs
  if (isFresh && !isMajority(votesBeforeOf(membership), (voter) => voters.has(voter))) return
  // If the proposer died, the others need one read to learn the epoch, and another for the witness's first ack. A slow witness saves the epoch first.
  const justLearnedMs = world.options.timings.permitMs / 4 + world.witness.saveMs
  if (what === 'paused' && state !== undefined && readClock(victim.clock, nowMs) - state.epoch.learnedAtMs < justLearnedMs) return
  // A fence cannot excuse itself.
  if (what !== 'fenced' && isBlocked(world, membership, victim, group, voters)) return
  if (isMajority(votesOf(membership), (voter) => voters.has(voter)))
    violate(
      world,
      'P3 no self-made outage',
      `${victim.name} was ${what} while ${group.map(({ name }) => name).join(', ')} with a majority had been in contact for long`,
    )
}

/** Whether a fence of the victim was accepted that the group can neither finish nor rule out (docs/simulation.md, "Limits of the model"). */
export function isBlocked(
  world: World,
  membership: Membership,
  victim: SimNode,
  group: readonly SimNode[],
  voters: ReadonlySet<string>,
): boolean {
  const ofGroup = group.map(({ state }) => (state?.durable.membership?.epoch === membership.epoch ? state.durable.accepted : undefined))
  return [...ofGroup, world.witness.register.accepted].some((accepted) => {
    const value = accepted?.membership
    if (!value || value.epoch <= membership.epoch || memberOf(value, victim.name)?.standing !== 'fenced') return false
    const never = new Set<string>(
      newlyFenced(membership, value).map((name) => nodeVoter(name, memberOf(value, name)?.incarnation ?? victim.incarnation)),
    )
    return !isDecidedBy(membership, value, (voter) => voters.has(voter) && !never.has(voter))
  })
}
