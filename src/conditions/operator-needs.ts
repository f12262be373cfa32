/** What waits for an operator, as far as this agent knows: with a Fence, and where there is none (docs/operations.md, "An operator is needed"). Pure. */
import type { OperatorNeed } from '../failover/fence/fence.ts'
import { isCopied } from '../protocol/contact.ts'
import { waitingFences } from '../protocol/fence-proposal.ts'
import type { Membership } from '../protocol/membership.ts'
import { permitWait } from '../protocol/permit-wait.ts'
import type { State } from '../protocol/state.ts'
import type { DatastoreStatus } from '../datastore/runtime/datastore-status.ts'

export interface AgentNeed extends OperatorNeed {
  /**
   * `fence`: a fence does not go on. `silence`: silent nodes are not fenced. `votes`: this node has no permit, and too few are left to give it one; another
   * room may go on all the same. `datastore`: that of the API server stands still, or its instance here is old.
   */
  readonly wait: 'fence' | 'silence' | 'votes' | 'datastore'
  /** Whose Nodes say so. */
  readonly nodes: readonly string[]
}

/** Of the datastore's instance on this node. */
export const datastoreNeeds = (node: string, datastore: DatastoreStatus | undefined): readonly AgentNeed[] =>
  datastore?.waits ? [{ wait: 'datastore', nodes: [node], waitingFor: datastore.waits.reason, next: datastore.waits.next }] : []

/** @param ofFences what the fences that this agent executes need */
export function operatorNeeds(state: State, ofFences: readonly OperatorNeed[], nowMs: number): readonly AgentNeed[] {
  const { membership } = state.durable
  const fences = ofFences.map((need): AgentNeed => ({ ...need, wait: 'fence', nodes: [] }))
  if (!membership) return fences
  const without = permitWait(state, nowMs)
  // Who has no permit cannot tell what the others wait for.
  if (without) {
    const { reason, next, isForOperator } = without
    return isForOperator
      ? [...fences, { wait: 'votes', nodes: [state.self.node], waitingFor: `this node may run nothing: ${reason}`, next }]
      : fences
  }
  const silent = waitingFences(state, membership, nowMs).map(
    ({ nodes, reason, next }): AgentNeed => ({
      wait: 'silence',
      nodes,
      waitingFor: `${nodes.join(', ')} silent and not fenced: ${reason}`,
      next,
    }),
  )
  return [...fences, ...silent, ...copied(state, membership)]
}

/** Of two agents that run as one node nobody is believed, until one of them is gone and the other begins anew. */
const copied = (state: State, { members }: Membership): readonly AgentNeed[] =>
  members
    .filter(({ node, incarnation }) => isCopied(state, node, incarnation))
    .map(({ node }) => ({
      wait: 'silence',
      nodes: [node],
      waitingFor: `two agents run as ${node}, on its state directory and on a copy of it, and neither is believed`,
      next: `switch the copy off; then on ${node}: rm -r /var/lib/roomfence/protocol, and delete the pod of its agent`,
    }))
