/** A condition is something that an agent reports to operators. It is defined once, and every surface prints that definition. Pure. */
import type { Advice } from '../../lib/problem.ts'
import type { Check, Finding, OperatorWait } from '../check.ts'
import type { AgentFacts } from './agent-facts.ts'

/** An entry of the catalogue. */
export interface ConditionType extends Pick<Check<AgentFacts>, 'id' | 'isInUse' | 'whyNotChecked' | 'findings'> {
  /** Completes a sentence that begins with the subject: "b1 has no permit". */
  readonly summary: string
  /** Its line in `roomfence check`, if it has one. */
  readonly check?: Pick<Check<AgentFacts>, 'group' | 'claim' | 'detail'>
  /** Either the name of its own rule in deploy/alerts, or when the general rules for conditions fire. */
  readonly alert?: string | { readonly severity: 'critical' | 'warning'; readonly afterMs: number; readonly isOnlyArmed?: true }
  /** The status page asks for action now. */
  readonly isUrgent?: boolean
}

/** A condition that holds now, as in `roomfence status -o json`. */
export interface Condition extends Advice {
  readonly id: string
  readonly severity: Finding['level']
  readonly subject: readonly string[]
  /** When this agent first saw it, in ISO 8601. */
  readonly since: string
  readonly isUrgent: boolean
  /** Set once it has lasted long enough to call an operator. */
  readonly wait?: OperatorWait
}
