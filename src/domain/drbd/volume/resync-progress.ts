/** The progress of a resync to this node's replica, as operators and peers see it. Pure. */
import { isIn, markedKib, type Resource } from '../model.ts'

export interface ResyncProgress {
  readonly source: string
  /** Of the connection to the source. */
  readonly losses: number | undefined
  readonly leftKib: number
  /** The highest `copiedKib` so far. Writes that are in flight lower it for a moment. */
  readonly copiedKib?: number | undefined
  readonly kibPerSecond?: number
  readonly atMs: number
  /** The last sample that showed progress or a pause. */
  readonly movedAtMs: number
}

/** Each change is reported to every peer. */
const SAMPLE_EVERY_MS = 10_000

/** A larger drop shows that a counter has wrapped. DRBD's least rate makes up for a smaller one within `IDLE_RESYNC_MS`. */
const MAX_IN_FLIGHT_KIB = 64 * 1_024

/** A VM's writes to marked blocks clear those marks too. */
const hasCopiedNothing = ({ copiedKib: before }: ResyncProgress, copiedKib: number | undefined): boolean =>
  before !== undefined && copiedKib !== undefined && copiedKib <= before && copiedKib > before - MAX_IN_FLIGHT_KIB

/** Returns `before` itself between two samples. */
export function nextProgress(before: ResyncProgress | undefined, resource: Resource, nowMs: number): ResyncProgress | undefined {
  const { connections, copiedKib } = resource
  // Beside a resync from one replica, DRBD runs an empty one from each other.
  const longest = (state: 'SyncTarget' | 'PausedSyncT') =>
    connections.filter((one) => isIn(one, state)).toSorted((a, b) => markedKib(b) - markedKib(a))[0]
  const running = longest('SyncTarget')
  const connection = running ?? longest('PausedSyncT')
  if (connection === undefined) return undefined
  const sample = {
    source: connection.peer,
    losses: connection.losses,
    leftKib: markedKib(connection),
    copiedKib,
    atMs: nowMs,
    movedAtMs: nowMs,
  }
  if (before?.source !== sample.source || before.losses !== sample.losses) return sample
  if (nowMs - before.atMs < SAMPLE_EVERY_MS) return before
  if (running && (sample.leftKib === before.leftKib || hasCopiedNothing(before, copiedKib)))
    return { ...sample, copiedKib: before.copiedKib, movedAtMs: before.movedAtMs }
  const kibPerSecond = Math.round((1_000 * (before.leftKib - sample.leftKib)) / (nowMs - before.atMs))
  return kibPerSecond > 0 ? { ...sample, kibPerSecond } : sample
}
