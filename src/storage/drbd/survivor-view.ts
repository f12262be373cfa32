/** What a survivor's plan for one DRBD resource depends on (types only). */
import type { ReplicaMemory } from './memory.ts'
import type { Resource } from './model.ts'
import type { ShownResource } from './show.ts'

/** Everything the plan depends on. Sets hold node names. */
export interface SurvivorView {
  /** As read a moment ago, and again after each command: exit codes lie. */
  readonly resource: Resource
  readonly shown: ShownResource | undefined
  /** All members of the newest membership. Any other peer is nobody that could ever be fenced or proved to have stopped. */
  readonly members: ReadonlySet<string>
  /** Nodes in a *committed* fence of the newest membership that this node has learned. Nothing else ever unlocks. */
  readonly fenced: ReadonlySet<string>
  /** Fenced nodes whose un-fence has been asked for and whose checks have come as far as the storage. */
  readonly rejoining: ReadonlySet<string>
  /** Nodes that said, in the epoch before the fence, that freeze mode holds at their end for this resource. */
  readonly statedFreezeMode: ReadonlySet<string>
  /** Nodes for which another proof holds: timed, power, killed or human (docs/protocol/proofs.md). */
  readonly provedStopped: ReadonlySet<string>
  /** Nodes whose role for this resource is confirmed Secondary *since the fence*, or that have rebooted since. */
  readonly confirmedSecondary: ReadonlySet<string>
  /** Peers that this agent has disconnected or unlocked, written down before it did so. Other StandAlone connections are an administrator's. */
  readonly touched: ReadonlySet<string>
  /** Those of them whose freeze mode this agent took off: it puts back what was there, and no more. */
  readonly unlocked: ReadonlySet<string>
  /** Peers that this agent told DRBD to connect a moment ago, and whose connection DRBD has closed again if it is StandAlone now. */
  readonly tried: ReadonlySet<string>
  readonly memory: ReplicaMemory
  /** When a fenced node was acked last, at the latest; monotonic ms of this node. Until then it may have written. `isWhole`: nobody can say more. */
  readonly lastAcks: ReadonlyMap<string, { readonly atMs: number; readonly isWhole: boolean }>
  /** Fenced nodes for whose present fence this replica was found to be the newest before: that outlives a restart of this node. */
  readonly settled: ReadonlySet<string>
  /** The operator who said that this replica is to be used as it is, under the present fences. */
  readonly approvedBy: string | undefined
  /** The quorum option that this agent took away, as it was; undefined: none. */
  readonly formerQuorum: string | undefined
  /** Unfenced nodes whose replica a start would be let begin from (the data gate): a diskless survivor depends on them. */
  readonly goodReplicas: ReadonlySet<string>
  /** Until then a lost Primary may still answer reads (its ping-int + ping-timeout since the cut); undefined: stale reads don't matter. */
  readonly staleReadsUntilMs: number | undefined
  readonly nowMs: number
}
