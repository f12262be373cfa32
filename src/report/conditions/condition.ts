/** A condition is something that an agent reports to operators. It is defined once, and every surface prints that definition. Pure. */
import type { Advice } from '../../lib/problem.ts'
import type { AgentFacts } from './agent-facts.ts'
import type { CheckFinding, CheckLine } from './check-line.ts'

/**
 * What cannot continue without an operator. It is the `wait` label of `roomfence_operator_needed`.
 * - `fence`: a failover. `silence`: the fence of silent nodes. `datastore`: the API server's datastore.
 * - `votes`: this node, which has no permit. The other room may be running all the same.
 */
export type OperatorWait = 'fence' | 'silence' | 'votes' | 'datastore'

export interface ConditionFinding extends Advice {
  /** `info` needs no action, and `roomfence check` ignores it. */
  readonly level: 'info' | CheckFinding['level']
  /** The nodes or rooms that it is about. The default is this node. */
  readonly subject?: readonly string[]
  readonly wait?: OperatorWait
}

export interface ConditionType {
  /** Scripts and alert routes depend on it, so it never changes. */
  readonly id: string
  /** Completes a sentence that begins with the subject: "b1 has no permit". */
  readonly summary: string
  /** Its line in `roomfence check`, if it has one. */
  readonly check?: Omit<CheckLine<AgentFacts>, 'findings'>
  /** If this returns false, the feature is not in use, and `roomfence check` omits a line that passes. */
  readonly isInUse?: (known: AgentFacts) => boolean
  /** Either the name of its own rule in deploy/alerts, or when the general rules for conditions fire. */
  readonly alert?: string | { readonly severity: 'critical' | 'warning'; readonly afterMs: number }
  /** The status page asks for action now. */
  readonly isUrgent?: boolean
  readonly findings: (known: AgentFacts) => readonly ConditionFinding[]
}

/** A condition that holds now, as in `roomfence status -o json`. */
export interface Condition extends Advice {
  readonly id: string
  readonly severity: ConditionFinding['level']
  readonly subject: readonly string[]
  /** When this agent first saw it, in ISO 8601. */
  readonly since: string
  readonly isUrgent: boolean
  /** Set once it has lasted long enough to call an operator. */
  readonly wait?: OperatorWait
}

export const info = (reason: string, next: string): ConditionFinding => ({ level: 'info', reason, next })

/** An error in a report must not end the agent, because that would pause its node. */
export function findingsOf({ id, findings }: ConditionType, known: AgentFacts): readonly ConditionFinding[] {
  try {
    return findings(known)
  } catch (error) {
    return [
      { level: 'fail', reason: `${id} could not be evaluated: ${String(error)}`, next: 'report this with the output of roomfence report' },
    ]
  }
}
