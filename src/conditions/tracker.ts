/** Remembers since when each condition holds, and publishes it as metrics, log lines and Events. Adapter shell. */
import type { EventWriter } from '../failover/run/events.ts'
import { OPERATOR_NEEDED } from '../failover/run/step-events.ts'
import type { Log } from '../observe/log.ts'
import type { Metrics } from '../observe/metrics.ts'
import { type Condition, type ConditionFinding, type ConditionType, findingsOf } from './condition.ts'
import type { AgentFacts } from './agent-facts.ts'

export interface TrackerOptions {
  readonly types: readonly ConditionType[]
  readonly isoTime: () => string
  /** Whether this agent writes the Events about other nodes. */
  readonly isCoordinator: () => boolean
  readonly events: Pick<EventWriter, 'write'>
  readonly log: Pick<Log, 'warn'>
  readonly metrics: Pick<Metrics, 'condition' | 'conditionAlert' | 'operatorNeeded'>
}

/** Shorter interruptions end without help: a link returns, an agent restarts, or the other room takes over. */
const CALL_OPERATOR_AFTER_MS = 15_000

interface History {
  readonly sinceMs: number
  readonly since: string
  isLogged: boolean
  hasEvent: boolean
}

/** @returns a function that evaluates all conditions and returns those that hold. */
export function createTracker(options: TrackerOptions): (known: AgentFacts) => readonly Condition[] {
  const { types, isoTime, metrics } = options
  let histories = new Map<string, History>()
  return (known) => {
    const before = histories
    histories = new Map()
    for (const gauge of [metrics.condition, metrics.conditionAlert, metrics.operatorNeeded]) gauge.reset()
    const track = (type: ConditionType, finding: ConditionFinding): Condition => {
      const { level: severity, subject = [known.state.self.node], reason, next, wait } = finding
      // A different request to the operator is a new call. Other conditions keep their age when their text changes.
      const key = `${type.id} ${subject.join(',')} ${wait === undefined ? severity : next}`
      const history = before.get(key) ?? { sinceMs: known.nowMs, since: isoTime(), isLogged: false, hasEvent: false }
      histories.set(key, history)
      const ageMs = known.nowMs - history.sinceMs
      // A failover has already waited before it asks for an operator.
      const isDue = wait === 'fence' || (wait !== undefined && ageMs >= CALL_OPERATOR_AFTER_MS)
      const isUrgent = isDue || (type.isUrgent === true && severity !== 'info')
      const condition = { id: type.id, severity, subject, since: history.since, reason, next, isUrgent, ...(isDue && { wait }) }
      setGauges(metrics, type, condition, ageMs)
      if (isDue) callOperator(options, known, condition, history)
      return condition
    }
    return types.flatMap((type) => findingsOf(type, known).map((finding) => track(type, finding)))
  }
}

function setGauges(metrics: TrackerOptions['metrics'], { alert, summary }: ConditionType, condition: Condition, ageMs: number): void {
  const { id, severity, next, wait } = condition
  const subject = condition.subject.join(',')
  metrics.condition.set({ id, severity, subject }, 1)
  if (wait !== undefined) metrics.operatorNeeded.set({ wait, next }, 1)
  if (typeof alert === 'object' && severity !== 'info' && ageMs >= alert.afterMs)
    metrics.conditionAlert.set({ id, severity: alert.severity, subject, summary, next }, 1)
}

function callOperator({ events, isCoordinator, log }: TrackerOptions, { api }: AgentFacts, condition: Condition, history: History): void {
  const { id, wait, subject, reason, next } = condition
  if (!history.isLogged) log.warn({ id, wait, next }, `an operator is needed: ${reason}. ${next}`)
  history.isLogged = true
  // A failover writes its own Event.
  const isMine = wait === 'silence' ? isCoordinator() : wait !== 'fence'
  if (history.hasEvent || !isMine || api.isReachable !== true) return
  history.hasEvent = true
  for (const name of subject)
    events.write({
      subject: { apiVersion: 'v1', kind: 'Node', name, uid: name },
      type: 'Warning',
      reason: OPERATOR_NEEDED,
      action: 'Wait',
      note: `${reason}. ${next}`,
    })
}
