/** Whether the room with an instance of the datastore may win (docs/protocol/datastore.md, "The vote of a room that is back"). Pure. */
import { isHeard } from '../../consensus/protocol/contact.ts'
import { type Member, memberOf } from '../../consensus/protocol/membership.ts'
import type { State } from '../../consensus/protocol/state.ts'
import type { InstanceReading } from './instance.ts'
import { lacksWal } from './preconditions.ts'
import { isCaughtUp, isOld, isSinceFence, OLDEST_STATEMENT_MS, type TakeoverFacts } from './takeover.ts'

export interface VoteFacts extends Pick<TakeoverFacts, 'membership' | 'self' | 'other' | 'heard' | 'kept' | 'nowMs'> {
  /** Undefined if the instance does not answer or has not been read yet. */
  readonly reading: InstanceReading | undefined
  /** The fence for which an operator allowed this node to vote anyway, if any. */
  readonly excusedFence: number | undefined
}

/** Why this node does not vote yet; undefined: it may, as far as the datastore goes. A node that has a vote keeps it. */
export function voteWait(facts: VoteFacts): string | undefined {
  const { membership, self, other, reading, heard, excusedFence } = facts
  const own = memberOf(membership, self)
  if (!own || own.standing === 'voting' || own.lastFence === excusedFence) return undefined
  // This is the only remaining instance, so it does not delay the vote.
  if (isOut(memberOf(membership, other))) return undefined
  if (!reading) return 'the local datastore instance does not answer'
  if (reading.role === 'standby') return standbyWait(facts, reading, own)
  if (reading.followedTo !== undefined) return undefined
  if (!heard) return `${other} has not reported on its datastore instance, which may have taken over`
  return isOld({ ...facts, reading }) ? `the local datastore instance is outdated: the instance on ${other} has taken over` : undefined
}

const isOut = (member: Member | undefined): boolean => !member || member.standing === 'fenced' || member.isInMaintenance

/** Only the primary's node knows what a standby lacks. */
function standbyWait({ self, other, heard, nowMs }: VoteFacts, reading: InstanceReading, own: Member): string | undefined {
  if (!heard || nowMs - heard.atMs > OLDEST_STATEMENT_MS || heard.statement.role !== 'primary')
    return `${other} does not report a datastore primary`
  if (lacksWal(reading, heard.statement)) return `the local standby cannot follow, because ${other} has removed WAL that it needs`
  const { vouchesFor, epoch, position, confirmed } = heard.statement
  const isSynchronous = reading.isWaiting || reading.isReleased
  const isInStep = isSynchronous ? vouchesFor === self && isSinceFence(own, epoch) : confirmed > 0 && isCaughtUp(position, confirmed)
  return isInStep ? undefined : `${other} has not yet confirmed that the local datastore standby has every write`
}

/**
 * Whether a node waits for its room's datastore node. The first returning voters carry the whole room's vote, so the room could otherwise
 * win without its datastore.
 */
export function waitsForInstanceNode(state: State, instanceNodes: readonly string[], nowMs: number): boolean {
  const { self, durable, process } = state
  if (instanceNodes.includes(self.node)) return false
  const ofRoom = durable.membership?.members.filter(({ room }) => room === self.room) ?? []
  if (ofRoom.some(({ standing }) => standing === 'voting')) return false
  return ofRoom.some(({ node, standing, isInMaintenance }) => {
    if (node === self.node || isInMaintenance || !instanceNodes.includes(node)) return false
    const isReady = standing === 'observing' && isHeard(state, node, nowMs) && process.contacts.get(node)?.statement?.isInSync === true
    return !isReady
  })
}
