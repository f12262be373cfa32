/** Checks that epochs are chosen by majorities, in sequence, and once per number. */
import { isDecidedBy, isForced, isSuccessor } from '../../../consensus/protocol/forced.ts'
import {
  digestOf,
  consentedNodes,
  fencedNodes,
  memberOf,
  type Membership,
  newlyFenced,
  nodeVoter,
  votesOf,
  witnessVoter,
} from '../../../consensus/protocol/membership.ts'
import type { Accepted, Ballot, Register } from '../../../consensus/protocol/messages.ts'
import { otherInstance } from '../world/datastore.ts'
import { giveUp } from '../world/volumes.ts'
import type { SimNode, World } from '../world/world.ts'
import { giveUpWrites } from './datastore.ts'
import { allow } from './exceptions.ts'
import { checkRegister, checkUnfenced } from './invariants.ts'
import { judgeFence } from './outage.ts'
import { violate } from './violations.ts'

export function noteLearned(world: World, node: SimNode, membership: Membership): void {
  const { chosen, chosenAtMs } = world.observer
  const known = chosen.get(membership.epoch)
  if (known === membership) return
  if (known) {
    if (digestOf(known) !== digestOf(membership))
      violate(world, 'P2 single survivor', `${node.name} learned another epoch ${membership.epoch}: ${JSON.stringify(membership.cause)}`)
    return
  }
  chosen.set(membership.epoch, membership)
  chosenAtMs.set(membership.epoch, world.timeline.nowMs)
  checkUnfenced(world, membership)
  world.count(`epochs ${membership.cause.kind}`)
  world.note(`epoch ${membership.epoch} chosen: ${describeCause(membership)}`)
  const before = [...chosen.values()].find((one) => isSuccessor(one, membership))
  if (before) checkChosen(world, before, membership)
  if (before && !isForced(membership)) checkSuccession(world, before, membership)
  if (!isForced(membership)) return noteRemembered(world, membership)
  // It also fences the already fenced nodes again.
  const lost = fencedNodes(membership).map((name) => world.nodeByName.get(name)?.index)
  for (const volume of world.volumes) if (giveUp(volume, (index) => lost.includes(index))) allow(world, 'forcedEpoch')
  const { datastore } = world
  if (datastore && lost.includes(datastore.current.node)) giveUpWrites(datastore, otherInstance(datastore, datastore.current))
}

/** A forced epoch counts as the latest only once it is on a disk. If its few voters die before that, it has had no effect. */
export function noteRemembered({ observer }: World, membership: Membership): void {
  if (membership.epoch > (observer.latest?.epoch ?? -1)) observer.latest = membership
}

export const noteProposed = ({ observer, timeline }: World, value: Membership): void =>
  void observer.proposedAtMs.set(digestOf(value), timeline.nowMs)

/** A value that may have been chosen must be finished, however late. So its fences are judged when it is first accepted. */
function judgeValue(world: World, value: Membership): void {
  const { judgements, chosen, proposedAtMs, fenceBegunAtMs } = world.observer
  const digest = digestOf(value)
  const before = chosen.get(value.epoch - 1)
  if (judgements.has(digest) || !before) return
  // A consented fence is not an outage.
  const victims = newlyFenced(before, value).flatMap((name) => (consentedNodes(value).has(name) ? [] : (world.nodeByName.get(name) ?? [])))
  for (const { name } of victims) fenceBegunAtMs.set(name, world.timeline.nowMs)
  const atMs = proposedAtMs.get(digest) ?? world.timeline.nowMs
  judgements.set(
    digest,
    victims.flatMap((victim) => judgeFence(world, victim, before, value, atMs) ?? []),
  )
}

export function noteAccepted(world: World, node: SimNode, accepted: Accepted): void {
  const digest = digestOf(accepted.membership)
  judgeValue(world, accepted.membership)
  noteVote(world, digest, accepted.ballot, nodeVoter(node.name, node.incarnation))
  checkDoor(world, node, accepted.membership)
}

export function noteRegister(world: World, before: Register): void {
  const { register } = world.witness
  checkRegister(world, before, register)
  if (register.accepted) {
    const digest = digestOf(register.accepted.membership)
    // The witness accepts first. From then on any node may finish the value.
    judgeValue(world, register.accepted.membership)
    noteVote(world, digest, register.accepted.ballot, witnessVoter(register.incarnation))
  }
  if (register.accepted && register.accepted.membership.clusterId !== register.membership.clusterId)
    violate(world, 'P5 nothing forgotten', 'the register mixes clusters')
}

