/** Whether one pod of a fenced node may be cleared now: its proof, then the data gate (docs/protocol/proofs.md and P4). Pure. */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import type { PodView } from '../../../lib/kubernetes/pod.ts'
import { compareText, fullName } from '../fence/names.ts'
import type { DataGate, Proof, ProofAnswer, Proofs } from '../fence/proofs.ts'
import type { ClassifiedPod } from './classify.ts'

export interface PodVerdict {
  readonly pod: PodView
  readonly classified: ClassifiedPod
  readonly kind: 'ready' | 'waiting' | 'blocked' | 'skipped' | 'stuck'
  readonly reason: string
  /** Its proof holds or is not needed. It may still be blocked. */
  readonly isProved: boolean
  readonly proof: Proof['kind'] | 'none'
  readonly readyInMs?: number
  /** It is blocked by a data gate that usually opens in a moment. */
  readonly isPending?: true
  /** It is ready, but its replacement could not attach its volumes yet, or must not do so before others. */
  readonly isDeferred?: true
  /** See held-mounts.ts. */
  readonly isLeftToKubelet?: true
}

/** Ties are broken by name, so that all agents get the same order. */
export const byPriority = (a: PodVerdict, b: PodVerdict): number =>
  b.classified.priority - a.classified.priority || compareText(fullName(a.pod), fullName(b.pod))

/** The verdict of a pod that needs neither a proof nor data never changes. */
const unasked = new WeakMap<ClassifiedPod, PodVerdict>()

export function decidePod(classified: ClassifiedPod, deciding: Deciding): PodVerdict {
  const { proofNeeded, volumes, vmi } = classified
  if (proofNeeded.kind !== 'none' || volumes.length > 0 || vmi !== undefined) return decideWithProof(classified, deciding)
  const verdict = unasked.get(classified) ?? decideWithProof(classified, deciding)
  unasked.set(classified, verdict)
  return verdict
}

function decideWithProof(classified: ClassifiedPod, { proofs, dataGate, committed }: Deciding): PodVerdict {
  const { pod, vmi } = classified
  const answer = proofOf(classified, proofs)
  const base = {
    pod,
    classified,
    isProved: answer === 'none-needed' || answer.isProved,
    proof: answer !== 'none-needed' && answer.isProved ? answer.proof.kind : ('none' as const),
  }
  if (classified.skipped !== undefined) return { ...base, kind: 'skipped', reason: classified.skipped }
  if (answer !== 'none-needed' && !answer.isProved) {
    return {
      ...base,
      kind: 'waiting',
      reason: waitingReason(classified, answer.reason),
      ...(answer.readyInMs === undefined ? {} : { readyInMs: answer.readyInMs }),
    }
  }
  if (pod.isTerminating && pod.deletionGracePeriodSeconds === 0 && pod.finalizers.length > 0) {
    return { ...base, kind: 'stuck', reason: `it is deleted, but other finalizers keep it: ${pod.finalizers.join(', ')}` }
  }
  // Deleting the migration target of a VM that runs on a survivor starts nothing.
  const startsNothing =
    classified.podClass === 'migration-target' && vmi !== undefined && !committed.nodes.some((node) => node === vmi.nodeName)
  const { reason, note, isPending } = startsNothing ? {} : judgeData(classified, dataGate)
  if (reason !== undefined) return { ...base, kind: 'blocked', reason, ...(isPending && { isPending }) }
  return {
    ...base,
    kind: 'ready',
    reason:
      base.proof === 'none'
        ? `no proof needed: ${classified.isFinished ? 'it has finished' : 'it has no shared storage and may run twice'}`
        : `proof: ${base.proof}${note === undefined ? '' : `; ${note}`}`,
  }
}

interface Deciding {
  readonly proofs: Proofs
  readonly dataGate: DataGate
  readonly committed: { readonly nodes: readonly NodeId[] }
}

function proofOf({ pod, proofNeeded }: ClassifiedPod, proofs: Proofs): ProofAnswer | 'none-needed' {
  switch (proofNeeded.kind) {
    case 'none':
      return 'none-needed'
    case 'node':
      return proofs.node(pod.nodeName as NodeId, proofNeeded.scope)
    case 'storage':
      return proofs.workload(pod.nodeName as NodeId, proofNeeded.resources, proofNeeded.drivers)
    default:
      return proofNeeded satisfies never
  }
}

interface DataJudgement {
  /** Why the replacement might start from old data. */
  readonly reason?: string
  readonly note?: string | undefined
  readonly isPending?: boolean | undefined
}

function judgeData({ pod, volumes, unknownClaims }: ClassifiedPod, dataGate: DataGate): DataJudgement {
  if (unknownClaims.length > 0 && !isNeverReplaced(pod))
    return { reason: `no volume is bound to claim ${unknownClaims.join(', ')}, so the location of its newest data is unknown` }
  const gate = volumes.length > 0 ? dataGate(volumes.map(({ name }) => name)) : ({ isOpen: true } as const)
  return gate.isOpen ? { note: gate.note } : { reason: gate.reason, isPending: gate.isPending }
}

/** The claim of such a pod may be deleted before the pod is gone. */
const isNeverReplaced = ({ phase, owner }: PodView): boolean =>
  (phase === 'Succeeded' || phase === 'Failed') && owner?.kind !== 'StatefulSet' && owner?.kind !== 'VirtualMachineInstance'

const waitingReason = ({ proofNeeded }: ClassifiedPod, reason: string): string =>
  proofNeeded.kind === 'node' ? `it needs its node's proof (${proofNeeded.why}): ${reason}` : reason
