/** Decisions across pods: the pods of a VM are deleted together, and un-fenced nodes are left alone. Pure. */
import { fullName } from '../fence/names.ts'
import { isUnfencedSince, unfencedSinceReason } from '../fence/taints.ts'
import type { ClassifiedPod } from './classify.ts'
import { leftToKubelet } from './held-mounts.ts'
import type { PlanInput } from './plan-input.ts'
import { decidePod, type PodVerdict } from './pod-verdict.ts'

/** Nodes with a later un-fence that this agent may not have learned yet. Their pods still count, because a VM waits for all of its pods. */
export const overtakenNodes = ({ committed, snapshot }: PlanInput): ReadonlyMap<string, string> =>
  new Map(
    committed.nodes.flatMap((name) => {
      const annotations = snapshot.nodes.get(name)?.annotations ?? {}
      return isUnfencedSince(annotations, committed) ? [[name, unfencedSinceReason(name, annotations)]] : []
    }),
  )

/** Nodes of which perhaps only the agent has crashed: they are Ready, and no watchdog will reset them. Even their pods without storage wait. */
const readyWithoutProof = ({ committed, snapshot, proofs }: PlanInput): ReadonlyMap<string, string> =>
  new Map(
    committed.nodes.flatMap((name) => {
      const answer = snapshot.nodes.get(name)?.isReady === true ? proofs.node(name) : undefined
      return answer?.isProved === false && answer.readyInMs === undefined ? [[name, `its node is still Ready: ${answer.reason}`]] : []
    }),
  )

/** A VM waits for all of its pods on fenced nodes: its launcher is not cleared while its migration target, or a second launcher, is not proved. */
export function judgePods(pods: readonly ClassifiedPod[], input: PlanInput, overtaken: ReadonlyMap<string, string>): readonly PodVerdict[] {
  const alive = readyWithoutProof(input)
  const verdicts = pods.map((classified): PodVerdict => {
    const verdict = leftToKubelet(decidePod(classified, input), input)
    const reason =
      overtaken.get(classified.pod.nodeName) ?? (classified.proofNeeded.kind === 'none' ? alive.get(classified.pod.nodeName) : undefined)
    if (reason === undefined || verdict.kind === 'skipped') return verdict
    return { pod: classified.pod, classified, kind: 'waiting', reason, isProved: false, proof: 'none' }
  })
  const slowest = new Map<string, PodVerdict>()
  for (const verdict of verdicts) {
    const { vmi, podClass, isFinished } = verdict.classified
    if (vmi !== undefined && podClass !== 'hotplug' && !isFinished && verdict.kind !== 'ready') slowest.set(vmi.uid, verdict)
  }
  return verdicts.map((verdict) => {
    const other = slowest.get(verdict.classified.vmi?.uid ?? '')
    if (other === undefined || verdict.kind !== 'ready') return verdict
    const reason = `${fullName(other.pod)} of the same VM: ${other.reason}`
    // A pod that only waits for finalizers does not delay the others.
    if (other.kind === 'stuck') return verdict
    return {
      ...verdict,
      kind: other.kind === 'skipped' ? 'blocked' : other.kind,
      reason,
      ...(other.readyInMs === undefined ? {} : { readyInMs: other.readyInMs }),
    }
  })
}
