/** Records refused deletes in the Fence, with the API server's message. Pure. */
import type { FenceStatus } from '../fence/fence.ts'
import { fullName } from '../fence/names.ts'
import type { Plan } from '../plan/plan.ts'
import type { Step } from '../plan/steps.ts'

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
