/** Checks that the shipped admission policies are in force. Only they verify the author of a request. */
import type { Env } from '../../../domain/env.ts'
import { refusalReason } from '../../../domain/failover/executor/rbac.ts'
import type { CallOptions, KubeClient } from '../../../lib/kubernetes/client.ts'
import { isKubeError } from '../../../lib/kubernetes/errors.ts'
import { at, listAt, textAt, texts } from '../../../lib/kubernetes/reading.ts'
import { nameOf, paths } from '../../../lib/kubernetes/resources.ts'
import { Poll } from '../../../lib/time/poll.ts'

/** Each has a binding of the same name. */
export const POLICIES = [
  'roomfence-nodes',
  'roomfence-confirmations',
  'roomfence-agent-nodes',
  'roomfence-agent-pods',
  'roomfence-agent-deletes',
  'roomfence-agent-leases',
  'roomfence-agent-instances',
  'roomfence-agent-fences',
] as const

const LABEL_SELECTOR = 'app.kubernetes.io/name=roomfence'

/** @returns the names of the policies that are missing or not enforced */
export async function missingPolicies(client: KubeClient, call: CallOptions): Promise<readonly string[]> {
  const [policies, bindings] = await Promise.all([
    client.list(paths.admissionPolicies, {
      ...call,
      labelSelector: LABEL_SELECTOR,
      project: (policy) => (textAt(policy, 'spec', 'failurePolicy') === 'Ignore' ? undefined : nameOf(policy)),
    }),
    client.list(paths.admissionPolicyBindings, {
      ...call,
      labelSelector: LABEL_SELECTOR,
      project: (binding) => {
        const denies = texts(listAt(binding, 'spec', 'validationActions')).includes('Deny')
        return denies && at(binding, 'spec', 'matchResources') === undefined ? textAt(binding, 'spec', 'policyName') : undefined
      },
    }),
  ])
  return POLICIES.filter((name) => !policies.items.includes(name) || !bindings.items.includes(name))
}

const EVERY_MS = 300_000
const RETRY_MS = 30_000

/** For `roomfence check` and the metric. A confirmation reads the policies again itself. */
export class PolicyCheck {
  /** Undefined until the first successful read. */
  missing: readonly string[] | undefined
  readonly poll: Poll

  constructor({ client, nowMs, signal, log, metrics }: Env) {
    const read = async (): Promise<void> => {
      this.missing = await missingPolicies(client, { signal })
      metrics.admissionPoliciesMissing.set(this.missing.length)
    }
    const onError = (error: unknown): number => {
      if (isKubeError(error, 'forbidden')) log.warn({ error }, `cannot list the admission policies: ${refusalReason(error)}`)
      return RETRY_MS
    }
    this.poll = new Poll(read, { nowMs, everyMs: EVERY_MS, onError })
  }
}
