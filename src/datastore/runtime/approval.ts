/** Answers operator requests about the local datastore instance. Pure. */
import { forbiddingPrecondition } from '../preconditions.ts'
import { isOld, lossOf, type TakeoverFacts, type TakeoverStep } from '../takeover.ts'
import type { NodeId } from '../../protocol/ids.ts'
import { memberOf } from '../../protocol/membership.ts'
import type { YesOrNo } from '../../protocol/yes-or-no.ts'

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
