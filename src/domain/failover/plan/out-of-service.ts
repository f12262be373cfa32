/**
 * Decides when a node gets the out-of-service taint (docs/protocol/execution.md, "Taints"). Kubernetes evicts pods after five minutes, and with that
 * taint it also force-deletes them. So pods that must stay have to be observed as immune first. Pure.
 */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import type { PodView } from '../../../lib/kubernetes/pod.ts'
import { fullName } from '../fence/names.ts'
import type { ProofAnswer } from '../fence/proofs.ts'
import { immuneTolerations, isOutOfService } from '../fence/taints.ts'
import { writePathOf } from './write-path.ts'
import { hasRebooted, isReporting, mayHoldMounts } from './held-mounts.ts'
import type { AgeMs, PlanInput } from './plan-input.ts'
import type { PodVerdict } from './pod-verdict.ts'
import type { Step } from './steps.ts'

const tolerateKey = (pod: PodView): string => `tolerate ${pod.uid}`

/** Whether the pod may stay longer than Kubernetes' five minutes. A short wait for a timed proof does not count. */
const isToBeImmune = ({ kind, readyInMs, classified }: PodVerdict): boolean =>
  classified.isToStay || kind === 'blocked' || (kind === 'waiting' && (readyInMs === undefined || readyInMs > 60_000))

const FIRST_PROOFS_MS = 5_000

/** Such a pod keeps its node in service, whether it is immune or not. */
const lacksProof = ({ kind, isProved }: PodVerdict): boolean => kind === 'waiting' && !isProved

/** Proofs usually arrive just after the fence. Patching every waiting pod before that would only delay the restarts. */
export function firstProofsInMs({ config }: PlanInput, verdicts: readonly PodVerdict[], ageMs: AgeMs): number | undefined {
  if (!verdicts.some((verdict) => lacksProof(verdict) && isToBeImmune(verdict))) return undefined
  const leftMs = Math.min(FIRST_PROOFS_MS, config.lookEveryMs) - ageMs('first proofs')
  return leftMs > 0 ? leftMs : undefined
}

export function immunitySteps(verdicts: readonly PodVerdict[], isAwaitingProofs: boolean): readonly Step[] {
  return verdicts.flatMap((verdict): readonly Step[] => {
    const { pod } = verdict
    if (!isToBeImmune(verdict) || pod.isTerminating || (isAwaitingProofs && lacksProof(verdict))) return []
    const tolerations = immuneTolerations(pod.tolerations)
    if (tolerations === undefined) return []
    return [{ kind: 'tolerate', key: tolerateKey(pod), pod, tolerations, why: `protected from eviction by Kubernetes: ${verdict.reason}` }]
  })
}

export interface OutOfService {
  readonly eligible: readonly string[]
  /** Why each remaining node stays in service. */
  readonly waitingFor: ReadonlyMap<string, string>
  /** Nodes that stay in service, or return to it, while their kubelet releases volumes. */
  readonly releasing: ReadonlySet<string>
  /** The remaining wait for pods to become immune, on nodes that are otherwise ready. */
  readonly dueInMs: number | undefined
}

/** Enough for a patch and its watch event on a busy API server. A missing permission must not delay other pods for ever. */
const MAX_IMMUNITY_MS = 2_000

