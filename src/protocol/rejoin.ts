/**
 * Who of the fenced nodes comes back by itself, and what the others wait for (docs/protocol/operator.md, "Return by itself"). It says when the
 * un-fence is worth asking for: the checks of that come afterwards, and are the same whoever asks. Pure; shared by agent and simulator.
 */
import { isTooOld } from './agreement.ts'
import { contactOf, isHeard } from './contact.ts'
import type { Epoch, NodeId } from './ids.ts'
import { consentedNodes, type Member, type Membership } from './membership.ts'
import type { State } from './state.ts'

export type ReturnSetting = 'automatic' | 'manual'

export interface ReturnPolicy {
  /** For a node that was fenced alone, and for one whose room was lost. */
  readonly nodes: ReturnSetting
  readonly rooms: ReturnSetting
  /** So long it is heard without a gap, and harmless, before it comes back. */
  readonly rejoinAfterMs: number
}

/** `version`: its program is too old for the others. `steady`: heard without a gap, and harmless, but not for long enough. */
export type ReturnWait = 'maintenance' | 'operator' | 'agent' | 'version' | 'kill' | 'steady'

export interface NodeReturn {
  readonly node: NodeId
  readonly lastFence: Epoch
  /** Undefined: its un-fence may be asked for now. */
  readonly waitsFor: ReturnWait | undefined
  /** Since when it waits for that, or is steady: this agent's clock. */
  readonly sinceMs: number
  /** An operator worked on it, and ended that: it is wanted back, and shows nobody that it is steady. */
  readonly wasMaintained: boolean
}

/**
 * Asked often.
 *
 * @param before what the last review found: since when comes from there
 */
export function reviewReturns(state: State, before: readonly NodeReturn[], policy: ReturnPolicy, nowMs: number): readonly NodeReturn[] {
  const { membership } = state.durable
  if (!membership) return []
  return membership.members
    .filter(({ standing }) => standing === 'fenced')
    .map((member): NodeReturn => {
      const { node, lastFence } = member
      const known = before.find((one) => one.node === node && one.lastFence === lastFence)
      const wasMaintained = member.isInMaintenance || known?.wasMaintained === true
      const waitsFor = waitOf(
        state,
        membership,
        member,
        wasMaintained ? { ...policy, nodes: 'automatic', rooms: 'automatic' } : policy,
        nowMs,
      )
      const isSame = known !== undefined && (known.waitsFor ?? 'steady') === waitsFor
      const sinceMs = isSame ? known.sinceMs : nowMs
      const isDue = waitsFor === 'steady' && (wasMaintained || nowMs - sinceMs >= policy.rejoinAfterMs)
      return { node, lastFence, waitsFor: isDue ? undefined : waitsFor, sinceMs, wasMaintained }
    })
}

function waitOf(state: State, now: Membership, member: Member, policy: ReturnPolicy, nowMs: number): ReturnWait {
  if (member.isInMaintenance) return 'maintenance'
  // Who went by its own will was not lost, alone or with its room.
  const isLost = lostWithRooms(now).has(member.node) && !consentedNodes(now).has(member.node)
  if (policy[isLost ? 'rooms' : 'nodes'] === 'manual') return 'operator'
  const { statement, incarnation } = contactOf(state, member.node)
  if (!statement || statement.isLeaving || incarnation !== member.incarnation || !isHeard(state, member.node, nowMs)) return 'agent'
  if (isTooOld(state, now, member.node)) return 'version'
  return statement.killedEpoch < member.lastFence ? 'kill' : 'steady'
}

const lostCache = new WeakMap<Membership, ReadonlySet<NodeId>>()

/** Fenced nodes that were not lost alone. */
export function lostWithRooms(membership: Membership): ReadonlySet<NodeId> {
  const known = lostCache.get(membership)
  if (known) return known
  const lost = new Set(membership.members.filter((member) => isLostWithRoom(membership, member)).map(({ node }) => node))
  lostCache.set(membership, lost)
  return lost
}

/**
 * Its room is fenced now, or was when the node was: of a room that an operator un-fences node by node, those who are left wait for the operator, too. The
 * votes that fenced the node show who of the room was not fenced before.
 */
function isLostWithRoom({ members, fenceVotes }: Membership, { room, lastFence }: Member): boolean {
  const ofRoom = members.filter((member) => member.room === room)
  if (ofRoom.every(({ standing }) => standing === 'fenced')) return true
  const votes = fenceVotes.find(({ epoch }) => epoch === lastFence)?.votes ?? []
  const voters = ofRoom.filter(({ node }) => votes.some(([voter]) => voter.startsWith(`${node}/`)))
  return voters.length > 0 && voters.every((member) => member.lastFence === lastFence)
}
