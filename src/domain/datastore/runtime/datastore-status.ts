/** The status of the local datastore instance. Pure. */
import type { InstanceReading } from '../instance.ts'
import { type ReadinessProblem, readinessProblems } from '../readiness.ts'
import { isReleaseAsked, type TakeoverFacts, type TakeoverStep } from '../takeover.ts'

export interface DatastoreStatus {
  /** The node with the other instance. */
  readonly other: string
  readonly role: 'primary' | 'standby' | 'unknown'
  /** Why the local instance cannot be read, or null. */
  readonly problem: string | null
  /** Both instances have every acknowledged write, as the primary's node says. */
  readonly isInSync: boolean
  /** Why they are not in sync. Null if they are, or if only the other node knows. */
  readonly weakness: string | null
  /** It acknowledges writes without the other instance. */
  readonly isReleased: boolean
  readonly isClosed: boolean
  /** Other programs that promote here. */
  readonly otherTools: readonly string[]
  /** What the takeover waits for, or null. */
  readonly waits: { readonly reason: string; readonly next: string } | null
  /** Why the datastore delays this node's vote, or null. */
  readonly voteWait: string | null
  /** The preconditions of a takeover that either instance does not meet. Absent while the instance here cannot be read. */
  readonly unmet?: readonly ReadinessProblem[]
}

const RELEASED = 'an operator has allowed writes without the standby. To end that: roomfence end-release-datastore --by NAME'
const TO_RELEASE = 'an operator has allowed writes without the standby, which takes effect when the other node has been told'

interface Findings {
  readonly isInSync: boolean
  readonly facts: TakeoverFacts | undefined
  readonly step: TakeoverStep
  readonly voteWait: string | undefined
}

export function datastoreStatus(
  other: string,
  { reading, problem }: { readonly reading: InstanceReading | undefined; readonly problem: string },
  { isInSync, facts, step, voteWait }: Findings,
): DatastoreStatus {
  const { role = 'unknown', isReleased = false, isClosed = false, otherTools = [] } = reading ?? {}
  const weakness = facts && isReleaseAsked(facts) ? (reading?.isWaiting === true ? TO_RELEASE : RELEASED) : (reading?.weakness ?? '')
  return {
    other,
    role,
    problem: problem === '' ? null : problem,
    isInSync,
    weakness: isInSync || weakness === '' ? null : weakness,
    isReleased,
    isClosed,
    otherTools,
    waits: step.kind === 'wait' ? { reason: step.reason, next: step.next } : null,
    voteWait: voteWait ?? null,
    ...(reading && facts && { unmet: readinessProblems(facts) }),
  }
}
