/** Records refused taints in the Fence. They block all later steps. Pure. */
import { taintText } from '../fence/taints.ts'
import type { Plan } from '../plan/plan.ts'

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
