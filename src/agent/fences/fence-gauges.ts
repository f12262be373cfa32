/** Gauges of what the active fences wait for, taken from their status. */
import type { FenceStatus } from '../../failover/fence/fence.ts'
import { fenceId } from '../../failover/fence/names.ts'
import { type UnfenceBackoff, waitsForMs } from '../../failover/brakes/flapping.ts'
import type { Metrics } from '../../observe/metrics.ts'

/** Only the coordinator has statuses, so all other agents report zero. */
export function showFences(metrics: Metrics, statuses: ReadonlyMap<number, FenceStatus>, backoff: UnfenceBackoff, isoTime: string): void {
  let blocked = 0
  let unplaced = 0
  const late = { true: 0, false: 0 }
  metrics.unfenceBackoff.reset()
  metrics.fencePhase.reset()
  for (const [epoch, { phase, counts, volumeAttachments, flapping, nodes, unfenced }] of statuses) {
    metrics.fencePhase.set({ fence: fenceId(epoch), phase }, 1)
    blocked += counts.held
    unplaced += counts.unplaced
    if (flapping !== undefined)
      for (const { name } of nodes)
        if (!unfenced.some(({ node }) => node === name))
          metrics.unfenceBackoff.set({ node: name }, waitsForMs(flapping, isoTime, backoff) / 1_000)
    for (const { isLate, blocks } of volumeAttachments) if (isLate) late[blocks ? 'true' : 'false'] += 1
  }
  metrics.blockedWorkloads.set(blocked)
  metrics.unplaced.set(unplaced)
  for (const blocks of ['true', 'false'] as const) metrics.attachmentsLate.set({ blocks }, late[blocks])
}
