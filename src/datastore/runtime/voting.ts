/** Holds this node's vote for the datastore, unless an operator overrides that. Adapter shell. */
import type { Configuration } from '../../config/schema.ts'
import { type VoteFacts, voteWait, waitsForInstanceNode } from '../vote-wait.ts'
import { memberOf } from '../../protocol/membership.ts'
import type { State } from '../../protocol/state.ts'
import type { TakeoverReply } from './approval.ts'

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
