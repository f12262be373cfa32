/** Remembers since when each condition holds, and publishes it as metrics, log lines and Events. Adapter shell. */
import { isHeard } from '../../consensus/protocol/contact.ts'
import type { State } from '../../consensus/protocol/state.ts'
import { isWitnessInReach } from '../../consensus/protocol/witness-view.ts'
import { OPERATOR_NEEDED } from '../../domain/failover/executor/step-events.ts'
import type { EventRecorder } from '../../lib/kubernetes/events.ts'
import type { Log } from '../../lib/observe/log.ts'
import type { Metrics } from '../../lib/observe/metrics.ts'
import { problemKey } from '../../lib/problem.ts'
import type { AgentFacts } from './agent-facts.ts'
import { type Condition, type ConditionFinding, type ConditionType, findingsOf } from './condition.ts'

export interface TrackerOptions {
  readonly types: readonly ConditionType[]
  readonly isoTime: () => string
  /** Whether this agent writes the Events about other nodes. */
  readonly isCoordinator: () => boolean
  readonly events: Pick<EventRecorder, 'write'>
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
      const key = `${problemKey({ code: type.id, subject })} ${wait === undefined ? severity : next}`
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

// Notices that the wall clock was set: it moved against the monotonic one, which slewing does not do. Pure.

/** Two readings of two clocks are never taken in the same moment. */
const STEP_MS = 500

export interface ClockSteps {
  /** Both clocks, read together. */
  readonly review: (wallMs: number, monotonicMs: number) => void
  readonly last: () => AgentFacts['clockStep']
}

export function createClockSteps(): ClockSteps {
  let aheadMs: number | undefined
  let last: AgentFacts['clockStep']
  return {
    review: (wallMs, monotonicMs) => {
      const nowAheadMs = wallMs - monotonicMs
      const byMs = nowAheadMs - (aheadMs ?? nowAheadMs)
      if (Math.abs(byMs) >= STEP_MS) last = { atMs: monotonicMs, byMs }
      aheadMs = nowAheadMs
    },
    last: () => last,
  }
}

// Notices when the witness and another room fall silent together. This only causes a warning. Pure.

/** The witness is polled less often than heartbeats arrive, so wait before comparing them. */
const SETTLED_MS = 10_000

export interface WitnessWay {
  readonly review: (state: State, nowMs: number) => void
  readonly lostWith: () => AgentFacts['witnessLostWith']
}

export function createWitnessWay(): WitnessWay {
  const silentSinceMs = new Map<string, number>()
  let lostWith: AgentFacts['witnessLostWith']
  return {
    review: (state, nowMs) => {
      const { membership } = state.durable
      if (!membership?.witness) return
      const others = membership.members.filter(({ node, isInMaintenance }) => node !== state.self.node && !isInMaintenance)
      const byRoom = Map.groupBy(others, ({ room }) => room)
      const isSilent = (room: string): boolean =>
        [...byRoom].some(([name, members]) => name === room && members.every(({ node }) => !isHeard(state, node, nowMs)))
      // A node that hears nobody is itself isolated.
      if (isSilent(state.self.room) || !byRoom.has(state.self.room)) return silentSinceMs.clear()
      for (const room of byRoom.keys()) {
        if (!isSilent(room)) {
          silentSinceMs.delete(room)
          continue
        }
        const sinceMs = silentSinceMs.get(room) ?? nowMs
        silentSinceMs.set(room, sinceMs)
        if (nowMs - sinceMs < SETTLED_MS) continue
        const isAnswering = isWitnessInReach(state, nowMs)
        if (isAnswering && lostWith?.room === room) lostWith = undefined
        // A witness that was already unreachable says nothing about the route.
        if (!isAnswering && state.process.witness.answeredAtMs > sinceMs - SETTLED_MS) lostWith = { room, atMs: sinceMs }
      }
    },
    lostWith: () => lostWith,
  }
}
