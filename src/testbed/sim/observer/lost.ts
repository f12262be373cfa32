/** Detects state that dead disks or a restored witness have lost for good (docs/develop/simulation.md, "Liveness"). */
import { compareBallots } from '../../../consensus/protocol/acceptor.ts'
import { isDecidedBy, isSuccessor } from '../../../consensus/protocol/forced.ts'
import {
  isMajority,
  type Member,
  memberOf,
  type Membership,
  nodeVoter,
  votesBeforeOf,
  votesOf,
  witnessVoter,
} from '../../../consensus/protocol/membership.ts'
import type { Durable } from '../../../consensus/protocol/state.ts'
import { isHalfOfNodes } from '../../../consensus/protocol/witness-view.ts'
import type { SimNode, World } from '../world/world.ts'

export const durableOf = ({ state, disk }: SimNode): Durable | undefined => state?.durable ?? disk.synced

/** Whether no node, running or not, remembers a newer register. */
export function isRegisterRemembered(world: World): boolean {
  const { register } = world.witness
  return world.nodes.every((node) => {
    const seen = durableOf(node)?.witnessSeen
    return seen?.incarnation !== register.incarnation || seen.version <= register.version
  })
}

function survivingVoters(world: World): ReadonlySet<string> {
  const voters = new Set<string>(world.nodes.map((node) => nodeVoter(node.name, node.incarnation)))
  if (world.options.hasWitness && isRegisterRemembered(world)) voters.add(witnessVoter(world.witness.register.incarnation))
  return voters
}

/** Updating a witness that missed the last epoch takes nodes with half of the votes. */
function isWitnessTeachable(world: World, latest: Membership): boolean {
  const isLeft = ({ node, incarnation }: Member): boolean => world.nodeByName.get(node)?.incarnation === incarnation
  return world.witness.register.membership.epoch >= latest.epoch || isHalfOfNodes(latest, isLeft)
}

/** Whether a majority of the last epoch's voters still have their state. */
export function hasMajority(world: World): boolean {
  const latest = world.observer.latest ?? world.genesis
  const voters = new Set(survivingVoters(world))
  if (!isWitnessTeachable(world, latest)) voters.delete(witnessVoter(world.witness.register.incarnation))
  // The previous votes count until an unfenced node knows that the epoch is installed.
  const isInstalled = world.nodes.some(
    (node) => durableOf(node)?.installedEpoch === latest.epoch && memberOf(latest, node.name)?.standing !== 'fenced',
  )
  const ofBefore = votesBeforeOf(latest)
  return isMajority(votesOf(latest), (voter) => voters.has(voter)) && (isInstalled || isMajority(ofBefore, (voter) => voters.has(voter)))
}

/** The last epoch that is still remembered. A later one may have been lost with a disk. */
function lastKnown(world: World): Membership {
  const known = [world.witness.register.membership, ...world.nodes.flatMap((node) => durableOf(node)?.membership ?? [])]
  return known.reduce((last, membership) => (membership.epoch > last.epoch ? membership : last))
}

/** Whether the remaining voters can neither finish an accepted value nor rule it out, because lost disks may have accepted it. */
export function isUndecidable(world: World): boolean {
  if (world.disksLost === 0) return false
  const { register } = world.witness
  const known = lastKnown(world)
  const acceptors = world.nodes.flatMap((node) => {
    const accepted = durableOf(node)?.accepted
    return accepted ? [{ voter: nodeVoter(node.name, node.incarnation), accepted }] : []
  })
  if (world.options.hasWitness && register.accepted)
    acceptors.push({ voter: witnessVoter(register.incarnation), accepted: register.accepted })
  const [highest] = acceptors
    .map(({ accepted }) => accepted)
    .filter(({ membership }) => isSuccessor(known, membership))
    .toSorted((a, b) => compareBallots(b.ballot, a.ballot))
  if (!highest) return false
  const value = highest.membership
  const left = new Set(survivingVoters(world))
  // A witness without a seat is not asked.
  if (known.witness?.isVoting !== true) left.delete(witnessVoter(register.incarnation))
  const unbound = new Set(left)
  for (const { voter } of acceptors) unbound.delete(voter)
  for (const node of world.nodes) if (memberOf(value, node.name)?.standing === 'fenced') left.delete(nodeVoter(node.name, node.incarnation))
  return isDecidedBy(known, value, (voter) => !unbound.has(voter)) && !isDecidedBy(known, value, (voter) => left.has(voter))
}
