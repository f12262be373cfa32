/** P3, no self-made outage: nothing happens to a healthy node that is in contact with more than half of the votes. */
import { isDecidedBy } from '../../../consensus/protocol/forced.ts'
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import {
  confirmationIn,
  isMajority,
  memberOf,
  type Membership,
  newlyFenced,
  nodeVoter,
  type VoterKey,
  votesBeforeOf,
  votesOf,
  witnessVoter,
} from '../../../consensus/protocol/membership.ts'
import type { Timings } from '../../../consensus/protocol/timings.ts'
import { knowsAddress } from '../world/addresses.ts'
import { readClock } from '../world/clock.ts'
import type { ResetCause, SimNode, World } from '../world/world.ts'
import { resetForVolumes } from './array.ts'
import { allow, type Exception } from './exceptions.ts'
import { groupAround } from './group.ts'
import { historyOf } from './history.ts'
import { checkKilledByReset } from './kills.ts'
import { violate } from './violations.ts'
import { isFencedInTruth } from './writers.ts'

/** The time in which agents that are in contact again hear each other, ask the witness, and state the result. */
const reactionMs = ({ options: { timings } }: World): number => 3 * timings.heartbeatMs + timings.witnessReadMs

/** Reports a violation or counts an exception. */
type Judgement = () => void

export function checkReset(world: World, node: SimNode, cause: ResetCause, hasHadPermit: boolean): void {
  if (cause !== 'watchdog' && cause !== 'agent') return
  const exception = resetForVolumes(world, node)
  if (exception) return allow(world, exception)
  checkKilledByReset(world, node, cause, hasHadPermit)
  // A reset follows its cause by the time for a pause and the watchdog's timeout.
  const { timings, watchdogMs = 0 } = world.options
  const causedAtMs = world.timeline.nowMs - 2 * (timings.killMs + watchdogMs)
  if (node.stuckUntilMs < causedAtMs) checkOutage(world, node, `reset by its ${cause}`, causedAtMs)
}

export const checkPause = (world: World, node: SimNode): void => checkOutage(world, node, 'paused', world.timeline.nowMs)

function checkOutage(world: World, victim: SimNode, what: string, causedAtMs: number): void {
  const { observer, options } = world
  // A node may pause before it learns of its fence, or while that is being chosen. The fence itself is judged.
  const isBeingFenced = causedAtMs - (observer.fenceBegunAtMs.get(victim.name) ?? -Infinity) < finishMs(options.timings)
  if (isBeingFenced || isFencedInTruth(world, victim.index)) return
  judgeOutage(world, victim, what, victim.state?.durable.membership ?? world.genesis, causedAtMs)?.()
}

/** The time in which other voters finish or rule out a value that its proposer has abandoned. */
const finishMs = ({ lingerMs, attemptMs }: Timings): number => 3 * (lingerMs + attemptMs)

export function judgeFence(
  world: World,
  victim: SimNode,
  before: Membership,
  value: Membership,
  proposedAtMs: number,
): Judgement | undefined {
  const judge = value.cause.kind === 'fence' ? world.nodeByName.get(value.cause.by) : undefined
  const isConfirmed = confirmationIn(value, value.epoch)?.nodes.includes(victim.name) === true
  if (!judge || isConfirmed || !isLostInOutage(world, judge, victim)) return judgeOutage(world, victim, 'fenced', before, proposedAtMs)
  return () => violate(world, 'P3 no self-made outage', `${victim.name} was fenced by ${judge.name}, which had just been cut off itself`)
}

/**
 * After a switch restart, the ports return one by one. So a healthy node that was lost together with the judge's own majority has
 * `detectNodeMs` to return. Up to `detectMs` of that may have passed before the outage was complete.
 */
