/** Holds this node's vote for the datastore, unless an operator overrides that. Pure. */
import { isHeard } from '../../../consensus/protocol/contact.ts'
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { type Member, memberOf } from '../../../consensus/protocol/membership.ts'
import type { YesOrNo } from '../../../consensus/protocol/reasons.ts'
import type { State } from '../../../consensus/protocol/state.ts'
import type { Configuration } from '../../config/schema.ts'
import type { InstanceReading } from '../instance.ts'
import { forbiddingPrecondition, lacksWal } from '../preconditions.ts'
import { isCaughtUp, isOld, isSinceFence, lossOf, OLDEST_STATEMENT_MS, type TakeoverFacts, type TakeoverStep } from '../takeover.ts'

/** Answers `use-datastore` while the vote is delayed, and returns undefined otherwise. */
export function replyToExcuse(facts: VoteFacts, by: string): TakeoverReply | undefined {
  const reason = voteWait(facts)
  if (reason === undefined) return undefined
  if (by.trim() === '') return { isAccepted: false, reason: 'give your name with --by NAME' }
  const text = `${by} allowed ${facts.self} to vote as soon as its replicas are in sync, although ${reason}. If ${facts.other} is lost while that is the case, the datastore waits for an operator`
  return { isAccepted: true, nodes: [], text, approvedFence: undefined }
}

/** The nodes with its instances. */
export const instanceNodesOf = ({ datastore }: Pick<Configuration, 'datastore'>): readonly string[] =>
  datastore.kind === 'none' ? [] : Object.keys(datastore.instances)

// Answers operator requests about the local datastore instance. Pure.

export type TakeoverReply = YesOrNo<
  'isAccepted',
  {
    readonly nodes: readonly NodeId[]
    readonly text: string
    /** The fence for which the takeover is approved, if any. */
    readonly approvedFence: number | undefined
  }
>

/** Answers `use-datastore`. */
export function replyToApproval(step: TakeoverStep, facts: TakeoverFacts | undefined, by: string): TakeoverReply {
  if (by.trim() === '') return { isAccepted: false, reason: 'give your name with --by NAME' }
  const lost = facts && memberOf(facts.membership, facts.other)
  if (step.kind !== 'wait' || !facts || lost?.standing !== 'fenced')
    return { isAccepted: false, reason: 'the local datastore instance is not waiting for an operator' }
  const forbidding = forbiddingPrecondition(facts.reading, facts.heard?.statement)
  if (forbidding) return { isAccepted: false, reason: `${forbidding.reason}: ${forbidding.next}` }
  const { other, self, isOtherOff } = facts
  // Without its last statement, the other instance may acknowledge writes for as long as it runs.
  if (!isOtherOff) return { isAccepted: false, reason: `${other} is not confirmed to be off: ${step.next}` }
  const text = `${by} approved the takeover: the instance on ${self} becomes the primary, and loses ${lossOf(facts)}. Keep the instance on ${other} stopped until it is rebuilt as a standby`
  return { isAccepted: true, nodes: [], text, approvedFence: lost.lastFence }
}

/** Answers `release-datastore` and `end-release-datastore`. */
export function replyToRelease(facts: TakeoverFacts | undefined, isOn: boolean, by: string): TakeoverReply {
  if (by.trim() === '') return { isAccepted: false, reason: 'give your name with --by NAME' }
  if (!facts) return { isAccepted: false, reason: 'the local datastore instance has not been read yet: roomfence status shows why' }
  const { self, other, reading, membership } = facts
  const accepted = (text: string): TakeoverReply => ({ isAccepted: true, nodes: [], text, approvedFence: undefined })
  if (!isOn) return accepted(`${by} ended the release: writes wait for the instance on ${other} again as soon as it has caught up`)
  if (reading.role !== 'primary') return { isAccepted: false, reason: `the datastore’s primary is on ${other}: run the command there` }
  const [lost] = [self, other].filter((node) => memberOf(membership, node)?.standing === 'fenced')
  if (lost !== undefined) return { isAccepted: false, reason: `${lost} is fenced, so the takeover decides which instance accepts writes` }
  if (isOld(facts)) return { isAccepted: false, reason: `the local instance is outdated: the instance on ${other} has taken over` }
  return accepted(
    `${by} released the primary: it accepts writes without the instance on ${other} as soon as that node has been told. If ${self} is lost before you end it, the datastore may wait for an operator. To end it: roomfence end-release-datastore --by NAME`,
  )
}

// Whether the room with an instance of the datastore may win (docs/protocol/datastore.md, "The vote of a room that is back"). Pure.

export interface VoteFacts extends Pick<TakeoverFacts, 'membership' | 'self' | 'other' | 'heard' | 'stored' | 'nowMs'> {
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
