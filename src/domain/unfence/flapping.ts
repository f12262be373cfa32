/**
 * The back-off for nodes that are fenced again soon after an un-fence (docs/protocol/operator.md). Each cycle moves every VM and resyncs
 * every replica, so an immediate return would turn each flap into an outage. Times come from the Fence objects. Pure.
 */
import type { PastFence, RecordedFlapping } from '../failover/fence/fence.ts'

export interface UnfenceBackoff {
  /** A node is flapping if it was fenced and un-fenced within this time before its current fence. */
  readonly flapWindowMs: number
  /** The first back-off. It doubles with each cycle. */
  readonly unfenceBackoffMs: number
  readonly unfenceBackoffMaxMs: number
}

/** The wait starts at the current fence, and doubles for each earlier loss and un-fence in the window. Undefined if the node is not flapping. */
export function flappingOf(
  node: string,
  present: PastFence,
  fences: readonly PastFence[],
  { flapWindowMs, unfenceBackoffMs, unfenceBackoffMaxMs }: UnfenceBackoff,
): RecordedFlapping | undefined {
  const sinceMs = Date.parse(present.createdAt)
  const before = fences.filter(
    ({ epoch, createdAt, dryRun, lost, unfenced }) =>
      epoch < present.epoch && !dryRun && lost.includes(node) && unfenced.includes(node) && sinceMs - Date.parse(createdAt) <= flapWindowMs,
  )
  if (before.length === 0 || !present.lost.includes(node) || Number.isNaN(sinceMs)) return undefined
  const waitMs = Math.min(unfenceBackoffMaxMs, unfenceBackoffMs * 2 ** (before.length - 1))
  return { fencesBefore: before.length, unfenceNotBefore: new Date(sinceMs + waitMs).toISOString() }
}

/** The longest back-off among the nodes. */
export const worstFlapping = (
  nodes: readonly string[],
  present: PastFence,
  fences: readonly PastFence[],
  backoff: UnfenceBackoff,
): RecordedFlapping | undefined =>
  nodes
    .flatMap((node) => flappingOf(node, present, fences, backoff) ?? [])
    .toSorted((a, b) => b.fencesBefore - a.fencesBefore)
    .at(0)

/** The remaining back-off. It is capped, because this node's clock may be wrong. */
export const waitsForMs = ({ unfenceNotBefore }: RecordedFlapping, isoTime: string, { unfenceBackoffMaxMs }: UnfenceBackoff): number =>
  Math.min(unfenceBackoffMaxMs, Math.max(0, Date.parse(unfenceNotBefore) - Date.parse(isoTime)))

export const flappingNote = ({ fencesBefore, unfenceNotBefore }: RecordedFlapping): string =>
  `fenced again after ${fencesBefore} ${fencesBefore === 1 ? 'fence' : 'fences'} and un-fences in a short time: an un-fence is not accepted before ${unfenceNotBefore}`
