/** What the failover asks about a fenced node: whether it has stopped, and whether the data of what it ran is elsewhere (docs/protocol/proofs.md and P4). */
import type { NodeId } from '../../protocol/ids.ts'
import type { ProofScope } from '../../protocol/proof.ts'
import type { YesOrNo } from '../../protocol/yes-or-no.ts'

/** Why it is known that a node, or what it ran, writes no more. */
export type Proof =
  | { readonly kind: 'storage' }
  /** Of volumes whose storage refuses the node. */
  | { readonly kind: 'network' }
  | { readonly kind: 'timed'; readonly sinceMs: number }
  | { readonly kind: 'killed' }
  | { readonly kind: 'power' }
  | { readonly kind: 'human'; readonly by: string }

/** `readyInMs`: when it will hold by itself; absent when nothing says that it ever will. */
export type ProofAnswer = YesOrNo<'isProved', { readonly proof: Proof }, { readonly readyInMs?: number }>

export interface Proofs {
  /** The whole node has stopped: timed, killed, power or human. */
  node(node: NodeId, scope?: ProofScope): ProofAnswer
  /**
   * The node's proof, else `storage` for exactly these DRBD resources (a PV's `csi.volumeHandle`), and `network` for all volumes of these CSI drivers.
   */
  workload(node: NodeId, resources: readonly string[], drivers?: readonly string[]): ProofAnswer
}

export interface VolumeName {
  readonly driver: string
  readonly handle: string
}

/** Sentences of what keeps survivors' writers still for the loss of these nodes, and of survivors of which that is not known; empty: nothing does. */
export type FrozenVolumes = (lost: readonly NodeId[]) => readonly string[]

/** Whether the survivors hold an UpToDate replica of every volume (P4). `note`: what stays unknown of one that is open. */
export type DataGate = (volumes: readonly VolumeName[]) => YesOrNo<'isOpen', { readonly note?: string | undefined }>
