/** Decides which of the DRBD commands that are due starts next. */
import type { DrbdCommand } from '../commands.ts'

/** With more at once, the important volumes wait for the CPU behind all others. */
export const MAX_RUNNING = 16
/** A command that takes longer waits for the kernel and needs no CPU, so it gives up its place. */
export const HUNG_AFTER_MS = 500

/** Compared element by element. The lowest starts first. */
export type Rank = readonly number[]

export function compareRanks(a: Rank, b: Rank): number {
  const index = a.findIndex((value, at) => value !== b[at])
  return index === -1 ? 0 : (a[index] ?? 0) - (b[index] ?? 0)
}

export interface Due {
  readonly command: DrbdCommand
  readonly rank: Rank
}

export class CommandQueue<T extends Due> {
  readonly #waiting = new Map<string, T>()
  /** When each resource's command started. */
  readonly #running = new Map<string, number>()

  /** Replaces the resource's waiting command. */
  add(due: T): void {
    this.#waiting.set(due.command.resource, due)
  }

  waiting(resource: string): T | undefined {
    return this.#waiting.get(resource)
  }

  remove(resource: string): void {
    this.#waiting.delete(resource)
  }

  /** Removes the most important command, if a place is free. */
  next(nowMs: number): T | undefined {
    if (this.#waiting.size === 0) return undefined
    if ([...this.#running.values()].filter((atMs) => nowMs - atMs < HUNG_AFTER_MS).length >= MAX_RUNNING) return undefined
    const first = [...this.#waiting.values()].reduce((best, due) => (compareRanks(due.rank, best.rank) < 0 ? due : best))
    this.remove(first.command.resource)
    return first
  }

  started(resource: string, nowMs: number): void {
    this.#running.set(resource, nowMs)
  }

  ended(resource: string): void {
    this.#running.delete(resource)
  }
}
