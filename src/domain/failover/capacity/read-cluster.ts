/** Reads what the capacity count needs, page by page, and keeps only a few fields. Adapter shell. */
import type { CallOptions, KubeClient } from '../../../lib/kubernetes/client.ts'
import { isKubeError } from '../../../lib/kubernetes/errors.ts'
import { createSharing, type Share, textAt } from '../../../lib/kubernetes/reading.ts'
import { nodeView, paths, persistentVolumeView, podView } from '../../../lib/kubernetes/resources.ts'
import {
  constraintsOf,
  type NodeRules,
  nodeRulesOf,
  type NodeTerms,
  type SchedulableNode,
  schedulableNode,
  volumeNodeAffinity,
} from '../../../lib/kubernetes/scheduling.ts'
import type { CountedPod } from '../../scheduling/placement.ts'
import { fullName, OPT_OUT_ANNOTATION } from '../fence/names.ts'
import { toleratesFence } from '../fence/taints.ts'
import { skipReason } from '../plan/classify.ts'

export interface SeenPod extends CountedPod {
  /** The kind and name of its controller, or empty. */
  readonly ownerKind: string
  readonly ownerName: string
  /** It must not run twice: a VM, or a pod of a StatefulSet. */
  readonly isAlone: boolean
  readonly isToleratingFence: boolean
  readonly claims: readonly string[]
  /** A launcher that was created as the target of a live migration. */
  readonly isMigrated: boolean
}

export interface SeenCluster {
  readonly nodes: readonly SchedulableNode[]
  /** In the order in which a failover moves them: pods that need no proof first, and then by priority. */
  readonly pods: readonly SeenPod[]
}

/** A page of this many pods takes one or two megabytes. */
const PAGE = 250
const MIGRATION_LABEL = 'kubevirt.io/migrationJobUID'
/** KubeVirt pins the target of a migration to the CPU of its source with selectors that begin with these. */
const MIGRATION_SELECTORS = /^(?:cpu-model-migration|cpu-feature|cpu-vendor|host-model-cpu)\.node\.kubevirt\.io\//
const KUBEVIRT_SELECTORS = /kubevirt\.io\//

/** @param replacedClaims claims, as `namespace/name`, whose volumes do not bind a new pod to a node */
export async function readCluster(client: KubeClient, call: CallOptions = {}, replacedClaims: Iterable<string> = []): Promise<SeenCluster> {
  const share = createSharing()
  const list = async <T>(path: string, project: (object: unknown) => T | undefined, fieldSelector?: string): Promise<readonly T[]> =>
    (await client.list(path, { project, limit: PAGE, ...(fieldSelector !== undefined && { fieldSelector }), ...call })).items
  const nodes = await list(paths.nodes, (object) => schedulableNode(object, nodeView(object)))
  const pods = await list(paths.pods, (object) => seenPod(object, share), 'spec.nodeName!=,status.phase!=Succeeded,status.phase!=Failed')
  const volumes = new Map(
    pods.some(({ claims }) => claims.length > 0) ? await list(paths.persistentVolumes, (one) => affinityOfClaim(one, share)) : [],
  )
  for (const claim of replacedClaims) volumes.delete(claim)
  const instances = new Map(
    pods.some(({ isMigrated }) => isMigrated) ? await list(paths.virtualMachineInstances, rulesOfInstance).catch(unlessAbsent) : [],
  )
  const complete = (pod: SeenPod): SeenPod => {
    const own = pod.isMigrated ? instances.get(`${pod.namespace}/${pod.ownerName}`) : undefined
    const volumeAffinities = pod.claims.map((claim) => volumes.get(`${pod.namespace}/${claim}`)).filter((terms) => terms !== undefined)
    return { ...pod, volumeAffinities, constraints: own ? afterRestart(pod.constraints, own) : pod.constraints }
  }
  return { nodes, pods: pods.map(complete).sort((a, b) => Number(needsProof(a)) - Number(needsProof(b)) || b.priority - a.priority) }
}

const needsProof = ({ isAlone, claims }: SeenPod): boolean => isAlone || claims.length > 0

function unlessAbsent(error: unknown): readonly never[] {
  if (isKubeError(error, 'not-found')) return []
  throw error
}

function affinityOfClaim(object: unknown, share: Share): readonly [string, NodeTerms] | undefined {
  const { claim } = persistentVolumeView(object)
  const terms = volumeNodeAffinity(object)
  return claim && terms && [fullName(claim), share(terms)]
}

const rulesOfInstance = (object: unknown): readonly [string, NodeRules] => [
  `${textAt(object, 'metadata', 'namespace')}/${textAt(object, 'metadata', 'name')}`,
  nodeRulesOf(object),
]

/** A migration adds selectors, and an anti-affinity to its source, to the target pod. A restarted VM has only those of its instance. */
function afterRestart(constraints: SeenPod['constraints'], own: NodeRules): SeenPod['constraints'] {
  const derived = Object.entries(constraints.nodeSelector).filter(([key]) => KUBEVIRT_SELECTORS.test(key) && !MIGRATION_SELECTORS.test(key))
  return {
    ...constraints,
    nodeSelector: { ...Object.fromEntries(derived), ...own.nodeSelector },
    nodeAffinity: own.nodeAffinity,
    antiAffinity: constraints.antiAffinity.filter(({ selector }) => selector?.some(({ key }) => key === 'kubevirt.io/created-by') !== true),
  }
}

function seenPod(object: unknown, share: Share): SeenPod {
  const pod = podView(object, share)
  const { namespace, name, nodeName, priority, labels, owner } = pod
  const isOptedOut = (pod.annotations[OPT_OUT_ANNOTATION] ?? 'false') !== 'false'
  const constraints = constraintsOf(object)
  return {
    namespace,
    name,
    nodeName,
    priority,
    labels,
    constraints: share({ ...constraints, requests: share(constraints.requests), tolerations: pod.tolerations }),
    volumeAffinities: [],
    ownerKind: owner?.kind ?? '',
    ownerName: owner?.name ?? '',
    isAlone: ['VirtualMachineInstance', 'StatefulSet'].includes(owner?.kind ?? ''),
    isToleratingFence: toleratesFence(pod.tolerations),
    isStayingBehind: skipReason(pod, isOptedOut) !== undefined,
    claims: pod.volumes.flatMap((volume) => (volume.kind === 'claim' ? [volume.claim] : [])),
    isMigrated: owner?.kind === 'VirtualMachineInstance' && MIGRATION_LABEL in labels,
  }
}
