/** Saves the protocol's state, and keeps track of the disk's health. */
import { isReliable } from '../../../consensus/protocol/running.ts'
import type { Durable, State } from '../../../consensus/protocol/state.ts'
import type { Env } from '../../../domain/env.ts'
import { messageOf } from '../../../lib/problem.ts'

type SavesEnv = Pick<Env, 'nowMs' | 'log' | 'metrics'>

const PROBE_EVERY_MS = 60_000

/** Saves the protocol's state, and measures the disk. The state changes only with an epoch, so a full disk would otherwise be found during a failover. */
export class Saves {
  readonly #env: SavesEnv
  readonly #write: (durable: Durable) => Promise<void>
  #startedAtMs: number
  #pending = 0
  #tookMs = 0
  #failure: string | undefined

  constructor(env: SavesEnv, write: (durable: Durable) => Promise<void>) {
    this.#env = env
    this.#write = write
    this.#startedAtMs = env.nowMs()
  }

  async save(durable: Durable): Promise<void> {
    const { nowMs, log, metrics } = this.#env
    const atMs = nowMs()
    if (this.#pending++ === 0) this.#startedAtMs = atMs
    try {
      await this.#write(durable)
      this.#failure = undefined
    } catch (error) {
      this.#failure = messageOf(error)
      metrics.persistFailures.inc()
      log.error({ error }, 'could not save the state, so this node cannot take part in the next epoch; is the disk full or read-only?')
      throw error
    } finally {
      this.#pending -= 1
      this.#tookMs = nowMs() - atMs
      metrics.persistSeconds.observe(this.#tookMs / 1_000)
    }
  }

  /** Call it often. Once a minute it saves the unchanged state. No message waits for that save, so its failure stops nothing. */
  probe(state: State): void {
    const isDue = this.#pending === 0 && this.#env.nowMs() - this.#startedAtMs >= PROBE_EVERY_MS
    if (isDue && state.durable.membership && isReliable(state)) this.save(state.durable).catch(() => {})
  }

  /** How the last save ended. A pending save counts once it has taken longer. */
  last(): { readonly tookMs: number; readonly failure: string | undefined } {
    return { tookMs: Math.max(this.#tookMs, this.#pending > 0 ? this.#env.nowMs() - this.#startedAtMs : 0), failure: this.#failure }
  }
}
