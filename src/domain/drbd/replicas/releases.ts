/** When to demote a device that this agent promoted for a leaving node. DRBD refuses while it is open, and never demotes such a device by itself. */
import type { Resource } from '../model.ts'

const FIRST_RETRY_MS = 250
const MAX_RETRY_MS = 10_000

export interface Releases {
  readonly note: (resource: string, isRefused: boolean, nowMs: number) => void
  /** @param hasPod whether a pod on this node has the volume. Other openers show only in DRBD's refusal. */
  readonly isInUse: (resource: Resource, hasPod: boolean, nowMs: number) => boolean
}

export function createReleases(): Releases {
  const refusals = new Map<string, { readonly atMs: number; readonly waitMs: number }>()
  return {
    note: (resource, isRefused, nowMs) => {
      const before = refusals.get(resource)
      if (isRefused) refusals.set(resource, { atMs: nowMs, waitMs: before ? Math.min(2 * before.waitMs, MAX_RETRY_MS) : FIRST_RETRY_MS })
      else refusals.delete(resource)
    },
    isInUse: ({ name, suspended }, hasPod, nowMs) => {
      const refusal = refusals.get(name)
      // Another attempt would delay the thaw.
      return hasPod || (refusal !== undefined && (suspended.fencing || suspended.quorum || nowMs - refusal.atMs < refusal.waitMs))
    },
  }
}
