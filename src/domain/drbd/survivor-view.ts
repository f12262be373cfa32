/** What a survivor's plan for one DRBD resource depends on (types only). */
import type { ConnectionView } from './connections.ts'
import type { ReplicaMemory } from './memory.ts'
import type { ShownResource } from './show.ts'

/** Sets hold node names. */
export interface SurvivorView extends ConnectionView {
  readonly shown: ShownResource | undefined
  /** Nodes that stated freeze mode for their connection to this node before their fence. */
  readonly statedFreezeMode: ReadonlySet<string>
  /** Nodes for which another proof holds: timed, power, killed or human (docs/protocol/proofs.md). */
  readonly provedStopped: ReadonlySet<string>
  /** Peers towards which this agent turned freeze mode off. It restores only these. */
  readonly unlocked: ReadonlySet<string>
  /** Nodes that are shutting down and have killed their workloads. */
  readonly leaving: ReadonlySet<string>
  /** The last command for this resource failed. */
  readonly hasFailed?: boolean | undefined
  readonly memory: ReplicaMemory
  /** An upper bound on each fenced node's last ack, in monotonic ms. `isWhole`: no further answer can lower it. */
  readonly lastAcks: ReadonlyMap<string, { readonly atMs: number; readonly isWhole: boolean }>
  /** When each fenced node's last report arrived, if that showed its replica as Secondary and not UpToDate. */
  readonly reportedBehindAtMs: ReadonlyMap<string, number>
  /** Peers for whose present fence this replica was already found to be the newest. */
  readonly settled: ReadonlySet<string>
  /** The original quorum option, if this agent turned it off. */
  readonly formerQuorum: string | undefined
  /** Unfenced nodes whose replica opens the data gate. A diskless survivor depends on them. */
  readonly goodReplicas: ReadonlySet<string>
  /** Until then a lost Primary may still answer reads (its ping-int + ping-timeout since the cut); undefined: stale reads don't matter. */
  readonly staleReadsUntilMs: number | undefined
  readonly nowMs: number
}
