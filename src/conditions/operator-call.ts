/** Calls an operator: by the log, a metric and an Event on the Node, once for each thing that needs one. Adapter shell. */
import { type EventWriter, startEventWriter } from '../failover/run/events.ts'
import { OPERATOR_NEEDED } from '../failover/run/step-events.ts'
import type { KubeClient } from '../kubernetes/client.ts'
import type { Log } from '../observe/log.ts'
import type { Metrics } from '../observe/metrics.ts'
import type { AgentNeed } from './operator-needs.ts'

export interface OperatorCallOptions {
  readonly client: KubeClient
  readonly node: string
  readonly nowMs: () => number
  readonly isoTime: () => string
  readonly hasEvents: boolean
  readonly isApiReachable: () => boolean
  /** Whether this agent speaks for the others. */
  readonly isCoordinator: () => boolean
  readonly signal: AbortSignal
  readonly log: Log
  readonly metrics: Pick<Metrics, 'operatorNeeded'>
}

export interface OperatorCall {
  /** Asked often, with all that needs an operator now. */
  readonly review: (needs: readonly AgentNeed[]) => void
  /** What has needed one for a while. */
  readonly needs: () => readonly AgentNeed[]
}

/** Short losses end by themselves: a link, an agent that starts again, the other room that takes over. A fence has waited already. */
const AFTER_MS = 15_000

interface Known {
  readonly sinceMs: number
  isLogged: boolean
  hasEvent: boolean
}

export function createOperatorCall(options: OperatorCallOptions): OperatorCall {
  const { client, node, nowMs, isoTime, hasEvents, isApiReachable, isCoordinator, signal, log, metrics } = options
  const writer: EventWriter = startEventWriter({ client, reporter: node, isoTime, signal, isEnabled: hasEvents })
  const known = new Map<string, Known>()
  let due: readonly AgentNeed[] = []

  const call = (need: AgentNeed, about: Known): void => {
    const { wait, nodes, waitingFor, next } = need
    if (!about.isLogged) log.warn({ wait, next }, `an operator is needed: ${waitingFor}. ${next}`)
    about.isLogged = true
    // The executor of a fence has written its own.
    const isMine = wait === 'votes' || wait === 'datastore' || (wait === 'silence' && isCoordinator())
    if (about.hasEvent || !isMine || !isApiReachable()) return
    about.hasEvent = true
    for (const name of nodes)
      writer.write({
        subject: { apiVersion: 'v1', kind: 'Node', name, uid: name },
        type: 'Warning',
        reason: OPERATOR_NEEDED,
        action: 'Wait',
        note: `${waitingFor}. ${next}`,
      })
  }

  return {
    needs: () => due,
    review: (needs) => {
      const keyed = new Map(needs.map((need) => [`${need.wait} ${need.next}`, need]))
      for (const key of known.keys()) if (!keyed.has(key)) known.delete(key)
      for (const key of keyed.keys()) if (!known.has(key)) known.set(key, { sinceMs: nowMs(), isLogged: false, hasEvent: false })
      const old = [...keyed].filter(([key, { wait }]) => wait === 'fence' || nowMs() - (known.get(key)?.sinceMs ?? Infinity) >= AFTER_MS)
      metrics.operatorNeeded.reset()
      for (const [key, need] of old) {
        const about = known.get(key)
        if (about) call(need, about)
        metrics.operatorNeeded.set({ wait: need.wait, next: need.next }, 1)
      }
      due = old.map(([, need]) => need)
    },
  }
}
