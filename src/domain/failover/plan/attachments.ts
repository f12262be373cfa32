/** Tracks the VolumeAttachments of fenced nodes. Pure. */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { inUseName, type PersistentVolumeView } from '../../../lib/kubernetes/volumes.ts'
import type { RecordedAttachment } from '../fence/fence.ts'
import { fullName } from '../fence/names.ts'
import { isOutOfService } from '../fence/taints.ts'
import { writePathOf } from './write-path.ts'
import { hasOtherStorage } from './held-mounts.ts'
import type { AgeMs, PlanInput } from './plan-input.ts'
import type { PodVerdict } from './pod-verdict.ts'
import { volumesByClaim } from './snapshot.ts'
import type { Step } from './steps.ts'

export interface Attachments {
  /** The remaining attachments, except those of pods that stay. They are tracked past their deadline. */
  readonly left: readonly RecordedAttachment[]
  /** At least one has not reached its deadline. */
  readonly isBeforeDeadline: boolean
}

/** Detaching starts when the node is out of service, or the volume is released. Only a single-node volume blocks its new pod meanwhile. */
export function followAttachments({ snapshot, config, released }: PlanInput, verdicts: readonly PodVerdict[], ageMs: AgeMs): Attachments {
  const byClaim = volumesByClaim(snapshot)
  const retained = new Set(
    verdicts.flatMap(({ kind, isDeferred, pod }) =>
      (kind === 'ready' && !isDeferred) || kind === 'stuck'
        ? []
        : pod.volumes.flatMap((volume) => (volume.kind === 'claim' ? (byClaim.get(`${pod.namespace}/${volume.claim}`) ?? []) : [])),
    ),
  )
  const left: RecordedAttachment[] = []
  let isBeforeDeadline = false
  for (const attachment of snapshot.volumeAttachments) {
    const volume = snapshot.volumes.get(attachment.persistentVolume)
    if (volume !== undefined && retained.has(volume)) continue
    const node = snapshot.nodes.get(attachment.nodeName)
    const inUse = volume === undefined ? '' : inUseName(volume)
    const isReleased = released?.has(releasedVolumeKey(attachment.nodeName, inUse)) === true && !node?.volumesInUse?.includes(inUse)
    const mayGo = node === undefined || isOutOfService(node.taints) || isReleased
    const isLate = mayGo && ageMs(`attachment ${attachment.uid}`) >= config.volumeAttachmentDeadlineMs
    if (mayGo && !isLate) isBeforeDeadline = true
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
  return { left, isBeforeDeadline }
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

const MAX_DEFERRAL_MS = 60_000

/**
 * Each failed attach doubles a back-off in the controller manager, so a pod that is replaced too early starts later than one that waits.
 * The wait is only for speed. It never applies to a control pod, which the storage may need, and it does not delay the taints.
 */
export function deferUntilAttachable(input: PlanInput, verdicts: readonly PodVerdict[], ageMs: AgeMs): readonly PodVerdict[] {
  const { attachObstacle, snapshot, isoTime, committed } = input
  // The recorded start keeps the limit when another agent takes the fence over.
  const waitedMs = Math.max(ageMs('attach'), Date.parse(isoTime) - Date.parse(snapshot.recorded.startedAt) || 0)
  if (!attachObstacle || committed.isDryRun || waitedMs >= MAX_DEFERRAL_MS) return verdicts
  return verdicts.map((verdict) => {
    const { podClass, volumes } = verdict.classified
    if (verdict.kind !== 'ready' || verdict.isLeftToKubelet || podClass === 'control' || podClass === 'migration-target') return verdict
    const [obstacle] = volumes.flatMap(({ name }) => attachObstacle(name) ?? [])
    return obstacle === undefined ? verdict : { ...verdict, isDeferred: true, reason: `its volume cannot be attached yet: ${obstacle}` }
  })
}

// Releases single DRBD volumes from a fenced node that stays in service (docs/protocol/execution.md, "Releasing a volume"). Pure.
//
// The out-of-service taint detaches all volumes of a node, so it waits for the slowest proof on that node. A VM with a ReadWriteOnce disk
// would then wait for an unrelated pod. Kubernetes also detaches a volume that no pod names and that the Node does not list as in use. So
// the failover removes that entry for a volume whose own proof holds. A pod is deleted only with the proof for all of its volumes, so a
// pod that also writes to other storage keeps its DRBD volume until the kernel's proof holds.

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
