/**
 * Finds the pods that have ended for good. They write nothing, and nothing starts when they are deleted, so they need neither a proof nor
 * the data gate. A volume that they left attached still needs its own proof (out-of-service.ts). Pure.
 */
import type { PodView, VirtualMachineInstanceView } from '../../kubernetes/resources.ts'

/** During a graceful delete, the kubelet reports the final phase before it has unmounted the pod's volumes. */
const hasEnded = ({ phase, deletionGracePeriodSeconds = 0 }: PodView): boolean =>
  (phase === 'Succeeded' || phase === 'Failed') && deletionGracePeriodSeconds === 0

/** The source of a migration ends as Succeeded, and a launcher that the fence has killed ends as Failed. */
const isNewerLauncher = (other: PodView, pod: PodView): boolean =>
  other.nodeName === pod.nodeName && (!hasEnded(other) || (other.phase === 'Failed' && pod.phase === 'Succeeded'))

/** @param instances by uid */
export function finishedPods(pods: readonly PodView[], instances: ReadonlyMap<string, VirtualMachineInstanceView>): ReadonlySet<PodView> {
  const launchers = Map.groupBy(
    pods.filter(({ owner }) => owner?.kind === 'VirtualMachineInstance'),
    ({ owner }) => owner?.uid,
  )
  const isFinished = (pod: PodView): boolean => {
    // Deleting an ended pod of a StatefulSet, or the current launcher of a VM, starts its replacement.
    if (pod.owner?.kind !== 'VirtualMachineInstance') return pod.owner?.kind !== 'StatefulSet'
    const instance = instances.get(pod.owner.uid)
    if (instance === undefined) return false
    const hasMoved = instance.nodeName !== '' && instance.nodeName !== pod.nodeName
    return hasMoved || (launchers.get(instance.uid) ?? []).some((other) => isNewerLauncher(other, pod))
  }
  return new Set(pods.filter((pod) => hasEnded(pod) && isFinished(pod)))
}
