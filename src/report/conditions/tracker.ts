/** Remembers since when each condition holds, and publishes it as metrics, log lines and Events. Adapter shell. */
import type { Env } from '../../domain/env.ts'
import { OPERATOR_NEEDED } from '../../domain/failover/executor/step-events.ts'
import { nodeSubject } from '../../lib/kubernetes/events.ts'
import { problemKey } from '../../lib/problem.ts'
import { type Finding, findingsOf } from '../check.ts'
import type { AgentFacts } from './agent-facts.ts'
import type { Condition, ConditionType } from './condition.ts'

/** Shorter interruptions end without help: a link returns, an agent restarts, or the other room takes over. */
const CALL_OPERATOR_AFTER_MS = 15_000

interface History {
  readonly sinceMs: number
  readonly since: string
  isLogged: boolean
  hasEvent: boolean
}

export class ConditionTracker {
  readonly #env: Env
  readonly #types: readonly ConditionType[]
  /** Whether this agent writes the Events about other nodes. */
  readonly #isCoordinator: () => boolean
  #histories = new Map<string, History>()

  constructor(env: Env, types: readonly ConditionType[], isCoordinator: () => boolean) {
    this.#env = env
    this.#types = types
    this.#isCoordinator = isCoordinator
  }

  /** Evaluates all conditions, and returns those that hold. */
  review(known: AgentFacts): readonly Condition[] {
    const { isoTime, metrics } = this.#env
    const before = this.#histories
    this.#histories = new Map()
    for (const gauge of [metrics.condition, metrics.conditionAlert, metrics.operatorNeeded]) gauge.reset()
    const track = (type: ConditionType, finding: Finding): Condition => {
      const { level: severity, subject = [known.state.self.node], reason, next, wait } = finding
      // A condition keeps its age when its words change. It begins anew when it gets more or less severe, or starts to wait for an operator.
      const key = `${problemKey({ code: type.id, subject })} ${wait ?? severity}`
      const history = before.get(key) ?? { sinceMs: known.nowMs, since: isoTime(), isLogged: false, hasEvent: false }
      this.#histories.set(key, history)
      const ageMs = known.nowMs - history.sinceMs
      // A failover has already waited before it asks for an operator.
      const isDue = wait === 'fence' || (wait !== undefined && ageMs >= CALL_OPERATOR_AFTER_MS)
      const isUrgent = isDue || (type.isUrgent === true && severity !== 'info')
      const condition = { id: type.id, severity, subject, since: history.since, reason, next, isUrgent, ...(isDue && { wait }) }
      setGauges(metrics, type, condition, isAlertDue(type, ageMs, known))
      if (isDue) this.#callOperator(known, condition, history)
      return condition
    }
    return this.#types.flatMap((type) => findingsOf(type, known).map((finding) => track(type, finding)))
  }

  #callOperator({ api }: AgentFacts, { id, wait, subject, reason, next }: Condition, history: History): void {
    const { events, log, configuration } = this.#env
    if (!history.isLogged) log.warn({ id, wait, next }, `an operator is needed: ${reason}. ${next}`)
    history.isLogged = true
    // A failover writes its own Event.
    const isMine = wait === 'silence' ? this.#isCoordinator() : wait !== 'fence'
    if (history.hasEvent || !isMine || api.isReachable !== true || configuration.isDryRun) return
    history.hasEvent = true
    for (const name of subject)
      events.write({
        subject: nodeSubject(name),
        type: 'Warning',
        reason: OPERATOR_NEEDED,
        action: 'Wait',
        note: `${reason}. ${next}`,
      })
  }
}

const isAlertDue = ({ alert }: ConditionType, ageMs: number, { state }: AgentFacts): boolean =>
  typeof alert === 'object' && ageMs >= alert.afterMs && !(alert.isOnlyArmed === true && state.brakes.isDryRun)

function setGauges(metrics: Env['metrics'], { alert, summary }: ConditionType, condition: Condition, isDue: boolean): void {
  const { id, severity, next, wait } = condition
  const subject = condition.subject.join(',')
  metrics.condition.set({ id, severity, subject }, 1)
  if (wait !== undefined) metrics.operatorNeeded.set({ wait, next }, 1)
  if (typeof alert === 'object' && severity !== 'info' && isDue)
    metrics.conditionAlert.set({ id, severity: alert.severity, subject, summary, next }, 1)
}
