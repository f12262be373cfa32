/** Chooses the agents that read storage objects in advance of a fence. Pure. */
import { isHeard } from '../../consensus/protocol/contact.ts'
import type { State } from '../../consensus/protocol/state.ts'

const READERS = 2

/** The first two agents of each room, which are the likely coordinators. */
export function isReader(state: State, nowMs: number): boolean {
  const { self, durable, process } = state
  if (!process.isApiReachable || !durable.membership) return false
  const heard = durable.membership.members
    .filter(({ node, room, standing }) => room === self.room && standing !== 'fenced' && isHeard(state, node, nowMs))
    .map(({ node }) => node)
  return heard.toSorted().slice(0, READERS).includes(self.node)
}
