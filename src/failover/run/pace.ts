/** How often a failover plans and records what it only observes. Both cost CPU per workload, which the restarting VMs need. */
import { sleepUnless } from '../../kubernetes/watch.ts'
import type { FailoverClock } from './clock.ts'

const SHORTEST_REST_MS = 20

const within = (ms: number, leastMs: number, mostMs: number): number => Math.min(mostMs, Math.max(leastMs, ms))

/** Watch events within this time share one plan. */
const mergeMs = (workloads: number): number => within(2.5 * workloads, SHORTEST_REST_MS, 500)

/** The shortest time between two writes of the Fence that precede no action. */
export const recordEveryMs = (workloads: number): number => within(25 * workloads, 1_000, 5_000)

export interface Pace {
  /** Sleeps for `ms`, or until there is a reason to plan again. */
  readonly rest: (ms: number, workloads: number) => Promise<void>
  /** Ends the rest at once. */
  readonly poke: () => void
  /** Ends the rest after `mergeMs`. */
  readonly onWatchEvent: () => void
}

export function createPace(clock: FailoverClock, stopping: AbortSignal): Pace {
  let poked = new AbortController()
  let watched = new AbortController()
  const sleep = async (ms: number, ...signals: readonly AbortSignal[]): Promise<void> => {
    const signal = AbortSignal.any([stopping, ...signals])
    if (ms > 0 && !signal.aborted) await clock.sleep(ms, signal)
  }
  return {
    rest: async (ms, workloads) => {
      const mergedMs = within(ms, SHORTEST_REST_MS, mergeMs(workloads))
      await sleepUnless(SHORTEST_REST_MS, stopping)
      await sleep(mergedMs - SHORTEST_REST_MS, poked.signal)
      await sleep(ms - mergedMs, poked.signal, watched.signal)
      poked = new AbortController()
      watched = new AbortController()
    },
    // Without a reason, each call would build an exception with a stack trace.
    poke: () => poked.abort('poked'),
    onWatchEvent: () => watched.abort('watched'),
  }
}
