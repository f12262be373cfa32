/** Pets the watchdog from its own thread, so that a busy main thread misses no pet. */
import { readFileSync, writeSync } from 'node:fs'
import { parentPort, workerData } from 'node:worker_threads'
import type { PetReport, PetTask } from './petter.ts'
import { keepPetting } from './pet-loop.ts'

const report = (message: PetReport): void => parentPort?.postMessage(message, [])

/** The deadline for pets on the system's monotonic clock, written by the main thread. */
const untilNs = workerData as BigInt64Array
const mayPetNow = (): boolean => process.hrtime.bigint() < Atomics.load(untilNs, 0)

parentPort?.on('message', (task: PetTask) =>
  keepPetting(task, { nowMs: () => performance.now(), setTimeout, mayPetNow, pet, secondsLeft, report }),
)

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
