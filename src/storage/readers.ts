/** Who reads in quiet times what a fence will need of other storages than DRBD. Pure. */
import { isHeard } from '../protocol/contact.ts'
import type { State } from '../protocol/state.ts'

const READERS = 2

/** One of those who would execute the fence of another room. */
export function isReader(state: State, nowMs: number): boolean {
  const { self, durable, process } = state
  if (!process.isApiReachable || !durable.membership) return false
  const heard = durable.membership.members
    .filter(({ node, room, standing }) => room === self.room && standing !== 'fenced' && isHeard(state, node, nowMs))
    .map(({ node }) => node)
  return heard.toSorted().slice(0, READERS).includes(self.node)
}
