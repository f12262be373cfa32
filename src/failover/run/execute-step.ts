/** Executes one step of a plan, and interprets the API server's answer. */
import type { KubeClient } from '../../kubernetes/client.ts'
import { isKubeError } from '../../kubernetes/errors.ts'
import { paths } from '../../kubernetes/resources.ts'
import type { FencedIn } from '../fence/taints.ts'
import type { FailoverConfig } from '../plan/config.ts'
import { GRACEFUL_SECONDS } from '../plan/held-mounts.ts'
import type { Step } from '../plan/steps.ts'
import type { FailoverClock } from './clock.ts'
import { executeVmStep } from './execute-vm-step.ts'
import { type StepOutcome, unlessReplaced } from './outcome.ts'
import { checkBoot, excludeNode, putBackInService, releaseVolumes, taintNode } from './taint-node.ts'

export interface StepCalls {
  readonly client: KubeClient
  readonly config: FailoverConfig
  readonly clock: FailoverClock
  readonly fence: FencedIn
  readonly signal: AbortSignal
}

/** A hanging virt-api must not delay other steps. */
const KUBEVIRT_TIMEOUT_MS = 5_000

export async function executeStep(step: Step, { client, fence, signal, config, clock }: StepCalls): Promise<StepOutcome> {
  const call = { signal, timeoutMs: config.apiCallMs }
  switch (step.kind) {
    case 'taint':
      return taintNode(client, step, fence, call)
    case 'same-boot':
      return checkBoot(client, step, call)
    case 'back-in-service':
      return putBackInService(client, step.node, call)
    case 'exclude':
      return excludeNode(client, step.node, fence, call)
    case 'release-lease':
      return releaseLease(client, step, signal)
    case 'release-volumes':
      return releaseVolumes(client, step, fence, call)
    case 'tolerate':
      return unlessReplaced(
        client.patchMerge(
          paths.pod(step.pod.namespace, step.pod.name),
          { metadata: { uid: step.pod.uid, resourceVersion: step.pod.resourceVersion }, spec: { tolerations: step.tolerations } },
          call,
        ),
      )
    case 'fail-pod':
      // A strategic merge keeps the existing conditions.
      return unlessReplaced(
        client.patchStrategic(
          `${paths.pod(step.pod.namespace, step.pod.name)}/status`,
          { metadata: { uid: step.pod.uid }, status: disrupted(clock.isoTime()) },
          call,
        ),
      )
    case 'delete-pod':
      return unlessReplaced(
        client.delete(paths.pod(step.pod.namespace, step.pod.name), {
          uid: step.pod.uid,
          gracePeriodSeconds: step.isGraceful ? GRACEFUL_SECONDS : 0,
          ...call,
        }),
      )
    case 'vm':
      return executeVmStep(client, step, clock.isoTime(), { signal, timeoutMs: Math.min(config.apiCallMs, KUBEVIRT_TIMEOUT_MS) })
    default:
      return step satisfies never
  }
}

/** The condition that podgc and eviction set. A Job whose podFailurePolicy ignores disruptions then does not count the pod as failed. */
function disrupted(lastTransitionTime: string): object {
  const message = 'its node was fenced by roomfence and has stopped'
  const condition = { type: 'DisruptionTarget', status: 'True', reason: 'DeletionByRoomfence', message, lastTransitionTime }
  return { phase: 'Failed', reason: 'NodeFenced', message, conditions: [condition] }
}

/** Empties the holder if it is still the dead one. `replaced` means that the Lease has a new holder or was renewed. */
async function releaseLease(
  client: KubeClient,
  step: Step & { readonly kind: 'release-lease' },
  signal: AbortSignal,
): Promise<StepOutcome> {
  const { lease, resourceVersion } = step
  try {
    await client.patchJson(
      paths.lease(lease.namespace, lease.name),
      [
        ...(resourceVersion === undefined ? [] : [{ op: 'test', path: '/metadata/resourceVersion', value: resourceVersion } as const]),
        { op: 'test', path: '/spec/holderIdentity', value: lease.holder },
        { op: 'replace', path: '/spec/holderIdentity', value: '' },
      ],
      { signal },
    )
    return 'done'
  } catch (error) {
    if (isKubeError(error, 'not-found')) return 'gone'
    // A failed test answers 422.
    if (isKubeError(error, 'invalid', 'conflict')) return 'replaced'
    throw error
  }
}
