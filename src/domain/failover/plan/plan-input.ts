/** The input of a plan. */
import type { CommittedFence } from '../fence/fence.ts'
import type { AttachObstacle, DataGate, FrozenVolumes, Proofs } from '../fence/proofs.ts'
import type { FailoverConfig } from './config.ts'
import type { Snapshot } from './snapshot.ts'

export interface PlanInput {
  readonly committed: CommittedFence
  /** Whether the membership has un-fenced a node by now. The API server shows that only later. */
  readonly isUnfenced?: (node: string) => boolean
  readonly snapshot: Snapshot
  readonly proofs: Proofs
  readonly dataGate: DataGate
  readonly frozenVolumes: FrozenVolumes
  readonly attachObstacle?: AttachObstacle
  readonly config: FailoverConfig
  readonly nowMs: number
  /** Since when this agent has seen each subject wait (`Plan.subjects` of the plans before). */
  readonly sinceMs: ReadonlyMap<string, number>
  /** Wall-clock time, for the record only. */
  readonly isoTime: string
  /** Steps that the API server refused when they were last tried, by key, and why. */
  readonly refused?: ReadonlyMap<string, string>
  /** Steps whose last attempt failed for any reason, by key. */
  readonly failing?: ReadonlyMap<string, Failure>
  /** The uids of the owners of pods that serve a webhook which gives no answer. */
  readonly deadWebhookOwners?: ReadonlySet<string>
  /** The Leases and volumes that this agent has released, by key. */
  readonly released?: ReadonlySet<string>
}

export interface Failure {
  readonly reason: string
  /** The times of the first and the last of the failures in a row. */
  readonly sinceMs: number
  readonly lastMs: number
}

/** How long this agent has seen a subject wait. The first call starts the count. */
export type AgeMs = (subject: string) => number
