/** The machinery of a controller: keys queued by events, worked one at a time, tried again later when that fails; and the shared clock. */
import type { KubeObject, Store } from '../apiserver/store.ts'

/** Time for the stand-ins. `nowMs` is monotonic. */
export interface Clock {
  nowMs(): number
  /** Wall clock, for the timestamps in objects. */
  wallTime(): Date
  /** @returns a function that cancels. */
  after(delayMs: number, run: () => void): () => void
}

export const systemClock: Clock = {
  nowMs: () => performance.now(),
  wallTime: () => new Date(),
  after(delayMs, run) {
    const timer = setTimeout(run, delayMs)
    return () => clearTimeout(timer)
  },
}

/** Time and reports, which every stand-in has. */
export interface Timing {
  readonly clock: Clock
  /** Real milliseconds per millisecond of the real components: 0.01 makes the 50 s grace period half a second. */
  readonly timeFactor: number
  /** Receives errors that a controller will retry. */
  readonly report: (controller: string, message: string) => void
}

/** What a controller is given. */
export interface ClusterContext extends Timing {
  readonly store: Store
  readonly startBackoffFactor: number
}

export type Stop = () => void

export const textOf = (error: unknown): string => (error instanceof Error ? error.message : String(error))

/** RFC 3339 to the second, as Kubernetes writes it. */
export const timestamp = (context: Timing): string => `${context.clock.wallTime().toISOString().slice(0, 19)}Z`
/** RFC 3339 with microseconds (Lease, Event). */
export const microTimestamp = (context: Timing): string => `${context.clock.wallTime().toISOString().slice(0, 23)}000Z`

export interface WorkQueue {
  add(key: string): void
  /** Adds the key after a delay in unscaled time. An earlier request for the same key is kept. */
  addAfter(key: string, delayMs: number): void
  stop(): void
}

const FIRST_RETRY_MS = 5
const MAX_RETRY_MS = 1_000

interface Timers {
  readonly plan: (key: string, realDelayMs: number) => void
  readonly stop: () => void
}

/** One timer per key, at the earliest requested time. */
function createTimers(clock: Clock, run: (key: string) => void): Timers {
  const timers = new Map<string, { atMs: number; cancel: () => void }>()
  return {
    plan: (key, realDelayMs) => {
      const atMs = clock.nowMs() + realDelayMs
      const earlier = timers.get(key)
      if (earlier !== undefined && earlier.atMs <= atMs) return
      earlier?.cancel()
      const cancel = clock.after(realDelayMs, () => {
        timers.delete(key)
        run(key)
      })
      timers.set(key, { atMs, cancel })
    },
    stop: () => {
      for (const { cancel } of timers.values()) cancel()
      timers.clear()
    },
  }
}

/**
 * A queue without duplicates. A key added while it is being worked is worked again; one whose work threw is tried again with back-off.
 *
 * @param latencyMs real components' time between an event and the work on it.
 */
export function createWorkQueue(context: Timing, name: string, work: (key: string) => void | Promise<void>, latencyMs = 0): WorkQueue {
  const waiting = new Set<string>()
  const failures = new Map<string, number>()
  let isStopped = false
  let isWorking = false
  let cancelTurn: (() => void) | undefined
  const timers = createTimers(context.clock, (key) => queue.add(key))

  const turn = async (): Promise<void> => {
    const [key] = waiting
    if (key === undefined || isStopped) return
    waiting.delete(key)
    isWorking = true
    try {
      await work(key)
      failures.delete(key)
    } catch (error) {
      const count = failures.get(key) ?? 0
      failures.set(key, count + 1)
      if (!isStopped) {
        context.report(name, `${key}: ${textOf(error)}`)
        timers.plan(key, Math.min(FIRST_RETRY_MS * 2 ** count, MAX_RETRY_MS))
      }
    } finally {
      isWorking = false
      if (waiting.size > 0) planTurn()
    }
  }
  const planTurn = (): void => {
    if (isStopped || isWorking || cancelTurn !== undefined) return
    cancelTurn = context.clock.after(latencyMs * context.timeFactor, () => {
      cancelTurn = undefined
      void turn()
    })
  }

  const queue: WorkQueue = {
    add(key) {
      if (isStopped) return
      waiting.add(key)
      planTurn()
    },
    addAfter(key, delayMs) {
      if (!isStopped) timers.plan(key, delayMs * context.timeFactor)
    },
    stop() {
      isStopped = true
      cancelTurn?.()
      timers.stop()
      waiting.clear()
    },
  }
  return queue
}

/** Runs again and again, `periodMs` of the real components' time apart; the first run is one period away. */
export function every(context: Timing, periodMs: number, run: () => void, shortestMs = 10): Stop {
  let cancel: () => void
  const plan = (): void => {
    cancel = context.clock.after(Math.max(periodMs * context.timeFactor, shortestMs), () => {
      plan()
      try {
        run()
      } catch (error) {
        context.report('timer', textOf(error))
      }
    })
  }
  plan()
  return () => cancel()
}

/** One run after `delayMs` of the real components' time. */
export const later = (context: Timing, delayMs: number, run: () => void): Stop => context.clock.after(delayMs * context.timeFactor, run)

export interface Change {
  readonly type: 'ADDED' | 'MODIFIED' | 'DELETED'
  readonly plural: string
  readonly object: KubeObject
}

/** Shows a controller all that exists of these kinds, then every change. */
export function watch(store: Store, plurals: readonly string[], listener: (change: Change) => void): Stop {
  const stop = store.onChange((change) => {
    if (plurals.includes(change.plural)) listener(change)
  })
  for (const plural of plurals) for (const object of store.list(plural)) listener({ type: 'ADDED', plural, object })
  return stop
}

export const stopAll =
  (...stops: readonly (Stop | { stop(): void })[]): Stop =>
  () => {
    for (const stop of stops) {
      if (typeof stop === 'function') stop()
      else stop.stop()
    }
  }
