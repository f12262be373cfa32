/** Pets from a thread of their own, for as long as they are allowed. Adapter. */
import { Worker } from 'node:worker_threads'
import type { PetTask, PetReport } from './pet-worker.ts'

export interface Petter {
  /** False until the thread has begun: whoever opens a device pets it so long. */
  readonly isReady: () => boolean
  readonly start: (task: PetTask, onCountdown?: (isStuck: boolean) => void) => void
  /** Replaces what was said before; monotonic ms of `nowMs`. */
  readonly allowUntil: (untilMs: number) => void
  /** Resolves when no pet is under way and none will come: only then may the device be closed. */
  readonly stop: () => Promise<void>
}

export interface PetterOptions {
  readonly nowMs: () => number
  /** A pet that the device did not take, by the system's error code. */
  readonly onFailure: (code: string) => void
  /** The thread has ended by itself; another one is started. */
  readonly onEnd: (error: unknown) => void
}

/** The bundle has the thread's program beside it (deploy/build.ts). */
const program = new URL(import.meta.url.endsWith('.ts') ? './pet-worker.ts' : './pet-worker.mjs', import.meta.url)
const NS_IN_MS = 1e6
const BEGIN_AGAIN_MS = 1_000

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
      setTimeout(() => isStopped || begin(), BEGIN_AGAIN_MS).unref()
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

/**
 * How far the system's monotonic clock, which all threads share, is ahead of this thread's. Never more than it is, so that a pause between the two readings
 * cannot make what is allowed longer.
 */
function systemAheadNs(nowMs: () => number): bigint {
  const readings = Array.from({ length: 5 }, () => {
    const systemNs = process.hrtime.bigint()
    return systemNs - BigInt(Math.ceil(nowMs() * NS_IN_MS))
  })
  return readings.reduce((largest, one) => (one > largest ? one : largest))
}
