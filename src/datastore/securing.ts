/** What a node without a permit does with its instance for the other one (docs/protocol/datastore.md, "Whom an instance serves"). Pure. */
import type { ProcessState } from '../protocol/process.ts'
import { waitsForApiUntilMs } from '../protocol/running.ts'
import type { State } from '../protocol/state.ts'

export interface LooksAtInstance {
  /** When the last look found it secured; `-Infinity`: none did. */
  readonly securedAtMs: number
  readonly lookEveryMs: number
}

/**
 * Until when nothing but containment keeps a node without a permit from petting its watchdog, ms. A node that only waits for the API server has the acks of a
 * permit, and the other one counts with these: it may be who brings the API server back. Whoever asks pets for `killMs` more.
 */
export const securedUntilMs = (state: State, { securedAtMs, lookEveryMs }: LooksAtInstance): number =>
  Math.max(securedAtMs + lookEveryMs, waitsForApiUntilMs(state) - state.timings.killMs)

/** How long a restarted agent has to get a permit before it pauses the instance. */
const RESTARTED_MS = 30_000

/** No permit yet: since the boot, where other nodes may need the API server here before their agents can start, or since a restart a moment ago. */
export const isStarting = ({ hasHadPermit, isFreshBoot, startedAtMs }: ProcessState, nowMs: number): boolean =>
  !hasHadPermit && (isFreshBoot || nowMs - startedAtMs < RESTARTED_MS)
