/** The brake for single nodes (docs/protocol/choosing.md, "The brake for single nodes"). Pure. */
import type { Suspects } from './contact.ts'
import { formatOf } from './formats.ts'
import type { NodeId, Room } from './ids.ts'
import { consentedNodes, type Member, type Membership, memberOf } from './membership.ts'
import { roomText } from './reasons.ts'
import { lostWithRooms } from './rejoin.ts'

export interface Braked {
  readonly room: Room
  /** How many of the room's members would be fenced. */
  readonly fenced: number
  readonly members: number
  readonly share: number
  /** The nodes that the brake holds back. */
  readonly nodes: readonly NodeId[]
}

const countedIn = (membership: Membership, room: Room): readonly Member[] =>
  membership.members.filter((member) => member.room === room && !member.isInMaintenance && !consentedNodes(membership).has(member.node))

/**
 * Many silent nodes in a live room usually mean a broken switch, so only a share of the room is fenced for silence. Nodes that consented or
 * are in maintenance do not count. Returns undefined if the fence is allowed, as it always is for a whole room.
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

/** Splits the silent nodes into those within the share and the rest, by name. The rest then cannot block another fence. */
export function applyBrake(
  now: Membership,
  { nodes: silent, rooms }: Suspects,
  share: number,
): { readonly nodes: readonly NodeId[]; readonly leftOut: readonly NodeId[] } {
  const isAllowed = (node: NodeId): boolean => {
    const room = memberOf(now, node)?.room
    if (room === undefined || rooms.includes(room)) return true
    const members = countedIn(now, room)
    const fenced = members.filter(({ standing }) => standing === 'fenced').length
    const place = members.filter((member) => silent.includes(member.node)).findIndex((member) => member.node === node)
    return fenced + place + 1 <= share * members.length
  }
  return { nodes: silent.filter(isAllowed), leftOut: silent.filter((node) => !isAllowed(node)) }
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
  `${fenced} of ${members} nodes of ${roomText(room)}, which lives, would be fenced one by one, and failover.maxFencedShareOfRoom is ${share}; ${whereOff(nodes)}`

/** The command that ends a wait for an operator. */
export const whereOff = (nodes: readonly NodeId[]): string => `if they are off: roomfence confirm-dead --node ${nodes.join(',')} --by NAME`
