/** Reads what the capacity count needs, page by page, and keeps only a few fields. Adapter shell. */
import type { CallOptions, KubeClient } from '../../../lib/kubernetes/client.ts'
import { isKubeError } from '../../../lib/kubernetes/errors.ts'
import { createSharing, type Share, textAt } from '../../../lib/kubernetes/reading.ts'
import { nodeView, paths, persistentVolumeView, podView } from '../../../lib/kubernetes/resources.ts'
import {
  constraintsOf,
  type NodeTerms,
  type SchedulableNode,
  schedulableNode,
  volumeNodeAffinity,
} from '../../../lib/kubernetes/scheduling.ts'
import type { CountedPod } from '../../scheduling/placement.ts'
import { fullName, OPT_OUT_ANNOTATION } from '../fence/names.ts'
import { toleratesFence } from '../fence/taints.ts'
import { skipReason } from '../plan/classify.ts'
import { type GuestSpec, guestSpec, isPredictable, nextConstraints, pendingTemplate } from './next-pod.ts'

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
  /** For a launcher: what its VM needs at its next start. */
  readonly nextStart?: Pick<GuestSpec, 'secrets' | 'networks'> & {
    readonly isPredictable: boolean
    /** The network definitions that do not exist. Undefined without the right to list them. */
    readonly missingNetworks: readonly string[] | undefined
  }
}

export interface SeenCluster {
  readonly nodes: readonly (SchedulableNode & { readonly osImage: string })[]
  /** In the order in which a failover moves them: pods that need no proof first, and then by priority. */
  readonly pods: readonly SeenPod[]
}

/** A page of this many pods takes one or two megabytes. */
const PAGE = 250
const MIGRATION_LABEL = 'kubevirt.io/migrationJobUID'
const NETWORK_DEFINITIONS = '/apis/k8s.cni.cncf.io/v1/network-attachment-definitions'

/**
 * @param replacedClaims given for a live migration: the claims, as `namespace/name`, whose volumes do not bind the new pod to a node. A
 * migration keeps the running instance, so changes that wait for a restart do not count then.
 */
export async function readCluster(client: KubeClient, call: CallOptions = {}, replacedClaims?: Iterable<string>): Promise<SeenCluster> {
  const share = createSharing()
  const list = async <T>(path: string, project: (object: unknown) => T | undefined, fieldSelector?: string): Promise<readonly T[]> =>
    (await client.list(path, { project, limit: PAGE, ...(fieldSelector !== undefined && { fieldSelector }), ...call })).items
  const nodes = await list(paths.nodes, (object) => ({
    ...schedulableNode(object, nodeView(object)),
    osImage: textAt(object, 'status', 'nodeInfo', 'osImage'),
  }))
  const pods = await list(paths.pods, (object) => seenPod(object, share), 'spec.nodeName!=,status.phase!=Succeeded,status.phase!=Failed')
  const volumes = new Map(
    pods.some(({ claims }) => claims.length > 0) ? await list(paths.persistentVolumes, (one) => affinityOfClaim(one, share)) : [],
  )
  for (const claim of replacedClaims ?? []) volumes.delete(claim)
  const specs = async (
    path: string,
    specOf: (object: unknown) => GuestSpec | undefined,
  ): Promise<ReadonlyMap<string, GuestSpec | undefined>> =>
    new Map(
      pods.some(({ ownerKind }) => ownerKind === 'VirtualMachineInstance')
        ? await list(path, (object) => [nameOf(object), share(specOf(object))] as const)
            .catch(unlessAbsent)
            .catch((error: unknown) => unlessForbidden(error) ?? [])
        : [],
    )
  const instances = await specs(paths.virtualMachineInstances, (one) => guestSpec(one, textAt(one, 'metadata', 'namespace')))
  const templates = replacedClaims ? new Map<string, GuestSpec>() : await specs(paths.virtualMachines, pendingTemplate)
  const hasNetworks = [...instances.values(), ...templates.values()].some((spec) => spec !== undefined && spec.networks.length > 0)
  const definitions = hasNetworks
    ? await list(NETWORK_DEFINITIONS, nameOf)
        .catch(unlessAbsent)
        .then((names) => new Set(names), unlessForbidden)
    : new Set()
  const complete = (pod: SeenPod): SeenPod => {
    const volumeAffinities = pod.claims.map((claim) => volumes.get(`${pod.namespace}/${claim}`)).filter((terms) => terms !== undefined)
    const vm = `${pod.namespace}/${pod.ownerName}`
    const running = pod.ownerKind === 'VirtualMachineInstance' ? instances.get(vm) : undefined
    if (!running) return { ...pod, volumeAffinities }
    const next = templates.get(vm) ?? running
    const { secrets, networks } = next
    const missingNetworks = definitions && networks.filter((name) => !definitions.has(name))
    return {
      ...pod,
      volumeAffinities,
      constraints: pod.isMigrated || next !== running ? nextConstraints(pod.constraints, running, next) : pod.constraints,
      nextStart: share({ secrets, networks, missingNetworks, isPredictable: isPredictable(running, next) }),
    }
  }
  return { nodes, pods: pods.map(complete).sort((a, b) => Number(needsProof(a)) - Number(needsProof(b)) || b.priority - a.priority) }
}

const needsProof = ({ isAlone, claims }: SeenPod): boolean => isAlone || claims.length > 0

function unlessAbsent(error: unknown): readonly never[] {
  if (isKubeError(error, 'not-found')) return []
  throw error
}

function unlessForbidden(error: unknown): undefined {
  if (isKubeError(error, 'forbidden')) return undefined
  throw error
}

function affinityOfClaim(object: unknown, share: Share): readonly [string, NodeTerms] | undefined {
  const { claim } = persistentVolumeView(object)
  const terms = volumeNodeAffinity(object)
  return claim && terms && [fullName(claim), share(terms)]
}

const nameOf = (object: unknown): string => `${textAt(object, 'metadata', 'namespace')}/${textAt(object, 'metadata', 'name')}`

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
