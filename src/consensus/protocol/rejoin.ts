/**
 * Decides which fenced nodes return automatically, and what the others wait for (docs/protocol/operator.md, "Return by itself"). The usual
 * un-fence checks follow.
 */
import { isTooOld } from './agreement.ts'
import { contactOf, isHeard } from './contact.ts'
import type { Epoch, NodeId } from './ids.ts'
import { consentedNodes, type Member, type Membership, memoize } from './membership.ts'
import type { State } from './state.ts'

export type ReturnSetting = 'automatic' | 'manual'

export interface ReturnPolicy {
  /** For a node that was fenced alone, and for one whose room was lost. */
  readonly nodes: ReturnSetting
  readonly rooms: ReturnSetting
  /** How long a node must be heard without a gap, and be unable to write, before it returns. */
  readonly rejoinAfterMs: number
  /** A node that consented to its fence did not fail, so it need not show that it is steady. */
  readonly isPromptAfterConsent?: boolean
}

const REJOIN_AFTER_MS = 60_000

/** A configured wait applies to all nodes. */
export const returnPolicy = (settings: Pick<ReturnPolicy, 'nodes' | 'rooms'>, rejoinAfterMs: number | undefined): ReturnPolicy => ({
  ...settings,
  rejoinAfterMs: rejoinAfterMs ?? REJOIN_AFTER_MS,
  isPromptAfterConsent: rejoinAfterMs === undefined,
})

/** `version`: its agent is too old. `steady`: it is healthy, but `rejoinAfterMs` has not passed. */
export type ReturnWait = 'maintenance' | 'operator' | 'agent' | 'version' | 'kill' | 'steady'

export interface NodeReturn {
  readonly node: NodeId
  readonly lastFence: Epoch
  /** Undefined: its un-fence may be asked for now. */
  readonly waitsFor: ReturnWait | undefined
  /** Since when it waits for that, or is steady: this agent's clock. */
  readonly sinceMs: number
  /** An operator ended its maintenance, so it returns without waiting for `rejoinAfterMs`. */
  readonly wasMaintained: boolean
}

/** @param before the previous result, which supplies the start times */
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
      const isPrompt = wasMaintained || (policy.isPromptAfterConsent === true && consentedNodes(membership).has(node))
      const isDue = waitsFor === 'steady' && (isPrompt || nowMs - sinceMs >= policy.rejoinAfterMs)
      return { node, lastFence, waitsFor: isDue ? undefined : waitsFor, sinceMs, wasMaintained }
    })
}

function waitOf(state: State, now: Membership, member: Member, policy: ReturnPolicy, nowMs: number): ReturnWait {
  if (member.isInMaintenance) return 'maintenance'
  // A node that consented does not count as lost.
  const isLost = lostWithRooms(now).has(member.node) && !consentedNodes(now).has(member.node)
  if (policy[isLost ? 'rooms' : 'nodes'] === 'manual') return 'operator'
  const { statement, incarnation } = contactOf(state, member.node)
  if (!statement || statement.isLeaving || incarnation !== member.incarnation || !isHeard(state, member.node, nowMs)) return 'agent'
  if (isTooOld(state, now, member.node)) return 'version'
  return statement.killedEpoch < member.lastFence ? 'kill' : 'steady'
}

/** Fenced nodes that were not lost alone. */
export const lostWithRooms = memoize(
  (membership: Membership): ReadonlySet<NodeId> =>
    new Set(membership.members.filter((member) => isLostWithRoom(membership, member)).map(({ node }) => node)),
)

/**
 * Its room is fenced, or was when the node was fenced. If an operator un-fences a room node by node, the remaining nodes also wait for the
 * operator. The fence's votes show which nodes were unfenced before it.
 */
function isLostWithRoom({ members, fenceVotes }: Membership, { room, lastFence }: Member): boolean {
  const ofRoom = members.filter((member) => member.room === room)
  if (ofRoom.every(({ standing }) => standing === 'fenced')) return true
  const votes = fenceVotes.find(({ epoch }) => epoch === lastFence)?.votes ?? []
  const voters = ofRoom.filter(({ node }) => votes.some(([voter]) => voter.startsWith(`${node}/`)))
  return voters.length > 0 && voters.every((member) => member.lastFence === lastFence)
}
