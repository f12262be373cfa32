/** Reads what the capacity count needs, page by page, and keeps only a few fields. Adapter shell. */
import type { CallOptions, KubeClient } from '../../../lib/kubernetes/client.ts'
import { ignoring } from '../../../lib/kubernetes/errors.ts'
import { MIGRATION_LABEL } from '../../../lib/kubernetes/kubevirt.ts'
import { nodeView, type NodeView } from '../../../lib/kubernetes/node.ts'
import { claimsOf, isLauncher, mustRunOnce, podView, type PodView } from '../../../lib/kubernetes/pod.ts'
import { type Share, SharedParts } from '../../../lib/kubernetes/reading.ts'
import { fullNameOf, namespaceOf, paths } from '../../../lib/kubernetes/resources.ts'
import { constraintsOf, type Labels, type NodeTerms, volumeNodeAffinity } from '../../../lib/kubernetes/scheduling.ts'
import { persistentVolumeView } from '../../../lib/kubernetes/volumes.ts'
import type { CountedPod } from '../../scheduling/placement.ts'
import { fullName, isOptedOut } from '../fence/names.ts'
import { skipReason } from '../plan/classify.ts'
import { type GuestSpec, guestSpec, isPredictable, nextConstraints, pendingTemplate } from './next-pod.ts'

/** What the count keeps of each pod in the cluster. */
export interface SeenPod extends CountedPod, Pick<PodView, 'owner'> {
  readonly claims: readonly string[]
  /** As it is now. `constraints` has that of the next start. */
  readonly nodeSelector: Labels
  /** For a launcher: what its VM needs at its next start. */
  readonly nextStart?: Pick<GuestSpec, 'secrets' | 'networks'> & {
    readonly isPredictable: boolean
    /** The network definitions that do not exist. Undefined without the right to list them. */
    readonly missingNetworks: readonly string[] | undefined
  }
}

export interface SeenCluster {
  readonly nodes: readonly NodeView[]
  /** In the order in which a failover moves them: pods that need no proof first, and then by priority. */
  readonly pods: readonly SeenPod[]
}

/** A page of this many pods takes one or two megabytes. */
const PAGE = 250
const NETWORK_DEFINITIONS = '/apis/k8s.cni.cncf.io/v1/network-attachment-definitions'

/**
 * @param replacedClaims given for a live migration: the claims, as `namespace/name`, whose volumes do not bind the new pod to a node. A
 * migration keeps the running instance, so changes that wait for a restart do not count then.
 */
export async function readCluster(client: KubeClient, call: CallOptions = {}, replacedClaims?: Iterable<string>): Promise<SeenCluster> {
  const { share } = new SharedParts()
  const list = async <T>(path: string, project: (object: unknown) => T | undefined, fieldSelector?: string): Promise<readonly T[]> =>
    (await client.list(path, { project, limit: PAGE, ...(fieldSelector !== undefined && { fieldSelector }), ...call })).items
  const nodes = await list(paths.nodes, nodeView)
  const pods = await list(paths.pods, (object) => seenPod(object, share), 'spec.nodeName!=,status.phase!=Succeeded,status.phase!=Failed')
  const volumes = new Map(
    pods.some(({ claims }) => claims.length > 0) ? await list(paths.persistentVolumes, (one) => affinityOfClaim(one, share)) : [],
  )
  for (const claim of replacedClaims ?? []) volumes.delete(claim)
  const specs = async (path: string, specOf: (object: unknown) => GuestSpec | undefined) => {
    const project = (object: unknown) => [fullNameOf(object), share(specOf(object))] as const
    return new Map(pods.some(isLauncher) ? await list(path, project).catch(ignoring('not-found', 'forbidden')) : [])
  }
  const instances = await specs(paths.virtualMachineInstances, (one) => guestSpec(one, namespaceOf(one)))
  const templates = replacedClaims ? new Map<string, GuestSpec>() : await specs(paths.virtualMachines, pendingTemplate)
  const hasNetworks = [...instances.values(), ...templates.values()].some((spec) => spec !== undefined && spec.networks.length > 0)
  const definitions = hasNetworks
    ? await list(NETWORK_DEFINITIONS, fullNameOf)
        .catch(ignoring('not-found'))
        .then((names) => new Set(names), ignoring('forbidden'))
    : new Set()
  const complete = (pod: SeenPod): SeenPod => {
    const volumeAffinities = pod.claims.map((claim) => volumes.get(`${pod.namespace}/${claim}`)).filter((terms) => terms !== undefined)
    const vm = `${pod.namespace}/${pod.owner?.name}`
    const running = isLauncher(pod) ? instances.get(vm) : undefined
    if (!running) return { ...pod, volumeAffinities }
    const next = templates.get(vm) ?? running
    const { secrets, networks } = next
    const missingNetworks = definitions && networks.filter((name) => !definitions.has(name))
    return {
      ...pod,
      volumeAffinities,
      constraints: MIGRATION_LABEL in pod.labels || next !== running ? nextConstraints(pod.constraints, running, next) : pod.constraints,
      nextStart: share({ secrets, networks, missingNetworks, isPredictable: isPredictable(running, next) }),
    }
  }
  return { nodes, pods: pods.map(complete).sort((a, b) => Number(needsProof(a)) - Number(needsProof(b)) || b.priority - a.priority) }
}

const needsProof = (pod: SeenPod): boolean => mustRunOnce(pod) || pod.claims.length > 0

function affinityOfClaim(object: unknown, share: Share): readonly [string, NodeTerms] | undefined {
  const { claim } = persistentVolumeView(object)
  const terms = volumeNodeAffinity(object)
  return claim && terms && [fullName(claim), share(terms)]
}

function seenPod(object: unknown, share: Share): SeenPod {
  const pod = podView(object, share)
  const { namespace, name, nodeName, priority, labels, owner, tolerations } = pod
  const parsed = constraintsOf(object)
  const constraints = share({ ...parsed, requests: share(parsed.requests), tolerations })
  return {
    namespace,
    name,
    nodeName,
    priority,
    labels,
    owner,
    constraints,
    nodeSelector: constraints.nodeSelector,
    volumeAffinities: [],
    isStayingBehind: skipReason(pod, isOptedOut(pod)) !== undefined,
    claims: claimsOf(pod),
  }
}
