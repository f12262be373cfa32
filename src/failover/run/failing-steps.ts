/** Records steps that keep failing in the Fence, with the API server's message. A short outage of a webhook or of KubeVirt is normal. Pure. */
import type { FenceStatus, OperatorNeed } from '../fence/fence.ts'
import type { Plan } from '../plan/plan.ts'

export interface Failure {
  readonly sinceMs: number
  readonly lastMs: number
  readonly reason: string
}

/** With the longest back-off between two attempts, an operator learns the cause within 30 s. */
const LASTING_MS = 15_000

export const failedAgain = (before: Failure | undefined, reason: string, nowMs: number): Failure => ({
  sinceMs: before?.sinceMs ?? nowMs,
  lastMs: nowMs,
  reason,
})

export const isLasting = ({ sinceMs, lastMs }: Failure): boolean => lastMs - sinceMs >= LASTING_MS

/** The name in the API server's message for a webhook that gives no answer. */
export const failedWebhook = (message: string): string | undefined => /failed calling webhook "([^"]+)"/.exec(message)?.[1]

export function needOf(subject: string, { reason }: Failure): OperatorNeed {
  const webhook = failedWebhook(reason)
  const next =
    webhook === undefined
      ? 'fix the cause in that message; the step is retried automatically'
      : `start the webhook ${webhook} in the surviving room, or set its failurePolicy to Ignore: kubectl get validatingwebhookconfigurations,mutatingwebhookconfigurations`
  return { waitingFor: `${subject} keeps failing: ${reason}`, next }
}

export const needingOperator = (status: FenceStatus, operator: OperatorNeed): FenceStatus => ({
  ...status,
  phase: 'NeedsOperator',
  operator,
  stuck: [...status.stuck, operator.waitingFor],
})

/** @param failing the steps whose last attempt failed, by key */
export function withFailingSteps(plan: Plan, failing: ReadonlyMap<string, Failure>): Plan {
  if (plan.status.operator.next !== '') return plan
  for (const { name, steps } of plan.stages)
    for (const { key } of steps) {
      const failure = failing.get(key)
      if (failure && isLasting(failure)) return { ...plan, status: needingOperator(plan.status, needOf(`a step of "${name}"`, failure)) }
    }
  return plan
}
