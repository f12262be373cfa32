/** Limits what a freshly booted node may do before it has heard the other rooms (docs/protocol/choosing.md, "Cold start"). */
import { contactOf, lastLifeMs } from './contact.ts'
import type { Room } from './ids.ts'
import { memberOf, type Membership } from './membership.ts'
import type { State } from './state.ts'
import { maxFenceMs } from './timings.ts'

/** Other voting rooms from which this process has heard no node. */
export function unheardRooms(state: State, { members }: Membership): readonly Room[] {
  const rooms = new Set<Room>()
  for (const { room, standing } of members) if (standing === 'voting' && room !== state.self.room) rooms.add(room)
  if (rooms.size === 0) return []
  for (const { node, room, standing } of members)
    if (rooms.has(room) && standing !== 'fenced' && lastLifeMs(contactOf(state, node)) !== -Infinity) rooms.delete(room)
  return [...rooms]
}

/** Whether this node would notice a room that continues alone. That is so once it or a peer has heard every room, or after the boot grace period. */
export function isInformed(state: State, nowMs: number): boolean {
  const { membership } = state.durable
  if (!membership) return false
  if (nowMs - state.process.bootedAtMs >= state.timings.bootGraceMs + maxFenceMs(state.timings)) return true
  if (unheardRooms(state, membership).length === 0) return true
  for (const [node, { statement, epoch, incarnation, heardAtMs }] of state.process.contacts) {
    if (statement?.isInformed !== true || epoch !== membership.epoch || nowMs - heardAtMs > state.timings.detectMs) continue
    const member = memberOf(membership, node)
    if (member?.incarnation === incarnation && member?.standing !== 'fenced') return true
  }
  return false
}

/**
 * After a blackout with a link failure, both rooms can have enough acks to write until a fence is chosen. Freeze mode prevents that.
 * Without it, the first permit after a boot waits.
 */
export const isWaitingForRooms = (state: State, nowMs: number): boolean =>
  state.process.isFreshBoot && !state.process.hasHadPermit && state.process.mayDiverge && !isInformed(state, nowMs)
