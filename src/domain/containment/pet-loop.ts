/** The loop of the thread. `pet-worker.ts` gives it real ports, and the simulator gives it simulated ones. */
import type { PetTask, PetReport } from './petter.ts'

export interface PetPorts {
  readonly nowMs: () => number
  readonly setTimeout: (act: () => void, ms: number) => void
  /** Whether the deadline of `allowUntil` is still ahead. */
  readonly mayPetNow: () => boolean
  readonly pet: (descriptor: number) => void
  readonly secondsLeft: (file: string) => number
  readonly report: (message: PetReport) => void
}

/** A refused pet is retried soon. Otherwise a permit that flaps in step with the pets would cause a reset. */
const RETRY_MS = 50

/** Checks the deadline immediately before each pet. */
export function keepPetting({ descriptor, everyMs, countdown }: PetTask, ports: PetPorts): void {
  const look = (): void => {
    const mayPet = ports.mayPetNow()
    if (mayPet) ports.pet(descriptor)
    ports.setTimeout(look, mayPet ? everyMs : RETRY_MS)
  }
  if (!countdown) look()
  ports.report({ kind: 'begun' })
  if (!countdown) return
  if (ports.mayPetNow()) ports.pet(descriptor)
  const untilMs = ports.nowMs() + countdown.maxWaitMs
  const read = (before: number): void => {
    const seconds = ports.secondsLeft(countdown.file)
    // A driver that cannot be read gives NaN, which says nothing against it.
    const isStuck = seconds >= before
    if (isStuck && ports.nowMs() < untilMs) return ports.setTimeout(() => read(seconds), RETRY_MS)
    look()
    ports.report({ kind: 'countdown', isStuck })
  }
  read(-Infinity)
}
