/** The results, text and exit code of `roomfence check`. Pure. */
import type { AgentFacts } from './agent-facts.ts'
import type { CheckLine, CheckFinding } from './check-line.ts'
import { findingsOf } from './condition.ts'
import { kubeletDelay, watchdogDelay } from './delays.ts'
import { conditionTypes } from './list.ts'

export interface CheckResult {
  /** The id of its condition. The checks of `check --pre` have none. */
  readonly id?: string
  readonly group: CheckLine<unknown>['group']
  readonly claim: string
  /** Empty unless the check passes. */
  readonly detail: string
  readonly outcome: 'pass' | CheckFinding['level']
  readonly findings: readonly CheckFinding[]
}

export const judged = <Subject>(lines: readonly CheckLine<Subject>[], known: Subject): readonly CheckResult[] =>
  lines.map(({ group, claim, detail, findings }) => {
    const found = findings(known)
    const outcome = found.some(({ level }) => level === 'fail') ? 'fail' : found.length > 0 ? 'warn' : 'pass'
    return { group, claim, detail: outcome === 'pass' ? (detail?.(known) ?? '') : '', outcome, findings: found }
  })

/** A delay is a choice and no fault, so it is neither a condition nor a warning. */
function delayResults(known: AgentFacts): readonly CheckResult[] {
  const delays = [watchdogDelay(known, known.state.process.watchdogMs ?? 0), kubeletDelay(known)].filter((one) => one !== undefined)
  return delays.map(({ reason, next }) => ({
    group: 'this node',
    claim: 'a failover could be faster',
    detail: `${reason}; ${next}`,
    outcome: 'pass',
    findings: [],
  }))
}

export const checkAll = (known: AgentFacts): readonly CheckResult[] => [...conditionResults(known), ...delayResults(known)]

const conditionResults = (known: AgentFacts): readonly CheckResult[] =>
  conditionTypes.flatMap((type) => {
    const findings = (): readonly CheckFinding[] =>
      findingsOf(type, known).flatMap(({ level, reason, next }) => (level === 'info' ? [] : [{ level, reason, next }]))
    return judged(type.check ? [{ ...type.check, findings }] : [], known)
      .filter(({ outcome }) => outcome !== 'pass' || type.isInUse?.(known) !== false)
      .map((result) => ({ id: type.id, ...result }))
  })

/** The failed checks of this node alone. `roomfence init` asks for them before a membership exists. */
export const failingHere = (known: AgentFacts): readonly string[] =>
  checkAll(known)
    .filter(({ group, outcome }) => group === 'this node' && outcome === 'fail')
    .map(({ claim, findings }) => `${claim}: ${findings.map(({ reason }) => reason).join('; ')}`)

const SIGNS = { pass: '√', warn: '‼', fail: '×' } as const

export function checkText(results: readonly CheckResult[]): string {
  const groups = [...Map.groupBy(results, ({ group }) => group)].map(([group, lines]) => [
    group,
    '-'.repeat(group.length),
    ...lines.flatMap(({ outcome, claim, detail, findings }) => [
      `${SIGNS[outcome]} ${claim}${detail === '' ? '' : `: ${detail}`}`,
      ...findings.flatMap(({ level, reason, next }) => [`    ${level}: ${reason}`, `    next: ${next}`]),
    ]),
    '',
  ])
  const count = (outcome: CheckResult['outcome']): number => results.filter((one) => one.outcome === outcome).length
  return `${groups.flat().join('\n')}\n${count('pass')} pass, ${count('warn')} warn, ${count('fail')} fail\n`
}

/** Exit code 2 is reserved for a check that could not run. */
export const exitCodeOf = (results: readonly CheckResult[]): number => (results.some(({ outcome }) => outcome === 'fail') ? 1 : 0)
