/**
 * Releases single DRBD volumes from a fenced node that stays in service (docs/protocol/execution.md, "Releasing a volume"). Pure.
 *
 * The out-of-service taint detaches all volumes of a node, so it waits for the slowest proof on that node. A VM with a ReadWriteOnce disk
 * would then wait for an unrelated pod. Kubernetes also detaches a volume that no pod names and that the Node does not list as in use. So
 * the failover removes that entry for a volume whose own proof holds. A pod is deleted only with the proof for all of its volumes, so a
 * pod that also writes to other storage keeps its DRBD volume until the kernel's proof holds.
 */
import type { PersistentVolumeView } from '../../kubernetes/resources.ts'
import { inUseName } from '../../kubernetes/volumes-in-use.ts'
import type { NodeId } from '../../protocol/ids.ts'
import { fullName } from '../fence/names.ts'
import { isOutOfService } from '../fence/taints.ts'
import type { PlanInput } from './plan-input.ts'
import type { PodVerdict } from './pod-verdict.ts'
import type { Step } from './steps.ts'
import { writePathOf } from './write-path.ts'

const KEY_PREFIX = 'release volumes '

/** The entry of `PlanInput.released`. A live kubelet may list the volume again, and it is then left to that kubelet. */
export const releasedVolumeKey = (node: string, inUse: string): string => `volume ${node} ${inUse}`

export const isSingleNode = (accessModes: readonly string[]): boolean =>
  !accessModes.includes('ReadWriteMany') && !accessModes.includes('ReadOnlyMany')

/** @param nodes the fenced nodes that this plan does not put out of service */
export function releaseVolumeSteps(input: PlanInput, nodes: readonly NodeId[], verdicts: readonly PodVerdict[]): readonly Step[] {
  // Without the permission, the volumes wait for the taint.
  if ([...(input.refused?.keys() ?? [])].some((key) => key.startsWith(KEY_PREFIX))) return []
  return nodes.flatMap((node): readonly Step[] => {
    const volumes = releasableOn(node, input, verdicts).map(inUseName).sort()
    const why = 'their pods are deleted, and their own proof holds'
    return volumes.length === 0 ? [] : [{ kind: 'release-volumes', key: `${KEY_PREFIX}${node} ${volumes.join(' ')}`, node, volumes, why }]
  })
}

function releasableOn(node: NodeId, input: PlanInput, verdicts: readonly PodVerdict[]): readonly PersistentVolumeView[] {
  const { snapshot, config, proofs, dataGate, released } = input
  const { volumesInUse = [], taints = [] } = snapshot.nodes.get(node) ?? {}
  if (volumesInUse.length === 0 || isOutOfService(taints)) return []
  const present = verdicts.filter(({ pod }) => pod.nodeName === node)
  if (hasUnprovedDeletion(node, input, present) && !proofs.node(node, 'kernel').isProved) return []
  const claimed = new Set(present.filter(({ kind, classified }) => kind !== 'stuck' && !classified.isFinished).flatMap(claimsOf))
  return snapshot.volumeAttachments.flatMap(({ nodeName, persistentVolume, isTerminating }) => {
    const volume = snapshot.volumes.get(persistentVolume)
    if (nodeName !== node || isTerminating || volume === undefined || !isSingleNode(volume.accessModes)) return []
    if (!volumesInUse.includes(inUseName(volume)) || released?.has(releasedVolumeKey(node, inUseName(volume)))) return []
    if (volume.claim !== undefined && claimed.has(fullName(volume.claim))) return []
    const path = writePathOf(volume, config)
    return path.kind === 'drbd' && proofs.workload(node, [path.name.handle]).isProved && dataGate([path.name]).isOpen ? [volume] : []
  })
}

const claimsOf = ({ pod, classified }: PodVerdict): readonly string[] =>
  [...pod.volumes.flatMap((volume) => (volume.kind === 'claim' ? [volume.claim] : [])), ...(classified.vmi?.claims ?? [])].map((name) =>
    fullName({ namespace: pod.namespace, name }),
  )

/** Something else has deleted a pod of this node before its proof. Its volumes are no longer known, so any of them may be affected. */
function hasUnprovedDeletion(node: NodeId, { snapshot }: PlanInput, present: readonly PodVerdict[]): boolean {
  const uids = new Set(present.flatMap(({ pod, classified }) => (classified.isFinished ? [pod.uid] : [pod.uid, classified.vmi?.uid])))
  return snapshot.recorded.workloads.some((workload) => workload.node === node && workload.proof === '' && !uids.has(workload.uid))
}
