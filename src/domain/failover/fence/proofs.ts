/** What the failover asks about a fenced node: whether it has stopped, and whether the data of what it ran is elsewhere (docs/protocol/proofs.md and P4). */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import type { ProofScope } from '../../../consensus/protocol/proof.ts'
import type { YesOrNo } from '../../../consensus/protocol/reasons.ts'

/** The evidence that a node or workload no longer writes. */
export type Proof =
  | { readonly kind: 'storage' }
  /** The storage blocks the node. */
  | { readonly kind: 'network' }
  | { readonly kind: 'timed'; readonly sinceMs: number }
  | { readonly kind: 'killed' }
  | { readonly kind: 'power' }
  | { readonly kind: 'human'; readonly by: string }

/** `readyInMs` is set if the proof will hold after that time without further input. */
export type ProofAnswer = YesOrNo<'isProved', { readonly proof: Proof }, { readonly readyInMs?: number }>

export const isOff = (answer: ProofAnswer): boolean => answer.isProved && (answer.proof.kind === 'power' || answer.proof.kind === 'human')

export interface Proofs {
  /** The whole node has stopped: timed, killed, power or human. */
  node(node: NodeId, scope?: ProofScope): ProofAnswer
  /**
   * The node's proof, else `storage` for exactly these DRBD resources, and `network` for all volumes of these CSI drivers.
   */
  workload(node: NodeId, resources: readonly string[], drivers?: readonly string[]): ProofAnswer
}

export interface VolumeName {
  readonly driver: string
  readonly handle: string
}

/** Describes the survivors' volumes that are, or may be, frozen because these nodes were lost. A silent survivor names no resource. */
export type FrozenVolumes = (lost: readonly NodeId[]) => readonly { readonly reason: string; readonly resource?: string }[]

/**
 * Whether the survivors have an UpToDate replica of every volume (P4). `note` says what could not be checked. `isPending` means that
 * the gate usually opens by itself in a moment. `isUnreported` means that no node reports any of them, although every survivor has reported.
 */
export type DataGate = (
  volumes: readonly VolumeName[],
) => YesOrNo<'isOpen', { readonly note?: string | undefined }, { readonly isPending?: boolean; readonly isUnreported?: boolean }>

/** Why an attach of this volume would fail or do harm at the moment. Undefined if it would not, or if that is not known. */
export type AttachObstacle = (volume: VolumeName) => string | undefined
