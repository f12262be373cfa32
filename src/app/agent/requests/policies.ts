/** Checks that the shipped admission policies are in force. Only they verify the author of a request. */
import type { State } from '../../../consensus/protocol/state.ts'
import { refusalReason } from '../../../domain/failover/executor/rbac.ts'
import type { CallOptions, KubeClient } from '../../../lib/kubernetes/client.ts'
import { isKubeError } from '../../../lib/kubernetes/errors.ts'
import { at, listAt, textAt, texts } from '../../../lib/kubernetes/reading.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'
import type { Log } from '../../../lib/observe/log.ts'
import type { Metrics } from '../../../lib/observe/metrics.ts'
import { createPoll } from '../../../lib/time/poll.ts'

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

const nameOf = (object: unknown): string => textAt(object, 'metadata', 'name')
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

export interface PolicyLook {
  /** Called about twice a second. It reads from the API server every few minutes. */
  readonly review: () => void
  /** Undefined until the first successful read. */
  readonly missing: () => readonly string[] | undefined
}

const EVERY_MS = 300_000
const RETRY_MS = 30_000

/** For `roomfence check` and the metric. A confirmation reads the policies again itself. */
export function createPolicyLook({
  client,
  nowMs,
  state,
  signal,
  log,
  metrics,
}: {
  readonly client: KubeClient
  readonly nowMs: () => number
  readonly state: () => State
  readonly signal: AbortSignal
  readonly log: Log
  readonly metrics: Pick<Metrics, 'admissionPoliciesMissing'>
}): PolicyLook {
  let missing: readonly string[] | undefined
  const read = async (): Promise<void> => {
    missing = await missingPolicies(client, { signal })
    metrics.admissionPoliciesMissing.set(missing.length)
  }
  const onError = (error: unknown): number => {
    if (isKubeError(error, 'forbidden')) log.warn({ error }, `cannot list the admission policies: ${refusalReason(error)}`)
    return RETRY_MS
  }
  const poll = createPoll(read, { nowMs, everyMs: EVERY_MS, onError })
  return {
    missing: () => missing,
    review: () => {
      if (!signal.aborted && state().process.isApiReachable) poll.runIfDue()
    },
  }
}
