/** Which nodes are in contact, by the true state of nodes and links. */
import { memberOf, type Membership, nodeVoter, witnessVoter } from '../../../consensus/protocol/membership.ts'
import type { SimNode, World } from '../world/world.ts'
import { isRegisterRemembered } from './lost.ts'

export interface Group {
  readonly nodes: readonly SimNode[]
  readonly voters: ReadonlySet<string>
}

/**
 * The healthy nodes in contact with this one, itself included; undefined unless they all reach each other. `isSettled` says whether a state
 * has lasted long enough.
 */
export function groupAround(
  world: World,
  center: SimNode,
  membership: Membership,
  isSettled: (sinceMs: number) => boolean,
): Group | undefined {
  const { network, witness, witnessSite } = world
  const nodes = world.nodes.filter(
    (node) => node === center || (isSettled(node.wellSinceMs) && isSettled(network.contactSinceMs(center.index, node.index))),
  )
  if (!nodes.every((a) => nodes.every((b) => a === b || isSettled(network.contactSinceMs(a.index, b.index))))) return undefined
  const voters = new Set<string>()
  for (const node of nodes) if (memberOf(membership, node.name)?.standing !== 'fenced') voters.add(nodeVoter(node.name, node.incarnation))
  const isWitnessGood =
    witness.isUp &&
    // A restored witness grants nothing until it has been voted out and in again.
    isRegisterRemembered(world) &&
    isSettled(witness.goodSinceMs) &&
    nodes.every((node) => isSettled(network.contactSinceMs(node.index, witnessSite)))
  if (isWitnessGood && membership.witness?.incarnation === witness.register.incarnation)
    voters.add(witnessVoter(witness.register.incarnation))
  return { nodes, voters }
}
