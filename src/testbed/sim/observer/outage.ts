/** P3, no self-made outage: nothing happens to a node that has long been in contact with more than half of the votes. */
import type { NodeId } from '../../../protocol/ids.ts'
import {
  isMajority,
  memberOf,
  type Membership,
  newlyFenced,
  nodeVoter,
  type VoterKey,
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
  if (isResetForVolumes(world, node)) return world.count('outage: a node with open volumes reset itself')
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
  if (!isMajority(votesOf(membership), (voter) => voters.has(voter))) return
  const exception = exceptions.find(({ holds }) => holds({ world, victim, what, membership, group, voters, isSettled }))
  if (exception) return world.count(`outage: ${exception.name}`)
  const names = group.map(({ name }) => name).join(', ')
  violate(world, 'P3 no self-made outage', `${victim.name} was ${what} while ${names} with a majority had been in contact for long`)
}

interface Outage {
  readonly world: World
  readonly victim: SimNode
  readonly what: string
  readonly membership: Membership
  readonly group: readonly SimNode[]
  readonly voters: ReadonlySet<string>
  readonly isSettled: (sinceMs: number) => boolean
}

const epochAgeMs = ({ world, victim: { state, clock } }: Outage): number =>
  state ? readClock(clock, world.timeline.nowMs) - state.epoch.learnedAtMs : Infinity

/**
 * Both sides are a majority with the witness, which has to choose one. That does not excuse a fence by a smaller side whose rooms continue
 * in the victim's group, such as a single node with a failed network card.
 */
function isWitnessChoice({ world, victim, what, membership, group, isSettled }: Outage): boolean {
  const votes = votesOf(membership)
  const weightOf = (nodes: readonly SimNode[]): number =>
    nodes.reduce((sum, { name }) => sum + (votes.get(voterOf(membership, name)) ?? 0), 0)
  const outside = world.nodes.filter((node) => !group.includes(node) && !isSettled(world.network.contactSinceMs(victim.index, node.index)))
  const rivals = new Set<string>(outside.map(({ name }) => voterOf(membership, name)))
  if (membership.witness && world.options.hasWitness) rivals.add(witnessVoter(membership.witness.incarnation))
  if (!isMajority(votes, (voter) => rivals.has(voter))) return false
  const roomOf = ({ name }: SimNode): string | undefined => memberOf(membership, name)?.room
  const isSplitOff = (node: SimNode): boolean => weightOf(group.filter((one) => roomOf(one) === roomOf(node))) > 0
  return what !== 'fenced' || weightOf(outside) >= weightOf(group) || !outside.every(isSplitOff)
}

const voterOf = (membership: Membership, name: NodeId): VoterKey => {
  const member = memberOf(membership, name)
  return member ? nodeVoter(name, member.incarnation) : (name as string as VoterKey)
}

/** The sweep prints how often each applied. docs/simulation.md lists them under "Limits of the model". */
const exceptions: readonly { readonly name: string; readonly holds: (outage: Outage) => boolean }[] = [
  {
    name: 'two nodes changed their addresses',
    holds: ({ group, victim }) => group.some((node) => node !== victim && !knowsAddress(node, victim) && !knowsAddress(victim, node)),
  },
  { name: 'the witness chose the other side', holds: isWitnessChoice },
  {
    name: 'a new epoch lacked the previous votes',
    holds: (outage) =>
      epochAgeMs(outage) < 2 * outage.world.options.timings.permitMs &&
      !isMajority(votesBeforeOf(outage.membership), (voter) => outage.voters.has(voter)),
  },
  {
    // If the proposer died, the others need one read to learn the epoch, and another for the witness's first ack. A slow witness saves the epoch first.
    name: 'a new epoch had no acks yet',
    holds: (outage) =>
      outage.what === 'paused' && epochAgeMs(outage) < outage.world.options.timings.permitMs / 4 + outage.world.witness.saveMs,
  },
  {
    // A fence cannot excuse itself.
    name: 'a fence was half chosen',
    holds: ({ world, what, membership, victim, group, voters }) => what !== 'fenced' && isBlocked(world, membership, victim, group, voters),
  },
]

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
