/**
 * DRBD can skip a connected replica in every write, and calls it UpToDate after the next reconnect. Both ends remember what they saw until the replica is
 * resynced (docs/protocol/freeze-mode.md, "Skipped replicas"). Pure.
 */
import type { NextStep } from './commands.ts'
import { type Connection, type DiskState, isConnectedUpToDate, isSkippedPeer, type Resource } from './model.ts'

/**
 * Which end of a connection lacks writes that the other has. `hidden`: this end does, but calls itself UpToDate. DRBD may have cleared its bitmap then, so only
 * a full resync helps.
 */
export const gaps = ['peer', 'here', 'hidden'] as const

export interface GapMemory {
  readonly gap?: (typeof gaps)[number] | undefined
  /** The stale end was written alone. Neither replica is complete, so only an operator can decide. */
  readonly hasDiverged?: true | undefined
  /** When this process last saw the gap begin, or a resync. Not persisted. */
  readonly gapChangedAtMs?: number | undefined
  /** The counters of the previous reading. Not persisted. */
  readonly ownResyncs?: number
  readonly peerResyncs?: number
}

/** Time for DRBD to start a resync by itself, which copies far less. */
const REPAIR_AFTER_MS = 2_000
/** A peer's report may predate a resync by this much. */
const OLDEST_REPORT_MS = 5_000

export const lacksWrites = (known: GapMemory | undefined): boolean => known?.gap === 'here' || known?.gap === 'hidden'

/** Ends only with a full resync of this replica, or with `use-replica`. */
export const hasOwnGap = (known: GapMemory): boolean => lacksWrites(known) || known.hasDiverged === true

/** Peers that have writes which DRBD did not send to this replica. */
export const skippedBy = (memory: ReadonlyMap<string, GapMemory> | undefined): readonly string[] =>
  [...(memory?.keys() ?? [])].filter((peer) => lacksWrites(memory?.get(peer)))

const hasDisk = ({ volumes }: Resource, state: DiskState): boolean => volumes.some(({ diskState }) => diskState === state)

/** @param isReported whether the peer reports that it skipped this replica. */
export function rememberGap(known: GapMemory, resource: Resource, connection: Connection, isReported: boolean, nowMs: number): GapMemory {
  const ownResyncs = resource.resyncs ?? 0
  const peerResyncs = connection.resyncs ?? 0
  const isTarget = hasDisk(resource, 'Inconsistent') || ownResyncs !== (known.ownResyncs ?? ownResyncs)
  const isPeerTarget =
    peerResyncs !== (known.peerResyncs ?? peerResyncs) ||
    (connection.connectionState === 'Connected' && connection.volumes.some(({ peerDiskState }) => peerDiskState === 'Inconsistent'))
  const isResyncing = isTarget || isPeerTarget
  let { gap, hasDiverged } = known
  if (gap === 'peer' ? isTarget && !isPeerTarget : gap !== undefined && isWrittenWithout(resource, connection)) hasDiverged = true
  if (gap === 'peer' ? isResyncing : (gap === 'here' && isTarget) || isWrittenWithout(resource, connection)) gap = undefined
  const isReportCurrent = isReported && nowMs - (known.gapChangedAtMs ?? -Infinity) >= OLDEST_REPORT_MS
  if (!isResyncing) gap ??= observedGap(resource, connection, isReportCurrent)
  if (gap === 'here' && hasDisk(resource, 'UpToDate')) gap = 'hidden'
  const isChanged = isResyncing || (gap !== undefined && known.gap === undefined)
  return { gap, hasDiverged, gapChangedAtMs: isChanged ? nowMs : known.gapChangedAtMs, ownResyncs, peerResyncs }
}

/** This replica now has writes that the peer lacks, so it must not be called the older one. */
const isWrittenWithout = (resource: Resource, { connectionState }: Connection): boolean =>
  resource.role === 'Primary' && connectionState !== 'Connected' && !Object.values(resource.suspended).includes(true)

function observedGap(resource: Resource, connection: Connection, isReported: boolean): GapMemory['gap'] {
  // The peer's agent may have missed a repair. That must not freeze a running workload, so a Primary ignores the report.
  if (isReported && resource.role !== 'Primary' && isConnectedUpToDate(connection)) return 'here'
  if (!connection.volumes.some(({ outOfSyncKib = 0 }) => outOfSyncKib > 0)) return undefined
  // A replica that cannot reach the Primary is Outdated too, but DRBD resyncs that one.
  const isIdle = resource.connections.every(({ peerRole }) => peerRole === 'Secondary')
  if (isSkippedPeer(connection) && hasDisk(resource, 'UpToDate') && (resource.role === 'Primary' || isIdle)) return 'peer'
  const reachesWriter = isIdle || resource.connections.some(({ peerRole }) => peerRole === 'Primary')
  return hasDisk(resource, 'Outdated') && isConnectedUpToDate(connection) && reachesWriter ? 'here' : undefined
}

/** Resyncs this replica from a peer that has the missing writes. Undefined if it lacks none, or cannot be resynced now. */
export function planRepair(resource: Resource, memory: ReadonlyMap<string, GapMemory> | undefined, nowMs: number): NextStep | undefined {
  const source = resource.connections.find((connection) => {
    const known = memory?.get(connection.peer)
    return lacksWrites(known) && isConnectedUpToDate(connection) && nowMs - (known?.gapChangedAtMs ?? -Infinity) >= REPAIR_AFTER_MS
  })
  if (source === undefined || resource.role !== 'Secondary') return undefined
  if (!resource.volumes.every(({ diskState }) => diskState === 'UpToDate' || diskState === 'Outdated')) return undefined
  const { peer, peerNodeId } = source
  const minors = resource.volumes.map(({ minor }) => minor)
  return {
    kind: 'run',
    command: { kind: 'invalidate', resource: resource.name, peer, peerNodeId, minors },
    why: `DRBD skipped this replica, and ${peer} has the missing writes`,
  }
}

export const repairAdvice = (node: string): string =>
  `keep the replicas connected and the volume unused on ${node} until the agent there has resynced it (docs/runbook.md#roomfencereplicaskipped)`
