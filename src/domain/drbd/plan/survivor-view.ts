/** What a survivor's plan for one DRBD resource depends on (types only). */
import type { ConnectionView } from './connections.ts'
import type { ShownResource } from '../adapter/show.ts'
import type { VerdictView } from '../volume/verdict.ts'

/** Sets hold node names. */
export interface SurvivorView extends ConnectionView, VerdictView {
  readonly shown: ShownResource | undefined
  /** Nodes for which another proof holds: timed, power, killed or human (docs/protocol/proofs.md). */
  readonly provedStopped: ReadonlySet<string>
  /** Nodes that are shutting down and have killed their workloads. */
  readonly leaving: ReadonlySet<string>
  /** The last command for this resource failed. */
  readonly hasFailed?: boolean | undefined
  /** Set while this node is the target of a live migration. */
  readonly migrationSource?: string | undefined
  /** The original quorum option, if this agent turned it off. */
  readonly formerQuorum: string | undefined
  /** Unfenced nodes whose replica opens the data gate. A survivor without a disk depends on them. */
  readonly goodReplicas: ReadonlySet<string>
  /** Until then a lost Primary may still answer reads (its ping-int + ping-timeout since the cut); undefined: stale reads don't matter. */
  readonly staleReadsUntilMs: number | undefined
  readonly nowMs: number
}
