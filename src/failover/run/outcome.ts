/** What the answer to a step's call means. */
import { isKubeError } from '../../kubernetes/errors.ts'
import { releasedVolumeKey } from '../plan/release-volumes.ts'
import type { Step } from '../plan/steps.ts'

/** `replaced`: the name belongs to another object, the node was un-fenced, or the object changed concurrently. */
export type StepOutcome = 'done' | 'gone' | 'replaced' | 'dry-run'

export type CallLimits = { readonly signal: AbortSignal; readonly timeoutMs: number }

/** A 404 is success. A 409 on a uid precondition means that the name belongs to a new object, which must be left alone. */
export async function unlessReplaced(call: Promise<unknown>): Promise<StepOutcome> {
  try {
    await call
    return 'done'
  } catch (error) {
    if (isKubeError(error, 'not-found')) return 'gone'
    if (isKubeError(error, 'conflict')) return 'replaced'
    throw error
  }
}

/** The keys of the Leases and volumes that need no further release after this step. */
export function releasedBy(step: Step, outcome: StepOutcome): readonly string[] {
  if (step.kind === 'release-volumes') return outcome === 'done' ? step.volumes.map((volume) => releasedVolumeKey(step.node, volume)) : []
  // A holder that has renewed its Lease may still stop later.
  return step.kind === 'release-lease' && (outcome !== 'replaced' || step.resourceVersion === undefined) ? [step.key] : []
}
