/** Reads the Fences for the status page, newest first. Adapter shell. */
import { readFences } from '../../../domain/failover/fence/fence-object.ts'
import type { Fence } from '../../../domain/failover/fence/fence.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { cachedFor } from '../../../lib/time/poll.ts'

export interface FencesRead {
  /** Finished older fences omit their workloads, to keep the answer small. */
  readonly fences: readonly Fence[]
  /** Why the list may be stale, or empty. */
  readonly problem: string
}

/** All callers share one read. */
const EVERY_MS = 2_000
const LIMIT_MS = 3_000

const isOver = ({ status }: Fence): boolean => status.phase === 'Finished' || status.phase === 'Unfenced'

export function createFencesRead({
  client,
  nowMs,
  signal,
}: {
  readonly client: KubeClient
  readonly nowMs: () => number
  readonly signal: AbortSignal
}): () => Promise<FencesRead> {
  let known: readonly Fence[] = []
  const read = async (): Promise<FencesRead> => {
    try {
      const fences = (await readFences(client, { signal, timeoutMs: LIMIT_MS })).toSorted((a, b) => b.spec.epoch - a.spec.epoch)
      known = fences.map((fence, place) => (place > 0 && isOver(fence) ? { ...fence, status: { ...fence.status, workloads: [] } } : fence))
      return { fences: known, problem: '' }
    } catch (error) {
      return { fences: known, problem: `no API server gives them: ${error instanceof Error ? error.message : String(error)}` }
    }
  }
  return cachedFor(EVERY_MS, nowMs, read)
}
