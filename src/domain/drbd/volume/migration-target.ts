/**
 * Aborts a live migration that has lost a replica, or whose target has a suspect one (docs/protocol/freeze-mode.md, "Live migration"). Pure.
 *
 * After a loss, the other side can start a data generation that this one misses. When such a diskless Primary reconnects, DRBD 9.3.3 gives the
 * replica its older generation, leaves writes off that replica for a moment, and resyncs the others from it. If the target has a disk,
 * DRBD can decline the source's reconnect for as long as both are Primary.
 *
 *   state        event                                                             next state
 *   any          this node is Secondary                                            secondary
 *   secondary    it has just become a second Primary, and its replica is suspect   aborted: its pods are killed
 *   secondary    it is Primary beside another Primary                              target of that source
 *   target       it writes without a disk, or the source is Secondary or fenced    none: the VM runs here
 *   target       it has no disk, either loses a replica, and the source is heard   aborted
 *   target       it is idle, and the source has reported frozen requests for long  aborted
 *   aborted      they are killed                                                   killed: it is demoted by force
 */
import { connectionTo, hasDisk, isConnectedTo, isDisklessPeer, type Resource } from '../model.ts'
import { MAX_FROZEN_MIGRATION_MS, MAX_SAVED_MIGRATION_AGE_MS, MIN_HANDOVER_MS, REPORT_AGE_MS } from '../times.ts'
import { type ReplicaMemory, wasConnected } from './memory.ts'

interface Candidate {
  /** Both are undefined while this node is Secondary. */
  readonly source?: string
  readonly promotedAtMs?: number
  /** When the first of the source's reports arrived that have shown frozen requests without a gap. */
  readonly frozenSinceMs?: number | undefined
  readonly writtenKib?: number | undefined
  /** `hasWritten` was set before its promotion, because the VM ran here earlier. It then says nothing about the handover. */
  readonly hasOldWrites: boolean
  /** The last reading that showed it as Secondary with a suspect replica. */
  readonly suspectAtMs?: number
}

/** A node that became Primary while its agent was down is taken for the VM itself. */
export type MigrationTarget = Candidate | 'aborted' | 'killed' | undefined

/** What a restarted agent needs to remain a target, and when that was last confirmed. */
export type SavedMigration = Required<Pick<Candidate, 'source' | 'hasOldWrites'>> & { readonly atMs: number }

/** An abort keeps the record, so a restarted agent can repeat it. */
export function nextSavedMigration(before: SavedMigration | undefined, target: MigrationTarget, nowMs: number): SavedMigration | undefined {
  if (typeof target === 'string') return before
  if (target?.source === undefined) return undefined
  const isFresh = before?.source === target.source && nowMs - before.atMs < MAX_SAVED_MIGRATION_AGE_MS / 2
  return isFresh ? before : { source: target.source, hasOldWrites: target.hasOldWrites, atMs: nowMs }
}

/** After a longer gap, the VM may have moved here and be on its way back. */
export const restoredTarget = (saved: SavedMigration | undefined, nowMs: number): MigrationTarget =>
  saved && nowMs - saved.atMs <= MAX_SAVED_MIGRATION_AGE_MS ? { source: saved.source, hasOldWrites: saved.hasOldWrites } : undefined

/** The last report of another Primary. */
export interface OtherPrimary {
  readonly receivedAtMs: number
  readonly isFrozen: boolean
  readonly hasFrozenRequests: boolean
}

export interface TargetReading {
  readonly resource: Resource
  /** As it was before this reading. */
  readonly memory: ReplicaMemory | undefined
  readonly isSuspect: boolean
  readonly readAtMs: number
  /** The other nodes whose last report calls them Primary, unless they were fenced since. Two diskless nodes have no connection. */
  readonly primaries: () => ReadonlyMap<string, OtherPrimary>
  /** Whether this process has no report of that node yet, and it is not fenced. */
  readonly isAwaited: (node: string) => boolean
  readonly nowMs: number
}

export function nextMigrationTarget(before: MigrationTarget, reading: TargetReading): MigrationTarget {
  const { resource, memory, isSuspect, primaries, isAwaited, readAtMs, nowMs } = reading
  const { role, connections, hasWritten = false, writtenKib } = resource
  if (role !== 'Primary') return { hasOldWrites: hasWritten, ...(isSuspect && { suspectAtMs: readAtMs }) }
  if (typeof before !== 'object') return before
  if (hasWritten && !before.hasOldWrites) return undefined
  const reported = primaries()
  // DRBD knows the role of a connected node better than a report does.
  const primaryAtMs = (node: string): number | undefined =>
    ({ Primary: nowMs, Secondary: undefined, Unknown: reported.get(node)?.receivedAtMs })[
      connectionTo(resource, node)?.peerRole ?? 'Unknown'
    ]
  const isHeard = (node: string): boolean => nowMs - (primaryAtMs(node) ?? -Infinity) <= REPORT_AGE_MS
  const { promotedAtMs = nowMs, source = [...connections.map(({ peer }) => peer), ...reported.keys()].find(isHeard) } = before
  if (source === undefined) return undefined
  if (primaryAtMs(source) === undefined) return isAwaited(source) && !isConnectedTo(resource, source) ? before : undefined
  // A VM would block the repair. If the agent is late, that VM may be here already.
  if (nowMs - (before.suspectAtMs ?? -Infinity) <= MIN_HANDOVER_MS && connectionTo(resource, source)?.peerRole === 'Primary')
    return 'aborted'
  const report = reported.get(source)
  // An earlier report may be from a cut that has ended.
  const isSourceFrozen = report?.isFrozen === true && report.receivedAtMs > promotedAtMs
  const hasLostReplica = connections.some(
    (one) => one.connectionState !== 'Connected' && !isDisklessPeer(one) && wasConnected(memory, one.peer),
  )
  // A replica also counts the writes of its source. While that is frozen, any write or request shows that the VM runs here.
  const isIdle = writtenKib === before.writtenKib && resource.hasFrozenRequests !== true
  const isStuck = isIdle && isSourceFrozen && report.hasFrozenRequests && nowMs - report.receivedAtMs <= REPORT_AGE_MS
  const frozenSinceMs = isStuck ? (before.frozenSinceMs ?? report.receivedAtMs) : undefined
  const isDue = hasDisk(resource, 'Diskless')
    ? hasLostReplica || isSourceFrozen
    : (report?.receivedAtMs ?? 0) - (frozenSinceMs ?? Infinity) >= MAX_FROZEN_MIGRATION_MS
  return isDue && isHeard(source) ? 'aborted' : { ...before, source, promotedAtMs, frozenSinceMs, writtenKib }
}
