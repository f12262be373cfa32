/** How far the operator has applied its configuration. The API server also accepts configurations that the operator cannot apply. Pure. */
import { at, listAt, numberAt, textAt } from '../../lib/kubernetes/reading.ts'
import { type ApiObject, type Piraeus, titleOf } from './objects.ts'

export interface Unfinished {
  readonly object: ApiObject
  readonly stage: 'Applied' | 'Configured' | 'rollout'
  /** The operator reports an error. Otherwise it may only need more time. */
  readonly isFailed: boolean
  readonly text: string
}

const MAX_MESSAGE_LENGTH = 400

const isCurrent = (object: ApiObject, status: unknown): boolean =>
  (numberAt(status, 'observedGeneration') ?? 0) >= (numberAt(object, 'metadata', 'generation') ?? 0)

function unmetCondition(object: ApiObject, stage: 'Applied' | 'Configured'): readonly Unfinished[] {
  const condition = listAt(object, 'status', 'conditions').find((one) => textAt(one, 'type') === stage)
  if (condition === undefined || !isCurrent(object, condition)) {
    const text = `${titleOf(object)}: the operator has not processed its latest change`
    return stage === 'Applied' ? [{ object, stage, isFailed: false, text }] : []
  }
  const status = textAt(condition, 'status')
  if (status === 'True') return []
  const message = textAt(condition, 'message').replaceAll(/\s+/g, ' ').slice(0, MAX_MESSAGE_LENGTH)
  return [{ object, stage, isFailed: status === 'False', text: `${titleOf(object)} has ${stage}=${status}: ${message}` }]
}

function unfinishedRollout(object: ApiObject): readonly Unfinished[] {
  const count = (field: string): number => numberAt(object, 'status', field) ?? 0
  const [wanted, done] =
    object.kind === 'DaemonSet'
      ? [count('desiredNumberScheduled'), Math.min(count('updatedNumberScheduled'), count('numberAvailable'))]
      : [
          Math.max(numberAt(object, 'spec', 'replicas') ?? 1, count('replicas')),
          Math.min(count('updatedReplicas'), count('availableReplicas')),
        ]
  const isSeen = isCurrent(object, at(object, 'status'))
  if (isSeen && done >= wanted) return []
  return [
    { object, stage: 'rollout', isFailed: false, text: `${titleOf(object)}: ${isSeen ? done : 0} of ${wanted} pods are updated and ready` },
  ]
}

/** Failures come first. The list is empty when the configuration is fully in effect. */
export const unfinishedWork = ({ cluster, configurations, satellites, workloads }: Piraeus): readonly Unfinished[] =>
  [
    ...[cluster, ...configurations, ...satellites].flatMap((object) => unmetCondition(object, 'Applied')),
    ...[cluster, ...satellites].flatMap((object) => unmetCondition(object, 'Configured')),
    ...workloads.flatMap(unfinishedRollout),
  ].toSorted((a, b) => Number(b.isFailed) - Number(a.isFailed))

export function adviceFor({ object, stage, isFailed }: Unfinished): string {
  const { namespace, name } = object.metadata
  const kind = object.kind.toLowerCase()
  if (stage === 'rollout') return `if this lasts, see kubectl -n ${textAt({ namespace }, 'namespace')} describe ${kind} ${name}`
  if (stage === 'Configured') return `if this lasts, see kubectl describe ${kind} ${name}`
  if (!isFailed) return 'if this lasts, check that the Piraeus operator runs'
  const source = object.kind === 'LinstorCluster' ? `kubectl edit ${kind} ${name}` : 'kubectl edit linstorsatelliteconfigurations'
  return `the operator applies nothing until you correct or remove the patch or pod template that fails: ${source}`
}
