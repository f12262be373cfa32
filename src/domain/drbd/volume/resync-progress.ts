/** The progress of a resync to this node's replica, as operators and peers see it. Pure. */
import { type Connection, isDisklessPeer, isIn, markedKib, type Resource } from '../model.ts'
import { IDLE_RESYNC_MS, QUIET_RESYNC_MS } from '../times.ts'

export interface ResyncProgress extends Pick<Resource, 'copiedKib'> {
  readonly source: string
  /** Of the connection to the source. */
  readonly losses: number | undefined
  readonly leftKib: number
  readonly unacked: number | undefined
  readonly kibPerSecond?: number
  readonly atMs: number
  /** The last sample that showed progress or a pause. */
  readonly moved: Pick<Resource, 'copiedKib'> & { readonly leftKib: number; readonly atMs: number }
  /** How long it has requested nothing, although it could. */
  readonly quietMs: number
}

/** Each change is reported to every peer. */
const SAMPLE_EVERY_MS = 10_000

/** DRBD copies nothing while marks are cleared faster than `c-min-rate`. At its default, that is twice this amount in `IDLE_RESYNC_MS`. */
const THROTTLED_KIB = 64 * 1_024
const THROTTLED_KIB_PER_SECOND = (1_000 * THROTTLED_KIB) / IDLE_RESYNC_MS

/** Writes that are received and not yet written lower `copiedKib` for a moment. */
const IN_FLIGHT_KIB = 1_024

/** A VM's writes to marked blocks clear those marks too. */
const hasMoved = ({ moved }: ResyncProgress, leftKib: number, copiedKib = Infinity): boolean =>
  copiedKib > (moved.copiedKib ?? 0) + IN_FLIGHT_KIB || moved.leftKib - leftKib >= THROTTLED_KIB

function nextQuietMs(before: ResyncProgress, running: Connection, resource: Resource, elapsedMs: number): number {
  const { role, connections, copiedKib = 0, diskQueue } = resource
  const { pending, unacked = 0, kibPerSecond = Infinity } = running.transfer ?? {}
  // `copiedKib` includes the writes of a VM on a replica's node.
  const hasOtherWrites = role === 'Primary' || connections.some((one) => one.peerRole === 'Primary' && !isDisklessPeer(one))
  const hasCopied = !hasOtherWrites && copiedKib > (before.copiedKib ?? 0)
  // With `resync-without-replication`, a VM can mark blocks faster than they are copied.
  const isSlow = kibPerSecond >= 0 && kibPerSecond < THROTTLED_KIB_PER_SECOND
  const hasCollected = running.peerRole !== 'Primary' && unacked > (before.unacked ?? 0)
  if (pending !== 0 || !isSlow || hasCopied || hasCollected || markedKib(running) === 0) return 0
  // That can be the resync's blocks, or the writes of a VM on the source.
  const isWriting = unacked !== before.unacked || (unacked > 0 && unacked <= (diskQueue?.requests ?? 0))
  return before.quietMs + (isWriting ? 0 : elapsedMs)
}

/**
 * Returns `before` itself between two samples.
 * @param isHeldUp the resync may be waiting for the writer
 */
export function nextProgress(
  before: ResyncProgress | undefined,
  resource: Resource,
  nowMs: number,
  isHeldUp = false,
): ResyncProgress | undefined {
  const { connections, copiedKib } = resource
  // Beside a resync from one replica, DRBD runs an empty one from each other.
  const longest = (state: 'SyncTarget' | 'PausedSyncT') =>
    connections.filter((one) => isIn(one, state)).toSorted((a, b) => markedKib(b) - markedKib(a))[0]
  const running = longest('SyncTarget')
  const connection = running ?? longest('PausedSyncT')
  if (connection === undefined) return undefined
  const { peer: source, losses, transfer } = connection
  const [leftKib, unacked] = [markedKib(connection), transfer?.unacked]
  const sample = { source, losses, leftKib, copiedKib, unacked, atMs: nowMs, moved: { copiedKib, leftKib, atMs: nowMs }, quietMs: 0 }
  if (before?.source !== source || before.losses !== losses) return sample
  const elapsedMs = nowMs - before.atMs
  if (elapsedMs < SAMPLE_EVERY_MS) return before
  const isIdle = running !== undefined && (leftKib === before.leftKib || !hasMoved(before, leftKib, copiedKib))
  const quietMs = running && !isHeldUp ? nextQuietMs(before, running, resource, elapsedMs) : 0
  const kibPerSecond = Math.round((1_000 * (before.leftKib - leftKib)) / elapsedMs)
  return { ...sample, quietMs, ...(isIdle && { moved: before.moved }), ...(kibPerSecond > 0 && { kibPerSecond }) }
}

export const makesNoProgress = ({ atMs, moved, quietMs }: ResyncProgress): boolean =>
  quietMs >= QUIET_RESYNC_MS || atMs - moved.atMs >= IDLE_RESYNC_MS