function isLostInOutage(world: World, judge: SimNode, victim: SimNode): boolean {
  const { detectNodeMs, detectMs, clockRateError } = judge.timings
  const peer = historyOf(world, judge).peers[victim.index]
  if (!peer || peer.reachedAtMs > peer.outageAtMs || Math.max(judge.wellSinceMs, victim.wellSinceMs) > peer.togetherAtMs) return false
  return world.timeline.nowMs - peer.outageAtMs < detectNodeMs / (1 + clockRateError) - detectMs
}

/** P3: nothing happens to a healthy node that is in contact with more than half of the votes, itself among them. */
function judgeOutage(world: World, victim: SimNode, what: string, membership: Membership, causedAtMs: number): Judgement | undefined {
  const member = memberOf(membership, victim.name)
  if (!member || member.standing === 'fenced' || member.incarnation !== victim.incarnation) return undefined
  const isSettled = (sinceMs: number): boolean => causedAtMs - sinceMs >= reactionMs(world)
  const around = isSettled(victim.wellSinceMs) ? groupAround(world, victim, membership, isSettled) : undefined
  if (!around) return undefined
  const { nodes: group, voters } = around
  if (!isMajority(votesOf(membership), (voter) => voters.has(voter))) return undefined
  const [exception] = limits.find(([, holds]) => holds({ world, victim, what, membership, group, voters, isSettled })) ?? []
  if (exception) return () => allow(world, exception)
  const names = group.map(({ name }) => name).join(', ')
  return () => violate(world, 'P3 no self-made outage', `${victim.name} was ${what} while ${names} were in contact and had a majority`)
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
 * Both sides are a majority with the witness, which has to choose one. That does not excuse harm done by a smaller side whose rooms continue
 * in the victim's group, such as a single node with a failed network card.
 */
function isWitnessChoice({ world, victim, membership, group, isSettled }: Outage): boolean {
  const votes = votesOf(membership)
  const weightOf = (nodes: readonly SimNode[]): number =>
    nodes.reduce((sum, { name }) => sum + (votes.get(voterOf(membership, name)) ?? 0), 0)
  const outside = world.nodes.filter((node) => !group.includes(node) && !isSettled(world.network.contactSinceMs(victim.index, node.index)))
  const rivals = new Set<string>(outside.map(({ name }) => voterOf(membership, name)))
  if (membership.witness && world.options.hasWitness) rivals.add(witnessVoter(membership.witness.incarnation))
  if (!isMajority(votes, (voter) => rivals.has(voter))) return false
  const roomOf = ({ name }: SimNode): string | undefined => memberOf(membership, name)?.room
  const isSplitOff = (node: SimNode): boolean => weightOf(group.filter((one) => roomOf(one) === roomOf(node))) > 0
  return weightOf(outside) >= weightOf(group) || !outside.every(isSplitOff)
}

const voterOf = (membership: Membership, name: NodeId): VoterKey => {
  const member = memberOf(membership, name)
  return member ? nodeVoter(name, member.incarnation) : (name as string as VoterKey)
}

const limits: readonly (readonly [Exception, (outage: Outage) => boolean])[] = [
  [
    'newAddresses',
    ({ group, victim }) => group.some((node) => node !== victim && !knowsAddress(node, victim) && !knowsAddress(victim, node)),
  ],
  ['witnessChoice', isWitnessChoice],
  [
    'formerVotes',
    (outage) =>
      epochAgeMs(outage) < 2 * outage.world.options.timings.permitMs &&
      !isMajority(votesBeforeOf(outage.membership), (voter) => outage.voters.has(voter)),
  ],
  // If the proposer died, the others need one read to learn the epoch, and another for the witness's first ack. A slow witness saves the epoch first.
  [
    'newEpoch',
    (outage) => outage.what === 'paused' && epochAgeMs(outage) < outage.world.options.timings.permitMs / 4 + outage.world.witness.saveMs,
  ],
  // A fence cannot excuse itself.
  [
    'halfChosenFence',
    ({ world, what, membership, victim, group, voters }) => what !== 'fenced' && isBlocked(world, membership, victim, group, voters),
  ],
]

/** Whether a fence of the victim was accepted that the group can neither finish nor rule out. */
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
