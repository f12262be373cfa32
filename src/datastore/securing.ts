/** How a node without a permit secures its instance (docs/protocol/datastore.md, "Whom an instance serves"). Pure. */
import type { ProcessState } from '../protocol/process.ts'
import { waitsForApiUntilMs } from '../protocol/running.ts'
import type { State } from '../protocol/state.ts'

export interface LooksAtInstance {
  /** When it was last seen secured, or -Infinity. */
  readonly securedAtMs: number
  readonly lookEveryMs: number
}

/**
 * Until when the datastore allows a node without a permit to pet its watchdog. The caller adds `killMs`. A node that waits only for the API
 * server counts as having a permit, because its instance may be needed to start one.
 */
export const securedUntilMs = (state: State, { securedAtMs, lookEveryMs }: LooksAtInstance): number =>
  Math.max(securedAtMs + lookEveryMs, waitsForApiUntilMs(state) - state.timings.killMs)

/** How long a restarted agent has to get a permit before it pauses the instance. */
const RESTARTED_MS = 30_000

/** The node has had no permit since a recent restart, or since its boot, when other nodes may need its API server to start their agents. */
export const isStarting = ({ hasHadPermit, isFreshBoot, startedAtMs }: ProcessState, nowMs: number): boolean =>
  !hasHadPermit && (isFreshBoot || nowMs - startedAtMs < RESTARTED_MS)
