/** Tracks the VolumeAttachments of fenced nodes. Pure. */
import { inUseName } from '../../kubernetes/volumes-in-use.ts'
import type { RecordedAttachment } from '../fence/fence.ts'
import { fullName } from '../fence/names.ts'
import { isOutOfService } from '../fence/taints.ts'
import { hasOtherStorage } from './held-mounts.ts'
import type { AgeMs, PlanInput } from './plan-input.ts'
import type { PodVerdict } from './pod-verdict.ts'
import { isSingleNode, releasedVolumeKey } from './release-volumes.ts'
import { volumesByClaim } from './snapshot.ts'

export interface Attachments {
  /** The remaining attachments, except those of pods that stay. They are tracked past their deadline. */
  readonly left: readonly RecordedAttachment[]
  /** At least one has not reached its deadline. */
  readonly isYoung: boolean
}

/** Detaching starts when the node is out of service, or the volume is released. Only a single-node volume blocks its new pod meanwhile. */
export function followAttachments({ snapshot, config, released }: PlanInput, verdicts: readonly PodVerdict[], ageMs: AgeMs): Attachments {
  const byClaim = volumesByClaim(snapshot)
  const kept = new Set(
    verdicts.flatMap(({ kind, pod }) =>
      kind === 'ready' || kind === 'stuck'
        ? []
        : pod.volumes.flatMap((volume) => (volume.kind === 'claim' ? (byClaim.get(`${pod.namespace}/${volume.claim}`) ?? []) : [])),
    ),
  )
  const left: RecordedAttachment[] = []
  let isYoung = false
  for (const attachment of snapshot.volumeAttachments) {
    const volume = snapshot.volumes.get(attachment.persistentVolume)
    if (volume !== undefined && kept.has(volume)) continue
    const node = snapshot.nodes.get(attachment.nodeName)
    const inUse = volume === undefined ? '' : inUseName(volume)
    const isReleased = released?.has(releasedVolumeKey(attachment.nodeName, inUse)) === true && !node?.volumesInUse?.includes(inUse)
    const mayGo = node === undefined || isOutOfService(node.taints) || isReleased
    const isLate = mayGo && ageMs(`attachment ${attachment.uid}`) >= config.volumeAttachmentDeadlineMs
    if (mayGo && !isLate) isYoung = true
    const accessModes = volume?.accessModes ?? []
    const blocks = isSingleNode(accessModes)
    const by = attachment.finalizers.length > 0 ? ` (finalizers: ${attachment.finalizers.join(', ')})` : ''
    left.push({
      name: attachment.name,
      node: attachment.nodeName,
      persistentVolume: attachment.persistentVolume,
      claim: volume?.claim === undefined ? '' : fullName(volume.claim),
      accessModes: [...accessModes],
      blocks,
      isLate,
      reason: mayGo
        ? `${attachment.attacher} has not detached ${attachment.persistentVolume}${by}`
        : `its node is not out of service yet, so ${attachment.persistentVolume} stays attached`,
    })
  }
  left.sort((a, b) => (a.name < b.name ? -1 : 1))
  return { left, isYoung }
}

export const attachmentNote = ({ name, node, reason, blocks, accessModes }: RecordedAttachment): string =>
  `VolumeAttachment ${name} on ${node}: ${reason}; ${accessModes.join(', ') || 'access modes unknown'}: ${
    blocks ? 'no other node can attach the volume until it is gone' : 'other nodes can attach the volume meanwhile'
  }`

/** The nodes whose kubelet still has a volume to release. The fence stays open for them, because the kubelet may die. */
export function unreleasedNodes(
  { snapshot }: PlanInput,
  releasing: ReadonlySet<string>,
  verdicts: readonly PodVerdict[],
  { left }: Attachments,
): readonly string[] {
  return [...releasing].filter((name) => {
    const pods = verdicts.filter((verdict) => verdict.pod.nodeName === name && hasOtherStorage(verdict))
    if (pods.some(({ isLeftToKubelet }) => isLeftToKubelet) || left.some(({ node }) => node === name)) return true
    // The Node does not say whose volumes these are, so they may belong to a pod that stays.
    return snapshot.nodes.get(name)?.hasInTreeVolumes === true && pods.every(({ kind }) => kind === 'ready' || kind === 'stuck')
  })
}