export function describeCause(membership: Membership): string {
  const { cause } = membership
  const nodes = 'nodes' in cause ? ` ${cause.nodes.join(',')}` : ''
  const witness = 'witness' in cause ? ` witness ${cause.witness}` : ''
  const by = 'by' in cause ? ` by ${cause.by}` : ''
  return `${cause.kind}${nodes}${witness}${by}`
}

function noteVote({ observer }: World, digest: string, { round, node, incarnation }: Ballot, voter: string): void {
  const ballots = observer.acceptedBy.get(digest) ?? new Map<string, Set<string>>()
  observer.acceptedBy.set(digest, ballots)
  const key = `${round} ${node} ${incarnation}`
  const voters = ballots.get(key)
  if (voters) voters.add(voter)
  else ballots.set(key, new Set([voter]))
}

/** What is learned was accepted, under one ballot, by majorities of the votes before and after it. */
function checkChosen(world: World, before: Membership, after: Membership): void {
  const ballots = world.observer.acceptedBy.get(digestOf(after))
  for (const voters of ballots?.values() ?? []) if (isDecidedBy(before, after, (voter) => voters.has(voter))) return
  violate(world, 'P2 single survivor', `epoch ${after.epoch} (${describeCause(after)}) is learned, but was never chosen`)
}

/** A node accepts its own fence only by consent. Where the witness's vote is needed, it accepts before any node does. */
function checkDoor(world: World, node: SimNode, value: Membership): void {
  const consented = consentedNodes(value)
  if (memberOf(value, node.name)?.standing === 'fenced' && !consented.has(node.name))
    violate(world, 'P3 no self-made outage', `${node.name} accepted its own fence`)
  const now = node.state?.durable.membership
  if (!now || isForced(value) || newlyFenced(now, value).length === 0) return
  const never = new Set<string>()
  for (const { node: name, incarnation, standing } of value.members)
    if (standing === 'fenced' && !consented.has(name)) never.add(nodeVoter(name, incarnation))
  if (isDecidedBy(now, value, (voter) => !voter.startsWith('witness/') && !never.has(voter))) return
  const ballots = world.observer.acceptedBy.get(digestOf(value))
  for (const voters of ballots?.values() ?? []) for (const voter of voters) if (voter.startsWith('witness/')) return
  violate(
    world,
    'P3 no self-made outage',
    `${node.name} closes its door to ${newlyFenced(now, value).join(', ')}, but the witness, whose vote is needed, has not taken that fence`,
  )
}

/** Fewer nodes must not carry a room's whole vote, because their loss would stop the other room. */
function checkRoomVotes(world: World, before: Membership, after: Membership): void {
  for (const [room, members] of Map.groupBy(after.members, (member) => member.room)) {
    const voters = members.filter(({ standing }) => standing === 'voting')
    const isNew = !before.members.some((member) => member.room === room && member.standing === 'voting')
    const counted = members.filter(({ isInMaintenance }) => !isInMaintenance)
    if (isNew && voters.length > 0 && voters.length <= counted.length / 2)
      violate(
        world,
        'P3 no self-made outage',
        `${voters.map(({ node }) => node).join()} alone speaks for room ${room} of ${counted.length}`,
      )
  }
}

/** An epoch inherits the previous votes, and the fenced nodes that it does not un-fence. */
function checkSuccession(world: World, before: Membership, after: Membership): void {
  if (JSON.stringify([...votesOf(before)]) !== JSON.stringify(after.votesBefore))
    violate(world, 'P2 single survivor', `epoch ${after.epoch} was made from another epoch ${before.epoch} than the one chosen`)
  for (const { node, standing } of before.members)
    if (standing === 'fenced' && memberOf(after, node)?.standing !== 'fenced' && after.cause.kind !== 'unfence')
      violate(
        world,
        'P5 nothing forgotten',
        `${node} is fenced in epoch ${before.epoch} and no more in ${after.epoch} (${after.cause.kind})`,
      )
  checkRoomVotes(world, before, after)
  for (const pass of world.observer.judgements.get(digestOf(after)) ?? []) pass()
}