/** Every pod and attachment with storage needs its proof. Pods that must stay must be immune and not terminating. */
export function outOfServiceNodes(
  input: PlanInput,
  verdicts: readonly PodVerdict[],
  /** Nodes that were un-fenced since, with the reason. */
  overtaken: ReadonlyMap<string, string>,
  ageMs: AgeMs,
): OutOfService {
  const { committed, snapshot, refused } = input
  const waitingFor = new Map(overtaken)
  const blocks = (node: string, reason: string): void => {
    if (!waitingFor.has(node)) waitingFor.set(node, reason)
  }
  const vulnerable = new Map<string, string>()
  const deletesPodsBy = snapshot.medik8s?.deletesPodsBy
  for (const verdict of verdicts) {
    const { pod, classified } = verdict
    // The taint would detach all volumes, but only one storage blocks the node.
    if (verdict.proof === 'network')
      blocks(pod.nodeName, `${fullName(pod)} has no access to its storage, which does not prove that the node has stopped`)
    if (classified.proofNeeded.kind === 'none' || verdict.kind === 'ready' || verdict.kind === 'stuck') continue
    const what = classified.skipped === undefined ? verdict.kind : 'to be left alone'
    if (classified.skipped === undefined && !verdict.isProved) blocks(pod.nodeName, `${fullName(pod)}: ${verdict.reason}`)
    else if (pod.isTerminating) blocks(pod.nodeName, `${fullName(pod)} is ${what} and is already terminating: ${verdict.reason}`)
    // A dry run makes nothing immune, and shows what would be done if it did.
    else if (isVulnerable(verdict) && !committed.isDryRun) {
      const refusal = refused?.get(tolerateKey(pod))
      const cause = refusal === undefined ? '' : ` (its tolerations cannot be changed: ${refusal})`
      const reason = `${fullName(pod)} is ${what} and is not yet protected from eviction by Kubernetes${cause}: ${verdict.reason}`
      if (isToBeImmune(verdict)) vulnerable.set(pod.nodeName, reason)
      else blocks(pod.nodeName, reason)
    } else if (deletesPodsBy !== undefined && (verdict.kind === 'blocked' || classified.isToStay))
      blocks(
        pod.nodeName,
        `${fullName(pod)} is ${what}, and Medik8s may delete it (${deletesPodsBy}), which would release its volume immediately`,
      )
  }
  const withVolumes: NodeId[] = []
  for (const { node, what, answer, mayBeMounted } of attachedVolumes(input)) {
    if (!answer.isProved) blocks(node, `${what} is attached: ${answer.reason}`)
    else if (mayBeMounted) withVolumes.push(node)
  }
  // The taint makes Kubernetes detach a volume that is still mounted. A kubelet that is alive unmounts it first, which is always safe.
  const holding = verdicts.filter((verdict) => !['skipped', 'stuck'].includes(verdict.kind) && mayHoldMounts(verdict, input))
  const releasing = new Set([...withVolumes.filter((node) => isKubeletAlive(node, input)), ...holding.map(({ pod }) => pod.nodeName)])
  for (const node of releasing) blocks(node, 'its kubelet has to release its volumes')
  let dueInMs: number | undefined
  for (const [node, reason] of vulnerable) {
    const leftMs = MAX_IMMUNITY_MS - ageMs(`immunity ${node}`)
    const isDue = leftMs > 0 && !waitingFor.has(node) && !isOutOfService(snapshot.nodes.get(node)?.taints ?? [])
    if (isDue) dueInMs = Math.min(dueInMs ?? Infinity, leftMs)
    blocks(node, reason)
  }
  return { eligible: committed.nodes.filter((node) => snapshot.nodes.has(node) && !waitingFor.has(node)), waitingFor, releasing, dueInMs }
}

interface AttachedVolume {
  readonly node: NodeId
  readonly what: string
  readonly answer: ProofAnswer
  /** A live kubelet may have mounted it again, and its storage would accept those writes. */
  readonly mayBeMounted: boolean
}

/** The taint detaches every volume, so each needs its own proof even if no pod uses it any more. */
function attachedVolumes({ committed, snapshot, proofs, config }: PlanInput): readonly AttachedVolume[] {
  const ofCsi = snapshot.volumeAttachments.flatMap((attachment) => {
    const volume = snapshot.volumes.get(attachment.persistentVolume)
    const path = volume && writePathOf(volume, config)
    if (path?.kind === 'read-only' || volume?.isNodeLocal === true) return []
    const node = attachment.nodeName as NodeId
    const isDrbd = path?.kind === 'drbd'
    const answer = isDrbd ? proofs.workload(node, [path.name.handle]) : proofs.node(node, 'kernel')
    return [{ node, what: `volume ${attachment.persistentVolume}`, answer, mayBeMounted: !isDrbd && !attachment.isTerminating }]
  })
  const inTree = committed.nodes
    .filter((node) => snapshot.nodes.get(node)?.hasInTreeVolumes)
    .map((node) => ({ node, what: 'a volume without a CSI driver', answer: proofs.node(node, 'kernel'), mayBeMounted: true }))
  return [...ofCsi, ...inTree]
}

/** A `killed` proof comes from a live node. */
function isKubeletAlive(node: NodeId, input: PlanInput): boolean {
  const answer = input.proofs.node(node, 'kernel')
  const isKilled = answer.isProved && answer.proof.kind === 'killed'
  return answer.isProved && (hasRebooted(node, input) || (isKilled && isReporting(input.snapshot.nodes.get(node))))
}

/** Kubernetes would evict it within five minutes. It never evicts DaemonSet pods or static pods. */
const isVulnerable = ({ pod, classified }: PodVerdict): boolean =>
  (classified.skipped === undefined || classified.isToStay) && immuneTolerations(pod.tolerations) !== undefined
