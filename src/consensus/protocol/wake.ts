/** What a node forgets when its host was suspended (docs/protocol/permit.md). Pure. */
import type { State } from './state.ts'

/** The monotonic clock stood still, so every grant is older than it looks. So is every answer that is still on its way. */
export function dropGrants({ epoch, process }: State, nowMs: number): void {
  epoch.grants.clear()
  epoch.grantedUntilMs = undefined
  epoch.carriedUntilMs = -Infinity
  process.sentAtMs.clear()
  process.witness.pending.clear()
  process.permitSeenAtMs = -Infinity
  process.graceFromMs = -Infinity
  process.awakeSinceMs = nowMs
}
