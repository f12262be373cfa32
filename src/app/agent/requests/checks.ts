/** Checks that several operator requests share. Pure. */
import { isHeard, signOfLife } from '../../../consensus/protocol/contact.ts'
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { type Member, type Membership, memberOf } from '../../../consensus/protocol/membership.ts'
import { hasPermit } from '../../../consensus/protocol/running.ts'
import type { State } from '../../../consensus/protocol/state.ts'
import type { RequestFacts } from './request.ts'

/** Why this node cannot have an ordinary epoch chosen. */
export function withoutMajority({ state, membership, nowMs }: RequestFacts): string | undefined {
  const { node: self } = state.self
  if (hasPermit(state, nowMs)) return undefined
  if (memberOf(membership, self)?.standing !== 'fenced') return `${self} has no permit: there is no majority here that could choose it`
  const other = membership.members.find(({ node, standing }) => standing !== 'fenced' && isHeard(state, node, nowMs))?.node
  return other === undefined
    ? `${self} is fenced, and hears no node that is not: roomfence status shows the next step`
    : `${self} is fenced: run this on ${other} (from a workstation: ROOMFENCE_NODE=${other})`
}

/** @returns a sentence with the evidence, or undefined. */
export const evidenceOfLife = (state: State, nodes: readonly NodeId[], nowMs: number): string | undefined =>
  nodes.map((node) => signOfLife(state, node, nowMs)).find((life) => life !== undefined)

export const membersNamed = ({ members }: Membership, nodes: readonly NodeId[]): readonly Member[] =>
  members.filter(({ node }) => nodes.includes(node))

/** @returns the members, or what is wrong with the names. */
export function namedNodes(membership: Membership, rooms: readonly string[], nodes: readonly string[]): readonly NodeId[] | string {
  const known = [...new Set(membership.members.map(({ room }) => String(room)))]
  const unknownRoom = rooms.find((room) => !known.includes(room))
  if (unknownRoom !== undefined) return `room ${unknownRoom} is not known here, only ${known.join(', ')}`
  const unknown = nodes.find((name) => !membership.members.some(({ node }) => node === name))
  if (unknown !== undefined) return `node ${unknown} is not a member: ${membership.members.map(({ node }) => node).join(', ')}`
  const named = membership.members.filter(({ node, room }) => rooms.includes(room) || nodes.includes(node)).map(({ node }) => node)
  return named.length > 0 ? named : 'no room and no node is named'
}
