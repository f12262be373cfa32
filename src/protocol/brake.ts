/** The brake for single nodes (docs/protocol/choosing.md, "The brake for single nodes"). Pure. */
import type { Suspects } from './contact.ts'
import type { NodeId, Room } from './ids.ts'
import { consentedNodes, type Member, type Membership, memberOf } from './membership.ts'
import { formatOf } from './formats.ts'
import { lostWithRooms } from './rejoin.ts'

export interface Braked {
  readonly room: Room
  /** Members of the room that would be fenced, and all of them. */
  readonly fenced: number
  readonly members: number
  readonly share: number
  /** Whom the brake keeps from being fenced. */
  readonly nodes: readonly NodeId[]
}

const countedIn = (membership: Membership, room: Room): readonly Member[] =>
  membership.members.filter((member) => member.room === room && !member.isInMaintenance && !consentedNodes(membership).has(member.node))

/**
 * What looks like many dead nodes in a room that lives is more often one broken switch: for silence alone they are fenced up to a share of the room. Who
 * consented to its fence counts in no share, nor who is in maintenance: it may be gone for good.
 *
 * @param silent of the nodes that are fenced in `next`, those that are for silence alone
 * @returns undefined: all of it is allowed, also a whole room.
 */
export function brakedBy(next: Membership, silent: readonly NodeId[], share: number): Braked | undefined {
  for (const room of new Set(next.members.filter(({ node }) => silent.includes(node)).map((member) => member.room))) {
    const members = countedIn(next, room)
    const fenced = members.filter(({ standing }) => standing === 'fenced').length
    const nodes = members.map(({ node }) => node).filter((node) => silent.includes(node))
    if (fenced < members.length && fenced > share * members.length) return { room, fenced, members: members.length, share, nodes }
  }
  return undefined
}

/** Who of the silent may be fenced, and who is left out, so that it holds up no other fence: the last by name. */
export function withinBrake(
  now: Membership,
  { nodes: silent, rooms }: Suspects,
  share: number,
): { readonly nodes: readonly NodeId[]; readonly leftOut: readonly NodeId[] } {
  const isWithin = (node: NodeId): boolean => {
    const room = memberOf(now, node)?.room
    if (room === undefined || rooms.includes(room)) return true
    const members = countedIn(now, room)
    const fenced = members.filter(({ standing }) => standing === 'fenced').length
    const place = members.filter((member) => silent.includes(member.node)).findIndex((member) => member.node === node)
    return fenced + place + 1 <= share * members.length
  }
  return { nodes: silent.filter(isWithin), leftOut: silent.filter((node) => !isWithin(node)) }
}

/** From format 3 on, a node beyond the brake may be fenced so that other nodes' volumes thaw. The brake then holds its workloads instead. */
export const holdsWorkloads = (membership: Membership): boolean => formatOf(membership) >= 3

/** Whether the node was fenced for silence after its room's share was used up. */
export function isBeyondBrake(membership: Membership, node: NodeId, share: number): boolean {
  const member = memberOf(membership, node)
  if (!member || !holdsWorkloads(membership) || lostWithRooms(membership).has(node)) return false
  const members = countedIn(membership, member.room)
  const fenced = members.filter(({ standing }) => standing === 'fenced').toSorted((one, other) => one.lastFence - other.lastFence)
  return fenced.indexOf(member) + 1 > share * members.length
}

export const brakeText = ({ room, fenced, members, share, nodes }: Braked): string =>
  `${fenced} of ${members} nodes of room ${room}, which lives, would be fenced one by one, and failover.maxFencedShareOfRoom is ${share}; ${whereOff(nodes)}`

/** The command that ends a wait for an operator. */
export const whereOff = (nodes: readonly NodeId[]): string => `if they are off: roomfence confirm-dead --node ${nodes.join(',')} --by NAME`
