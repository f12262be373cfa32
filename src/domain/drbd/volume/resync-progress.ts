/** The progress of a resync to this node's replica, as operators and peers see it. Pure. */
import { isIn, markedKib, type Resource } from '../model.ts'

export interface ResyncProgress {
  readonly source: string
  /** Of the connection to the source. */
  readonly losses: number | undefined
  readonly leftKib: number
  readonly kibPerSecond?: number
  readonly atMs: number
  /** The last sample that showed progress or a pause. */
  readonly moved: Pick<Resource, 'copiedKib'> & { readonly leftKib: number; readonly atMs: number }
}

/** Each change is reported to every peer. */
const SAMPLE_EVERY_MS = 10_000

/** DRBD copies nothing while a VM clears marks faster than `c-min-rate`. At its default, that is twice this amount in `IDLE_RESYNC_MS`. */
const THROTTLED_KIB = 64 * 1_024

/** Writes that are received and not yet written lower `copiedKib` for a moment. */
const IN_FLIGHT_KIB = 1_024

/** A VM's writes to marked blocks clear those marks too. */
const hasMoved = ({ moved }: ResyncProgress, leftKib: number, copiedKib = Infinity): boolean =>
  copiedKib > (moved.copiedKib ?? 0) + IN_FLIGHT_KIB || moved.leftKib - leftKib >= THROTTLED_KIB

/** Returns `before` itself between two samples. */
export function nextProgress(before: ResyncProgress | undefined, resource: Resource, nowMs: number): ResyncProgress | undefined {
  const { connections, copiedKib } = resource
  // Beside a resync from one replica, DRBD runs an empty one from each other.
  const longest = (state: 'SyncTarget' | 'PausedSyncT') =>
    connections.filter((one) => isIn(one, state)).toSorted((a, b) => markedKib(b) - markedKib(a))[0]
  const running = longest('SyncTarget')
  const connection = running ?? longest('PausedSyncT')
  if (connection === undefined) return undefined
  const leftKib = markedKib(connection)
  const sample = { source: connection.peer, losses: connection.losses, leftKib, atMs: nowMs, moved: { copiedKib, leftKib, atMs: nowMs } }
  if (before?.source !== sample.source || before.losses !== sample.losses) return sample
  if (nowMs - before.atMs < SAMPLE_EVERY_MS) return before
  const isIdle = running !== undefined && (leftKib === before.leftKib || !hasMoved(before, leftKib, copiedKib))
  const kibPerSecond = Math.round((1_000 * (before.leftKib - leftKib)) / (nowMs - before.atMs))
  return { ...sample, ...(isIdle && { moved: before.moved }), ...(kibPerSecond > 0 && { kibPerSecond }) }
}
