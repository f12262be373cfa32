/** Pets the watchdog from its own thread, so that a busy main thread misses no pet. It checks its deadline immediately before each one. */
import { readFileSync, writeSync } from 'node:fs'
import { parentPort, workerData } from 'node:worker_threads'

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

const report = (message: PetReport): void => parentPort?.postMessage(message, [])

/** A refused pet is retried soon. Otherwise a permit that flaps in step with the pets would cause a reset. */
const RETRY_MS = 50

/** The deadline for pets on the system's monotonic clock, written by the main thread. */
const untilNs = workerData as BigInt64Array
const mayPetNow = (): boolean => process.hrtime.bigint() < Atomics.load(untilNs, 0)

parentPort?.on('message', ({ descriptor, everyMs, countdown }: PetTask) => {
  const look = (): void => {
    const mayPet = mayPetNow()
    if (mayPet) pet(descriptor)
    setTimeout(look, mayPet ? everyMs : RETRY_MS)
  }
  if (!countdown) look()
  report({ kind: 'begun' })
  if (countdown) watchCountdown(countdown, descriptor, look)
})

function watchCountdown({ file, maxWaitMs }: NonNullable<PetTask['countdown']>, descriptor: number, onEnd: () => void): void {
  if (mayPetNow()) pet(descriptor)
  const untilMs = performance.now() + maxWaitMs
  let highest = -Infinity
  const read = (): void => {
    const seconds = secondsLeft(file)
    // A driver that cannot be read gives NaN, which says nothing against it.
    const isStuck = seconds >= highest
    highest = seconds
    if (isStuck && performance.now() < untilMs) return void setTimeout(read, RETRY_MS)
    onEnd()
    report({ kind: 'countdown', isStuck })
  }
  read()
}

function secondsLeft(file: string): number {
  try {
    return Number.parseInt(readFileSync(file, 'utf8'), 10)
  } catch {
    return Number.NaN
  }
}

function pet(descriptor: number): void {
  try {
    writeSync(descriptor, '\0')
  } catch (error) {
    report({ kind: 'failed', code: (error as NodeJS.ErrnoException).code ?? 'unknown' })
  }
}
