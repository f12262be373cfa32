/**
 * Gets past a webhook that died with the room. The taints come before every delete, so a webhook that refuses them would keep its own pod
 * from being replaced. Its pods are therefore deleted first, but only those that need no proof. Until the taints are set, a replacement can
 * land on a fenced node. It has the same owner, and is deleted again.
 */
import type { CallOptions, KubeClient } from '../../../lib/kubernetes/client.ts'
import { readWebhooks } from '../../../lib/kubernetes/webhooks.ts'
import { fullName } from '../fence/names.ts'
import type { Plan } from '../plan/plan.ts'
import type { Step } from '../plan/steps.ts'

export interface DeadWebhooks {
  /** Looks up the pods of a webhook that gave no answer, in the background. */
  readonly noteFailure: (webhook: string) => void
  /** Moves the deletes of those pods ahead of the taints. */
  readonly withPodsFirst: (plan: Plan) => Plan
}

const READ_INTERVAL_MS = 10_000

export function createDeadWebhooks(client: KubeClient, call: CallOptions, nowMs: () => number): DeadWebhooks {
  const readAtMs = new Map<string, number>()
  const pods = new Set<string>()
  const owners = new Set<string>()
  return {
    noteFailure: (webhook) => {
      if (nowMs() - (readAtMs.get(webhook) ?? -Infinity) < READ_INTERVAL_MS) return
      readAtMs.set(webhook, nowMs())
      // Without the right to read them, the failing step still calls an operator.
      void readWebhooks(client, call, (name) => name === webhook).then(
        (found) => {
          for (const pod of found.flatMap((one) => one.pods)) pods.add(fullName(pod))
        },
        () => undefined,
      )
    },
    withPodsFirst: (plan) => {
      if (pods.size === 0 || !plan.stages.some(({ isBarrier }) => isBarrier)) return plan
      for (const { pod } of plan.verdicts) if (pod.owner && pods.has(fullName(pod))) owners.add(pod.owner.uid)
      const isOfWebhook = (step: Step): boolean =>
        step.kind === 'delete-pod' && step.proof === 'none' && owners.has(step.pod.owner?.uid ?? '')
      const first = plan.stages.flatMap(({ steps }) => steps.filter(isOfWebhook))
      if (first.length === 0) return plan
      const rest = plan.stages.map((stage) => ({ ...stage, steps: stage.steps.filter((step) => !isOfWebhook(step)) }))
      return { ...plan, stages: [{ name: 'pods of dead webhooks', isBarrier: false, steps: first }, ...rest] }
    },
  }
}
