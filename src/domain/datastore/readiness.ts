/** The continuous readiness check: what the two nodes report to each other and to operators, and when a standby must be rebuilt. Pure. */
import { memberOf } from '../../consensus/protocol/membership.ts'
import type { DatastoreStatement } from '../../consensus/wire/statements.ts'
import type { InstanceReading } from './instance.ts'
import { lacksWal, reportedPreconditions, type UnmetPrecondition, unmetPreconditions } from './preconditions.ts'
import { isHeardNow, type TakeoverFacts } from './takeover.ts'

export interface ReadinessProblem extends UnmetPrecondition {
  readonly node: string
}

/** A standby that has just started first replays its own WAL, and its position is too low until then. */
const STALLED_MS = 10_000

export function readinessStatement(
  reading: InstanceReading | undefined,
  other: DatastoreStatement | undefined,
): Pick<DatastoreStatement, 'limits' | 'oldestPosition' | 'unmet'> {
  if (reading?.limits === undefined) return {}
  const { limits, inspection } = reading
  const unmet = unmetPreconditions(reading, other).map(({ id }) => id)
  return { limits, oldestPosition: typeof inspection === 'object' ? inspection.oldestPosition : 0, unmet }
}

/** Of both instances. */
export function readinessProblems(facts: TakeoverFacts): readonly ReadinessProblem[] {
  const { self, other, reading, heard } = facts
  const here = unmetPreconditions(reading, heard?.statement)
  const there = heard && isHeardNow(facts) ? reportedPreconditions(heard.statement) : []
  return [...here.map((one) => Object.assign({ node: self }, one)), ...there.map((one) => Object.assign({ node: other }, one))]
}

/** @returns whether this standby has been stuck without WAL for a while, and the other instance takes writes and will continue to */
export function watchForLostWal(): (facts: TakeoverFacts) => boolean {
  let stuck: { readonly position: number; readonly sinceMs: number } | undefined
  return (facts) => {
    const { reading, heard, membership, other, nowMs } = facts
    const isServed = isHeardNow(facts) && heard?.statement.isOpen === true && memberOf(membership, other)?.standing !== 'fenced'
    if (!isServed || reading.otherTools.length > 0 || !lacksWal(reading, heard.statement)) stuck = undefined
    else if (stuck?.position !== reading.position) stuck = { position: reading.position, sinceMs: nowMs }
    return stuck !== undefined && nowMs - stuck.sinceMs >= STALLED_MS
  }
}
