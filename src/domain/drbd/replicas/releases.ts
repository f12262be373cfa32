/** When to demote a device that this agent promoted for a leaving node. DRBD refuses while it is open, and never demotes such a device by itself. */
import type { Resource } from '../model.ts'

const FIRST_RETRY_MS = 250
const MAX_RETRY_MS = 10_000

export class Releases {
  readonly #refusals = new Map<string, { readonly atMs: number; readonly waitMs: number }>()

  note(resource: string, isRefused: boolean, nowMs: number): void {
    const before = this.#refusals.get(resource)
    const waitMs = before ? Math.min(2 * before.waitMs, MAX_RETRY_MS) : FIRST_RETRY_MS
    if (isRefused) this.#refusals.set(resource, { atMs: nowMs, waitMs })
    else this.#refusals.delete(resource)
  }

  /** @param hasPod whether a pod on this node has the volume. Other openers show only in DRBD's refusal. */
  isInUse({ name, suspended }: Resource, hasPod: boolean, nowMs: number): boolean {
    const refusal = this.#refusals.get(name)
    // Another attempt would delay the thaw.
    return hasPod || (refusal !== undefined && (suspended.fencing || suspended.quorum || nowMs - refusal.atMs < refusal.waitMs))
  }
}
