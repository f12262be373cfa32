/** What the answer to a step's call means. */
import { isKubeError } from '../../kubernetes/errors.ts'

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
