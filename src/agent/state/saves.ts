/** Saves the protocol's state, and measures the disk. The state changes only with an epoch, so a full disk would otherwise be found during a failover. */
import type { Log } from '../../observe/log.ts'
import type { Metrics } from '../../observe/metrics.ts'
import { isReliable } from '../../protocol/running.ts'
import type { Durable, State } from '../../protocol/state.ts'

interface Options {
  readonly write: (durable: Durable) => Promise<void>
  readonly nowMs: () => number
  readonly log: Pick<Log, 'error'>
  readonly metrics: Pick<Metrics, 'persistSeconds' | 'persistFailures'>
}

export interface Saves {
  readonly save: (durable: Durable) => Promise<void>
  /** Called often. Once a minute it saves the unchanged state. No message waits for that save, so its failure stops nothing. */
  readonly probe: (state: State) => void
  /** How the last save ended. A pending save counts once it has taken longer. */
  readonly last: () => { readonly tookMs: number; readonly failure: string | undefined }
}

const PROBE_EVERY_MS = 60_000

export function createSaves({ write, nowMs, log, metrics }: Options): Saves {
  let startedAtMs = nowMs()
  let pending = 0
  let tookMs = 0
  let failure: string | undefined
  const save = async (durable: Durable): Promise<void> => {
    const atMs = nowMs()
    if (pending++ === 0) startedAtMs = atMs
    try {
      await write(durable)
      failure = undefined
    } catch (error) {
      failure = error instanceof Error ? error.message : String(error)
      metrics.persistFailures.inc()
      log.error({ error }, 'could not save the state, so this node cannot take part in the next epoch; is the disk full or read-only?')
      throw error
    } finally {
      pending -= 1
      tookMs = nowMs() - atMs
      metrics.persistSeconds.observe(tookMs / 1_000)
    }
  }
  return {
    save,
    probe(state) {
      const isDue = pending === 0 && nowMs() - startedAtMs >= PROBE_EVERY_MS
      if (isDue && state.durable.membership && isReliable(state)) save(state.durable).catch(() => {})
    },
    last: () => ({ tookMs: Math.max(tookMs, pending > 0 ? nowMs() - startedAtMs : 0), failure }),
  }
}
