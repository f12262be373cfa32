/** Holds this node's vote for the datastore, unless an operator overrides that. Adapter shell. */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { memberOf } from '../../../consensus/protocol/membership.ts'
import type { YesOrNo } from '../../../consensus/protocol/reasons.ts'
import type { State } from '../../../consensus/protocol/state.ts'
import type { Configuration } from '../../config/schema.ts'
import { forbiddingPrecondition } from '../preconditions.ts'
import { isOld, lossOf, type TakeoverFacts, type TakeoverStep } from '../takeover.ts'
import { type VoteFacts, voteWait, waitsForInstanceNode } from '../vote-wait.ts'

export interface Voting {
  /** Why this node may not vote yet, or undefined. */
  readonly wait: () => string | undefined
  /** Returns undefined if the vote is not delayed. */
  readonly excuse: (by: string) => TakeoverReply | undefined
}

export function createVoting(factsNow: () => Omit<VoteFacts, 'excusedFence'> | undefined): Voting {
  let excusedFence: number | undefined
  const wait = (): string | undefined => {
    const facts = factsNow()
    return facts && voteWait({ ...facts, excusedFence })
  }
  return {
    wait,
    excuse: (by) => {
      const facts = factsNow()
      const own = facts && memberOf(facts.membership, facts.self)
      const reason = wait()
      if (!own || reason === undefined) return undefined
      if (by.trim() === '') return { isAccepted: false, reason: 'give your name with --by NAME' }
      excusedFence = own.lastFence
      const text = `${by} allowed ${facts.self} to vote as soon as its replicas are in sync, although ${reason}. If ${facts.other} is lost while that is the case, the datastore waits for an operator`
      return { isAccepted: true, nodes: [], text, approvedFence: undefined }
    },
  }
}

/** The nodes with its instances. */
export const instanceNodesOf = ({ datastore }: Pick<Configuration, 'datastore'>): readonly string[] =>
  datastore.kind === 'none' ? [] : Object.keys(datastore.instances)

/** @param own of this node; undefined where it has no instance */
export const mayVote = (own: Pick<Voting, 'wait'> | undefined, instanceNodes: readonly string[], state: State, nowMs: number): boolean =>
  own?.wait() === undefined && !waitsForInstanceNode(state, instanceNodes, nowMs)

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
