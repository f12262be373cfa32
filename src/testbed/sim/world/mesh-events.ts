/** What simulated DRBD kernels learn from their world, and report to it. */
import type { Mesh, MeshSide } from './mesh.ts'

export interface MeshEvents {
  readonly nowMs: number
  readonly pingTimeoutMs: number
  readonly isAwake: (node: number) => boolean
  readonly passes: (a: number, b: number) => boolean
  readonly resyncMs: () => number
  /** DRBD loses a race of its own: an Outdated replica that meets a frozen Primary takes itself for UpToDate, and the Primary does not. */
  readonly isRaceLost: () => boolean
  /** Each connection has its own timer, so they return in any order. */
  readonly isConnectDue: () => boolean
  /** The writer resumes before it knows that a replica has become UpToDate. */
  readonly isWriteMissed: () => boolean
  /** A diskless writer learns of the end of a resync before it learns the target's data generation. */
  readonly isGenerationLate: () => boolean
  /** Two replicas meet while only one has marks from the loss of the writer. */
  readonly isReconciled: () => boolean
  /** Both were written, so DRBD closes their connection. */
  readonly split: (mesh: Mesh) => void
  /** A replica discards its data on its agent's command. */
  readonly givenUp: (mesh: Mesh, loser: MeshSide, kept: MeshSide) => void
  readonly lost: (mesh: Mesh, side: MeshSide) => void
  /** A write that hung on this side was acknowledged there, and then overwritten. */
  readonly erased: (mesh: Mesh, side: MeshSide) => void
  /** A diskless writer reads from a replica that missed some of its writes. */
  readonly staleRead: (mesh: Mesh, replica: MeshSide) => void
  readonly frozen: (mesh: Mesh, side: MeshSide) => void
}
