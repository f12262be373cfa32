/**
 * Kills a writer whose pending writes can reach no complete replica (docs/protocol/freeze-mode.md, "Pending writes"). Pure.
 *
 * DRBD sends a write only to the disks that the writer had when the write began. If all of those are resync targets at the reconnect, it
 * acknowledges the write, and the resync overwrites it. A `resume-io` without any replica acknowledges it too, and fails each pending read.
 */
import {
  type Connection,
  type ConnectionState,
  hasDisk,
  isConnectedTo,
  isConnectedUpToDate,
  isDiskless,
  isDisklessPeer,
  isKnownBehind,
  type Resource,
} from '../model.ts'
import { isSuspended, type Mirrors } from './old-generation.ts'
import type { RepairReading } from './suspicion.ts'

/** A diskless writer has lost its last replica, and has writes pending for these peers. */
interface Pending {
  readonly peers: readonly string[]
  readonly sinceMs: number
}

/** Each loss of the last source orders at most one kill. The order outlasts the reconnect, at which DRBD acknowledges the writes. */
export type Kill = Pending | 'due' | 'done' | undefined

export interface KillReading extends Pick<RepairReading, 'resource' | 'reportOf' | 'nowMs'> {
  readonly mirrors: Mirrors | undefined
}

const CLEANED_UP: ReadonlySet<ConnectionState> = new Set(['StandAlone', 'Unconnected', 'Connecting', 'Connected'])

/** DRBD retries reads, and stops counting them once it has cleaned up the lost connection. */
const hasStrandedWrites = ({ hasStrandedRequests, connections }: Resource): boolean =>
  hasStrandedRequests === true && connections.every((one) => isDisklessPeer(one) || CLEANED_UP.has(one.connectionState))

/** No counter shows a pending read, so this also holds for a writer that looks idle. */
const isThawedWithoutData = ({ resource, mirrors }: KillReading): boolean =>
  mirrors?.hadNoData === true && !isSuspended(resource) && !resource.connections.some(isConnectedUpToDate)

export function nextKill(before: Kill, reading: KillReading): Kill {
  const { resource } = reading
  if (before === 'due') return before
  if (isDiskless(resource)) {
    if (resource.role !== 'Primary') return undefined
    if (isThawedWithoutData(reading)) return before === 'done' ? before : 'due'
    return resource.suspended.fencing ? whileFrozen(before, reading) : undefined
  }
  const isTarget = hasDisk(resource, 'Inconsistent') || hasDisk(resource, 'Outdated')
  if (resource.hasStrandedRequests !== true || !isTarget) return undefined
  return before === 'done' ? before : hasStrandedWrites(resource) ? 'due' : undefined
}

function whileFrozen(before: Exclude<Kill, 'due'>, { resource, mirrors, reportOf, nowMs }: KillReading): Kill {
  if (before === 'done') return before
  if (before === undefined) {
    // The saved mirrors can be older than DRBD's view, and DRBD does not know that a fenced replica is behind.
    const wasWritten = (one: Connection): boolean =>
      !isDisklessPeer(one) && !isKnownBehind(one) && mirrors?.peers.includes(one.peer) !== false
    const peers = hasStrandedWrites(resource) ? resource.connections.filter(wasWritten).map(({ peer }) => peer) : []
    return peers.length > 0 ? { peers, sinceMs: nowMs } : undefined
  }
  // DRBD has sent the writes again.
  if (before.peers.some((peer) => isConnectedTo(resource, peer))) return undefined
  const isTarget = (peer: string): boolean => {
    const report = reportOf(peer)
    return report !== undefined && report.receivedAtMs > before.sinceMs && report.ends[0]?.repair?.isIncomplete === true
  }
  return before.peers.every(isTarget) ? 'due' : before
}
