/** Records in the Fence which steps the API server refuses or fails. Pure. */
import type { FenceStatus, OperatorNeed } from '../fence/fence.ts'
import { fullName } from '../fence/names.ts'
import { taintText } from '../fence/taints.ts'
import type { Plan } from '../plan/plan.ts'
import type { Step } from '../plan/steps.ts'

// Records refused taints in the Fence. They block all later steps. Pure.

/** @param refused the last refusal of each step, by key */
export function withRefusedTaints(plan: Plan, refused: ReadonlyMap<string, string>): Plan {
  const waiting = plan.stages.flatMap(({ steps }) =>
    steps.flatMap((step) => {
      const reason = refused.get(step.key)
      return step.kind !== 'taint' || reason === undefined ? [] : [{ node: step.node, taint: taintText(step.taint), reason }]
    }),
  )
  const [first] = waiting
  if (!first) return plan
  const nodes = waiting.flatMap(({ node, taint }) => (taint === first.taint ? [node] : [])).join(' ')
  const { status } = plan
  return {
    ...plan,
    status: {
      ...status,
      phase: 'NeedsOperator',
      operator: {
        waitingFor: `no pod is deleted until the taint is on ${nodes}: ${first.reason}`,
        next: `allow the ServiceAccount of roomfence to taint it, or do it yourself: kubectl taint node ${nodes} ${first.taint}`,
      },
      message: `${status.message}; ${waiting.length} taints refused`,
      stuck: [...status.stuck, ...waiting.map(({ node, taint, reason }) => `node ${node} cannot be tainted with ${taint}: ${reason}`)],
    },
  }
}

// Records refused deletes in the Fence, with the API server's message. Pure.

/** A pod that cannot be marked as failed is not deleted either. */
export const isDelete = (step: Step): step is Extract<Step, { readonly kind: 'delete-pod' | 'fail-pod' }> =>
  step.kind === 'delete-pod' || step.kind === 'fail-pod'

/** @param refused the last refusal of each step, by key */
export function withRefusedDeletes(plan: Plan, refused: ReadonlyMap<string, string>): Plan {
  const waiting = plan.stages
    .flatMap(({ steps }) => steps.filter(isDelete))
    .flatMap((step) => {
      const reason = refused.get(step.key)
      return reason === undefined ? [] : [{ pod: fullName(step.pod), vm: step.kind === 'delete-pod' ? step.vm : undefined, reason }]
    })
  const [first] = waiting
  if (!first) return plan
  const { status } = plan
  const reasonOf = new Map(waiting.map(({ pod, vm, reason }) => [vm ?? pod, `its old pod cannot be deleted: ${reason}`]))
  const waitingFor = `${waiting.length} pods cannot be deleted; ${first.pod}: ${first.reason}`
  const changed: FenceStatus = {
    ...status,
    phase: 'NeedsOperator',
    operator:
      status.operator.next === ''
        ? {
            waitingFor,
            next: `allow the ServiceAccount of roomfence to delete them, or delete them yourself: kubectl delete pod --force -n ${first.pod.replace('/', ' ')}`,
          }
        : status.operator,
    message: `${status.message}; ${waiting.length} deletes refused`,
    workloads: status.workloads.map((workload) => ({ ...workload, reason: reasonOf.get(fullName(workload)) ?? workload.reason })),
    stuck: [...status.stuck, ...waiting.map(({ pod, reason }) => `pod ${pod} cannot be deleted: ${reason}`)],
    counts: { ...status.counts, held: status.counts.held + waiting.length },
  }
  return { ...plan, status: changed }
}

// Records steps that keep failing in the Fence, with the API server's message. A short outage of a webhook or of KubeVirt is normal. Pure.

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
