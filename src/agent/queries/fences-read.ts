/** The Fence objects for whoever watches: the newest first. Adapter shell. */
import { cachedFor } from '../../time/poll.ts'
import { readFences } from '../../failover/fence/fence-object.ts'
import type { Fence } from '../../failover/fence/fence.ts'
import type { KubeClient } from '../../kubernetes/client.ts'

export interface FencesRead {
  /** Those that are over have no workloads: a room may have hundreds of them. */
  readonly fences: readonly Fence[]
  /** Why these may be old; empty: they are not. */
  readonly problem: string
}

/** However many ask: the API server is asked so often, and waited for so long. */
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
