/** The progress of a resync to this node's replica, as operators and peers see it. Pure. */
import { type Connection, isDisklessPeer, isIn, markedKib, type Resource } from '../model.ts'
import { IDLE_RESYNC_MS, MIN_RESYNC_PATIENCE_MS } from '../times.ts'

export interface ResyncProgress {
  readonly source: string
  /** Of the connection to the source. */
  readonly losses: number | undefined
  readonly leftKib: number
  readonly copiedKib: number | undefined
  readonly kibPerSecond?: number
  readonly atMs: number
  /** The last sample that showed progress or a pause. */
  readonly moved: Pick<Resource, 'copiedKib'> & { readonly leftKib: number; readonly atMs: number }
  /** How much longer it may request nothing. DRBD's throttle waits in proportion to the marks that were cleared. */
  readonly patienceMs: number
}

export interface ProgressFacts {
  readonly resource: Resource
  /** Undefined in the first review of a process, which does not know how long the throttle may wait. */
  readonly previous: Resource | undefined
  /** The resync may be waiting for the writer. */
  readonly isHeldUp: boolean
  readonly nowMs: number
}

/** Each change is reported to every peer. */
const SAMPLE_EVERY_MS = 10_000

/** DRBD copies nothing while marks are cleared faster than `c-min-rate`. At its default, that is twice this amount in `IDLE_RESYNC_MS`. */
const THROTTLED_KIB = 64 * 1_024

/** Writes that are received and not yet written lower `copiedKib` for a moment. */
const IN_FLIGHT_KIB = 1_024

/** A VM's writes to marked blocks clear those marks too. */
const hasMoved = ({ moved }: ResyncProgress, leftKib: number, copiedKib = Infinity): boolean =>
  copiedKib > (moved.copiedKib ?? 0) + IN_FLIGHT_KIB || moved.leftKib - leftKib >= THROTTLED_KIB

/** Whether it has something to request, and nothing shows that it does. `copiedKib` includes the writes of a VM on a replica's node. */
function requestsNothing(before: ResyncProgress, running: Connection, { role, connections, copiedKib = 0 }: Resource): boolean {
  const hasOtherWrites = role === 'Primary' || connections.some((one) => one.peerRole === 'Primary' && !isDisklessPeer(one))
  const hasCopied = !hasOtherWrites && copiedKib > (before.copiedKib ?? 0)
  return running.hasOpenRequests !== true && !hasCopied && markedKib(running) > 0 && markedKib(running) <= before.leftKib
}

/** Returns `before` itself between two samples. */
export function nextProgress(before: ResyncProgress | undefined, facts: ProgressFacts): ResyncProgress | undefined {
  const { resource, previous, isHeldUp, nowMs } = facts
  const { connections, copiedKib } = resource
  // Beside a resync from one replica, DRBD runs an empty one from each other.
  const longest = (state: 'SyncTarget' | 'PausedSyncT') =>
    connections.filter((one) => isIn(one, state)).toSorted((a, b) => markedKib(b) - markedKib(a))[0]
  const running = longest('SyncTarget')
  const connection = running ?? longest('PausedSyncT')
  if (connection === undefined) return undefined
  const leftKib = markedKib(connection)
  const sample = {
    source: connection.peer,
    losses: connection.losses,
    leftKib,
    copiedKib,
    atMs: nowMs,
    moved: { copiedKib, leftKib, atMs: nowMs },
    patienceMs: previous === undefined ? IDLE_RESYNC_MS : Math.max(before?.patienceMs ?? 0, MIN_RESYNC_PATIENCE_MS),
  }
  if (before?.source !== sample.source || before.losses !== sample.losses) return sample
  const [elapsedMs, clearedKib] = [nowMs - before.atMs, before.leftKib - leftKib]
  if (elapsedMs < SAMPLE_EVERY_MS) return before
  const isIdle = running !== undefined && (clearedKib === 0 || !hasMoved(before, leftKib, copiedKib))
  const isWaiting = running !== undefined && !isHeldUp && requestsNothing(before, running, resource)
  const earnedMs = (Math.max(clearedKib, 0) / THROTTLED_KIB) * IDLE_RESYNC_MS
  const patienceMs = Math.min(
    isWaiting ? Math.max(before.patienceMs + earnedMs - elapsedMs, 0) : sample.patienceMs + earnedMs,
    IDLE_RESYNC_MS,
  )
  const kibPerSecond = Math.round((1_000 * clearedKib) / elapsedMs)
  return { ...sample, patienceMs, ...(isIdle && { moved: before.moved }), ...(kibPerSecond > 0 && { kibPerSecond }) }
}

export const makesNoProgress = ({ atMs, moved, patienceMs }: ResyncProgress): boolean =>
  patienceMs === 0 || atMs - moved.atMs >= IDLE_RESYNC_MS
