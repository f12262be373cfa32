/** Controls the thread that pets the watchdog. Adapter. */
import { Worker } from 'node:worker_threads'
import type { PetTask, PetReport } from './pet-worker.ts'

export interface Petter {
  /** Until it is true, the caller must pet. */
  readonly isReady: () => boolean
  readonly start: (task: PetTask, onCountdown?: (isStuck: boolean) => void) => void
  /** Replaces the deadline, on the clock of `nowMs`. */
  readonly allowUntil: (untilMs: number) => void
  /** Resolves when no pet is under way and none will come: only then may the device be closed. */
  readonly stop: () => Promise<void>
}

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
const BEGIN_RETRY_MS = 1_000

export function createPetter({ nowMs, onFailure, onEnd }: PetterOptions): Petter {
  const untilNs = new BigInt64Array(new SharedArrayBuffer(8))
  const aheadNs = systemAheadNs(nowMs)
  let isReady = false
  let isStopped = false
  let task: PetTask | undefined
  let worker: Worker
  let reportCountdown: ((isStuck: boolean) => void) | undefined

  const begin = (): void => {
    worker = new Worker(program, { workerData: untilNs, execArgv: [] })
    worker.unref()
    worker.on('message', (message: PetReport) => {
      if (message.kind === 'failed') onFailure(message.code)
      else if (message.kind === 'countdown') reportCountdown?.(message.isStuck)
      else isReady = true
    })
    let cause: unknown = 'no error'
    worker.on('error', (error) => (cause = error))
    worker.on('exit', () => {
      if (isStopped) return
      isReady = false
      onEnd(cause)
      setTimeout(() => isStopped || begin(), BEGIN_RETRY_MS).unref()
    })
    if (task) worker.postMessage(task, [])
  }
  begin()

  return {
    isReady: () => isReady || isStopped,
    start: (next, onCountdown) => {
      reportCountdown = onCountdown
      task = next
      worker.postMessage(next, [])
    },
    allowUntil: (untilMs) => {
      Atomics.store(untilNs, 0, Number.isFinite(untilMs) ? BigInt(Math.floor(untilMs * NS_IN_MS)) + aheadNs : 0n)
    },
    stop: async () => {
      isStopped = true
      await worker.terminate()
    },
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
