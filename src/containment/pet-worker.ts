/**
 * The thread that pets the watchdog, and in which nothing else runs: whatever keeps the agent's own thread busy costs no pet. It looks at what it may
 * immediately before each pet.
 */
import { readFileSync, writeSync } from 'node:fs'
import { parentPort, workerData } from 'node:worker_threads'

export interface PetTask {
  /** Of the open device. */
  readonly descriptor: number
  readonly everyMs: number
  /** First withhold the pets until the time left in `file` falls, but no longer than `withinMs`. */
  readonly countdown?: { readonly file: string; readonly withinMs: number } | undefined
}

/** `begun`: this thread has taken over the petting. */
export type PetReport =
  | { readonly kind: 'begun' }
  | { readonly kind: 'countdown'; readonly isStuck: boolean }
  | { readonly kind: 'failed'; readonly code: string }

const report = (message: PetReport): void => parentPort?.postMessage(message, [])

/** Refused when it was due: looked at again so soon, or a permit that comes and goes in step with the pets ends in a reset. */
const AGAIN_MS = 50

/** Until when it may pet, in nanoseconds of the system's monotonic clock; written by the agent's thread. */
const untilNs = workerData as BigInt64Array
const mayPetNow = (): boolean => process.hrtime.bigint() < Atomics.load(untilNs, 0)

parentPort?.on('message', ({ descriptor, everyMs, countdown }: PetTask) => {
  const look = (): void => {
    const mayPet = mayPetNow()
    if (mayPet) pet(descriptor)
    setTimeout(look, mayPet ? everyMs : AGAIN_MS)
  }
  if (!countdown) look()
  report({ kind: 'begun' })
  if (countdown) watchCountdown(countdown, descriptor, look)
})

function watchCountdown({ file, withinMs }: NonNullable<PetTask['countdown']>, descriptor: number, onEnd: () => void): void {
  if (mayPetNow()) pet(descriptor)
  const untilMs = performance.now() + withinMs
  let highest = -Infinity
  const read = (): void => {
    const seconds = secondsLeft(file)
    // A driver that cannot be read gives NaN, which says nothing against it.
    const isStuck = seconds >= highest
    highest = seconds
    if (isStuck && performance.now() < untilMs) return void setTimeout(read, AGAIN_MS)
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
