/** What an agent's process knows of its replicas, as the shipped one keeps it (src/storage/drbd/runtime). Only `kept` outlives it. */
import type { NextStep } from '../../../storage/drbd/commands.ts'
import type { DrbdSnapshot } from '../../../storage/drbd/drbdsetup.ts'
import { type CompleteReport, NO_REPORTS, type StorageReports } from '../../../evidence/storage-report.ts'
import type { BootId, NodeId } from '../../../protocol/ids.ts'
import type { Membership } from '../../../protocol/membership.ts'
import { resourceName } from './volumes.ts'
import { type Connects, createConnects } from '../../../storage/drbd/replicas/connects.ts'
import { replicasIn } from '../../../storage/drbd/replicas/own-replicas.ts'
import {
  type Boot,
  type KeptReplicas,
  NO_REPLICAS,
  parseKeptReplicas,
  replicasAsJson,
} from '../../../storage/drbd/replicas/kept-replicas.ts'

export interface AgentStorage {
  kept: KeptReplicas
  /** The boot in which it was saved. Monotonic times are valid only there. */
  readonly boot: Boot
  /** The resources that the agent knew when it started. */
  readonly remembered: readonly string[]
  /** Those of them of which it had a replica. */
  readonly replicas: readonly string[]
  /** What it has read since. */
  readonly seen: Set<string>
  snapshot: DrbdSnapshot
  readAtMs: number
  plannedAtMs: number
  seenChanges: number
  /** When DRBD or a peer's report last changed. */
  changedAtMs: number
  reports: StorageReports
  readonly lastReports: Map<NodeId, CompleteReport>
  readonly steps: Map<string, NextStep>
  readonly connects: Connects
  membership: Membership | undefined
  learnedAtMs: number
  sequence: number
  reported: string
  reportedAtMs: number
}

/** @param before undefined on an empty disk. */
export function startStorage(
  before: AgentStorage | undefined,
  bootId: BootId,
  membership: Membership | undefined,
  nowMs: number,
): AgentStorage {
  // A simulated clock continues across boots.
  const boot = { id: bootId, zeroMs: 0 }
  const kept = before ? parseKeptReplicas(JSON.parse(JSON.stringify(replicasAsJson(before.kept, before.boot))), boot) : NO_REPLICAS
  return {
    kept,
    boot,
    remembered: [...kept.memory.keys()],
    replicas: replicasIn(kept.memory),
    seen: new Set(),
    snapshot: { kind: 'unknown', reason: 'not read yet' },
    readAtMs: -Infinity,
    plannedAtMs: -Infinity,
    seenChanges: -1,
    changedAtMs: nowMs,
    reports: NO_REPORTS,
    lastReports: new Map(),
    steps: new Map(),
    connects: createConnects(),
    membership,
    learnedAtMs: nowMs,
    sequence: 0,
    reported: '',
    reportedAtMs: -Infinity,
  }
}

/** Why a volume waits for an operator, as the agent of the node says it. */
export function waitsForOperator(storage: AgentStorage | undefined, vm: number): string | undefined {
  const step = storage?.steps.get(resourceName(vm))
  if (step?.kind === 'blocked') return step.reason
  return step?.kind === 'wait' && step.reason.includes('use-replica') ? step.reason : undefined
}
