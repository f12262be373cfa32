/** The thread that pets the watchdog: its control, and the loop that it runs. Adapter. */
import { Worker } from 'node:worker_threads'

export interface PetTask {
  readonly descriptor: number
  readonly everyMs: number
  /** First withhold the pets until the time left in `file` falls, but no longer than `maxWaitMs`. */
  readonly countdown?: { readonly file: string; readonly maxWaitMs: number } | undefined
}

/** `begun`: this thread has taken over the petting. */
export type PetReport =
  | { readonly kind: 'begun' }
  | { readonly kind: 'countdown'; readonly isStuck: boolean }
  | { readonly kind: 'failed'; readonly code: string }

export interface PetterOptions {
  readonly nowMs: () => number
  /** Called with the error code of a failed pet. */
  readonly onFailure: (code: string) => void
  /** Called when the thread has crashed. It is then restarted. */
  readonly onEnd: (error: unknown) => void
}

/** The bundle has the thread's program beside it (deploy/build.ts). */
const program = new URL(import.meta.url.endsWith('.ts') ? './pet-worker.ts' : './pet-worker.mjs', import.meta.url)
const NS_IN_MS = 1e6
const RESTART_DELAY_MS = 1_000

export class Petter {
  readonly #options: PetterOptions
  readonly #untilNs = new BigInt64Array(new SharedArrayBuffer(8))
  readonly #aheadNs: bigint
  #worker: Worker
  #isReady = false
  #isStopped = false
  #task: PetTask | undefined
  #onCountdown: ((isStuck: boolean) => void) | undefined

  constructor(options: PetterOptions) {
    this.#options = options
    this.#aheadNs = systemAheadNs(options.nowMs)
    this.#worker = this.#startThread()
  }

  /** Until it is true, the caller must pet. */
  isReady(): boolean {
    return this.#isReady || this.#isStopped
  }

  start(task: PetTask, onCountdown?: (isStuck: boolean) => void): void {
    this.#onCountdown = onCountdown
    this.#task = task
    this.#worker.postMessage(task, [])
  }

  /** Replaces the deadline, on the clock of `nowMs`. */
  allowUntil(untilMs: number): void {
    Atomics.store(this.#untilNs, 0, Number.isFinite(untilMs) ? BigInt(Math.floor(untilMs * NS_IN_MS)) + this.#aheadNs : 0n)
  }

  /** Resolves when no pet is under way and none will come: only then may the device be closed. */
  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#worker.terminate()
  }

  #startThread(): Worker {
    const worker = new Worker(program, { workerData: this.#untilNs, execArgv: [] })
    worker.unref()
    worker.on('message', (message: PetReport) => {
      if (message.kind === 'failed') this.#options.onFailure(message.code)
      else if (message.kind === 'countdown') this.#onCountdown?.(message.isStuck)
      else this.#isReady = true
    })
    let cause: unknown = 'no error'
    worker.on('error', (error) => (cause = error))
    worker.on('exit', () => {
      if (this.#isStopped) return
      this.#isReady = false
      this.#options.onEnd(cause)
      setTimeout(() => this.#isStopped || (this.#worker = this.#startThread()), RESTART_DELAY_MS).unref()
    })
    if (this.#task) worker.postMessage(this.#task, [])
    return worker
  }
}

/** The offset of the system's monotonic clock from this thread's. It errs low, so a stall between two readings cannot extend a deadline. */
function systemAheadNs(nowMs: () => number): bigint {
  const readings = Array.from({ length: 5 }, () => {
    const systemNs = process.hrtime.bigint()
    return systemNs - BigInt(Math.ceil(nowMs() * NS_IN_MS))
  })
  return readings.reduce((largest, one) => (one > largest ? one : largest))
}
