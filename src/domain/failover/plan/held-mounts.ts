/**
 * The kubelet mounts volumes even for pods that are held before their first process, and those mounts write too. No proof but a power-off
 * covers them, so the kubelet must end such a pod itself (docs/protocol/proofs.md, "Mounts of held pods"). Pure.
 */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { AGENT_ANNOTATION, type NodeView } from '../../../lib/kubernetes/node.ts'
import type { PodView } from '../../../lib/kubernetes/pod.ts'
import { parseJson, textAt } from '../../../lib/kubernetes/reading.ts'
import { isOff } from '../fence/proofs.ts'
import type { PlanInput } from './plan-input.ts'
import type { PodVerdict } from './pod-verdict.ts'

type Evidence = Pick<PlanInput, 'snapshot' | 'proofs'>

/** A dead node also looks like this for up to a minute. */
export const isReporting = (node: NodeView | undefined): boolean => node?.isReady === true || node?.isUnready === true

/** Empty if the agent does not state it. */
function lastPermittedBoot({ annotations }: NodeView): string {
  return textAt(parseJson(annotations[AGENT_ANNOTATION]), 'permittedIn')
}

/** The kubelet has reported a boot without a permit, and that boot may still last. It reports before it mounts an attached volume. */
export function hasRebooted(name: string, { snapshot, proofs }: Evidence): boolean {
  const node = snapshot.nodes.get(name)
  if (node === undefined || ['', node.bootId].includes(lastPermittedBoot(node))) return false
  return isReporting(node) || !isOff(proofs.node(name as NodeId))
}

/** DRBD refuses the writes of a fenced node. */
export const hasOtherStorage = ({ classified }: PodVerdict): boolean =>
  classified.unknownClaims.length > 0 || classified.volumes.some(({ kind }) => kind !== 'drbd')

/** The grace period of all graceful deletes. With 0, the pod object would be gone before the kubelet has unmounted its volumes. */
export const GRACEFUL_SECONDS = 1

/** After a graceful delete, the kubelet reports a Pending pod as Failed before it has unmounted. */
const mayBeHeld = ({ phase, deletionGracePeriodSeconds }: PodView): boolean =>
  phase === 'Pending' || deletionGracePeriodSeconds === GRACEFUL_SECONDS

/** In a boot that had a permit, only a pod that has not started can be held. Its node resets itself long before the Node shows as silent. */
export function mayHoldMounts(verdict: PodVerdict, evidence: Evidence): boolean {
  const { nodeName } = verdict.pod
  if (verdict.proof === 'network' || !hasOtherStorage(verdict)) return false
  if (hasRebooted(nodeName, evidence)) return true
  return mayBeHeld(verdict.pod) && isReporting(evidence.snapshot.nodes.get(nodeName)) && !isOff(evidence.proofs.node(nodeName as NodeId))
}

/** Such a pod is deleted gracefully, and the kubelet removes it after the unmount. On a silent node, that would start a forced detach. */
export function leftToKubelet(verdict: PodVerdict, evidence: Evidence): PodVerdict {
  if (verdict.kind !== 'ready' || !mayHoldMounts(verdict, evidence)) return verdict
  const reason = `the kubelet of ${verdict.pod.nodeName} may have mounted its volumes since the fence, and has to unmount them`
  const left = { ...verdict, isLeftToKubelet: true } as const
  const isDue = !verdict.pod.isTerminating && isReporting(evidence.snapshot.nodes.get(verdict.pod.nodeName))
  return isDue ? left : { ...left, kind: 'waiting', isProved: false, reason }
}
